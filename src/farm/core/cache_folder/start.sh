# As process 1, the shell ignores SIGTERM without a trap, and runs a trap only while it waits.
trap 'exit 143' TERM
# A report in the termination log would replace the last lines of a daemon that crashes.
# shellcheck disable=SC2086 # one word for each snapshotter
sh -c "$1" prepare-cache "$2" "$3" rootless /dev/null rootlesskit $4 &
wait $! || exit
shift 4
exec rootlesskit buildkitd "$@"
