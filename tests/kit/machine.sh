#!/bin/sh
# The first process of a node that has namespaces of its own (mount, network, pid, uts).
# Its mounts follow those of the sandbox, but none of its own is seen outside.
#   machine.sh NAME FOLDER CGROUP
set -eu
name=$1 folder=$2 cgroup=$3

mount -t proc proc /proc
echo "$name" >/proc/sys/kernel/hostname
# The folders that containerd, its plugins and the kubelet insist on.
for own in /run/containerd /run/netns /var/lib/cni /var/lib/kubelet /var/log; do
    mkdir -p $own
    mount -t tmpfs -o mode=0755 tmpfs $own
done
# A DaemonSet writes to one path on every node.
mkdir -p "$folder/containerd/registries" /run/bko/containerd/registries
mount --bind "$folder/containerd/registries" /run/bko/containerd/registries
mount --make-rshared /

for hierarchy in /sys/fs/cgroup /sys/fs/cgroup/*; do
    if [ -d "$hierarchy${cgroup%/*}" ]; then mkdir -p "$hierarchy$cgroup"; fi
done
touch "$folder/booted"

# Waiting reaps the orphans of the node.
while :; do sleep 3600; done
