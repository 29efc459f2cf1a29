# Notes each of its starts on the volume. Set the config var CRASH_WORKER to see a rollout taken back.
set -eu
if [ -n "${CRASH_WORKER:-}" ]; then
    echo "crashing, since CRASH_WORKER is set" >&2
    exit 1
fi
trap 'exit 0' TERM
echo "started as $(hostname)" | tee -a /data/starts
while true; do
    sleep 3600 &
    wait $!
done
