set -eu
umask 077
trap 'exit 1' TERM INT

# An import fills a folder of its own, and names it $DATA.imported once the whole dump is in it.
adopt_import() {
  [ -d "$DATA.imported" ] || return 0
  rm -rf "$DATA"
  mv "$DATA.imported" "$DATA"
  sync "${DATA%/*}"
}
adopt_import
rm -rf "$DATA.importing"

# The folder gets its name when it is complete, so a kill leaves nothing that could be taken for data.
if [ ! -d "$DATA" ]; then
  rm -rf "$DATA.new"
  # With --force, it does not look up the name of its host.
  # shellcheck disable=SC2086
  mariadb-install-db --no-defaults --datadir="$DATA.new" --skip-test-db --skip-name-resolve --force \
    --auth-root-authentication-method=socket $SETTINGS >/dev/null
  # Named time zones, which Django and others need, can be loaded only into a running server.
  # shellcheck disable=SC2086
  mariadbd --no-defaults --datadir="$DATA.new" --socket="$SOCKET.new" --skip-networking --skip-grant-tables $SETTINGS &
  server=$!
  setup() { mariadb --no-defaults --socket="$SOCKET.new" --skip-ssl mysql; }
  until setup </dev/null 2>/dev/null; do
    kill -0 $server
    sleep 0.1
  done
  mariadb-tzinfo-to-sql /usr/share/zoneinfo 2>/dev/null | setup
  kill $server
  wait $server
  mv "$DATA.new" "$DATA"
  sync "${DATA%/*}"
fi

# The Secret decides, so the data opens again after the Secret was lost or changed.
printf '%s\n' 'CREATE DATABASE IF NOT EXISTS app;' "CREATE USER IF NOT EXISTS app@'%';" \
  "ALTER USER app@'%' IDENTIFIED BY '$MYSQL_PWD';" "GRANT ALL ON app.* TO app@'%';" >"$SOCKET.sql"
# A table that names only its character set ignores the database's collation. So a database that came from MySQL 8 or
# an earlier server gets that server's default, or new tables could not be joined with old ones. A restore calls this too.
cat >>"$SOCKET.sql" <<'SQL'
CREATE OR REPLACE DEFINER = root@localhost PROCEDURE mysql.bko_follow_collation()
BEGIN /*M!110405 SET GLOBAL character_set_collations =
  REGEXP_REPLACE(@@GLOBAL.character_set_collations, 'utf8mb4=[^,]+', CONCAT('utf8mb4=', (SELECT CASE
    WHEN default_collation_name LIKE 'utf8mb4_0900%' THEN 'utf8mb4_0900_ai_ci'
    WHEN default_collation_name IN ('utf8mb4_general_ci', 'utf8mb4_uca1400_nopad_ai_ci') THEN default_collation_name
    ELSE 'utf8mb4_uca1400_ai_ci' END FROM information_schema.schemata WHERE schema_name = 'app'))); */ END;
GRANT EXECUTE ON PROCEDURE mysql.bko_follow_collation TO app@'%';
CALL mysql.bko_follow_collation();
SQL
# The number in the lock file of a killed server is some other process's in this container.
rm -f "$SOCKET" "$SOCKET.lock"

# An import stops the server when it has replaced the data. Any other exit ends the container.
while :; do
  # With snapshot isolation, MariaDB aborts transactions that MySQL commits.
  # shellcheck disable=SC2086
  mariadbd --no-defaults --datadir="$DATA" --socket="$SOCKET" --pid-file="$SOCKET.pid" --init-file="$SOCKET.sql" \
    --skip-name-resolve --character-set-server=utf8mb4 --max-allowed-packet=1G --event-scheduler=ON \
    --loose-innodb-snapshot-isolation=OFF $SETTINGS &
  server=$!
  trap 'kill $server; wait $server; exit $?' TERM INT
  wait $server
  [ -d "$DATA.imported" ] || exit 0
  adopt_import
done
