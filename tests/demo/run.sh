#!/bin/bash
# Checks that this machine can run a Kubernetes node, builds what the demo needs, and runs it. demo.mk calls this.
#
#   run.sh                    fails if the machine cannot run a node
#   run.sh --or-host          runs `make demo-host` in that case
#   run.sh --screenshot FILE  saves the app's page of the dashboard
#
# If standard input and output are a terminal, the node stays up until Ctrl-C.
set -euo pipefail
cd "$(dirname "$0")/../.."
export BKO_CACHE=${BKO_CACHE:-$HOME/.cache/bko}
mode=${1:-}

# The program's exit codes.
node_failed=1 interrupted=130

as_root() { if [ "$(id -u)" = 0 ]; then "$@"; else sudo -n -E env PATH="$PATH" "$@"; fi; }

no_node() { # REASON
    if [ "$mode" != --or-host ]; then
        echo "error: this machine cannot run a Kubernetes node: $1" >&2
        exit 1
    fi
    echo "demo: this machine cannot run a Kubernetes node: $1"
    echo 'demo: showing the build farm on this host instead, as "make demo-host" does'
    exec make demo-host
}

# Tries what tests/kit/sandbox.sh does, in namespaces that leave nothing behind.
check_kernel() {
    local said overlay='mount -t tmpfs tmpfs /run && mkdir /run/upper /run/work &&
        mount -t overlay -o lowerdir=/etc,upperdir=/run/upper,workdir=/run/work overlay /etc'
    said=$(as_root unshare --mount --net --pid --uts --ipc --fork --mount-proc true 2>&1) ||
        no_node "namespaces cannot be created ($said)"
    said=$(as_root unshare --mount sh -c "$overlay" 2>&1) ||
        no_node "an overlay file system cannot be mounted (${said%%$'\n'*})"
    as_root sh -c 'test -w /sys/fs/cgroup/cgroup.procs || test -w /sys/fs/cgroup/memory/cgroup.procs' ||
        no_node "the cgroups in /sys/fs/cgroup are missing or read-only"
}

# The node keeps its images and volumes in memory.
check_memory() {
    local available_mib
    available_mib=$(awk '$1 == "MemAvailable:" { print int($2 / 1024) }' /proc/meminfo)
    [ "$available_mib" -ge 4096 ] || no_node "that needs 4096 MiB of memory, and $available_mib MiB are available"
}

# Traefik is the only program of the node that cannot be built from source here.
check_traefik() {
    [ ! -x "$BKO_CACHE/bin/traefik" ] || return 0
    [ "$(uname -m)" = x86_64 ] || no_node "its prebuilt programs are for x86_64, and this is $(uname -m)"
    command -v micromamba >/dev/null ||
        no_node "micromamba, which fetches its programs, is not installed (https://mamba.readthedocs.io)"
}

# Prints the path of the program. Cargo does not run it, because Cargo would report Ctrl-C as a failed test.
find_program() {
    cargo build --locked --quiet --bin bko-install --test demo --message-format=json-render-diagnostics |
        sed -n 's|.*"executable":"\([^"]*/deps/demo-[^"]*\)".*|\1|p'
}

if [ "$(uname -s)" != Linux ]; then
    echo "error: the demo needs Linux, and this is $(uname -s)" >&2
    exit 1
fi
as_root true 2>/dev/null || no_node 'that needs root, or sudo without a password; run "sudo -v" first if you have one'
check_kernel
check_memory
check_traefik

echo 'demo: compiling bko-install, and installing Kubernetes and BuildKit (minutes, once) …'
prepared=yes
make --jobs=2 demo-program demo-tools-node || prepared=
# This stops the script if it was the compiler that failed.
program=$(find_program)
[ -n "$prepared" ] || no_node "its tools could not be installed, see above"

arguments=()
if [ "$mode" = --screenshot ]; then
    arguments=("$@")
elif [ -t 0 ] && [ -t 1 ]; then
    arguments=(--stay)
fi

echo 'demo: starting a Kubernetes node in namespaces of its own …'
# Ctrl-C is for the program, which removes the node before it exits.
trap : INT
status=0
as_root "$program" "${arguments[@]}" || status=$?
trap - INT
# The folder has files only after a failure.
rmdir "${CARGO_TARGET_DIR:-target}/tmp/demo-logs" 2>/dev/null || true

[ $status != $node_failed ] || no_node "it did not start, see above"
if [ $status = $interrupted ] && [ "${arguments[*]}" = --stay ]; then
    printf '\ndemo: the node is stopped and removed\n'
    status=0
fi
exit $status
