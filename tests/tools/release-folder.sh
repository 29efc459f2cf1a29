#!/bin/bash
# Writes a release for tests to serve: install.sh, and an archive for this machine that has only the executable.
#   [BKO_RELEASES_URL=URL] release-folder.sh EXECUTABLE OUT-FOLDER
# Unlike release.sh, it takes any program that answers --version as bko-install does, such as a debug build.
set -euo pipefail
executable=$(realpath -- "$1") out=$2

said=$("$executable" --version)
read -r _ version _ <<<"$said"
name=bko-install-$version-$(uname -m)-linux
mkdir -p -- "$out"
tar --create --directory "${executable%/*}/" --transform "s|.*|$name/bko-install|" -- "${executable##*/}" |
    gzip --fast >"$out/$name.tar.gz"
"$(dirname "$0")/install-script.sh" "$out" "$version"
