# shellcheck shell=bash disable=SC2154
# metrics-server, built from its module, and an image of it.

fetch() {
    go_tools metrics-server
    # A new build changes this name, and so the image is made again.
    rm -f "$folder"/.build-*
    touch "$folder/.build-$(key "$here"/metrics-server/go.{mod,sum})"
}

metrics_server_image() {
    local version
    version=$(version_of metrics-server sigs.k8s.io/metrics-server)
    install "$bin/metrics-server" "$1/metrics-server"
    archive "$bin/metrics-server.tar" "registry.k8s.io/metrics-server/metrics-server:$version" "$1" \
        '{"Entrypoint":["/metrics-server"],"User":"65534"}'
}

make_images() { images metrics_server; }
