# Collects in /catalog the builder's order, and the descriptors of its buildpacks under numbers from 1.
set -eu
mkdir /catalog
[ ! -f /cnb/order.toml ] || cat /cnb/order.toml >/catalog/order.toml
number=0
for file in /cnb/buildpacks/*/*/buildpack.toml; do
    [ -f "$file" ] || continue
    number=$((number + 1))
    cat "$file" >"/catalog/$number.toml"
done
