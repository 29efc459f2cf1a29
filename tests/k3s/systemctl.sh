#!/bin/bash
# Stands in for systemctl on the bare server. The test starts k3s (tests/kit/k3s/bare.rs), so a start goes on when this
# script is killed, as it does under systemd. They share these files:
#   requested   this script asks for a start or a restart
#   starting    the test has taken the request, and k3s is not ready yet
#   UNIT        the unit has been started
set -eu
state=/run/bko/k3s/systemd units=/etc/systemd/system
wants=$units/multi-user.target.wants

words=() now=false waits=true
for word; do
    case $word in
    --now) now=true ;;
    --no-block) waits=false ;;
    --quiet) exec >/dev/null ;;
    *) words+=("$word") ;;
    esac
done
verb=${words[0]} unit=${words[1]-}
unit=${unit##*/}
[[ $unit == *.* ]] || unit+=.service

fail() {
    echo "$1" >&2
    exit "${2:-1}"
}
must_exist() { [ -f "$units/$unit" ] || fail "Unit $unit not found." 5; }
is_starting() { [ "$unit" = k3s.service ] && { [ -e $state/requested ] || [ -e $state/starting ]; }; }
has_started() { is_starting || [ -e "$state/$unit" ]; }

restart() {
    must_exist
    if [ "$unit" = k3s.service ]; then touch $state/requested; else touch "$state/$unit"; fi
}
start() { has_started || restart; }

case $verb in
daemon-reload) exit 0 ;;
is-enabled)
    if [ -L "$wants/$unit" ]; then echo enabled; else echo disabled && exit 1; fi
    exit 0
    ;;
is-active)
    if is_starting; then echo activating && exit 3; fi
    if has_started; then echo active; else echo inactive && exit 3; fi
    exit 0
    ;;
disable) exec rm -f "$wants/$unit" ;;
enable)
    must_exist
    mkdir -p $wants
    ln -sf "$units/$unit" $wants
    $now || exit 0
    start
    ;;
start) start ;;
restart) restart ;;
try-restart) if has_started; then restart; fi ;;
*) fail "the stand-in for systemctl does not know \"$*\"" ;;
esac
while $waits && is_starting; do sleep 0.1; done
