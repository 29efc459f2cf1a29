#!/bin/bash
# Checks the archive of the other architecture, and gives its executable real work under qemu-user: `make emulated`.
#   emulated.sh DIST-FOLDER NATIVE-EXECUTABLE
# Both executables must write the same bytes. `up` is not tried, since qemu-user cannot make its namespaces.
set -euo pipefail
export LC_ALL=C

fail() {
    printf 'error: %s\n\nhint: %s\n' "$1" "$2" >&2
    exit 1
}

case $(uname -m) in
aarch64) own=arm64 other=amd64 cpu=x86_64 ;;
*) own=amd64 other=arm64 cpu=aarch64 ;;
esac
dist=$(realpath -m -- "$1") native=$(realpath -- "$2")
read -r _ version _ < <("$native" --version)
name=bko-install-$version-$cpu-linux
[ -f "$dist/$name.tar.gz" ] || fail "there is no \"$dist/$name.tar.gz\"" "make release ARCH=$other"

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
(cd "$dist" && sha256sum --check --strict "$name.tar.gz.sha256" SHA256SUMS)
grep -qxFf "$dist/$name.tar.gz.sha256" "$dist/SHA256SUMS" || fail "SHA256SUMS lacks $name.tar.gz" "make release ARCH=$other"
tar --extract --file "$dist/$name.tar.gz" --directory "$scratch"
tree=$scratch/$name
headers=$(readelf --program-headers --dynamic "$tree/bko-install")
[[ $headers != *INTERP* && $headers != *NEEDED* ]] || fail 'the executable is not static' 'see tests/tools/cross.sh'
grep -q "\"$cpu-unknown-linux-gnu\"" "$tree/bko-install.cdx.json" || fail "the SBOM is not for $cpu" 'see tests/tools/sbom.sh'

# Runs both executables, each in an empty folder, and compares what they print and write.
same() { # ARGUMENT…
    rm -rf "$scratch"/{native,emulated}
    mkdir "$scratch"/{native,emulated}
    (cd "$scratch/native" && "$native" "$@" >printed)
    (cd "$scratch/emulated" && "qemu-$cpu" "$tree/bko-install" "$@" >printed)
    diff --recursive "$scratch"/{native,emulated} >&2 ||
        fail "\"bko-install $*\" differs between $own and $other" 'were both built from the same commit?'
    [ -n "$(find "$scratch/emulated" -type f -size +0)" ] || fail "\"bko-install $*\" wrote nothing" 'so nothing was compared'
    echo "the same on $own and $other: bko-install $*"
}

same --version
same key --repo github.com/acme/shop --arch arm64
for profile in default apps delivery; do
    same export --profile $profile --dir out --image registry.example.org/bko-install:1 \
        --set 'images.architectures=[amd64,arm64]'
done

# Without being named, the emulated executable finds itself and its architecture, and its checksum makes the tag.
# Docker's manifest.json is left out, since it tags the image of the machine that wrote the archive.
tag=$version-$(sha256sum <"$tree/bko-install" | cut -c1-12)
unpack() { mkdir "$1" && tar --extract --directory "$1" --exclude manifest.json; }
"qemu-$cpu" "$tree/bko-install" image --output - --executable "$own=$native" | unpack "$scratch/image-$other"
"$native" image --output - --reference "bko-install:$tag" --executable "$other=$tree/bko-install" | unpack "$scratch/image-$own"
diff --recursive "$scratch"/image-{"$own","$other"} >&2 ||
    fail "the image differs between $own and $other" 'were both built from the same commit?'
echo "the same on $own and $other: the image of both"

mkdir "$scratch/man"
"$native" man "$scratch/man"
diff --recursive "$scratch/man" "$tree/man/man1"
echo "$name.tar.gz works under qemu-$cpu"
