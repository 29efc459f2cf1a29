# shellcheck shell=bash
# shellcheck disable=SC2154 # install.sh sets $folder
# Debian's emulator of arm64 and its busybox for arm64. They are unpacked and not installed, since the package would
# register the emulator with the kernel. The lists and architectures of the machine's apt stay as they are.

packages() { echo skopeo skopeo; }

fetch() (
    local scratch=$folder/apt package
    [ ! -e "$folder/busybox-arm64" ] || exit 0
    say "unpacking qemu-user-static, and busybox for arm64"
    rm -rf "$scratch"
    mkdir -p "$scratch/lists/partial"
    cd "$scratch" || exit
    local own=(-o "Dir::State::Lists=$scratch/lists" -o "Dir::Cache=$scratch" -o Debug::NoLocking=true
        -o "APT::Sandbox::User=$(id -un)" -o APT::Architectures::=amd64 -o APT::Architectures::=arm64)
    { logged apt-get "${own[@]}" update && logged apt-get "${own[@]}" download qemu-user-static busybox-static:arm64; } ||
        fail "qemu-user-static and busybox-static:arm64 could not be fetched" "see above; Debian 12 has both"
    for package in *.deb; do dpkg --extract "$package" root; done
    install root/usr/bin/qemu-aarch64-static "$folder/qemu-aarch64"
    install "$(find root -path '*/bin/busybox')" "$folder/busybox-arm64"
    rm -rf "$scratch"
)
