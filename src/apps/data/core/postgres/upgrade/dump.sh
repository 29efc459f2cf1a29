# Runs in the old image, in place of the server.
rm -rf "$work"
mkdir "$work"
start "$PGDATA"
others=$(sql --command="SELECT string_agg(datname, ', ') FROM pg_database WHERE datname !~ '^(app|postgres|template[01])\\Z'")
[ -z "$others" ] || fail "only the database app can be upgraded, and the server also has $others"
run 'dump the roles' pg_dumpall --roles-only --quote-all-identifiers --file="$work/roles.sql"
run 'dump the database' pg_dump --format=custom --compress=1 --quote-all-identifiers --file="$work/dump" app
# A dump does not say who owns an extension, and no statement changes that.
run 'list the extensions' sql --dbname=app --output="$work/extensions.sql" --command="SELECT format(
  'UPDATE pg_extension SET extowner = %L::regrole WHERE extname = %L;', extowner::regrole, extname) FROM pg_extension"
run 'count the rows' inventory "$work/before"
stop
cp "$PGDATA/global/pg_control" "$work/pg_control"
