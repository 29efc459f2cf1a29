#!/bin/sh
# The bench runs on the k3s node, and compares memory with that of a release.
set -e
tools=$(dirname "$0")/..
[ -n "${BKO_PREVIOUS-}" ] || "$tools/released.sh" ad4338ab release >/dev/null
exec "$tools/k3s.sh"
