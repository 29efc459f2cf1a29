#!/bin/bash
# Compiles examples/sdk as a crate outside the workspace, and compares its package with that of the command line.
# Usage: sdk-example.sh TARGET_DIR EXECUTABLE
set -euo pipefail
target=$(realpath "$1")
executable=$(realpath "$2")
cd "$(dirname "$0")/../.."

crate=$target/sdk-example
rm -rf "$crate"
mkdir -p "$crate"
cp -p examples/sdk/publish.rs Cargo.lock "$crate"
{
    sed "s|\"\.\./\.\./|\"$PWD/|" examples/sdk/Cargo.toml
    # With our versions, profile and target folder, Cargo reuses each dependency that has the same features.
    awk '/^\[/ { keep = /^\[profile\.dev/ } keep && !/^bko-/' Cargo.toml
} >"$crate/Cargo.toml"
cargo build --offline --manifest-path "$crate/Cargo.toml" --target-dir "$target" --example publish

unset DK_REGISTRY SOURCE_DATE_EPOCH
built=$("$target/debug/examples/publish" examples/cube/package "$crate/by-sdk")
expected=$("$executable" pkg build examples/cube/package --layout "$crate/by-command")
if [[ $built != sha256:* || $built != "$expected" ]]; then
    echo "error: the example built \"$built\", and the command line \"$expected\"" >&2
    exit 1
fi
echo "the example and the command line both built $built"
