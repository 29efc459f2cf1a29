# shellcheck shell=bash
# The guest's first process. It mounts what systemd would, runs the function that $STORY names, and prints a verdict.
export PATH=/bin HOME=/root

# Records whether a command succeeds. The story goes on after a failure, since another boot is expensive.
check() { # CLAIM COMMAND…
    if "${@:2}"; then echo "ok: $1"; else echo "FAILED: $1" && touch /run/failed; fi
}

not() { ! "$@"; }

eventually() { # COMMAND…
    local deadline=$((SECONDS + 150))
    until "$@"; do
        ((SECONDS < deadline)) || return 1
        sleep 2
    done
}

# Writes a build context in the home folder of the user, whose image begins with BusyBox.
context() { # NAME INSTRUCTION…
    mkdir -p "/home/user/$1"
    cp /bin/busybox "/home/user/$1/"
    printf '%s\n' 'FROM scratch' 'COPY busybox /bin/sh' "${@:2}" >"/home/user/$1/Dockerfile"
}

# A step that keeps 200 MiB for several samples: dd holds its buffer until the pipe is closed.
# shellcheck disable=SC2034 # the stories use it
uses_200_mib='RUN dd if=/dev/zero bs=200M count=1 | { head -c 1 >/dev/null; sleep 4; }'

prepare() {
    mount -t proc proc /proc
    mount -t sysfs sys /sys
    mount -t securityfs security /sys/kernel/security
    mount -t cgroup2 -o nsdelegate cgroup /sys/fs/cgroup
    mount -t devtmpfs dev /dev
    mount -t tmpfs -o mode=755 run /run
    chmod 1777 /tmp # runc gives the same mode to the /tmp of a container
    mount -t tmpfs tmp /tmp
    mount --make-rshared /
    chmod 666 /dev/net/tun
    ip link set lo up
    echo +cpuset +cpu +io +memory +pids >/sys/fs/cgroup/cgroup.subtree_control
    chown -hR 0:0 /bin /etc /var /root
    chown 0:0 / /home
    chown user:user /home/user
    setcap cap_setuid+ep /bin/newuidmap cap_setgid+ep /bin/newgidmap
    uname -a
}

# shellcheck source=tests/kernel/guest/pod.sh
. /guest/pod.sh
# shellcheck source=tests/kernel/guest/up.sh
. /guest/up.sh
(
    set -eEu
    trap 'echo "FAILED: $BASH_COMMAND, in ${FUNCNAME[*]}"; touch /run/failed' ERR
    prepare
    "$STORY"
    touch /run/finished
)
if [[ -e /run/finished && ! -e /run/failed ]]; then
    echo 'verdict: passed'
else
    tail -n 40 /tmp/*.log {/var/lib,/home/user/.local/state}/bko/daemons/*/log 2>/dev/null
    dmesg | tail -n 30
    echo 'verdict: failed'
fi
sleep 1d
