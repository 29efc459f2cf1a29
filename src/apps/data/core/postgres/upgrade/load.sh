# Runs in the new image, after the dump. It does not change the old data.
new=$work/new
rm -rf "$new"
run 'create the new server' initdb -D "$new" --username=postgres --encoding=UTF8 --locale=C.UTF-8 --data-checksums \
  --auth=reject --no-sync
cp "$PGDATA/postgresql.auto.conf" "$new/"
start "$new" -c fsync=off -c wal_level=minimal -c max_wal_senders=0 -c archive_mode=off -c max_wal_size=96MB
grep -vx 'CREATE ROLE "postgres";' "$work/roles.sql" >"$work/new-roles.sql"
run 'restore the roles' sql --file="$work/new-roles.sql"
run 'restore the database' pg_restore --create --exit-on-error --dbname=postgres "$work/dump"
run 'restore the owners of extensions' sql --dbname=app --file="$work/extensions.sql"
run 'count the rows of the copy' inventory "$work/after"
cmp -s "$work/before" "$work/after" ||
  fail "the copy differs from the database: $(grep -Fvx -f "$work/after" "$work/before" | head -n 1 | cut -d '|' -f 2)"
run 'analyze the copy' sql --dbname=app --command=ANALYZE
stop
run 'flush the copy' initdb --sync-only -D "$new"

echo "tables verified: $(grep -c '^table|' "$work/after")" >"$work/summary"
sync "$work/pg_control" "$work/summary"
mv "$new" "$work/verified"
sync "$work" "${work%/*}"
report "$(cat "$work/summary")"
