#!/bin/bash
# Runs the compiled tests of a part with cargo-nextest, as root. `make test` starts it.
#   run.sh TARGET PART [WORD...]
# TARGET is Cargo's target folder, with the two files of metadata that the Makefile writes. Only tests with one of the
# words in their name run. Logs, and each test's time as JUnit, go to TARGET/logs/PART.
set -uo pipefail
cd "$(dirname "$0")/.." || exit
[ "$(id -u)" = 0 ] || exec sudo -n -E env PATH="$PATH" "$PWD/tests/run.sh" "$@"

target=$(realpath "$1") part=$2 words=("${@:3}")
nextest=$(realpath "${BKO_CACHE:-$HOME/.cache/bko}/bin/cargo-nextest")
export BKO_RUN=$target/logs/$part INSTA_WORKSPACE_ROOT=$PWD
# Processor time is scarcer than memory, and much of it goes to programs written in Go.
export GOGC=${GOGC:-300}
# A test that polls makes many errors, and reads the backtrace of none.
export RUST_LIB_BACKTRACE=0
rm -rf "$BKO_RUN"
mkdir -p "$BKO_RUN"
# Nextest would write its reports into the checkout.
printf 'store.dir = "%s"\n' "$BKO_RUN" >"$BKO_RUN/store.toml"

# Runs the tests of a profile in .config/nextest.toml, and waits for the end of their cluster.
lane() { # PROFILE [OPTION...]
    local profile=$1 begun=$SECONDS status=0 as=()
    # As under a newcomer's `cargo test`, these get neither root nor tools.
    [ "$profile" != portable ] || as=(tests/unprivileged.sh)
    # These have no deadline to miss.
    [ "$profile" != simulation ] || as=(nice -n 19)
    flock --close "$BKO_RUN/$profile.nextest" "${as[@]}" "$nextest" nextest run --profile "$profile" \
        --binaries-metadata "$target/tests.json" --cargo-metadata "$target/workspace.json" \
        --tool-config-file "bko:$BKO_RUN/store.toml" \
        --hide-progress-bar --no-input-handler --no-tests fail ${words:+--status-level=pass} "${@:2}" \
        -- "${words[@]}" >"$BKO_RUN/$profile.out" 2>&1 || status=$?
    flock "$BKO_RUN/$profile.server" true
    # This is nextest's code for "no test has such a name".
    [ "$status" != 4 ] || [ ${#words[@]} = 0 ] || return 0
    cat "$BKO_RUN/$profile.out"
    echo "== $profile: $((SECONDS - begun)) s"
    echo "$profile" >>"$BKO_RUN/$([ "$status" = 0 ] && echo passed || echo failed)"
}

# Rust's own harness knows no parts: there, a test of a part is an ignored one with the part in its name.
in_part() { echo "test(/(^|::)in_($1)_/)"; }
in_no_part="not $(in_part 'variants|soak|release')"
# Not `&`, with which a job would ignore Ctrl-C.
side_by_side() { "$1" >&2 | "$2"; }

echo "== running the tests of \"$part\"; their output is in $BKO_RUN"
case $part in
quick)
    first() { lane node --filterset 'test(/^main_job/)'; }
    second() { lane portable; lane tools --run-ignored only --filterset "$in_no_part"; }
    side_by_side first second
    ;;
ci)
    # The node's probes and leases fail if it gets too little of two cores, so only short tests run beside it.
    node() { lane node; }
    portable() { lane portable; }
    side_by_side node portable
    # The first lane often waits, most of all at its end, and the second ends with the tests that only compute.
    first() { lane cluster; }
    second() {
        lane tools --run-ignored only --filterset "$in_no_part"
        lane servers
        lane host
        lane simulation
    }
    side_by_side first second
    ;;
*)
    export BKO_PART=$part
    first() { case $part in variants | soak | integrations | kubernetes) lane cluster ;; esac }
    second() {
        case $part in variants | soak | release)
            lane host
            lane tools --run-ignored all --filterset "binary(it) & ($in_no_part | $(in_part "$part"))"
            [ "$part" = release ] || lane servers --run-ignored all --filterset "$in_no_part | $(in_part "$part")"
            ;;
        esac
    }
    lane node
    side_by_side first second
    [ "$part" != variants ] || lane sandbox
    ;;
esac

if [ -e "$BKO_RUN/failed" ]; then
    echo "error: tests have failed in: $(xargs <"$BKO_RUN/failed")" >&2
    exit 1
fi
if [ ! -e "$BKO_RUN/passed" ]; then
    printf 'error: no test of the part "%s" has "%s" in its name\n\n' "$part" "${words[*]}" >&2
    echo 'hint: check the spelling, or add PART=ci or another part that "make help" lists' >&2
    exit 1
fi
