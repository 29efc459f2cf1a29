# shellcheck shell=bash
# shellcheck disable=SC2154 # init.sh sets $uses_200_mib
# A daemon's pod without a kubelet. runc starts its containers as tests/it/snapshots/it__daemons__daemon_canonical.snap
# describes them: the daemon is unconfined, and the companion has the runtime's default AppArmor profile.

limit=$((384 << 20))
socket=unix:///run/user/1000/buildkit/buildkitd.sock
volume=/home/user/.local/share/buildkit
daemon=(rootlesskit buildkitd --addr "$socket" --oci-worker-no-process-sandbox)

# Like a kubelet on cgroup v2, this gives a container its own cgroup namespace, and has all of its processes killed
# together at the memory limit.
container() { # NAME PROFILE COMMAND…
    mkdir "/run/bundles/$1"
    printf '%s\n' "${@:3}" | jq -Rn --arg name "$1" --arg profile "$2" --argjson limit $limit '{
        ociVersion: "1.0.2",
        root: {path: "/mnt"},
        process: {
            args: [inputs], cwd: "/", user: {uid: 1000, gid: 1000}, apparmorProfile: $profile,
            env: ["PATH=/bin", "HOME=/home/user", "USER=user", "XDG_RUNTIME_DIR=/run/user/1000"],
            noNewPrivileges: ($name == "companion"),
            capabilities: {bounding: (if $name == "companion" then [] else ["CAP_SETUID", "CAP_SETGID"] end)}
        },
        mounts: [
            {destination: "/proc", type: "proc", source: "proc"},
            {destination: "/dev", type: "tmpfs", source: "tmpfs"},
            {destination: "/tmp", type: "tmpfs", source: "tmpfs"},
            {destination: "/sys", type: "sysfs", source: "sysfs", options: ["ro"]},
            {destination: "/sys/fs/cgroup", type: "cgroup", source: "cgroup", options: ["ro"]},
            ("/run/user/1000", "/run/companion" | {destination: ., source: ., options: ["bind"]})
        ],
        linux: {
            namespaces: [{type: ("pid", "mount", "cgroup")}],
            cgroupsPath: "/pod/\($name)",
            resources: {memory: {limit: $limit}, unified: {"memory.oom.group": "1"}},
            maskedPaths: ["/proc/kcore"], readonlyPaths: ["/proc/sys"]
        }
    }' >"/run/bundles/$1/config.json"
    runc run --detach --bundle "/run/bundles/$1" --pid-file "/run/bundles/$1/pid" "$1" </dev/null &>"/tmp/$1.log"
}

pod_build() { # NAME INSTRUCTION…
    context "$@"
    timeout 180 buildctl --addr $socket build --frontend dockerfile.v0 --progress plain \
        --local "context=/home/user/$1" --local "dockerfile=/home/user/$1" &>"/tmp/$1.log"
}

metric_is() { # END-OF-NAME LEAST MOST
    wget -qO- http://127.0.0.1:8080/metrics | grep -E '^[a-z_]*(memory|oom|resident)' | tee /tmp/metrics.log |
        awk -v name="$1\$" -v least="$2" -v most="$3" '$1 ~ name && $2 >= least && $2 <= most {n++} END {exit !n}'
}

is_stopped_at_limit() { # NAME INSTRUCTION
    not pod_build "$@" &&
        grep 'bko-install ends this step: out of memory: the build is at its limit of 384' "/tmp/$1.log"
}

pod() {
    mkdir -p /run/bundles /run/user/1000 /run/companion $volume
    chown -R user:user /run/user/1000 /run/companion /home/user/.local
    mount --bind / /mnt
    mount --make-private /mnt
    apparmor_parser --skip-cache --add /etc/runtime-default

    container confined runtime-default "${daemon[@]}"
    # src/farm/core/rootless_advice.rs recognises AppArmor by these words.
    check "the default AppArmor profile refuses a rootless daemon" \
        eventually grep 'failed to share mount point.*permission denied' /tmp/confined.log

    container companion runtime-default bko-install companion --buildkit-addr=$socket --cache-dir=$volume \
        --expect-snapshotter=overlayfs
    container daemon '' "${daemon[@]}"
    eventually test -S ${socket#unix://}
    eventually runc exec daemon bko-install companion started --buildkit-addr=$socket --cache-dir=$volume \
        --memory-limit=$limit </dev/null
    check "the companion is confined" \
        grep -x 'runtime-default (enforce)' "/proc/$(</run/bundles/companion/pid)/attr/current"
    check "the unconfined daemon is ready on overlayfs" eventually wget -qO /dev/null http://127.0.0.1:8080/readyz

    check "a step below the limit succeeds" pod_build fits "$uses_200_mib"
    check "the build's peak includes its step" eventually metric_is build_peak_memory_bytes_sum $((200 << 20)) $limit
    check "so does the cgroup's peak" eventually metric_is memory_peak_bytes $((200 << 20)) $((limit * 11 / 10))
    check "the daemon's own memory does not" metric_is daemon_resident_bytes $((10 << 20)) $((150 << 20))
    check "memory pressure is reported" metric_is memory_pressure_ratio 0 1
    check "no throttling is reported" metric_is memory_throttled_total 0 0
    check "no kill is reported" metric_is oom_kills_total 0 0

    # These steps grow by 8 MiB at a time, so that the result does not depend on the scheduler of a single processor.
    # shellcheck disable=SC2016 # the step expands it
    local repeat='for i in $(seq 60); do sleep 0.1;' take='dd if=/dev/zero bs=1M count=8 status=none'
    check "a step that allocates too much is stopped and told why" is_stopped_at_limit allocates \
        "RUN $repeat dd if=/dev/zero bs=8M count=1 | sleep 60 & done; wait"
    check "so is a step that fills a tmpfs" is_stopped_at_limit fills \
        "RUN --mount=type=tmpfs,target=/scratch $repeat $take >>/scratch/file; done"
    check "the kernel has killed nothing" grep -x 'oom_kill 0' /sys/fs/cgroup/pod/daemon/memory.events
    check "the daemon still builds" pod_build afterwards 'RUN true'
    check "AppArmor has denied the companion nothing" not grep 'DENIED' <<<"$(dmesg)"
}
