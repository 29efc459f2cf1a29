#!/bin/bash
# A server runs as postgres, and gets a new database if it has none. Any other command runs as it is.
set -eu
[[ $1 != -* ]] || exec "$0" postgres "$@"
[ "$1" = postgres ] || exec "$@"
if [ $EUID = 0 ]; then
    mkdir -p "$PGDATA"
    chown -R postgres "$PGDATA"
    exec setpriv --reuid postgres --regid postgres --clear-groups "$0" "$@"
fi
if [ ! -s "$PGDATA/PG_VERSION" ]; then
    : "${POSTGRES_PASSWORD:?a new database needs a password}"
    initdb --username "${POSTGRES_USER:-postgres}" --pwfile <(printenv POSTGRES_PASSWORD)
    echo 'host all all all scram-sha-256' >>"$PGDATA/pg_hba.conf"
    echo "listen_addresses = '*'" >>"$PGDATA/postgresql.conf"
fi
exec "$@"
