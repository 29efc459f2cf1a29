# shellcheck shell=bash
# shellcheck disable=SC2154 # install.sh sets $bin, $folder and $here
# CloudNativePG's operator with its manifest, an image of PostgreSQL 18 for it, and disks that can grow.

packages() { echo xfsprogs mkfs.xfs; }

fetch() {
    local module=github.com/cloudnative-pg/cloudnative-pg version source
    programs csi policies
    "$here/postgres.sh"
    made_as_root postgres18-image "$here"/{servers.sh,postgres.sh} "${image_lists[@]}"
    # The images are made again when a name in the folder changes.
    rm -f "$folder"/.postgres-*
    touch "$folder/.postgres-$(key "$here/postgres.sh")"
    go_tools cloudnative-pg "$folder"
    version=$(version_of cloudnative-pg $module)
    [ ! -e "$folder/cnpg-${version#v}.yaml" ] || return 0
    source=$(go -C "$here/cloudnative-pg" list -m -f '{{.Dir}}' $module)
    rm -f "$folder"/cnpg-*.yaml
    install -m 644 -t "$folder" "$source/releases/cnpg-${version#v}.yaml"
}

operator_image() {
    local program
    program=operator/manager_$(go_arch)
    install -D "$folder/manager" "$1/$program"
    ln -s "$program" "$1/manager"
    archive "$bin/cnpg-operator.tar" "$(sed -n 's/^ *image: \(ghcr.*\)/\1/p' "$folder"/cnpg-*.yaml)" "$1" \
        '{"Entrypoint":["/manager"],"WorkingDir":"/","User":"65532:65532"}'
}

# The stand-in for the stock image, with the user that the operator wants.
operand_image() {
    local reference
    reference=$(grep --only-matching 'ghcr\.io/cloudnative-pg/postgresql:18.*' "${image_lists[0]}")
    tar --extract --to-stdout --file "$bin/postgres18.tar" layer.tar | tar --extract --directory "$1"
    sed -i 's/999/26/g' "$1"/etc/{passwd,group}
    archive "$bin/cnpg-postgres.tar" "$reference" "$1" \
        "{\"User\":\"26\", \"Env\":[\"PATH=$system_path:${bin%/bin}/postgres18/bin\"]}"
}

make_images() { images operator operand; }
