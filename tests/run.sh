#!/bin/bash
# Runs all tests, in lanes beside each other. Most of them mostly
# wait. The simulation needs a processor, so it gives way. A lane that fails ends no other.
#
#   tests/run.sh FOLDER-OF-LOGS CARGO-TEST-OF-THE-SIMULATION…
set -euo pipefail
logs=$1
shift
mkdir -p "$logs"
# Processor time is scarcer than memory, and most of it goes to programs written in Go.
export GOGC=${GOGC:-300}

# Each lane is a process group, so that what it starts ends with it. It is no session:
# where the kernel schedules by session (autogroup), nice would have no effect.
lanes=()
trap 'for lane in "${lanes[@]}"; do kill -- "-$lane" 2>/dev/null || true; done' EXIT
trap 'exit 130' INT TERM
lane() { # NAME COMMAND…
    local name=$1
    shift
    set -m
    "$@" >"$logs/$name.log" 2>&1 </dev/null &
    lanes+=($!)
    set +m
}

failed=()
ended() { # NAME PROCESS: waits for a lane, and shows what it printed
    local status=0
    echo "waiting for the lane: $1"
    wait "$2" || status=$?
    cat "$logs/$1.log"
    [ "$status" = 0 ] || failed+=("$1")
}

lane simulation nice -n 19 env "$@"
lane cluster cargo test --locked --test cluster
lane node cargo test --locked --test node
lane delivery cargo test --locked --no-fail-fast --test delivery --test delivery_node \
    --test migrations --test migrations_simulation
cargo test --locked --no-fail-fast --lib --test it --test local --test packages --test delivery_simulation 2>&1 |
    tee "$logs/host.log" ||
    failed+=("lib, it, local, packages or delivery_simulation")
cargo test --locked --doc || failed+=("documentation examples")
ended cluster "${lanes[1]}"
ended node "${lanes[2]}"
ended delivery "${lanes[3]}"
# A third node beside the other two would starve them all.
lane apps cargo test --locked --no-fail-fast --test apps_node
lane apps-parts cargo test --locked --no-fail-fast --test apps --test apps_registry --test apps_builder \
    --test apps_simulation
ended apps "${lanes[4]}"
ended apps-parts "${lanes[5]}"
ended simulation "${lanes[0]}"
# What tests have left behind shows when none runs.
cargo test --locked --test sandbox || failed+=(sandbox)

if [ ${#failed[@]} -gt 0 ]; then
    # Once more, where a shortened log still shows it.
    for name in host cluster node delivery apps apps-parts simulation; do
        grep -A 20 '^---- ' "$logs/$name.log" | cut -c 1-400 >&2 || true
    done
    printf 'error: these failed: %s\n' "$(IFS=';'; echo "${failed[*]}")" >&2
    exit 1
fi
