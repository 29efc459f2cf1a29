# Serves one page, which shows what this instance was given.
set -eu
site=$(mktemp -d)
{
    cat message.txt
    echo "greeting: ${GREETING:-hello}"
    echo "release: $SHPYRD_RELEASE"
} >"$site/index.html"

# The first process of a container ignores SIGTERM unless it has a handler, and httpd has none.
trap 'exit 0' TERM
echo "listening on $PORT"
httpd -f -p "$PORT" -h "$site" &
wait $!
