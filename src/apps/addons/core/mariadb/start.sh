set -eu
umask 077
trap 'exit 1' TERM INT

# The folder gets its name when it is complete, so a kill leaves nothing that could be taken for data.
if [ ! -d "$DATA" ]; then
  rm -rf "$DATA.new"
  # With --force, it does not look up the name of its host.
  mariadb-install-db --no-defaults --datadir="$DATA.new" --skip-test-db --skip-name-resolve --force \
    --auth-root-authentication-method=socket >/dev/null
  # Named time zones, which Django and others need, can be loaded only into a running server.
  mariadbd --no-defaults --datadir="$DATA.new" --socket="$SOCKET.new" --skip-networking --skip-grant-tables &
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
# The number in the lock file of a killed server is some other process's in this container.
rm -f "$SOCKET" "$SOCKET.lock"

# shellcheck disable=SC2086
exec mariadbd --no-defaults --datadir="$DATA" --socket="$SOCKET" --pid-file="$SOCKET.pid" --init-file="$SOCKET.sql" \
  --skip-name-resolve --character-set-server=utf8mb4 --max-allowed-packet=1G --event-scheduler=ON $SETTINGS
