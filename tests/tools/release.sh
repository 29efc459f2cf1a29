#!/bin/bash
# Writes a release's archive with its checksum, and SHA256SUMS and install.sh for that version's archives: `make release`.
#   [BKO_RELEASES_URL=URL] [BKO_RELEASE_KEY=FILE] release.sh EXECUTABLE NOTICES SBOM OUT-FOLDER
# With a key, release-list.sh adds the release to the signed list. But for that list, the same files give the same bytes.
# The executable is run for its version, man pages and completions, under qemu-user if it is for the other architecture.
set -euo pipefail
export LC_ALL=C
unset TAR_OPTIONS GZIP
umask 022
shopt -s nullglob

fail() {
    printf 'error: %s\n\nhint: %s\n' "$1" "$2" >&2
    exit "${3:-1}"
}

[ $# = 4 ] || fail "want four arguments, found $#" 'release.sh EXECUTABLE NOTICES SBOM OUT-FOLDER' 2
executable=$1 notices=$2 sbom=$3 out=$4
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
run=("$program")
if [ "$arch" != "$(uname -m)" ]; then
    command -v "qemu-$arch" >/dev/null || fail "cannot find qemu-$arch" 'sudo apt-get install qemu-user'
    run=("qemu-$arch" "$program")
fi
said=$("${run[@]}" --version) || fail "cannot run \"$executable\"" "write this archive on a machine with $arch"
[[ $said =~ ^bko-install\ ([0-9][0-9A-Za-z.+-]*) ]] || fail "\"$executable\" is not bko-install" "$rebuild"
version=${BASH_REMATCH[1]}
name=bko-install-$version-$arch-linux

tree=$scratch/$name
mkdir -p "$tree/completions" "$tree/man/man1"
install -m 755 "$program" "$tree/bko-install"
install -m 644 "$project/LICENSE-APACHE" "$project/LICENSE-MIT" "$tree"
install -m 644 -- "$notices" "$tree/THIRD-PARTY-LICENSES"
install -m 644 -- "$sbom" "$tree/bko-install.cdx.json"
sed "s/@VERSION@/$version/; s/@ARCH@/$arch/" "$project/tests/tools/archive-readme.md" >"$tree/README.md"
"${run[@]}" man "$tree/man/man1"
"${run[@]}" completions bash >"$tree/completions/bko-install.bash"
"${run[@]}" completions zsh >"$tree/completions/_bko-install"
"${run[@]}" completions fish >"$tree/completions/bko-install.fish"

tar --create --directory "$scratch" --format=gnu --sort=name --owner=0 --group=0 --numeric-owner --mode=a-s \
    --mtime="@${SOURCE_DATE_EPOCH:-0}" "$name" | gzip --no-name --best >"$scratch/$name.tar.gz"
(cd "$scratch" && sha256sum "$name.tar.gz" >"$name.tar.gz.sha256")
mkdir -p -- "$out"
mv -- "$scratch/$name.tar.gz" "$scratch/$name.tar.gz.sha256" "$out"
(cd -- "$out" && sha256sum "bko-install-$version"-{aarch64,x86_64}-linux.tar.g[z] >SHA256SUMS)
"$project/tests/tools/install-script.sh" "$out" "$version"
echo "wrote $out/$name.tar.gz, its .sha256, SHA256SUMS and install.sh: $said"
"$project/tests/tools/release-list.sh" add "$out" "$version"
