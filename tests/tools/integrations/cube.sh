# shellcheck shell=bash
# shellcheck disable=SC2154 # install.sh sets $bin and $folder
# Cube, as tests/tools/cube pins it. Later versions compile no model without a native module, which npm does not have.

fetch() {
    npm_packages tools/cube
    # A new name in the folder has the image made again.
    rm -f "$folder"/lock-*
    touch "$folder/lock-$(key "$here/cube/package-lock.json")"
}

make_images() { images cube; }

# The paths and variables are those of its maker's image.
cube_image() {
    local root=$1 node=${bin%/bin}/dashboard/node library
    system_into "$root" node 1000 /home/node
    install -D "$node" "$root/usr/local/bin/node"
    # Cube asks it which C library there is.
    install -D {,"$root"}/usr/bin/getconf
    # A Node.js of conda-forge finds its own libraries by a path relative to it.
    libraries_into "$root" "$(realpath "$node")"
    for library in "$root$(dirname "$(realpath "$node")")"/../lib/*.so*; do
        [ ! -f "$library" ] || install -D -t "$root/usr/local/lib" "$library"
    done
    mkdir -p "$root/cube/conf"
    install -d -o 1000 -g 1000 "$root/home/node"
    cp -r "${bin%/bin}/cube/node_modules" "$root/cube/"
    archive "$bin/cube.tar" bko.test/cube:1 "$root" "{
        \"Cmd\":[\"node\",\"/cube/node_modules/.bin/cubejs-server\"], \"WorkingDir\":\"/cube/conf\",
        \"Env\":[\"PATH=$system_path\", \"NODE_ENV=production\", \"NODE_PATH=/cube/conf/node_modules:/cube/node_modules\"]}"
}
