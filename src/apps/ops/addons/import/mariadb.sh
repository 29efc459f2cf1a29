# Loads the SQL on standard input into MariaDB, which cannot take back a change of its schema. So the database is empty
# before the load, and is emptied again after a failure.
# $1 says whether it may be emptied first, $2 is the last line that a whole dump prints, and $3 the word for a failure.
replace=$1 whole=$2 failed=$3
client() {
  mariadb --no-defaults --socket="$SOCKET" --skip-ssl --user=app --default-character-set=utf8mb4 --batch \
    --skip-column-names --loose-skip-print-query-on-error "$@"
}
empty() { client --execute='SET lock_wait_timeout = 60; DROP DATABASE IF EXISTS app; CREATE DATABASE app'; }
# A connection with unread input never closes. So this tells the client to stop, and reads what is already on its way.
give_up() {
  echo "$1" >&2
  echo "$failed"
  cat >/dev/null
  exit 1
}

objects=$(client --execute="SELECT (SELECT COUNT(*) FROM information_schema.tables WHERE table_schema = 'app')
  + (SELECT COUNT(*) FROM information_schema.routines WHERE routine_schema = 'app')
  + (SELECT COUNT(*) FROM information_schema.events WHERE event_schema = 'app')") || give_up 'nothing was changed'
if [ "$objects" != 0 ]; then
  [ "$replace" = true ] || give_up 'the database is not empty, so nothing was changed'
  empty || give_up 'the database could not be emptied'
fi
# The binary mode switches off the client's own commands, such as the one that runs a shell.
last=$(client --binary-mode --comments --local-infile=0 --max-allowed-packet=1G app | tail -n 1)
if [ "$last" != "$whole" ]; then
  empty || give_up 'the database could not be emptied, and holds a part of the dump'
  give_up 'the database is empty'
fi
echo "$whole"
