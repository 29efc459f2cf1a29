# shellcheck shell=bash
# shellcheck disable=SC2154 # install.sh sets $bin and $folder
# Read by install.sh: the versions of PostgreSQL, Valkey and Redis that the other tests replace, and skopeo.
# The images are in $bin/majors, under the names that an installation has by default.

packages() { printf '%s\n' 'skopeo skopeo' 'redis-tools redis-check-rdb'; }

from_conda() { # NAME PACKAGE
    [ ! -e "$folder/.$2" ] || return 0
    command -v micromamba >/dev/null || fail "$2 is missing" "install micromamba, which fetches it"
    say "fetching $2 from conda-forge"
    rm -rf "${folder:?}/$1"
    logged micromamba create --yes --prefix "$folder/$1" --override-channels --channel conda-forge "$2" ||
        fail "$2 could not be fetched" "see above"
    touch "$folder/.$2"
}

# conda-forge begins with Valkey 9, and Debian 12 has 8 in its backports. The sources of the machine's apt stay as they are.
valkey8() (
    local scratch=$folder/apt mirror
    [ ! -d "$folder/valkey8" ] || exit 0
    say "unpacking Valkey 8"
    rm -rf "$scratch"
    mkdir -p "$scratch/lists/partial"
    cd "$scratch" || exit
    cp /etc/apt/sources.list . 2>/dev/null || touch sources.list
    local own=(-o "Dir::Etc::SourceList=$scratch/sources.list" -o "Dir::State::Lists=$scratch/lists" -o "Dir::Cache=$scratch"
        -o Debug::NoLocking=true -o "APT::Sandbox::User=$(id -un)")
    if grep -qx VERSION_CODENAME=bookworm /etc/os-release; then
        # shellcheck disable=SC2016 # apt's own variable
        mirror=$(apt-get "${own[@]}" indextargets --no-release-info --format '$(REPO_URI)' 'Release: bookworm' | sed -n 1p)
        printf '\ndeb %s bookworm-backports main\n' "$mirror" >>sources.list
    fi
    { logged apt-get "${own[@]}" -qq update && logged apt-get "${own[@]}" -qq download valkey-tools; } ||
        fail "Valkey 8 could not be fetched" "see above; it needs Debian 12 or 13"
    dpkg --extract valkey-tools_8.*.deb root
    mv root "$folder/valkey8"
    rm -rf "$scratch"
)

fetch() {
    from_conda postgres17 postgresql=17.10
    from_conda redis8 redis-server=8.6.2
    valkey8
}

postgres17_image() { conda_postgres_archive "$bin/majors/postgres17.tar" "$1" 17 "$folder/postgres17"; }

# One program is the server and the checks of its files, by the name that it is called with.
store_image() { # ROOT ENGINE MAJOR REPOSITORY SERVER CLIENT
    local root=$1 engine=$2 name
    for name in server check-rdb check-aof; do ln -s "$5" "$root/usr/local/bin/$engine-$name"; done
    ln -s "$6" "$root/usr/local/bin/$engine-cli"
    store_archive "$bin/majors/$engine$3.tar" "$root" "$engine" "$4:$3"
}

debian_store_image() { # ROOT ENGINE MAJOR REPOSITORY FOLDER
    local programs=("$5/$2"-{check-rdb,cli})
    store_system_into "$1" "$2"
    install -D -t "$1/usr/bin" "${programs[@]}"
    libraries_into "$1" "${programs[@]}"
    store_image "${@:1:4}" "/usr/bin/$2"-{check-rdb,cli}
}

valkey8_image() { debian_store_image "$1" valkey 8 valkey/valkey "$folder/valkey8/usr/bin"; }
redis7_image() { debian_store_image "$1" redis 7 library/redis /usr/bin; }

redis8_image() {
    store_system_into "$1" redis
    conda_into "$1" "$folder/redis8" "$folder"/redis8/bin/redis-{server,cli}
    store_image "$1" redis 8 library/redis "$folder"/redis8/bin/redis-{server,cli}
}

make_images() {
    mkdir -p "$bin/majors"
    images postgres17 valkey8 redis7 redis8
}
