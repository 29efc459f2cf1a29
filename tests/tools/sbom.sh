#!/bin/bash
# Writes what the executable is made of, as CycloneDX JSON: `make sbom`.
#   sbom.sh TARGET OUT
set -euo pipefail
cd "$(dirname "$0")/../.."
target=$1 out=$(realpath -m "$2")

name=.bko-install-sbom
# Every member of the workspace gets one; the executable's is at the root.
trap 'rm -f "$name.json"; find src tests benches -name "$name.json" -delete' EXIT
# Crates that are linked into it for this target; not those of tests and builds.
cargo cyclonedx --quiet --format json --spec-version 1.5 --target "$target" --no-build-deps --override-filename "$name"
mkdir -p "$(dirname "$out")"
# Cargo does not know the npm packages whose files the dashboard carries.
python3 - "$name.json" src/dashboard/vendor/PACKAGES >"$out" <<'END'
import json, sys, urllib.parse

bom = json.load(open(sys.argv[1], encoding="utf-8"))
root = next(one for one in bom["dependencies"] if one["ref"] == bom["metadata"]["component"]["bom-ref"])
for line in open(sys.argv[2], encoding="utf-8"):
    name, version, licence, _ = line.split()
    purl = f"pkg:npm/{urllib.parse.quote(name)}@{version}"
    package = {"type": "library", "bom-ref": purl, "name": name, "version": version, "purl": purl}
    bom["components"].append({**package, "scope": "required", "licenses": [{"expression": licence}]})
    root.setdefault("dependsOn", []).append(purl)
print(json.dumps(bom, indent=2))
END
# It names its format, what it is of, and some hundred crates, or it is none.
for needed in '"bomFormat": "CycloneDX"' '"name": "bko-install"' '"name": "rustls"' '"name": "@xterm/xterm"'; do
    grep -q "$needed" "$out" || { echo "error: \"$out\" lacks $needed" >&2; exit 1; }
done
count=$(grep -c '"purl"' "$out")
[ "$count" -ge 100 ] || { echo "error: \"$out\" has only $count components" >&2; exit 1; }
echo "wrote $out: $count components"
