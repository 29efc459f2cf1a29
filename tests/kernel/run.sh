#!/bin/bash
# Runs the code that depends on the kernel in a virtual machine with Debian's kernel, cgroup v2 and AppArmor.
#
#   run.sh EXECUTABLE [STORY…]
#
#   pod        a rootless daemon and its companion in containers: AppArmor, memory figures and the memory limit
#   root       `up` as root, whose steps have cgroups of their own
#   power-cut  `up` as an ordinary user, which loses power during a build
#
# It needs no KVM, and the machine has no network device. The logs go to BKO_LOGS, by default target/logs.
set -euo pipefail
export PATH=$PATH:/usr/sbin:/sbin LC_ALL=C
umask 022
here=$(cd "$(dirname "$0")" && pwd)
cache=${BKO_CACHE:-$HOME/.cache/bko}
logs=${BKO_LOGS:-${CARGO_TARGET_DIR:-$here/../../target}/logs}
boot_minutes=30

fail() {
    printf 'error: %s\n\nhint: %s\n' "$1" "$2" >&2
    exit 1
}

[[ -f ${1:-} && -x $1 ]] || fail "\"${1:-}\" is not an executable" "run: $0 EXECUTABLE [pod|root|power-cut]…"
[ "$(uname -m)" = x86_64 ] || fail "the guest runs this machine's programs, and is x86_64" "use an x86_64 machine"
executable=$1 boots=()
shift
[ $# -gt 0 ] || set -- pod root power-cut
for story; do
    case $story in
    pod | root) boots+=("$story") ;;
    power-cut) boots+=(before_cut after_cut) ;;
    *) fail "there is no story \"$story\"" "choose pod, root or power-cut" ;;
    esac
done

mkdir -p "$cache/kernel" "$logs"
scratch=$(mktemp -d -p "$cache/kernel") qemu=
cut_power() {
    [ -z "$qemu" ] || { kill -KILL "$qemu" && wait "$qemu"; } 2>/dev/null || true
    qemu=
}
trap 'cut_power; rm -rf "$scratch"' EXIT

# Runs one function of the guest's scripts, and kills QEMU as soon as it has given its verdict.
boot() { # FUNCTION
    local log=$logs/kernel-$1.log started=$SECONDS ticks
    : >"$log"
    # With -icount the guest's clock counts instructions, so a busy host does not make the product miss its deadlines.
    # What the guest has written to its disk survives the kill, and what is only in its page cache does not.
    setpriv --pdeathsig KILL qemu-system-x86_64 -accel tcg -icount shift=1 -cpu Nehalem,+rdrand -smp 1 -m 2048 \
        -nodefaults -nic none -display none -no-reboot -serial "file:$log" \
        -drive "file=$scratch/disk,format=raw,if=virtio,cache=unsafe" \
        -kernel "$unpacked/vmlinuz" -initrd "$scratch/initramfs" \
        -append "console=ttyS0 quiet panic=-1 mitigations=off init_on_alloc=0 cryptomgr.notests STORY=$1" </dev/null &
    qemu=$!
    until grep -qaE '^verdict: (passed|failed)' "$log"; do
        kill -0 "$qemu" 2>/dev/null || fail "the machine stopped during $1" "see $log"
        ((SECONDS - started < boot_minutes * 60)) || fail "$1 has not ended in $boot_minutes minutes" "see $log"
        sleep 0.5
    done
    ticks=$(awk '{print $14 + $15}' "/proc/$qemu/stat")
    cut_power
    grep -aE '^(ok|FAILED): ' "$log" | tr -d '\r'
    echo "$1 took $((SECONDS - started)) s, and $((ticks / $(getconf CLK_TCK))) s of processor time"
    grep -qa '^verdict: passed' "$log" || failed+=("$log")
}

# shellcheck source=tests/kernel/machine.sh
. "$here/machine.sh"
install_tools
unpack_kernel
make_initramfs
make_disk "$executable"
failed=()
for name in "${boots[@]}"; do boot "$name"; done
[ ${#failed[@]} = 0 ] || fail "some checks failed" "see ${failed[*]}"
