apiVersion: v1
kind: ConfigMap
metadata:
  name: control-plane-db
  namespace: bko-console
data:
  pg_hba.conf: |
    local all postgres peer
    host console console all scram-sha-256
  start.sh: |
    set -eu
    # Runs statements, one a line, with no server. One that fails is not logged, since it may hold the password.
    # With `exec` its parent is process 1, so it takes the lock file of a killed server, which names that, for stale.
    alone() { exec postgres --single -D "$1" -c exit_on_error=on -c log_min_error_statement=panic postgres >/dev/null; }

    # The folder gets its name when it is whole, so a kill leaves nothing that could be taken for data.
    if [ ! -d "$PGDATA" ]; then
      rm -rf "$PGDATA.new"
      initdb -D "$PGDATA.new" --username=postgres --encoding=UTF8 --locale=C --data-checksums --auth=reject --no-instructions
      printf '%s\n' 'CREATE ROLE console LOGIN' 'CREATE DATABASE console OWNER console' | alone "$PGDATA.new"
      mv "$PGDATA.new" "$PGDATA"
      sync "${PGDATA%/*}"
    fi

    stored=$(cat "$PGDATA/PG_VERSION")
    running=$(postgres --version | sed 's/^[^0-9]*\([0-9]*\).*/\1/')
    if [ "$stored" != "$running" ]; then
      echo "error: the data is of PostgreSQL $stored, and the image has $running; nothing was changed" >&2
      echo "hint: set console.database.image to a version $stored, then see docs/console/install.md#another-major-version" >&2
      exit 1
    fi
    # A kubelet may have opened the folder to the pod's group, which PostgreSQL refuses.
    chmod 0700 "$PGDATA"

    # The Secret decides, so the data opens again after the Secret was lost or made anew.
    url=$(cat /etc/control-plane-db/secret/url)
    password=${url%@*}
    password=${password#postgres://console:}
    case $password in '' | *[!A-Za-z0-9_-]*)
      echo "error: the Secret control-plane-db has no URL with a password of letters, digits, - and _" >&2
      echo "hint: delete the Secret, and run \`bko-install cluster init\`" >&2
      exit 1
    esac
    printf '%s\n' "SET password_encryption = 'scram-sha-256'" "ALTER ROLE console PASSWORD '$password'" | alone "$PGDATA"

    exec postgres -c hba_file=/etc/control-plane-db/start/pg_hba.conf -c listen_addresses='*' \
      -c unix_socket_directories=/run/postgresql -c max_connections=400 -c shared_buffers=16MB -c max_wal_size=256MB \
      -c max_logical_replication_workers=0 \
      -c log_min_error_statement=panic -c log_error_verbosity=terse
