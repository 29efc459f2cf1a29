#!/bin/bash
# Usage: unprivileged.sh PROGRAM [ARGUMENT...]
#
# Runs a test program with as little as plain `cargo test` may find: without root, a home folder or the cache of
# tools, and with only sh and the common coreutils. A test that needs more fails here until it is marked with
# `#[ignore = "needs …; run make test"]`. Start this script as root.
set -euo pipefail

if [ "$1" != --inside ]; then
    exec unshare --mount --propagation private "$0" --inside "$@"
fi
shift

programs=(
    sh base64 basename cat chmod cp cut date dd df dirname du echo env false head id install ln ls mkdir mkfifo mktemp
    mv printenv printf readlink realpath rm rmdir seq sha256sum sleep sort stat sync tail tee test timeout touch tr
    true uname uniq wc yes
)

# Some tests set a PATH of their own, so /usr/bin itself is replaced, in this mount namespace only.
bin=$(mktemp --directory)
mount --no-mtab -t tmpfs -o mode=755 programs "$bin"
install "${programs[@]/#//usr/bin/}" "$bin"
install /usr/bin/setpriv "$bin/.setpriv"
mount --no-mtab --move "$bin" /usr/bin
export PATH=/usr/bin HOME=/proc/no-home
rmdir "$bin"
unset BKO_CACHE KUBEBUILDER_ASSETS TMPDIR "${!XDG_@}"

# The id is unassigned. `nobody` would not do, since `up` trusts the files of that id. The one capability stands in for
# owning the clone, which may lie in a private home folder, and where tests update snapshots.
exec .setpriv --reuid=65533 --regid=65533 --clear-groups --pdeathsig keep \
    --inh-caps=+dac_override --ambient-caps=+dac_override "$@"
