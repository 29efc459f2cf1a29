set -eu
umask 077
work=${PGDATA%/*}/upgrade
# The controller shows the termination message.
report() { printf '%.600s' "$1" >"${REPORT:-/dev/termination-log}"; }
fail() {
  report "$1"
  echo "error: $1" >&2
  exit 1
}
