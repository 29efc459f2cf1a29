# shellcheck shell=bash
# shellcheck disable=SC2154 # install.sh sets $bin
# Read by install.sh: stand-ins for the images node:slim, python:slim and nginx:stable, and images with
# Django and socket.io on top of them.
# Their programs are this machine's. Their users, entrypoints and ports are those of the stock images.

search_path='"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"'

node_into() {
    local root=$1 module
    programs_into "$root" /usr/bin/node
    ln -s ../../bin/node "$root/usr/local/bin/node"
    # Debian's build loads these at its start.
    for module in /usr/share/nodejs/{acorn,acorn-walk,cjs-module-lexer,minimatch,undici}; do
        [ ! -e "$module" ] || cp -rL --parents "$module" "$root"
    done
}

node_base() {
    local root=$1
    node_into "$root"
    user_into "$root" node 1000 /home/node
    install -d -o 1000 -g 1000 "$root/home/node"
    install /dev/stdin "$root/usr/local/bin/docker-entrypoint.sh" <<'SCRIPT'
#!/bin/sh
# What is no program is given to node.
command -v -- "$1" >/dev/null || exec node "$@"
exec "$@"
SCRIPT
    archive "$bin/node-base.tar" bko.test/node:slim "$root" \
        "{\"Env\":[$search_path], \"Entrypoint\":[\"docker-entrypoint.sh\"], \"Cmd\":[\"node\"]}"
}

socketio_base() {
    node_into "$1"
    cp -r --no-preserve=mode "${bin%/bin}/socketio/node_modules" "$1/"
    archive "$bin/socketio.tar" bko.test/socketio:1 "$1" "{\"User\":\"1000\", \"Env\":[$search_path], \"Cmd\":[\"node\"]}"
}

python_into() {
    local root=$1 library
    programs_into "$root" /usr/bin/python3
    ln -s ../../bin/python3 "$root/usr/local/bin/python"
    library=$(/usr/bin/python3 -c 'import os; print(os.path.dirname(os.__file__))')
    tar --create --directory / --exclude={__pycache__,'config-*',distutils,ensurepip,lib2to3,pydoc_data,test} \
        "${library#/}" | tar --extract --directory "$root"
}

python_base() {
    python_into "$1"
    archive "$bin/python-base.tar" bko.test/python:slim "$1" "{\"Env\":[$search_path], \"Cmd\":[\"python3\"]}"
}

# What `pip install` would add in a build, without the translations.
django_base() {
    local root=$1 packages=$1/opt/python
    python_into "$root"
    libraries_into "$root" "$root"/usr/lib/python3*/lib-dynload/_{ctypes,decimal,hashlib,sqlite3,ssl,uuid}.*.so
    # The wheel of psycopg brings all other libraries that it needs.
    libraries_into "$root" "${bin%/bin}"/django/psycopg_binary/*.so
    rm -rf "${root:?}${bin%/bin}"
    cp -rL --parents /usr/share/zoneinfo/{UTC,Etc/UTC} "$root"
    mkdir "$root/opt"
    cp -r --no-preserve=mode "${bin%/bin}/django" "$packages"
    find "$packages/django" -type d -regex '.*/locale/[^/]*' ! -name en -prune -exec rm -r {} +
    sed '1c#!/usr/bin/python3' "$packages/bin/gunicorn" | install /dev/stdin "$root/usr/local/bin/gunicorn"
    # An archive has no times by which bytecode could be checked.
    /usr/bin/python3 -m compileall -qq --invalidation-mode unchecked-hash -s "$root" "$packages" "$root"/usr/lib/python3*
    archive "$bin/django.tar" bko.test/django:5 "$root" \
        "{\"Env\":[$search_path, \"PYTHONPATH=/opt/python\"], \"Cmd\":[\"python3\"]}"
}

# Its master process is root: it gives folders to the user of its workers, and becomes that user.
nginx_base() {
    local root=$1
    programs_into "$root" /usr/sbin/nginx
    user_into "$root" nginx 101 /nonexistent
    mkdir -p "$root"/{etc/nginx,var/lib/nginx,var/log/nginx,usr/share/nginx/html}
    ln -s /dev/stdout "$root/var/log/nginx/access.log"
    ln -s /dev/stderr "$root/var/log/nginx/error.log"
    cat >"$root/etc/nginx/nginx.conf" <<'CONF'
user nginx;
error_log /var/log/nginx/error.log notice;
events {}
http {
    server {
        listen 80;
        root /usr/share/nginx/html;
    }
}
CONF
    printf '#!/bin/sh\nexec "$@"\n' | install /dev/stdin "$root/docker-entrypoint.sh"
    archive "$bin/nginx-base.tar" bko.test/nginx:stable "$root" "{
        \"Env\":[$search_path], \"Entrypoint\":[\"/docker-entrypoint.sh\"], \"Cmd\":[\"nginx\",\"-g\",\"daemon off;\"],
        \"ExposedPorts\":{\"80/tcp\":{}}, \"StopSignal\":\"SIGQUIT\"}"
}

base_images() {
    umask 022
    scratch=$(mktemp -d)
    trap 'rm -rf "$scratch"' EXIT
    local image
    for image in node python nginx django socketio; do
        say "making the base image of $image"
        debian_into "$scratch/$image"
        "${image}_base" "$scratch/$image"
    done
}
