# Starts a container's command, sends it SIGTERM once toy-server is up, and prints what happened before it ended.
# The supervisor waits for all processes but the first, so this script must be the first.
[ $$ = 1 ] || exit 1
setsid "$@" >&2 &
until [ -s /tmp/events ]; do
    kill -0 $! || exit 1
    sleep 0.1
done
kill -TERM $!
wait $!
cat /tmp/events
rm /tmp/events
