# Every start of a server changes its pg_control. While that file is unchanged, a finished copy has all writes.
if [ -d "$work/verified" ] && cmp -s "$work/pg_control" "$PGDATA/global/pg_control"; then
  report "$(cat "$work/summary")"
  exit 0
fi

# What the app has set for its database does not hold here.
export PGUSER=postgres PGDATABASE=postgres PGCLIENTENCODING=UTF8 LC_MESSAGES=C
export PGOPTIONS='-c role=none -c search_path=pg_catalog -c default_transaction_read_only=off -c statement_timeout=0'
PGOPTIONS="$PGOPTIONS -c idle_session_timeout=0 -c idle_in_transaction_session_timeout=0 -c lock_timeout=0"

# A server that is killed would empty its unlogged tables.
server=
trap '[ -z "$server" ] || { kill -INT $server && wait $server; }' EXIT
trap 'exit 1' TERM INT

# The log is not on the data's disk, which may be full. Only its first error is shown, since details may quote rows.
log=$PGHOST/upgrade.log
first_error() { { grep -E 'ERROR: |FATAL: |PANIC: |error: |not found|No space' "$1" || echo 'it was killed'; } | head -n 1; }

# Runs a command in the background, so that the shell still handles signals.
run() { # WHAT COMMAND...
  what=$1
  shift
  "$@" >"$log" 2>&1 &
  wait $! || fail "cannot $what: $(first_error "$log")"
}
sql() { psql --no-psqlrc --quiet --no-align --tuples-only --set=ON_ERROR_STOP=1 "$@"; }

# Starts a server without a TCP port, so that no client can write.
start() { # FOLDER OPTION...
  [ "$(cat "$1/PG_VERSION")" -lt 17 ] || PGOPTIONS="$PGOPTIONS -c transaction_timeout=0"
  chmod 0700 "$1"
  rm -f "$1/postmaster.pid" "$PGHOST"/.s.PGSQL.*
  echo 'local all postgres trust' >"$PGHOST/upgrade.conf"
  # shellcheck disable=SC2086
  postgres $SETTINGS -D "$@" -c listen_addresses= -c unix_socket_directories="$PGHOST" -c hba_file="$PGHOST/upgrade.conf" \
    -c autovacuum=off -c max_logical_replication_workers=0 -c log_min_error_statement=panic 2>"$log.server" &
  server=$!
  until pg_isready --quiet; do
    kill -0 $server 2>/dev/null || fail "the server does not start: $(first_error "$log.server")"
    sleep 1
  done
}
stop() {
  kill -INT $server
  wait $server || fail "the server has not stopped cleanly: $(first_error "$log.server")"
  server=
}

# Lists the row count of each table, the position of each sequence, and the number of large objects.
inventory() { # FILE
  sql --dbname=app --output="$1" <<'SQL'
SELECT format(CASE relkind
    WHEN 'r' THEN 'SELECT ''table'', %L, count(*) FROM ONLY %s'
    ELSE 'SELECT ''sequence'', %L, last_value, is_called FROM %s' END, nspname || '.' || relname, c.oid::regclass)
FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
WHERE relkind IN ('r', 'S') AND nspname !~ '^pg_' AND nspname <> 'information_schema'
  AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e')
ORDER BY nspname, relname \gexec
SELECT 'large objects', count(*) FROM pg_largeobject_metadata;
SQL
}
