#!/bin/bash
# Installs programs from conda-forge, as prebuilt.txt pins them. It needs micromamba.
#
#   prebuilt.sh FOLDER MODULE…
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
bin=$1
shift
scratch=$(mktemp -d -p "$bin")
trap 'rm -rf "$scratch"' EXIT
for module in "$@"; do grep "^$module " "$here/prebuilt.txt"; done >"$scratch/wanted"

# The package calls itself v0.0.0+unknown, and Compose refuses a buildx below 0.17. The version goes
# where the linker would have put it, padded to the same length.
name_the_version() { # FILE VERSION
    local version="v$2+conda00000"
    LC_ALL=C sed -i "s/v0\.0\.0+unknown/${version:0:14}/g" "$1"
    "$1" version | grep -F "v$2+"
}

# The programs need none of the libraries that their packages name.
awk '{ packages[$2] = packages[$2] " " $3 } END { for (prefix in packages) print prefix packages[prefix] }' "$scratch/wanted" |
    while read -r prefix packages; do
        read -ra packages <<<"$packages"
        micromamba create --yes --quiet --no-deps --override-channels --channel conda-forge \
            --root-prefix "$scratch/root" --prefix "$scratch/$prefix" "${packages[@]}" </dev/null
    done

while read -r module prefix package programs; do
    for program in $programs; do
        file=$scratch/${program%:*}.new
        install "$scratch/$prefix/bin/${program#*:}" "$file"
        [ "$module" != buildx ] || name_the_version "$file" "$(cut -d= -f2 <<<"$package")"
        mv "$file" "$bin/${program%:*}"
    done
done <"$scratch/wanted"
