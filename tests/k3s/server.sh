#!/bin/bash
# Does in the tests' sandbox what the program k3s and its host would do. README.md lists the differences.
#   server.sh furnish MEMORY DISK     makes a small server of the sandbox
#   server.sh run PROGRAM [FLAG…]     becomes one of the parts of k3s
#   server.sh runs PROGRAM            fails if that part has ended
#   server.sh stop PROGRAM            ends that part
#   server.sh apply                   creates the objects that k3s brings
#   server.sh deploy                  does that, and waits for their pods
#   server.sh halt                    takes the server's power
#   server.sh erase                   empties the disk of a halted server
#   server.sh bare                    takes k3s and the platform off an erased server, and gives it `systemctl`
#   server.sh files                   lists what was written to the server
#   server.sh oom-kills               lists the cgroups in which the kernel has killed a process for lack of memory
set -eu
here=$(cd "$(dirname "$0")" && pwd)
cgroup=${BKO_SANDBOX_CGROUP:?this script runs only in the sandbox of a test}
root=/run/bko own=/run/bko/k3s data=/var/lib/rancher/k3s parts=${BKO_CACHE:?}/k3s
backups=/var/lib/bko-backups
if [ -f /sys/fs/cgroup/cgroup.controllers ]; then
    group=/sys/fs/cgroup/$cgroup limit=memory.max swap=memory.swap.max
else
    group=/sys/fs/cgroup/memory/$cgroup limit=memory.limit_in_bytes swap=memory.swappiness
fi

program() { { echo '#!/bin/sh' && cat; } >"$own/bin/$1" && chmod +x "$own/bin/$1"; }

furnish() { # MEMORY DISK
    if [ ! -x "$parts/kine" ]; then
        printf 'the parts of k3s are not installed\n\nhint: run tests/tools/k3s.sh\n' >&2
        exit 1
    fi
    mkdir -p $own/bin $data /etc/rancher/k3s "$group/system"
    # The nodes' agent looks for containerd's socket where k3s has it.
    mkdir -p /run/k3s $root/containerd
    ln -sfn $root/containerd /run/k3s/containerd
    ip route replace 10.43.0.0/16 dev eth0
    # Policies treat this address as one of the internet.
    ip address add 198.51.100.1/32 dev lo
    # A server does not know the names of its cluster's services.
    echo 'nameserver 127.0.0.1' >/etc/resolv.conf

    echo "$1" >"$group/$limit"
    if [ -f "$group/$swap" ]; then echo 0 >"$group/$swap"; fi
    # The kubelet takes the node's capacity from this file.
    sed "s/^MemTotal:.*/MemTotal: $(($1 / 1024)) kB/" /proc/meminfo >$own/meminfo

    # The file loses its name once it is mounted, and so ends with the sandbox.
    image=$(mktemp $root/keep/server-XXXXXX.img)
    trap 'rm -f "$image"' EXIT
    truncate --size "$2" "$image"
    mkfs.ext4 -q -m 0 -O ^has_journal "$image"
    mount -o loop,nobarrier,noinit_itable "$image" $data
    mkdir -m 700 $data/storage

    # What the platform's commands write beyond /etc and /var must not reach the machine either.
    mkdir -p $root/overlay/bin/{upper,work}
    mount -t overlay -o lowerdir=/usr/local/bin,upperdir=$root/overlay/bin/upper,workdir=$root/overlay/bin/work \
        overlay /usr/local/bin
    for sysctl in /proc/sys/{user/max_user_namespaces,kernel/{unprivileged_userns_clone,apparmor_restrict_unprivileged_*}}; do
        [ -f "$sysctl" ] || continue
        cat "$sysctl" >"$own/${sysctl##*/}"
        mount --bind "$own/${sysctl##*/}" "$sysctl"
    done

    # A user namespace may mount /proc only where one is fully visible.
    mkdir $own/proc
    mount -t proc proc $own/proc
    mount --bind $own/meminfo /proc/meminfo

    echo "$("$parts/kubelet" --version | cut -d' ' -f2)+k3s1" >$own/version
    program kubectl <<EOF
KUBECONFIG=\${KUBECONFIG:-/etc/rancher/k3s/k3s.yaml} exec "$(command -v kubectl)" "\$@"
EOF
    program k3s <<EOF
export CONTAINERD_NAMESPACE=k8s.io CONTAINERD_SUPPRESS_DEPRECATION_WARNINGS=true
case \$1 in
--version) echo "k3s version $(cat $own/version) (00000000)" ;;
ctr) shift && exec "$parts/ctr" --address $root/containerd/containerd.sock "\$@" ;;
kubectl) shift && exec $own/bin/kubectl "\$@" ;;
*) echo "this stand-in for k3s has only ctr, kubectl and --version" >&2 && exit 1 ;;
esac
EOF
}

run() { # PROGRAM [FLAG…]
    local name=$1 flags=()
    shift
    # The flags of the first start are kept for a restart.
    [ -e "$own/$name.flags" ] || for flag; do echo "$flag"; done >"$own/$name.flags"
    case $name in
    kine)
        mkdir -p $data/server
        cd $data/server
        flags=(--listen-address=127.0.0.1:2379 --metrics-bind-address=0 --compact-interval=5m)
        ;;
    kube-apiserver) flags=("--version=$(cat $own/version)" --anonymous-auth=false --etcd-compaction-interval=0) ;;
    containerd) flags=("--config=$here/containerd.toml") ;;
    kubelet)
        # containerd listens before it serves the CRI, and the kubelet exits if it comes in between.
        for _ in {1..300}; do
            last=$(grep -aoE 'starting containerd|successfully booted' $root/logs/containerd.log | tail -n 1)
            [ "$last" = 'starting containerd' ] || break
            sleep 0.1
        done
        install -D -m 600 "$here/kubelet.yaml" $data/agent/etc/kubelet.conf.d/00-k3s-defaults.conf
        flags=("--version=$(cat $own/version)" "--config-dir=$data/agent/etc/kubelet.conf.d" "--cgroup-root=/$cgroup"
            "--kubeconfig=$root/node1.kubeconfig" "--root-dir=$data/agent/kubelet" --node-ip=192.168.64.2 --read-only-port=0)
        ;;
    kube-proxy)
        flags=("--kubeconfig=$root/proxy.kubeconfig" --proxy-mode=iptables --cluster-cidr=10.42.0.0/16
            --healthz-bind-address=127.0.0.1 --conntrack-max-per-core=0 --conntrack-tcp-timeout-established=0s
            --conntrack-tcp-timeout-close-wait=0s)
        ;;
    kube-router) flags=("$root/admin.kubeconfig" node1 10.43.0.0/16) ;;
    esac
    echo $$ | tee "$own/$name.pid" >"$group/system/cgroup.procs"
    unset GOGC
    PATH=$parts:$PATH exec "$parts/$name" "$@" "${flags[@]}"
}

runs() { # PROGRAM
    grep -qx "$(cat "$own/$1.pid")" "$group/system/cgroup.procs"
}

stop() { # PROGRAM
    local id
    id=$(cat "$own/$1.pid")
    kill "$id"
    while grep -qx "$id" "$group/system/cgroup.procs"; do sleep 0.1; done
}

apply() {
    sed "s|@COREDNS@|$(command -v coredns)|; s|@PARTS@|$parts|" "$here/addons.yaml" | kubectl apply --server-side --filename -
}

deploy() {
    apply
    kubectl --namespace kube-system rollout status deployment --timeout=240s
    iptables --wait --list-rules KUBE-ROUTER-FORWARD >/dev/null
}

halt() {
    while processes=$(find "$group" -name cgroup.procs -exec cat {} + | grep -vx 0); do
        # shellcheck disable=SC2086
        kill -KILL $processes 2>/dev/null || true
        sleep 0.1
    done
    # All that the kernel would forget: mounts, /run, the pods' network, its rules and its connections.
    findmnt --raw --noheadings --output TARGET | grep -E "^($data|$root/containerd|/run/containerd|/run/netns)/" |
        sort --reverse | xargs --no-run-if-empty umount --lazy --quiet || true
    rm -rf --one-file-system $root/containerd/state $root/containerd/*.sock* /run/containerd /run/netns/*
    ip link delete cni0
    for table in filter nat mangle; do
        iptables -t $table -F
        iptables -t $table -X
    done
    # The kernel releases the sets a moment after the rules that name them.
    until ipset destroy 2>/dev/null; do sleep 0.1; done
    conntrack -F
}

erase() {
    rm -rf --one-file-system $data/server $data/storage/* $data/agent $root/ipam /etc/rancher/k3s/config.yaml*
}

bare() {
    # These paths are covered only in a sandbox that `furnish` has prepared.
    mountpoint -q $data
    mountpoint -q /usr/local/bin
    if [ ! -d $own/release ]; then
        mkdir -p $own/release $backups $data/bko-backups
        mv $own/bin/k3s $own/release
        install -m 644 "$here/installer.sh" $own/release/install.sh
        install -m 644 "$BKO_CACHE/bin/pause.tar" "$own/release/k3s-airgap-images-amd64.tar"
        mount --bind $data/bko-backups $backups
    fi
    find $backups -mindepth 1 -delete
    chown 0:0 $backups && chmod 00755 $backups
    rm -rf /etc/rancher /etc/sysctl.d/*-bko-install.conf /usr/local/bin/{k3s,bko-install} /var/lib/bko-install $own/systemd \
        /etc/systemd/system/{,multi-user.target.wants/}{k3s,bko-}*
    mkdir -p $own/systemd /run/systemd/system /etc/systemd/system
    install "$here/systemctl.sh" $own/bin/systemctl
}

files() {
    find $root/overlay/{etc,var,bin}/upper $data -type d -printf '%p\n' -o -printf '%p %s %T@\n' | sort
}

oom-kills() {
    grep -rlsE --include=memory.oom_control --include=memory.events.local '^oom_kill [1-9]' "$group" || true
}

"$@"
