#!/bin/bash
# Usage: progress.sh ACTIVITY COMMAND [ARGUMENT...]
#
# Runs a command and passes its output on. After every ten seconds without output, it prints what is going on and for
# how long, because a compiler can be silent for minutes. It exits with the command's status.
set -uo pipefail
activity=$1
shift

report() {
    local line='' part status
    while true; do
        IFS= read -r -t 10 part
        status=$?
        line+=$part
        if [ "$status" -gt 128 ]; then
            printf 'demo: still %s (%d min %02d s)\n' "$activity" $((SECONDS / 60)) $((SECONDS % 60))
        elif [ "$status" = 0 ]; then
            printf '%s\n' "$line"
            line=''
        else
            printf '%s' "$line"
            return
        fi
    done
}

"$@" 2>&1 | report
