#!/bin/bash
# Prints the licences of what is linked into the executable: `make release`.
#   notices.sh TARGET
# Their sources must have been downloaded, as they are after a build.
set -euo pipefail
export LC_ALL=C
shopt -s nullglob nocaseglob
cd "$(dirname "$0")/../.."

crates=$(cargo tree --locked --offline --package bko-install --target "$1" --edges normal,no-proc-macro \
    --prefix none --format '{p}|{l}|{r}' | sed 's/ (\*)$//' | sort -u)
echo "bko-install contains the standard library of $(rustc --version) for $1, under MIT or Apache-2.0."
if [[ $1 == *-gnu* ]]; then
    glibc=$(tests/tools/glibc.sh "$1")
    echo "It is linked statically with glibc $glibc, under LGPL-2.1-or-later, whose source is at"
    echo 'https://sourceware.org/glibc/. "make build" in the source of bko-install links it with another glibc.'
    text=/usr/share/common-licenses/LGPL-2.1
    [ ! -f $text ] || { echo; cat $text; }
fi
echo
echo 'It contains these crates. Each is followed by the licence files that it ships, if it ships any.'
while IFS='|' read -r package licence repository; do
    read -r name version path <<<"$package"
    # Only the members of this workspace have a path.
    [ -z "$path" ] || continue
    sources=("${CARGO_HOME:-$HOME/.cargo}"/registry/src/*/"$name-${version#v}")
    if [ ${#sources[@]} = 0 ]; then
        printf 'error: cannot find the source of %s\n\nhint: cargo fetch --locked\n' "$package" >&2
        exit 1
    fi
    printf '\n======== %s\n%s\n%s\n' "$package" "$licence" "$repository"
    for file in "${sources[0]}"/{licen[cs]e,copying,copyright,notice,unlicense}*; do
        if [ -f "$file" ]; then
            printf '\n-------- %s\n' "${file##*/}"
            cat "$file"
        fi
    done
done <<<"$crates"
echo
echo 'Its dashboard contains files of these npm packages.'
while read -r name version licence file; do
    printf '\n======== %s v%s\n%s\n\n' "$name" "$version" "$licence"
    cat "src/console/dashboard/vendor/$file"
done <src/console/dashboard/vendor/PACKAGES
