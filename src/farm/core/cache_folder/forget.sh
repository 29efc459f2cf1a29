# BuildKit's history has logs and build arguments in clear, and its blobs are served even without their records.
# Without this locale, musl reads the binary file as UTF-8 and finds no match next to an invalid byte.
export LC_ALL=C
root=$2 mark=$1/.bko-copy.$copy history=$2/history.db

# A blob's digest follows its media type. Fails if a blob stays, or if none is found.
remove_blobs() {
    grep -aoE '(status.v0|json.v0|toto.json|status.proto).Gsha256:[0-9a-f]{64}' "$history" | (
        found=false
        while read -r blob; do
            rm -f "$root"/runc-*/content/blobs/sha256/"${blob##*:}" || exit
            found=true
        done
        $found
    )
}

# Every history has the bucket _version, so finding it shows that the search works.
has_no_builds() {
    [ ! -s "$history" ] || { grep -qaE _version "$history" && ! grep -qaE application/vnd "$history"; }
}

# The files are removed below. The history stays until the end, so that an interrupted run is repeated.
start_empty() {
    echo "discarding the cache: it may still hold the logs of the project that it was copied from"
    for entry in "$root"/*; do
        case ${entry##*/} in history.db | lost+found | '*') continue ;; esac
        aside=$root/.bko-discarded.${entry##*/}
        while [ -e "$aside" ]; do aside=$aside+; done
        mv -- "$entry" "$aside" || exit
    done
}

# The marks keep the copy's own history. One without .v2 is from a release that could leave the blobs behind, and
# their records are gone. That matters only for a fork, since a clone has the clients of its project.
if [ ! -e "$mark" ] || { [ "${copy#fork}" != "$copy" ] && [ ! -e "$mark.v2" ]; }; then
    if [ -e "$mark" ]; then start_empty; else has_no_builds || remove_blobs || start_empty; fi
    rm -rf "$history" "$1"/.bko-history.* || exit
    touch "$mark.v2" "$mark"
fi
