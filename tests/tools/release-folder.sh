#!/bin/bash
# Adds a release to a folder for tests to serve: install.sh, and an archive for this machine that has only the executable.
#   [BKO_RELEASES_URL=URL] [BKO_RELEASE_KEY=FILE] [BKO_RELEASE_VERSION=VERSION] release-folder.sh EXECUTABLE OUT-FOLDER
# Unlike release.sh, it takes any program that answers --version as bko-install does, such as a debug build. With
# BKO_RELEASE_VERSION it takes any file. With a key it extends the folder's list, whoever has signed that, and
# release-list.sh has the variables for the release's age, notes and oldest version.
set -euo pipefail
executable=$(realpath -- "$1") out=$2 tools=$(dirname "$0")

version=${BKO_RELEASE_VERSION:-}
if [ -z "$version" ]; then
    said=$("$executable" --version)
    read -r _ version _ <<<"$said"
fi
name=bko-install-$version-$(uname -m)-linux
mkdir -p -- "$out"
tar --create --directory "${executable%/*}/" --transform "s|.*|$name/bko-install|" -- "${executable##*/}" |
    gzip --fast >"$out/$name.tar.gz"
"$tools/install-script.sh" "$out" "$version"

[ -n "${BKO_RELEASE_KEY:-}" ] || exit 0
[ ! -e "$out/releases.json" ] || "$tools/release-list.sh" sign "$out"
BKO_RELEASE_NOTES=${BKO_RELEASE_NOTES:-"A release for tests."} "$tools/release-list.sh" add "$out" "$version"
