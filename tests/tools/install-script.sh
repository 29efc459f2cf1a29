#!/bin/bash
# Writes FOLDER/install.sh: src/installer/install.sh with the sizes and digests of that version's archives in FOLDER.
#   [BKO_RELEASES_URL=URL] install-script.sh FOLDER VERSION
# BKO_RELEASES_URL is where the folder's files will be served. Without it, whoever runs the script has to set it.
set -euo pipefail
export LC_ALL=C

fail() {
    printf 'error: %s\n\nhint: %s\n' "$1" "$2" >&2
    exit "${3:-1}"
}

[ $# = 2 ] || fail "want two arguments, found $#" 'install-script.sh FOLDER VERSION' 2
folder=$1 version=$2 url=${BKO_RELEASES_URL:-}

# Both go into sed's replacements and the script's quotes. Without @, no password is published.
url_pattern='^(https?://[][A-Za-z0-9._~:/%+=-]+)?$'
[[ $url =~ $url_pattern ]] || fail 'BKO_RELEASES_URL is not a plain URL' \
    'use https://HOST/PATH or http://HOST/PATH, without a password, a query, spaces or quotes'
[[ $version =~ ^[0-9][0-9A-Za-z.+-]*$ ]] || fail "\"$version\" is not a version" 'write it as in Cargo.toml, such as 1.2.3'

edits="s|@VERSION@|$version|; s|@RELEASES_URL@|$url|" archives=0
for cpu in x86_64 aarch64; do
    archive=$folder/bko-install-$version-$cpu-linux.tar.gz sha256='' bytes=''
    if [ -f "$archive" ]; then
        sha256=$(sha256sum <"$archive") bytes=$(wc -c <"$archive") archives=$((archives + 1))
    fi
    edits+="; s|@${cpu}_SHA256@|${sha256%% *}|; s|@${cpu}_BYTES@|$bytes|"
done
[ "$archives" != 0 ] || fail "\"$folder\" has no archive of version $version" '"make release" writes one'
sed "$edits" "$(dirname "$0")/../../src/installer/install.sh" >"$folder/install.sh"
