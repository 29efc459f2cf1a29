# shellcheck shell=bash
# shellcheck disable=SC2154 # run.sh sets $here, $cache and $scratch
# Puts the virtual machine together from Debian's packages and this machine's programs.

unpacked=$cache/kernel/debian-$(sha256sum <"$here/machine.sh" | cut -c1-12)
modules=(virtio virtio_ring virtio_pci_legacy_dev virtio_pci_modern_dev virtio_pci virtio_blk overlay tun)

apt_as_root() {
    local command=(env DEBIAN_FRONTEND=noninteractive apt-get -qq "$@")
    if [ "$(id -u)" = 0 ]; then "${command[@]}"; else sudo -n "${command[@]}"; fi
}

install_tools() {
    local wanted missing=()
    type "$cache"/bin/{buildkitd,buildctl,rootlesskit} runc busybox newuidmap slirp4netns curl &>/dev/null ||
        "$here/../tools/install.sh" host
    for wanted in qemu-system-x86:qemu-system-x86_64 e2fsprogs:mke2fs libcap2-bin:setcap jq:jq; do
        command -v "${wanted#*:}" >/dev/null || missing+=("${wanted%:*}")
    done
    [ ${#missing[@]} != 0 ] || return 0
    { apt_as_root update && apt_as_root install --yes --no-install-recommends "${missing[@]}"; } ||
        fail "missing Debian packages: ${missing[*]}" "run: sudo apt-get install --no-install-recommends ${missing[*]}"
}

download() {
    local kernel
    kernel=$(apt-cache depends linux-image-cloud-amd64 | awk '/Depends: linux-image/ {print $2}')
    [ -n "$kernel" ] && apt-get -qq -o "APT::Sandbox::User=$(id -un)" download "$kernel" apparmor containerd
}

# The packages are unpacked and not installed, so this machine gets no kernel and no profile.
unpack_kernel() (
    [ ! -d "$unpacked" ] || exit 0
    echo "unpacking Debian's kernel and AppArmor"
    mkdir -p "$scratch/packages/kept/modules"
    cd "$scratch/packages" || exit
    download || { apt_as_root update && download; } ||
        fail "linux-image-cloud-amd64, apparmor and containerd could not be fetched" "see above; Debian 12 has them"
    for package in *.deb; do dpkg-deb --extract "$package" root; done
    cp root/boot/vmlinuz-* kept/vmlinuz
    cp "$(find root -path '*/sbin/apparmor_parser')" kept/
    for name in "${modules[@]}"; do find root -name "$name.ko*" -exec cp {} kept/modules/ \; ; done
    # The profile that containerd gives to a container that names none. Its template is a string in the program.
    {
        echo '@{PROC}=/proc/'
        sed -n '/^profile {{.Name}}/,/^}/p' root/usr/bin/ctr |
            sed 's/{{.Name}}/runtime-default/; s/{{.DaemonProfile}}/unconfined/; /{{/d'
    } >kept/runtime-default
    grep -q 'deny mount' kept/runtime-default || fail "ctr holds no AppArmor profile" "adapt $here/machine.sh"
    mv -T kept "$unpacked"
)

make_initramfs() (
    mkdir -p "$scratch"/early/{dev,disk,lib/modules}
    cd "$scratch/early" || exit
    cp -r "$(command -v busybox)" "$unpacked/modules" .
    install /dev/stdin init <<'INIT'
#!/busybox sh
set -e
/busybox mount -t devtmpfs dev /dev
/busybox mv /modules "/lib/modules/$(/busybox uname -r)"
/busybox depmod
/busybox modprobe -a virtio_pci virtio_blk overlay tun
/busybox mount -t ext4 /dev/vda /disk
exec /busybox switch_root /disk /bin/bash /guest/init.sh
INIT
    find . | busybox cpio -o -H newc >"$scratch/initramfs" 2>/dev/null
)

add_program() { # FILE [NAME]: copies it to the guest with the libraries that it needs
    local library
    install "$1" "$scratch/root/bin/${2:-${1##*/}}"
    for library in $(ldd "$1" 2>/dev/null | grep -o '/[^ ]*'); do install -D "$library" "$scratch/root$library"; done
}

make_disk() { # EXECUTABLE
    local root=$scratch/root name
    mkdir -p "$root"/{bin,dev,etc,home/user,mnt,proc,root,run,sys,tmp,var/lib}
    ln -s ../run "$root/var/run"
    add_program "$1" bko-install
    for name in "$cache"/bin/{buildkitd,buildctl,rootlesskit} "$unpacked/apparmor_parser" \
        bash busybox curl jq new{u,g}idmap runc setcap setpriv slirp4netns; do
        add_program "$(command -v "$name")"
    done
    for name in $(busybox --list); do [ -e "$root/bin/$name" ] || ln -s busybox "$root/bin/$name"; done
    cp -r "$here/guest" "$root/"
    cp "$unpacked/runtime-default" "$root/etc/"
    install -D -m 644 {,"$root"}/etc/ssl/certs/ca-certificates.crt
    printf '%s\n' root:x:0:0::/root:/bin/sh user:x:1000:1000::/home/user:/bin/sh >"$root/etc/passwd"
    printf '%s\n' root:x:0: user:x:1000: >"$root/etc/group"
    echo user:100000:65536 | tee "$root/etc/subuid" >"$root/etc/subgid"
    echo 127.0.0.1 localhost >"$root/etc/hosts"
    echo nameserver 127.0.0.1 >"$root/etc/resolv.conf"
    # The file is sparse. On a small disk `up` would prune the caches.
    mke2fs -q -t ext4 -d "$root" "$scratch/disk" 32G >/dev/null
    rm -rf "$root"
}
