#!/bin/bash
# Runs the benches, and writes their tables into docs/develop/benchmarks.md: `make bench`.
#   run.sh EXECUTABLE RESULTS [BENCH...]
# Results are kept by the executable's digest, so a run that was cut off goes on. Named benches run again, and only print.
set -euo pipefail
cd "$(dirname "$0")/.."

PAGE=docs/develop/benchmarks.md
# The share of the processors, in percent, that a quiet machine may spend on other work, and the seconds to wait for that.
QUIET=5 PATIENCE=120

fail() {
    printf 'error: %s\n\nhint: %s\n' "$1" "$2" >&2
    exit 1
}

[ $# -ge 2 ] || fail "want an executable and a folder, found $# arguments" 'run "make bench"'
export BKO_EXECUTABLE=$1
results=$2/$(sha256sum <"$1" | cut -c1-16)
shift 2
! readelf --program-headers "$BKO_EXECUTABLE" | grep -q INTERP ||
    fail "$BKO_EXECUTABLE is not the static executable" '"make build" makes it'

busy() {
    { head -1 /proc/stat && sleep 2 && head -1 /proc/stat; } |
        awk '{ all = $2 + $3 + $4 + $5 + $6 + $7 + $8 + $9 - all; idle = $5 - idle } END { printf "%d", 100 - 100 * idle / all }'
}

await_quiet() {
    local end=$((SECONDS + PATIENCE))
    while [ "$(busy)" -gt $QUIET ]; do
        [ $SECONDS -lt $end ] || fail "other work takes more than $QUIET % of the processors" 'end it, and run "make bench" again'
    done
}

# The program that measures is not what is measured, so it is not optimised.
bench() {
    cargo bench --quiet --locked --profile dev --bench "$@"
}

prepare() {
    [ ! -e "tests/tools/benches/$1.sh" ] || "tests/tools/benches/$1.sh"
    bench "$1" --no-run
}

if [ $# -gt 0 ]; then
    for name in "$@"; do prepare "$name" && bench "$name" || exit; done
    exit
fi

[ -z "${BKO_BENCH_ROUNDS-}${BKO_BENCH_DIVISOR-}" ] ||
    fail 'a shortened run does not write the page' 'name a bench with BENCH=, or unset BKO_BENCH_ROUNDS and BKO_BENCH_DIVISOR'
mapfile -t names < <(sed -n '/^\[\[bench\]\]$/{n;s/^name = "\(.*\)"$/\1/p}' Cargo.toml benches/*/Cargo.toml)
mkdir -p "$results"
failed=()
for name in "${names[@]}"; do
    [ ! -e "$results/$name.md" ] || continue
    prepare "$name"
    await_quiet
    begun=$SECONDS
    if bench "$name" >"$results/$name.part" 2>"$results/$name.log"; then
        mv "$results/$name.part" "$results/$name.md"
        echo "$name: $((SECONDS - begun)) s"
    else
        failed+=("$name")
        echo "$name: failed; see $results/$name.log"
    fi
done
[ ${#failed[@]} = 0 ] || fail "these benches failed: ${failed[*]}" '"make bench" goes on with them'

cat >"$results/machine.md" <<END
<!-- table: machine -->
| Executable | Day | Processor | Cores | Memory |
|---|---|---|---|---|
| $("$BKO_EXECUTABLE" --version) | $(date +%F) | $(sed -n '/^model name/{s/.*: //p;q}' /proc/cpuinfo) | $(nproc) | $(awk '/^MemTotal/ { printf "%.0f", $2 / 2 ^ 20 }' /proc/meminfo) GiB |
END

# A table is the lines with a bar that follow its mark.
awk -v page=$PAGE '
    function fail(what) { print "error: " what > "/dev/stderr"; failed = 1 }
    FILENAME != page && /^<!-- table: / { name = $3 }
    FILENAME != page { if (/^\|/) tables[name] = tables[name] $0 "\n"; next }
    old && /^\|/ { next }
    { old = 0; print }
    /^<!-- table: / {
        if (!($3 in tables)) fail("no bench prints the table " $3)
        printf "%s", tables[$3]; shown[$3]; old = 1
    }
    END { for (name in tables) if (!(name in shown)) fail(page " has no line <!-- table: " name " -->"); exit failed }
' "$results"/*.md $PAGE >"$results/page"
cat "$results/page" >$PAGE
echo "wrote $PAGE"
