#!/bin/bash
# Shows that the tests catch faults: runs cargo-mutants on a seeded sample of each pure planner.
#
# Usage: tests/simulation/mutants.sh [SIZE [SEED [PLANNER]]]
#
# SIZE is the number of mutants of each planner (default 3), and SEED chooses them (default 1). The crate's unit tests
# judge each mutant first, and only those that they miss are compiled into the family's simulation. The script fails
# if a mutant survives both, unless harmless-mutants.txt lists it. Logs and diffs are in `mutants` in the target folder.
#
# The sources are changed in place and then restored, because a copy that shared the target folder would leave its
# mutants there. Do not edit or build this checkout meanwhile.
set -euo pipefail

version=27.1.0
size=${1:-3} seed=${2:-1} only=${3:-}
cd "$(dirname "$0")/../.."

# The installer has no simulation, so the tests of its plans are its second judge.
#    planner    package               module     program     tests
planners=(
    'farm       bko-farm-core         -          simulation  farm::'
    'apps       bko-apps-core         -          simulation  apps::'
    'addons     bko-apps-data-core    -          simulation  apps::'
    'delivery   bko-delivery-core     reconcile  simulation  delivery::'
    'sql        bko-sql-core          -          simulation  migrations::'
    'installer  bko-core              plan       it          plans::'
)
names=" ${planners[*]%% *} "

fail() { # MESSAGE HINT
    printf 'error: %s\n\nhint: %s\n' "$1" "$2" >&2
    exit 1
}

install_tool() {
    local folder=${BKO_CACHE:-$HOME/.cache/bko}/cargo-mutants-$version
    tool=$folder/bin/cargo-mutants
    [ ! -x "$tool" ] || return 0
    echo "building cargo-mutants $version (a few minutes, once)"
    # Outside of the checkout, whose flags and target folder are not its own.
    (cd / && env -u CARGO_TARGET_DIR -u RUSTFLAGS \
        cargo install --quiet --locked --root "$folder" --version "$version" cargo-mutants) ||
        fail "cargo-mutants $version could not be built" "see above"
}

# Prints the files that contain a mutant now.
mutated_files() {
    grep -rlF --include='*.rs' '~ changed by cargo-mutants ~' src || true
}

# cargo-mutants restores a file itself unless it is killed. If this script is killed too, its next run does.
restore() {
    local file
    mutated_files | while read -r file; do
        [ -f "$out/originals/$file" ] || fail "$file contains a mutant" "undo the change that is marked \"cargo-mutants\""
        cp "$out/originals/$file" "$file"
        echo "restored $file"
    done
}

# Reads mutants, and prints the sample. A mutant's rank depends on the seed, its function and its change. So an edit
# elsewhere, or a file that moves, leaves the sample almost as it was.
sample() { # PLANNER
    awk -v planner="$1" '
        NR == FNR { harmless[$0]; next }
        { change = $0; sub(/^[^ ]* /, "", change) }
        !((planner ": " change) in harmless) { print ++seen[change] " " change "\t" $0 }
    ' tests/simulation/harmless-mutants.txt - |
        LC_ALL=C sort --random-sort --random-source=<(sha256sum <<<"$seed") --field-separator=$'\t' --key=1,1 |
        sed -n "1,${size}p" | cut -f2
}

# Tests the mutants in the file LIST, and prints each result. FOLDER/mutants.out/missed.txt then has the survivors.
judge() { # ALL LIST FOLDER ARGUMENT…
    local all=$1 list=$2 folder=$3 status=0
    shift 3
    mkdir -p "$folder/mutants.out"
    # `--iterate` skips the mutants in this file. `--re` cannot choose them, since it keeps all that delete a field.
    grep -vxFf "$list" "$all" >"$folder/mutants.out/previously_caught.txt" || true
    # A mutant that loops while it allocates must not take all memory.
    "$tool" mutants --no-config --in-place --iterate --output "$folder" --caught --unviable --timeout-multiplier 3 \
        --cargo-arg=--locked --cargo-arg='--config=target."cfg(all())".runner=["prlimit", "--data=4000000000"]' \
        "$@" || status=$?
    # 2 stands for survivors, and 3 for a timeout, which counts as caught.
    [[ $status == [023] ]] || fail "cargo-mutants failed with status $status" "see above, and $folder/mutants.out/log"
}

check() { # PLANNER PACKAGE MODULE PROGRAM TESTS
    local planner=$1 package=$2 module=$3 program=$4 tests=$5 folder=$out/$1 missed
    # A family's part of the installer is no planner, and only the program `it` has the manifests to test it.
    local choice=(--package "$package" --exclude install.rs --exclude install)
    [ "$module" = - ] || choice+=(--file "$module.rs" --file "$module")
    mkdir -p "$folder"
    "$tool" mutants --no-config --list --colors never "${choice[@]}" >"$folder/all.txt"
    sample "$planner" <"$folder/all.txt" >"$folder/sample.txt"
    [ -s "$folder/sample.txt" ] || fail "the planner \"$planner\" has no mutants" "correct its line in $0"
    cut -d: -f1 "$folder/sample.txt" | sort -u | xargs cp --parents --target-directory="$out/originals"

    echo "$planner: $(wc -l <"$folder/sample.txt") of $(wc -l <"$folder/all.txt") mutants, against the unit tests"
    judge "$folder/all.txt" "$folder/sample.txt" "$folder/unit" "${choice[@]}" --cargo-arg=--lib "${without_library[@]}"
    missed=$folder/unit/mutants.out/missed.txt
    [ -s "$missed" ] || return 0

    echo "$planner: $(wc -l <"$missed") missed, against $tests of the program $program"
    judge "$folder/all.txt" "$missed" "$folder/$program" "${choice[@]}" \
        --cargo-arg=--workspace --cargo-arg=--test="$program" -- -- "$tests"
    sed -E "s/^([^ ]*): (.*)/  at \1\n  $planner: \2/" "$folder/$program/mutants.out/missed.txt" >>"$out/survivors.txt"
}

[[ $size =~ ^[1-9][0-9]*$ && $seed =~ ^[0-9]+$ ]] || fail "SIZE and SEED must be numbers" "$0 [SIZE [SEED [PLANNER]]]"
[[ -z $only || $names == *" $only "* ]] || fail "no planner is named \"$only\"" "choose one of:${names% }"
# The judges play their default seeds, also within a long run.
unset BKO_PART BKO_SEED BKO_SEEDS

metadata=$(cargo metadata --no-deps --format-version 1)
out=$(jq -r .target_directory <<<"$metadata")/mutants
# One package alone gives its dependencies other features than the workspace does, and they would be compiled again.
# The packages without a library bring in those features, and `--lib` builds nothing of them.
mapfile -t without_library < <(
    jq -r '.packages[] | select(all(.targets[]; .kind != ["lib"])) | "--cargo-arg=--package=\(.name)"' <<<"$metadata"
)

mkdir -p "$out"
exec 9>"$out.lock"
flock -n 9 || fail "another run is changing the sources" "wait until it has finished"
restore
rm -rf "$out"
mkdir -p "$out/originals"
trap restore EXIT
install_tool

for line in "${planners[@]}"; do
    read -ra fields <<<"$line"
    [[ -n $only && $only != "${fields[0]}" ]] || check "${fields[@]}"
done
if [ -s "$out/survivors.txt" ]; then
    fail "these mutants survive all tests:"$'\n'"$(cat "$out/survivors.txt")" \
        "add a test for each, or add its line with a reason to tests/simulation/harmless-mutants.txt"
fi
echo "no mutant survives"
