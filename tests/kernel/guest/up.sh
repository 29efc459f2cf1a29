# shellcheck shell=bash
# shellcheck disable=SC2154 # init.sh sets $uses_200_mib
# `up` in a cgroup that is delegated to it, as by the units in examples/systemd.

service=/sys/fs/cgroup/bko.service
dashboard=http://127.0.0.1:8082
work=/home/user

bko() { setpriv --reuid "$owner" --regid "$owner" --clear-groups --reset-env /bin/bko-install "$@"; }

start_up() { # USER
    owner=$1
    mkdir $service
    chown "$owner" $service $service/cgroup.{procs,subtree_control,threads}
    : >/tmp/up.log
    (echo 0 >$service/cgroup.procs && bko up --plain --unused-entry-seconds 30) </dev/null &>/tmp/up.log &
    eventually wget -qO /dev/null http://127.0.0.1:8081/readyz 2>/dev/null
}

build() { # CONTEXT FLAG…
    bko build --repo example.test/acme/shop --builder buildctl "${@:2}" "$work/$1" </dev/null &>"/tmp/$1.log"
}

project_has() { bko ps --all --json | jq -c '.[]' | tee /tmp/project.log | jq -es ".[0] | $1" >/dev/null; }

has_peak() { project_has '(.lastBuild.insight.peakMemoryBytes // 0) / 1048576 | . > 200 and . < 350'; }

sign_in() {
    local link
    link=$(bko dashboard --output json | jq -r .url)
    curl -fsS -o /dev/null --cookie-jar /root/cookies -H "Origin: $dashboard" --data "${link#*\?}" "${link%\?*}"
}

history_has() {
    curl -fsS --cookie /root/cookies $dashboard/api/farm/builds | jq -c '.rows[]' | tee /tmp/history.log |
        jq -es "$1" >/dev/null
}

# Starts a build whose step has written half of its file, and then waits, except in the boot after the cut.
start_held_build() {
    local hold='grep -q after_cut /proc/cmdline || { echo held; sleep 1d; }'
    context held "RUN echo begun >>/file; $hold; echo ended >>/file"
    { build held || true; } &
    eventually grep -qsE '^#[0-9]+ [0-9.]+ held$' /tmp/held.log
}

root() {
    start_up root
    context first "$uses_200_mib"
    check "root builds" build first
    check "the build's peak includes its step" eventually has_peak

    start_held_build
    local step
    step=$(cat $service/bko-*/*/buildkit/*/cgroup.procs | head -n 1)
    check "a step has a cgroup beside its daemon's" test -n "$step"
    kill -KILL "$(pidof buildkitd)"
    check "it ends when its daemon is killed" eventually test ! -e "/proc/$step/exe"
    check "systemd could start \`up\` in the same cgroup again" sh -c "echo 0 >$service/cgroup.procs"
}

before_cut() {
    start_up user
    sign_in
    context earlier "$uses_200_mib; cat /proc/sys/kernel/random/uuid /proc/self/uid_map >/stamp"
    check "an ordinary user builds" build earlier --output type=local,dest=$work/before
    check "the step's root is that user" grep -E '^ +0 +1000 +1$' $work/before/stamp
    check "the build's peak includes its step" eventually has_peak

    mkdir $work/recent
    seq 50000 >$work/recent/numbers
    printf '%s\n' 'FROM scratch' 'COPY numbers /' >$work/recent/Dockerfile
    start_held_build
    check "the history shows a running build" eventually history_has 'map(.status) | sort == ["running", "succeeded"]'
    check "it is in flight" project_has '.inFlight.count == 1'
    # The kernel would write all this within a minute. Nothing that follows is written unless a program asks for it.
    sync
    echo 0 >/proc/sys/vm/dirty_writeback_centisecs
    check "another build ends just before the cut" build recent
    # The kernel writes files in no particular order. The worst is that BuildKit's index comes before the layer.
    sync $work/.local/state/bko/caches/*/cache.db
    echo unflushed >$work/unflushed
}

after_cut() {
    check "ext4 has replayed its journal" grep 'EXT4-fs.*recovery complete' <<<"$(dmesg)"
    check "the cut has lost an unflushed write" test ! -s $work/unflushed
    start_up user
    check "the earlier build succeeds again" build earlier --output type=local,dest=$work/after
    check "its random stamp comes from the cache" cmp $work/{before,after}/stamp
    check "the history shows the cut build as lost, and the earlier ones as succeeded" \
        eventually history_has 'map(.status) | . - ["succeeded"] == ["lost"] and length >= 3'
    check "the build from just before the cut succeeds again" build recent --output type=local,dest=/tmp/recent
    check "its file is whole" cmp {$work,/tmp}/recent/numbers
    check "the cut build succeeds" build held --output type=local,dest=/tmp/held
    check "its step has run from the beginning" test "$(xargs </tmp/held/file)" = 'begun ended'
    check "no build stays in flight" eventually project_has '.inFlight.count == 0'
}
