# Runs statements as the superuser in the app's database. A failure is noted for the controller, and stops no server.
# With exit_on_error, an error that an extension's script catches would end it too.
attempt() {
  said=$(postgres --single -D "$PGDATA" app 2>&1 >/dev/null | sed -En 's/^.*\] (ERROR|FATAL|PANIC):  //p' | head -n 1)
  [ -z "$said" ] || printf '%s: %.200s\n' "$1" "$said" >>"${REPORT:-/dev/termination-log}"
}
for name in $EXTENSIONS; do
  echo "CREATE EXTENSION IF NOT EXISTS \"$name\" CASCADE" | attempt "$name"
done
# A dump has the rows of the tables that configure an extension, and the app's user restores them.
tr '\n' ' ' <<'SQL' | attempt "their rights"
SET search_path = pg_catalog, pg_temp;
DO $do$ DECLARE right_ text; BEGIN
  FOR right_ IN
    SELECT format('ALL ON %s', unnest(extconfig)::regclass) FROM pg_extension
    UNION SELECT format('USAGE ON SCHEMA %s', extnamespace::regnamespace) FROM pg_extension
    WHERE NOT has_schema_privilege('app', extnamespace, 'USAGE')
  LOOP EXECUTE format('GRANT %s TO app', right_); END LOOP;
END $do$
SQL
