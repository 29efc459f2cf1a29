#!/bin/sh
# Furnishes fresh namespaces (mount, network, pid, uts, ipc) for a cluster.
# Nothing here touches the machine: folders that the programs insist on are
# overlaid, and what is written ends with the namespace. Only cgroups have no
# such cover; they are below $2, and the keeper removes them.
# The checkout, cargo's target folder and the cache stay the machine's own, wherever they lie.
# With $BKO_SANDBOX_DISK, the volumes of pods are on a disk of so many GiB.
#   sandbox.sh TIER CGROUP KEEP CHECKOUT TARGET CACHE
set -eu
tier=$1 cgroup=$2 keep=$3 checkout=$4 target=$5 cache=$6 root=/run/bko address=192.168.64.2

# An open folder stays within reach when its path is covered.
exec 3<"$keep" 4<"$checkout" 5<"$target" 6<"$cache"
bind_open() { mkdir -p "$2" && mount --no-canonicalize --rbind "/proc/self/fd/$1" "$2"; } # DESCRIPTOR PATH
uncover() { case $2 in /etc/* | /run/* | /tmp/* | /var/*) bind_open "$@" ;; esac }

mount --make-rprivate /
mount -t proc proc /proc
mount -t tmpfs -o mode=0755,size=75% tmpfs /run
mkdir -p $root/home $root/logs $root/overlay /run/lock /run/netns
# Logs of a failed run outlive it.
bind_open 3 $root/keep

for folder in /etc /var /tmp; do
    mkdir -p $root/overlay$folder/upper $root/overlay$folder/work
    chmod --reference=$folder $root/overlay$folder/upper
    mount -t overlay -o lowerdir=$folder,upperdir=$root/overlay$folder/upper,workdir=$root/overlay$folder/work overlay $folder
done
uncover 6 "$cache"
uncover 4 "$checkout"
uncover 5 "$target"
# Host-path volumes: not on an overlay, so that an overlay can be made on them.
mkdir -p /tmp/hostpath_pv
if [ -z "${BKO_SANDBOX_DISK-}" ]; then
    mount -t tmpfs -o mode=0755,size=75% tmpfs /tmp/hostpath_pv
else
    # A file without a name, whose space the kernel frees however the sandbox ends. A folder would not do: a backup
    # leaves a sixth of its file system free, and the machine's may be fuller than that.
    image=$(mktemp -p "$target" sandbox-disk.XXXXXX)
    exec 7<>"$image"
    rm "$image"
    fallocate -l "${BKO_SANDBOX_DISK}GiB" /proc/self/fd/7
    mkfs.ext4 -q -m 0 -O ^has_journal -E nodiscard /proc/self/fd/7
    mkdir $root/disk
    mount --no-canonicalize -t ext4 -o loop,nobarrier,noinit_itable /proc/self/fd/7 $root/disk
    mkdir -p $root/disk/volumes $root/disk/pods $root/kubelet/pods
    mount --bind $root/disk/volumes /tmp/hostpath_pv
    mount --bind $root/disk/pods $root/kubelet/pods
fi
mount --make-rshared /

echo node1 >/proc/sys/kernel/hostname
rm -f /etc/hosts /etc/resolv.conf
printf '127.0.0.1 localhost\n%s node1\n' $address >/etc/hosts
# Nobody answers here, so that a lookup fails at once; a node has DNS, below.
echo 'nameserver 127.0.0.1' >/etc/resolv.conf

# No way out: there is no default route.
ip link set lo up
ip link add eth0 type veth peer name eth0p
ip link set eth0p up
ip address add $address/24 dev eth0
ip link set eth0 up
ip route add 10.96.0.0/16 dev eth0
echo 1 >/proc/sys/net/ipv4/ip_forward
echo 0 >/proc/sys/net/ipv4/conf/all/rp_filter
echo 1 2>/dev/null >/proc/sys/net/bridge/bridge-nf-call-iptables || true

case $tier in
control-plane)
    # Every pod address is here: a test listens at the address of a pod that it plays.
    ip route add local 10.244.0.0/16 dev lo
    ;;
node | nodes)
    echo 'nameserver 10.96.0.10' >/etc/resolv.conf
    if [ -f /sys/fs/cgroup/cgroup.controllers ]; then
        mkdir -p "/sys/fs/cgroup/$cgroup"
        for folder in /sys/fs/cgroup "/sys/fs/cgroup/$cgroup"; do
            echo '+cpu +cpuset +io +memory +pids' 2>/dev/null >"$folder/cgroup.subtree_control" || true
        done
    else
        for hierarchy in /sys/fs/cgroup/*/; do mkdir -p "$hierarchy$cgroup"; done
    fi
    ;;
esac
