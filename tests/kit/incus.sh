#!/bin/sh
# Becomes incusd, in a mount namespace of its own within the sandbox.
#   incus.sh UNPACKED CGROUP [HIDDEN…]
set -eu
unpacked=$1 cgroup=$2
shift 2

# LXC makes its cgroups beside init.scope of process 1. So they lie below the sandbox's, which the keeper removes.
if [ -f /sys/fs/cgroup/cgroup.controllers ]; then
    mkdir -p "/sys/fs/cgroup/$cgroup/init.scope"
    echo 1 >"/sys/fs/cgroup/$cgroup/init.scope/cgroup.procs"
    for folder in /sys/fs/cgroup "/sys/fs/cgroup/$cgroup"; do
        echo '+cpu +cpuset +io +memory +pids' >"$folder/cgroup.subtree_control"
    done
else
    for hierarchy in /sys/fs/cgroup/*/; do
        mkdir -p "$hierarchy$cgroup"
        for file in cpuset.cpus cpuset.mems; do
            [ ! -f "$hierarchy$file" ] || cat "$hierarchy$file" >"$hierarchy$cgroup/$file"
        done
        # In the hierarchy of v2, a cgroup takes no process once another test has handed a controller down from it.
        leaf=$hierarchy$cgroup
        [ ! -f "${hierarchy}cgroup.controllers" ] || leaf=$leaf/init.scope
        mkdir -p "$leaf"
        echo 1 >"$leaf/cgroup.procs"
    done
fi

# The machine's /sys shows the machine's network devices.
mount -t sysfs sysfs /mnt
mount --rbind /sys/fs/cgroup /mnt/fs/cgroup
mount --move /mnt /sys
mount -t overlay -o "lowerdir=$unpacked/usr:/usr" overlay /usr
for file in /etc/subuid /etc/subgid; do mount --bind "$INCUS_DIR/subids" $file; done
for program in "$@"; do mount --bind /dev/null "$(command -v "$program")"; done

# It would fetch instance types, and load profiles into the machine's kernel.
export INCUS_SKIP_INSTANCE_TYPES=true INCUS_SECURITY_APPARMOR=false
exec /usr/libexec/incus/incusd
