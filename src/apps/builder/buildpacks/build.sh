# Runs the buildpacks that were detected, and collects in /tmp/facts what says how to assemble the image.
set -eu
[ ! -d /cache/layers ] || cp -a /cache/layers/. /layers/
/cnb/lifecycle/builder
cd /
mkdir /tmp/facts
for file in cnb/run.toml cnb/stack.toml layers/*/*.toml; do
    [ -f "$file" ] || continue
    mkdir -p "/tmp/facts/${file%/*}"
    cat "$file" >"/tmp/facts/$file"
done
