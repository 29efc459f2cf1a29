#!/bin/bash
# Writes the archive of a release, and its checksum beside it: `make release`.
#   release.sh EXECUTABLE NOTICES OUT-FOLDER
# The same executable gives the same bytes. It is run, for its version, man pages and completions.
set -euo pipefail
export LC_ALL=C
unset TAR_OPTIONS GZIP
umask 022

fail() {
    printf 'error: %s\n\nhint: %s\n' "$1" "$2" >&2
    exit "${3:-1}"
}

[ $# = 3 ] || fail "want three arguments, found $#" 'release.sh EXECUTABLE NOTICES OUT-FOLDER' 2
executable=$1 notices=$2 out=$3
project=$(cd "$(dirname "$0")/../.." && pwd)
rebuild='"make build" makes a static executable'

command -v readelf >/dev/null || fail 'cannot find readelf' 'sudo apt-get install binutils'
headers=$(readelf --file-header --program-headers -- "$executable" 2>/dev/null) ||
    fail "\"$executable\" is missing, or is no Linux executable" "$rebuild"
case $headers in
*INTERP*) fail "\"$executable\" is dynamically linked, so it would not run on every Linux" "$rebuild" ;;
*Machine:*X86-64*) arch=x86_64 ;;
*Machine:*AArch64*) arch=aarch64 ;;
*) fail "\"$executable\" is built for neither x86_64 nor aarch64" "$rebuild" ;;
esac

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
program=$(realpath -- "$executable")
said=$("$program" --version) || fail "cannot run \"$executable\"" "write this archive on a machine with $arch"
[[ $said =~ ^bko-install\ ([0-9][0-9A-Za-z.+-]*) ]] || fail "\"$executable\" is not bko-install" "$rebuild"
name=bko-install-${BASH_REMATCH[1]}-$arch-linux

tree=$scratch/$name
mkdir -p "$tree/completions" "$tree/man/man1"
install -m 755 "$program" "$tree/bko-install"
install -m 644 "$project/LICENSE-APACHE" "$project/LICENSE-MIT" "$tree"
install -m 644 -- "$notices" "$tree/THIRD-PARTY-LICENSES"
"$program" man "$tree/man/man1"
"$program" completions bash >"$tree/completions/bko-install.bash"
"$program" completions zsh >"$tree/completions/_bko-install"
"$program" completions fish >"$tree/completions/bko-install.fish"

tar --create --directory "$scratch" --format=gnu --sort=name --owner=0 --group=0 --numeric-owner --mode=a-s \
    --mtime="@${SOURCE_DATE_EPOCH:-0}" "$name" | gzip --no-name --best >"$scratch/$name.tar.gz"
(cd "$scratch" && sha256sum "$name.tar.gz" >"$name.tar.gz.sha256")
mkdir -p -- "$out"
mv -- "$scratch/$name.tar.gz" "$scratch/$name.tar.gz.sha256" "$out"
echo "wrote $out/$name.tar.gz and its .sha256: $said"
