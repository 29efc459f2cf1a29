# Writes a dump of MariaDB to standard output. As in a backup, a broken view is left out and kept as a comment.
# $1 is the end of a query for those views, and the other arguments are for mariadb-dump.
views=$(mariadb --no-defaults --socket="$SOCKET" --skip-ssl --user=app --default-character-set=utf8mb4 --batch \
  --skip-column-names --execute="SELECT table_name, CONCAT('AS ', view_definition) $1" app) || exit
shift
# Each view has one line, because the client escapes tabs, line breaks and backslashes.
tab=$(printf '\t') IFS='
'
set -f
for view in $views; do
  name=${view%%"$tab"*}
  printf '%s\n' "-- Broken view: \"$name\" ${view#*"$tab"}"
  printf '%s\n' "warning: the view $name refers to a missing table or column, so the dump has it only as a comment" >&2
  set -- "--ignore-table=app.$(printf %b "$name")" "$@"
done
exec mariadb-dump --no-defaults --socket="$SOCKET" --skip-ssl --user=app "$@"
