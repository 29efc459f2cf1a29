set -eu
umask 077
trap 'exit 1' TERM INT
# Runs statements, one a line, with no server. One that fails is not logged, since it may hold the password.
alone() { postgres --single -D "$1" -c exit_on_error=on -c log_min_error_statement=panic postgres >/dev/null; }

# The folder gets its name when it is whole, so a kill leaves nothing that could be taken for data.
if [ ! -d "$PGDATA" ]; then
  rm -rf "$PGDATA.new"
  initdb -D "$PGDATA.new" --username=postgres --encoding=UTF8 --locale=C.UTF-8 --data-checksums --auth=reject --no-instructions
  # Dumps must see the rows that a policy hides from the owner.
  printf '%s\n' 'CREATE ROLE app LOGIN' 'CREATE DATABASE app OWNER app' 'CREATE ROLE bko_dump LOGIN BYPASSRLS IN ROLE app' |
    alone "$PGDATA.new"
  mv "$PGDATA.new" "$PGDATA"
  sync "${PGDATA%/*}"
fi

stored=$(cat "$PGDATA/PG_VERSION")
running=$(postgres --version | sed 's/^[^0-9]*\([0-9]*\).*/\1/')
if [ "$stored" != "$running" ]; then
  echo "error: the data is of PostgreSQL $stored, and the image has $running; nothing was changed" >&2
  echo "hint: name an image of version $stored for it in the value apps.addons.images.postgres" >&2
  exit 1
fi
# A kubelet may have opened the folder to the pod's group, which PostgreSQL refuses.
chmod 0700 "$PGDATA"
# The number in the lock file of a killed server is some other process's in this container.
rm -f "$PGDATA/postmaster.pid" "$PGHOST"/.s.PGSQL.*

# The Secret decides, so the data opens again after the Secret was lost or changed.
printf '%s\n' "SET password_encryption = 'scram-sha-256'" \
  "ALTER ROLE app PASSWORD '$PASSWORD'" "ALTER ROLE bko_dump PASSWORD '$PASSWORD'" | alone "$PGDATA"
unset PASSWORD
printf '%s\n' 'local all all trust' 'host app app,bko_dump all scram-sha-256' >"$PGHOST/pg_hba.conf"
cat "$TLS/tls.key" >"$PGHOST/tls.key"

# shellcheck disable=SC2086
postgres $SETTINGS -c listen_addresses='*' -c unix_socket_directories="$PGHOST" -c hba_file="$PGHOST/pg_hba.conf" \
  -c ssl=on -c ssl_cert_file="$TLS/tls.crt" -c ssl_key_file="$PGHOST/tls.key" &
server=$!
# After SIGTERM it would wait for idle clients. As process 1 it would take the death of any orphan for a crash.
trap 'kill -INT $server' TERM INT
code=1
while kill -0 $server 2>/dev/null; do wait $server && code=0 || code=$?; done
exit $code
