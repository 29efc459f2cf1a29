# Runs the script $1 with the other arguments, and prints an empty line to standard error each second until it ends.
# A connection with unread input stays open when its container dies, so only silence tells the client of that.
script=$1
shift
exec 4<&0
sh -c "$script" sh "$@" <&4 4<&- &
job=$!
# The script must not become an orphan, whose failure PostgreSQL would take for a crash of its own child.
trap '' PIPE
while kill -0 $job 2>/dev/null; do
  echo >&2
  sleep 1
done
wait $job
