# Loads the SQL on standard input into MariaDB, which cannot take back a change of its schema. So a second server loads
# it into a new folder, while the live one serves its data. Renaming that folder commits: start.sh then puts it in the
# place of the old data, also after a kill.
# $1 says whether existing data may be replaced, $2 is the last line that a whole dump prints, $3 the word for a failure,
# and $4 the text of start.sh.
replace=$1 whole=$2 failed=$3 start=$4
work=$DATA.importing import_socket=$SOCKET.importing second='' is_locked=''
# With less free space than this, the live server could soon not write.
reserve=$((32 << 20))
umask 077
# A client that has gone must not keep this script from cleaning up.
trap '' PIPE

client() { # SOCKET ARGUMENT…
  address=$1
  shift
  mariadb --no-defaults --socket="$address" --skip-ssl --user=app --default-character-set=utf8mb4 --batch \
    --skip-column-names --loose-skip-print-query-on-error "$@"
}
answers() { client "$1" --execute='DO 1' 2>/dev/null; }
kill_second() { [ ! -s "$import_socket.pid" ] || kill -s KILL "$(cat "$import_socket.pid")" 2>/dev/null; }
# A connection with unread input never closes. So this tells the client to stop, and reads what is already on its way.
give_up() {
  [ -z "$second" ] || { kill_second; wait "$second"; }
  [ -z "$is_locked" ] || rm -rf "$work" "$import_socket.pid"
  exec 9>&-
  echo "$1" >&2
  echo "$failed"
  cat >/dev/null
  exit 1
}
refuse_data() {
  [ "$replace" != true ] || return 0
  objects=$(client "$SOCKET" --execute="SELECT (SELECT COUNT(*) FROM information_schema.tables WHERE table_schema = 'app')
    + (SELECT COUNT(*) FROM information_schema.routines WHERE routine_schema = 'app')
    + (SELECT COUNT(*) FROM information_schema.events WHERE event_schema = 'app')") || give_up 'the server does not answer'
  [ "$objects" = 0 ] || give_up 'the database is not empty'
}
has_space() { [ $(($(stat --file-system --format='%a * %S' "$DATA"))) -gt $reserve ]; }

# The start script of an earlier release becomes the server itself, and would not adopt the new folder.
[ "$(cat "$SOCKET.pid")" != 1 ] || give_up 'the server is from an earlier release; upgrade the platform first'
exec 9>"$SOCKET.import-lock"
flock --nonblock 9 || give_up 'another import is running'
is_locked=true
refuse_data
# An import that was killed may have left its server.
! answers "$import_socket" || kill_second
rm -rf "$work" "$import_socket.pid"
mkdir "$work" || give_up 'the disk cannot be written'

# Both servers share the container's memory. Events must not run before the data is live.
pool=$(client "$SOCKET" --execute='SELECT @@innodb_buffer_pool_size DIV 4') || give_up 'the server does not answer'
env -i PATH="$PATH" TMPDIR="$work" MYSQL_PWD="$MYSQL_PWD" DATA="$work/data" SOCKET="$import_socket" \
  SETTINGS="--skip-networking --event-scheduler=OFF --innodb-buffer-pool-size=$pool --innodb-log-buffer-size=2M
    --key-buffer-size=4M --aria-pagecache-buffer-size=4M --innodb-flush-log-at-trx-commit=0" \
  sh -c "$start" </dev/null >"$work/log" 2>&1 9>&- &
second=$!
until answers "$import_socket"; do
  kill -0 "$second" 2>/dev/null || give_up "$(tail -n 5 "$work/log"; echo 'the server for the import did not start')"
  sleep 0.2
done

# The binary mode switches off the client's own commands, such as the one that runs a shell.
exec 4<&0
(
  exec 9>&-
  client "$import_socket" --binary-mode --comments --local-infile=0 --max-allowed-packet=1G app | tail -n 1
) <&4 >"$work/last" &
load=$!
while kill -0 $load 2>/dev/null; do
  has_space || give_up 'the disk has too little space for both the current data and the dump'
  sleep 0.2
done
[ "$(cat "$work/last")" = "$whole" ] || give_up 'the dump was not loaded'
kill "$(cat "$import_socket.pid")"
wait "$second" || give_up 'the server for the import did not stop cleanly'
second=''
sync --file-system "$work" || give_up 'the disk cannot be written'

# The app may have created tables meanwhile.
refuse_data
live=$(cat "$SOCKET.pid") || give_up 'the server does not answer'
mv -T "$work/data" "$DATA.imported" || give_up 'the imported data cannot be moved'
rm -rf "$work"
kill "$live"
while [ -d "$DATA.imported" ] || ! answers "$SOCKET"; do sleep 0.2; done
echo "$whole"
