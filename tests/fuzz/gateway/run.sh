#!/bin/bash
# Runs each of the gateway's fuzz targets for SECONDS, guided by coverage. Needs no nightly compiler.
#
#   tests/fuzz/gateway/run.sh TARGET-FOLDER SECONDS
#
# corpus/TARGET.txt has one input a line, in base64. New inputs stay in the target folder. One that
# finds a fault is printed: add it to that file, which `cargo test --test it gateway::fuzz` replays.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
folder=$1 seconds=$2
command -v c++ >/dev/null || { printf 'error: libFuzzer needs a C++ compiler\n\nhint: sudo apt-get install g++\n' >&2; exit 1; }
host=$(rustc -vV | sed -n 's/^host: //p')
flags=-Cpasses=sancov-module
for flag in level=4 inline-8bit-counters pc-table trace-compares; do flags+=" -Cllvm-args=-sanitizer-coverage-$flag"; done
RUSTFLAGS=$flags cargo build --quiet --locked --release --examples --manifest-path "$here/Cargo.toml" --target "$host" --target-dir "$folder"
for target in hello proxy relay; do
    mkdir -p "$folder/corpus/$target"
    number=0
    while read -r input; do
        number=$((number + 1))
        base64 --decode <<<"$input" >"$folder/corpus/$target/committed-$number"
    done <"$here/corpus/$target.txt"
    log=$folder/$target.log
    if ! "$folder/$host/release/examples/$target" -max_total_time="$seconds" -artifact_prefix="$folder/$target-" \
        "$folder/corpus/$target" >"$log" 2>&1; then
        tail -n 30 "$log" >&2
        exit 1
    fi
    echo "fuzz $target: $(tail -n 1 "$log"), $(grep -o 'cov: [0-9]*' "$log" | tail -n 1)"
done
