# shellcheck shell=bash
# shellcheck disable=SC2154 # install.sh sets $folder
# Read by install.sh: MySQL 8.4 with its clients, whose dumps the add-on MariaDB imports.

fetch() {
    local packages=(mysql-server=8.4.2 mysql-client=8.4.2)
    [ "$(cat "$folder/.packages" 2>/dev/null)" != "${packages[*]}" ] || return 0
    command -v micromamba >/dev/null || fail "MySQL is missing" "install micromamba, which fetches it"
    say "fetching MySQL from conda-forge"
    rm -rf "$folder"
    logged micromamba create --yes --prefix "$folder" --override-channels --channel conda-forge "${packages[@]}" ||
        fail "MySQL could not be fetched" "see above"
    echo "${packages[*]}" >"$folder/.packages"
}
