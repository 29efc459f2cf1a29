# Runs the buildpacks that were detected, and collects in /tmp/facts what says how to assemble the image.
set -eu
[ -f /platform/no-cache ] || [ ! -d /cache/layers ] || cp -a /cache/layers/. /layers/

# restore BUILDPACK FILE gives a buildpack its store. An empty file stands for none.
restore() {
    [ -f "$2" ] || return 0
    mkdir -p "/layers/$1"
    rm -f "/layers/$1/store.toml"
    [ ! -s "$2" ] || cat "$2" >"/layers/$1/store.toml"
}
# The later wins: the caches of other builders, this one's, that of the last image's builder, the project's own stores.
for cache in /stores/earlier /stores/default /cache /stores/last; do
    for folder in "$cache"/layers/*; do restore "${folder##*/}" "$folder/store.toml"; done
done
for file in /stores/own/*; do restore "${file##*/}" "$file"; done

/cnb/lifecycle/builder
cd /
mkdir /tmp/facts
for file in cnb/run.toml cnb/stack.toml layers/*/*.toml; do
    [ -f "$file" ] || continue
    mkdir -p "/tmp/facts/${file%/*}"
    cat "$file" >"/tmp/facts/$file"
done
