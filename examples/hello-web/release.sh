# Runs once before each rollout, where an app would migrate its database. Set the config var FAIL_RELEASE to see
# a release that never rolls.
set -eu
if [ -n "${FAIL_RELEASE:-}" ]; then
    echo "failing, since FAIL_RELEASE is set" >&2
    exit 1
fi
echo "release $SHPYRD_RELEASE may roll"
