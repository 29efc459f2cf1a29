# Loads the dump on standard input, after one line of SQL that begins the transaction.
# $1 is the dump's format, $2 what psql does once it has committed, and $3 the word that is printed after a failure.
# Only the end of a whole dump commits, so input that breaks off changes nothing.
committed=$2 failed=$3 head=${TMPDIR:-/tmp}/import-$$
exec 3>&1
# Names in a dump need not be UTF-8, and in a UTF-8 locale a pattern does not match such bytes.
sed() { env LC_ALL=C sed "$@"; }
# A connection with unread input never closes. So this tells the client to stop, and reads what is already on its way.
give_up() {
  echo "$failed" >&3
  cat >/dev/null
  exit 1
}
trap 'rm -f "$head" "$head".*; cat >/dev/null' EXIT
IFS= read -r begin || give_up

# The client cannot read while it waits to write, so psql must never wait for it. Its last messages come at its end.
load() {
  {
    psql --no-psqlrc --quiet --no-align --tuples-only --set ON_ERROR_STOP=1 --output /dev/null "$@" \
      --command "$begin" --file - 2>&1 >&3 && : >"$head.loaded"
  } | tail -c 16384 >&2
  [ -e "$head.loaded" ] || give_up
}
if [ "$1" = sql ]; then
  load
  exit
fi

# The table of contents is at the start of an archive, and is read several times.
read_contents() {
  dd bs=1048576 count=16 iflag=fullblock status=none of="$head" &&
    pg_restore --list --create --file "$head.all" "$head" &&
    sed -E -e '/^[0-9; ]+(COMMENT - (EXTENSION|SCHEMA "?public"?)|SCHEMA - public|EXTENSION - pg_stat_statements) /d' \
      -e '/^[0-9; ]+[A-Z -]+ "?_heroku"? /d' \
      -e '/^[0-9; ]+EVENT TRIGGER - (extension_before_drop|log_create_ext|log_drop_ext|validate_extension) /d' \
      "$head.all" >"$head.list" &&
    sed -En '/^[0-9; ]+SCHEMA - /p' "$head.list" >"$head.schemas" &&
    sed -E '/^[0-9; ]+SCHEMA - /d' "$head.list" >"$head.rest" &&
    sed -En '/^[0-9; ]+DATABASE /p' "$head.list" >"$head.database" &&
    settings=$(pg_restore --create --use-list "$head.database" --file - "$head") &&
    owners=$(sed -En 's/^[0-9; ]+TABLE .* //p' "$head.list" | sort -u)
}
restore() { pg_restore --no-owner --no-privileges --no-tablespaces --file - "$@"; }
# pg_restore empties the search path in its first lines. What follows them is passed on as it is.
with_search_path() {
  while IFS= read -r line; do
    printf '%s\n' "$line"
    case $line in "SELECT pg_catalog.set_config('search_path', "*) echo 'SELECT pg_temp.bko_widen_path();' && break ;; esac
  done
  cat
}
# Schemas and settings come first, since the search path is made of them.
statements() {
  restore --use-list "$head.schemas" "$head" || give_up
  echo "SELECT pg_temp.bko_set_all(:'bko_settings', :'bko_owners'); SET client_min_messages = error;"
  cat "$head" - | { restore --single-transaction --use-list "$head.rest" || give_up; : >"$head.whole"; } | with_search_path
  [ ! -e "$head.whole" ] || printf '%s\n' "$committed"
}
read_contents || give_up
statements | load --set "bko_settings=$settings" --set "bko_owners=$owners"
