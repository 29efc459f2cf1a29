#!/bin/bash
# Builds VictoriaLogs as victoria-logs/go.mod pins it, and a stand-in for its image, into ${BKO_CACHE:-~/.cache/bko}/bin.
# conda-forge has no build of it. Does nothing when both are there.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
bin=${BKO_CACHE:-$HOME/.cache/bko}/bin
image_lists=("$here/../../manifests/images.yaml" "$here/released-images.txt")
fail() { printf 'error: %s\n\nhint: %s\n' "$1" "$2" >&2; exit 1; }
# shellcheck source=tests/tools/images.sh
. "$here/images.sh"

references=$(names victoriametrics/victoria-logs:)
stamp=$bin/.victoria-logs-$(cat "$0" "$here"/victoria-logs/go.{mod,sum} - <<<"$references" | sha256sum | cut -c1-12)
mkdir -p "$bin"
exec 9>"$bin/.lock"
[ -e "$stamp" ] || flock 9
[ ! -e "$stamp" ] || exit 0

command -v go >/dev/null || fail "Go is not installed" "install Go 1.26 or newer from https://go.dev/dl"
echo "tools: building VictoriaLogs (minutes, once)" >&2
CGO_ENABLED=0 GOGC=400 go -C "$here/victoria-logs" build -trimpath -buildvcs=false -ldflags='-s -w' \
    -gcflags=all=-dwarf=false -o "$bin/" github.com/VictoriaMetrics/VictoriaLogs/app/victoria-logs ||
    fail "VictoriaLogs could not be built" "see above"

# As in its maker's image, the entrypoint is a static program.
umask 022
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
install -D "$bin/victoria-logs" "$scratch/root/victoria-logs-prod"
archive "$bin/victoria-logs.tar" "$references" "$scratch/root" '{"Entrypoint":["/victoria-logs-prod"]}'
rm -f "$bin/.victoria-logs-"*
touch "$stamp"
