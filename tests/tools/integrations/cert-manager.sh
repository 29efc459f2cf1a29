# shellcheck shell=bash disable=SC2154
# cert-manager with its definitions, and BIND.

packages() { echo bind9 named; }

fetch() {
    local source
    go_tools cert-manager "$folder"
    source=$(go -C "$here/cert-manager" list -m -f '{{.Dir}}' github.com/cert-manager/cert-manager)
    install -D -m 644 -t "$folder/crds" "$source"/deploy/crds/*.yaml
}
