# Without a server, a new database would number an extension like PostgreSQL's own objects, and pg_dump would leave it out.
echo 'local all postgres trust' >"$PGHOST/first.conf"
# shellcheck disable=SC2086
postgres $SETTINGS -c listen_addresses= -c unix_socket_directories="$PGHOST" -c hba_file="$PGHOST/first.conf" &
server=$!
until pg_isready --quiet --username=postgres --dbname=postgres; do
  kill -0 $server
  sleep 1
done

# What the app has set for its database does not hold here.
export PGOPTIONS='-c role=none -c search_path=public -c default_transaction_read_only=off -c statement_timeout=0'
# Runs statements as the superuser. A failure is noted for the controller, and stops no server.
attempt() {
  said=$(psql --no-psqlrc --quiet --username=postgres --dbname=app --set=ON_ERROR_STOP=1 2>&1) && return
  said=$(printf '%s\n' "$said" | sed -En 's/^.*(ERROR|FATAL):  //p' | head -n 1)
  printf '%s: %.200s\n' "$1" "${said:-the server has ended}" >>"${REPORT:-/dev/termination-log}"
}
for name in $EXTENSIONS; do
  echo "CREATE EXTENSION IF NOT EXISTS \"$name\" CASCADE" | attempt "$name"
done
# A dump has the rows of the tables that configure an extension, and the app's user restores them.
attempt 'their rights' <<'SQL'
SET search_path = pg_catalog, pg_temp;
SELECT format('GRANT ALL ON %s TO app', unnest(extconfig)::regclass) FROM pg_extension \gexec
SELECT format('GRANT USAGE ON SCHEMA %s TO app', extnamespace::regnamespace) FROM pg_extension
WHERE NOT has_schema_privilege('app', extnamespace, 'USAGE') \gexec
SQL
kill -INT $server
wait $server
