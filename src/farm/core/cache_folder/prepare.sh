volume=$1 root=$2 owners=$3 report=$4 as_daemon=$5
shift 5
set -e
mkdir -p "$root"
cd "$root"

why=
for worker in runc-*; do
    [ -d "$worker" ] || continue
    if [ -g "$worker" ]; then
        why="its folders have the setgid bit, which would reach layers"
    elif [ ! -e "$worker/.bko-owners.$owners" ]; then
        for mark in "$worker"/.bko-owners.*; do
            if [ -e "$mark" ] || [ ! -O "$worker" ]; then why="it was filled under another security profile"; fi
        done
    fi
done

# A rename needs no right to the files, and works on a full volume.
discard() {
    aside=.bko-discarded.$1
    while [ -e "$aside" ]; do aside=$aside+; done
    mv -- "$1" "$aside"
}
if [ -n "$why" ]; then
    echo "discarding the cache: $why"
    for entry in *; do
        case $entry in runc-* | lost+found) ;; *) discard "$entry" ;; esac
    done
    # Last, so that an interrupted run is repeated.
    for worker in runc-*; do discard "$worker"; done
fi
for aside in .bko-discarded.*; do
    [ ! -e "$aside" ] || $as_daemon rm -rf "$aside" || echo "some files stay in $root/$aside"
done

# A full volume must not stop the daemon, which alone can prune it.
for snapshotter; do
    worker=runc-$snapshotter
    if [ ! -d "$worker" ]; then
        mkdir -m 700 "$worker" || continue
        chmod g-s "$worker"
    fi
done
for worker in runc-*; do
    [ ! -d "$worker" ] || touch "$worker/.bko-owners.$owners" || true
done

{
    if [ -g "$volume" ]; then echo setgid-volume; fi
    env | grep -q ^AWS_ || echo no-bucket-key
} >"$report"
