#!/bin/bash
# Installs the programs that k3s is made of into ${BKO_CACHE:-~/.cache/bko}/k3s. They share one Go module, as they do in
# k3s, so their common libraries compile once. Does nothing when everything is there.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
folder=${BKO_CACHE:-$HOME/.cache/bko}/k3s
runc=1.4.1
export PATH=$PATH:/usr/sbin:/sbin LC_ALL=C

fail() {
    printf 'error: %s\n\nhint: %s\n' "$1" "$2" >&2
    exit 1
}

if ! command -v ipset >/dev/null || [ ! -e /usr/include/sqlite3.h ]; then
    install=(sh -c 'apt-get -qq update && apt-get -qq install --yes --no-install-recommends ipset libsqlite3-dev')
    [ "$(id -u)" = 0 ] || install=(sudo -n "${install[@]}")
    "${install[@]}" || fail "ipset and SQLite's headers are missing" "install the packages ipset and libsqlite3-dev"
fi

mkdir -p "$folder"
# Debian 12's runc is too old for pods with a user namespace.
if [ ! -x "$folder/runc-$runc/bin/runc" ]; then
    micromamba create --yes --quiet --prefix "$folder/runc-$runc" --override-channels --channel conda-forge "runc=$runc" ||
        fail "runc $runc could not be fetched" "install micromamba, or put runc at $folder/runc-$runc/bin/runc"
fi
ln -sf "runc-$runc/bin/runc" "$folder/runc"

stamp=$folder/.built-$(cat "$0" "$here"/k3s/{go.mod,kube-router/main.go} | sha256sum | cut -c1-12)
[ ! -e "$stamp" ] || exit 0
echo "tools: building the parts of k3s (about ten minutes, once)" >&2
version=$(go -C "$here/k3s" list -m -f '{{.Version}}' k8s.io/kubernetes) || fail "Go failed" "install Go 1.26.8 or newer"
set=k8s.io/component-base/version
linker="-s -w -X $set.gitVersion=$version -X $set.gitMajor=1 -X $set.gitMinor=$(cut -d. -f2 <<<"$version") -X $set.gitTreeState=clean"
# Without inlining, the programs compile faster.
CGO_ENABLED=1 GOGC=400 go -C "$here/k3s" build -trimpath -buildvcs=false -ldflags="$linker" \
    -tags netgo,osusergo,libsqlite3,no_btrfs,no_devmapper,no_zfs '-gcflags=all=-l -dwarf=false' -gcflags=std=-dwarf=false \
    -o "$folder/" tool
rm -f "$folder"/.built-*
touch "$stamp"
