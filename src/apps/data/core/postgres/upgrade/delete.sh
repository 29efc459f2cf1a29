# Deletes the kept data of version TO. It is renamed first, so that no server can start on a part of it.
grep -sqx "$FROM" "$PGDATA/PG_VERSION" || fail "the server does not run on the data of PostgreSQL $FROM"
rm -rf "$work"
[ ! -d "$PGDATA-$TO" ] || mv -T "$PGDATA-$TO" "$work"
rm -rf "$work"
