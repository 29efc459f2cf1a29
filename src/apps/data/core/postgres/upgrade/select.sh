set -eu
# Moves the data of DATA_VERSION into place, and keeps the other beside it. It can be interrupted anywhere.
work=${PGDATA%/*}/upgrade
wanted=$PGDATA-$DATA_VERSION
if grep -sqx "$DATA_VERSION" "$work/verified/PG_VERSION" && cmp -s "$work/pg_control" "$PGDATA/global/pg_control"; then
  mv -T "$work/verified" "$wanted"
fi
if [ -d "$wanted" ]; then
  [ ! -d "$PGDATA" ] || mv -T "$PGDATA" "$PGDATA-$(cat "$PGDATA/PG_VERSION")"
  # The backup of the write-ahead log must begin a new chain.
  rm -rf "$wanted"/pg_replslot/bko_*
  mv -T "$wanted" "$PGDATA"
  sync "${PGDATA%/*}"
fi
if ! grep -sqx "$DATA_VERSION" "$PGDATA/PG_VERSION"; then
  echo "error: the disk has no current data of PostgreSQL $DATA_VERSION; nothing was deleted" >&2
  echo "hint: return to the other version with: bko-install app pg upgrade --revert --version N" >&2
  exit 1
fi
rm -rf "$work"
