# Makes a link for each process type in the arguments, and keeps the layers that /plan/keep describes.
set -eu
mkdir /tmp/process
for type in "$@"; do ln -s /cnb/lifecycle/launcher "/tmp/process/$type"; done

# COPY takes what is in a folder, but neither its owner nor its mode.
mkdir /tmp/folders
mkdir -m "$(stat -c %a /workspace)" /tmp/folders/workspace

# Go makes folders that cannot be written. The cache has all layers or none, whenever this ends.
[ ! -d /cache/layers ] || mv /cache/layers "$(mktemp -d /cache/old.XXXXXX)"
chmod -R u+w /cache/* 2>/dev/null || true
rm -rf /cache/*
mkdir /cache/new
for file in /plan/keep/*/*.toml; do
    name=${file#/plan/keep/}
    layer=${name%.toml}
    [ -d "/layers/$layer" ] || [ "${name#*/}" = store.toml ] || continue
    mkdir -p "/cache/new/${name%/*}"
    [ ! -d "/layers/$layer" ] || cp -a "/layers/$layer" "/cache/new/$layer"
    cat "$file" >"/cache/new/$name"
done
mv /cache/new /cache/layers
