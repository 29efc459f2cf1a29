# shellcheck shell=sh disable=SC2016
# A shop with a fault behind each path below /cgi-bin. It runs as process 1.
mkdir -p /tmp/www/cgi-bin
cd /tmp/www || exit
echo open >index.html

page() {
    printf '%s\n' '#!/bin/sh' "$2" 'printf "Content-Type: text/plain\r\n\r\ndone\n"' >"cgi-bin/$1"
    chmod +x "cgi-bin/$1"
}
page invoice '{ sleep 1; kill -USR1 1; } >/dev/null 2>&1 &'
page export '{ sleep 1; kill -USR2 1; } >/dev/null 2>&1 &'
page checkout 'kill -KILL $PPID'
page report 'sleep 3'
page transfer '
sql() { psql "$DATABASE_URL" -c "$1" >/dev/null 2>&1; }
touch_row() { echo "UPDATE accounts SET balance = 0 WHERE id = $1"; }
# A sequence ignores transactions, so each session sees when the other has locked its first row.
both="SELECT nextval(\$q\$locked\$q\$); DO \$b\$ BEGIN WHILE (SELECT last_value FROM locked) < 2 LOOP PERFORM pg_sleep(0.05); END LOOP; END \$b\$"
sql "CREATE SEQUENCE locked; CREATE TABLE accounts AS SELECT id, 10 AS balance FROM generate_series(1, 2) id"
sql "`touch_row 1`; $both; `touch_row 2`" &
sql "`touch_row 2`; $both; `touch_row 1`"
wait
sql "SELECT no_such_function(\$q\$ $DATABASE_URL \$q\$)"'

trap 'echo "FATAL: invoice 4711 has no customer" >&2; exit 3' USR1
trap 'echo "exporting all orders"; exec awk "BEGIN { rows = \"x\"; while (1) rows = rows rows }"' USR2
trap 'exit 0' TERM
echo "listening, release $SHPYRD_RELEASE"
httpd -f -p "$PORT" -h /tmp/www &
wait
