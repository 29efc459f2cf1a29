#!/bin/bash
# Runs the benches, and writes their tables into docs/develop/benchmarks.md: `make bench`.
#   run.sh EXECUTABLE RESULTS [BENCH...] [-- ARGUMENT...]
# Results are kept by the executable's digest, so a run that was cut off goes on. Named benches run again, and their
# results are printed and kept for the next whole run. A trial is only printed.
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

# One call of Cargo keeps all cores busy, and shows a compile error before anything is measured.
prepare() {
    local name
    for name in "$@"; do
        [ ! -e "tests/tools/benches/$name.sh" ] || "tests/tools/benches/$name.sh"
    done
    [ $# = 0 ] || cargo bench --quiet --locked --profile dev --no-run "${@/#/--bench=}"
}

# Runs one of the named benches, or one of a whole run, whose progress only goes to its log.
logged() {
    if [ ${#named[@]} = 0 ]; then
        bench "$1" >"$results/$1.part" 2>"$results/$1.log"
    else
        { bench "$1" >"$results/$1.part"; } 2>&1 | tee "$results/$1.log" >&2
    fi
}

named=()
while [ $# -gt 0 ] && [ "$1" != -- ]; do
    named+=("$1")
    shift
done
arguments=("${@:2}")
# Arguments choose a part of a bench.
shortened=${BKO_BENCH_ROUNDS-}${BKO_BENCH_DIVISOR-}${arguments[*]}
# A trial: it is shortened, or has another Kubernetes than the page.
if [ ${#named[@]} -gt 0 ] && [ -n "$shortened${KUBEBUILDER_ASSETS-}" ]; then
    prepare "${named[@]}"
    for name in "${named[@]}"; do bench "$name" -- "${arguments[@]}"; done
    exit
fi

[ -z "$shortened" ] ||
    fail 'a shortened run does not write the page' 'name a bench with BENCH=, or unset BENCH_ARGS, BKO_BENCH_ROUNDS and BKO_BENCH_DIVISOR'
pending=("${named[@]}")
if [ ${#named[@]} = 0 ]; then
    while read -r name; do
        [ -e "$results/$name.md" ] || pending+=("$name")
    done < <(sed -n '/^\[\[bench\]\]$/{n;s/^name = "\(.*\)"$/\1/p}' Cargo.toml benches/*/Cargo.toml)
fi
prepare "${pending[@]}"
mkdir -p "$results"
touch "$results/times"
failed=()
for name in "${pending[@]}"; do
    await_quiet
    rm -f "$results/$name.md"
    begun=$SECONDS
    if logged "$name"; then
        mv "$results/$name.part" "$results/$name.md"
        [ ${#named[@]} = 0 ] || cat "$results/$name.md"
        echo "$name $((SECONDS - begun))" >>"$results/times"
        echo "$name: $((SECONDS - begun)) s"
        grep '^wide: ' "$results/$name.log" || true
    else
        failed+=("$name")
        echo "$name: failed; see $results/$name.log"
    fi
done
[ ${#failed[@]} = 0 ] || fail "these benches failed: ${failed[*]}" '"make bench" goes on with them'
[ ${#named[@]} = 0 ] || exit 0

# The last run of each bench counts.
awk '{ took[$1] = $2 } END { for (name in took) { printf "%5d s  %s\n", took[name], name; all += took[name] }
    printf "%5d s  in all\n", all }' "$results/times" | sort -rn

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
