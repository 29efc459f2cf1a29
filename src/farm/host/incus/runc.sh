#!/bin/sh
# What BuildKit runs steps with in a container. It does what `bko-install step run` does on the host, whose executable
# may not run in the image: raw sockets would let a step overhear its daemon.
set -e
confine() {
    # A quote within a string of JSON has a backslash, so only the sets of capabilities match.
    # In any other locale, a pattern finds nothing in a line with invalid UTF-8 under musl.
    LC_ALL=C sed -E -i 's/("(bounding|effective|permitted|inheritable|ambient)":\[[^]]*),"CAP_NET_RAW"/\1/g' "$1"
}
flag=
for word; do
    case $flag in
    --bundle) confine "$word/config.json" ;;
    --process) confine "$word" ;;
    esac
    flag=$word
done
exec "$(command -v buildkit-runc || echo runc)" "$@"
