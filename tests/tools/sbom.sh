#!/bin/bash
# Writes what the executable is made of, as CycloneDX JSON: `make sbom`.
#   sbom.sh TARGET OUT
# The same source and compilers give the same bytes, on any machine and in any folder.
set -euo pipefail
cd "$(dirname "$0")/../.."
target=$1 out=$(realpath -m "$2")

name=.bko-install-sbom
# Every member of the workspace gets one; the executable's is at the root.
trap 'rm -f "$name.json"; find src tests benches -name "$name.json" -delete' EXIT
# Crates that are linked into it for this target; not those of tests and builds.
cargo cyclonedx --quiet --format json --spec-version 1.5 --target "$target" --no-build-deps --override-filename "$name"
mkdir -p "$(dirname "$out")"
rust=$(rustc --version | cut -d' ' -f2) glibc=
[[ $target != *-gnu* ]] || glibc=$(tests/tools/glibc.sh "$target")
python3 tests/tools/sbom.py "$name.json" src/console/dashboard/vendor/PACKAGES "$rust" "$glibc" >"$out"
# It names its format, what it is of, and some hundred crates, or it is none.
for needed in '"bomFormat": "CycloneDX"' '"name": "bko-install"' '"name": "rustls"' '"name": "@xterm/xterm"'; do
    grep -q "$needed" "$out" || { echo "error: \"$out\" lacks $needed" >&2; exit 1; }
done
count=$(grep -c '"purl"' "$out")
[ "$count" -ge 100 ] || { echo "error: \"$out\" has only $count components" >&2; exit 1; }
echo "wrote $out: $count components"
