# shellcheck shell=bash
# shellcheck disable=SC2154 # install.sh sets $bin and $here
# Read by install.sh: stand-ins for the makers' images of servers, whatever version their tags say.
# Shells, users, paths, entrypoints and volumes are those of the makers; tests/it/stand_ins.rs pins them.

# As in its maker's image, LANG names a locale that initdb would take by default.
postgres_system_into() { # ROOT
    local root=$1
    debian_server_into "$root" postgres /var/lib/postgresql
    programs_into "$root" /usr/bin/{locale,openssl,perl}
    cp -rL --parents /usr/lib/locale/C.utf8 /usr/lib/ssl/openssl.cnf /usr/lib/*/perl-base "$root"
    cp -rL /usr/lib/locale/C.utf8 "$root/usr/lib/locale/en_US.utf8"
    install -d -o 999 -g 999 -m 1777 "$root/var/lib/postgresql"
    install -d -o 999 -g 999 -m 3777 "$root/run/postgresql"
    install "$here/entrypoints/postgres.sh" "$root/usr/local/bin/docker-entrypoint.sh"
}

postgres_archive() { # OUT ROOT MAJOR PROGRAMS
    local volume=/var/lib/postgresql/data data=/var/lib/postgresql/data
    [ "$3" -lt 18 ] || volume=/var/lib/postgresql data=/var/lib/postgresql/$3/docker
    install -d -o 999 -g 999 -m 1777 "$2$volume"
    archive "$1" "$(names "library/postgres:$3")" "$2" "{
        \"Entrypoint\":[\"docker-entrypoint.sh\"], \"Cmd\":[\"postgres\"], \"StopSignal\":\"SIGINT\",
        \"Volumes\":{\"$volume\":{}}, \"Env\":[\"PATH=$system_path:$4\", \"LANG=en_US.utf8\", \"PGDATA=$data\"]}"
}

# Debian's newest server. Its clients are started by pg_wrapper, a Perl script that comes first on the PATH.
postgres_image() {
    local root=$1 programs shared file extensions=(plpgsql amcheck citext hstore pgcrypto pg_stat_statements pg_trgm uuid-ossp)
    programs=$(printf '%s\n' /usr/lib/postgresql/*/bin | sort -V | tail -n 1)
    shared=/usr/share/postgresql/$(basename "${programs%/bin}")
    postgres_system_into "$root"
    mkdir -p "$root$shared/extension"
    local files=("$programs"/{postgres,initdb,pg_ctl,pg_isready,pg_controldata,psql,pg_dump,pg_restore,createdb,dropdb})
    files+=("$programs"/{pg_amcheck,pg_basebackup,pg_dumpall,pg_receivewal,pg_verifybackup,pg_waldump,pgbench})
    files+=("${programs%/bin}/lib/dict_snowball.so")
    for file in "${extensions[@]}"; do
        files+=("${programs%/bin}/lib/$file.so")
        cp "$shared/extension/$file"[.-]* "$root$shared/extension/"
    done
    for file in "${files[@]}"; do install -D "$file" "$root$file"; done
    libraries_into "$root" "${files[@]}"
    cp -rL "$shared"/{*.*,timezonesets,tsearch_data} "$root$shared/"
    cp -rL --parents /usr/share/{zoneinfo/{UTC,Etc/UTC},postgresql-common/pg_wrapper,perl5/PgCommon.pm} "$root"
    for file in "$root$programs"/*; do
        file=/usr/bin/${file##*/}
        [[ $(readlink "$file") != */pg_wrapper ]] || cp --no-dereference "$file" "$root$file"
    done
    postgres_archive "$bin/postgres.tar" "$root" 17 "$programs"
}

conda_postgres_archive() { # OUT ROOT MAJOR PREFIX
    local root=$2 prefix=$4
    postgres_system_into "$root"
    conda_into "$root" "$prefix" "$prefix"/bin/{postgres,initdb,psql,createdb,dropdb,pgbench,pg_*}
    cp -a "$prefix/share" "$root$prefix/"
    postgres_archive "$1" "$root" "$3" "$prefix/bin"
}

# conda-forge's build with pgvector.
postgres18_image() { conda_postgres_archive "$bin/postgres18.tar" "$1" 18 "${bin%/bin}/postgres18"; }

# Debian 13's server and clients, whose C library replaces the machine's. The maker's image has the same, in Ubuntu.
mariadb_image() {
    local root=$1 loader
    debian_server_into "$root" mysql /var/lib/mysql
    programs_into "$root" /usr/bin/flock
    cp -a --remove-destination "${bin%/bin}/mariadb/root/usr" "$root/"
    for loader in "$root"/usr/lib{,64}/ld-linux*; do
        [ ! -e "$loader" ] || ln -sfr "$root"/usr/lib/*-linux-gnu/ld-linux* "$loader"
    done
    cp -rL --parents /usr/share/zoneinfo/{UTC,Europe/Paris} "$root"
    install -d -o 999 -g 999 "$root/var/lib/mysql" "$root/run/mysqld"
    archive "$bin/mariadb.tar" "$(names library/mariadb:)" "$root" "{
        \"Cmd\":[\"mariadbd\"], \"Volumes\":{\"/var/lib/mysql\":{}}, \"Env\":[\"PATH=$system_path\", \"LANG=C.UTF-8\"]}"
}

restic_image() {
    alpine_into "$1"
    install "$bin/restic" "$1/usr/bin/"
    loader_into "$1" "$bin/restic"
    archive "$bin/restic.tar" "$(names restic/restic:)" "$1" "{\"Entrypoint\":[\"/usr/bin/restic\"], \"Env\":[\"PATH=$system_path\"]}"
}

rclone_image() {
    alpine_into "$1"
    user_into "$1" rclone 1009 /home/rclone
    mkdir "$1/data"
    install "$bin/rclone" "$1/usr/local/bin/"
    loader_into "$1" "$bin/rclone"
    archive "$bin/rclone.tar" "$(names rclone/rclone:)" "$1" "{
        \"Entrypoint\":[\"rclone\"], \"WorkingDir\":\"/data\", \"Env\":[\"PATH=$system_path\", \"XDG_CONFIG_HOME=/config\"]}"
}

store_system_into() { # ROOT ENGINE
    debian_server_into "$1" "$2" "/home/$2"
    install -d -o 999 -g 999 "$1/data"
    sed "s/ENGINE/$2/g" "$here/entrypoints/store.sh" | install /dev/stdin "$1/usr/local/bin/docker-entrypoint.sh"
}

store_archive() { # OUT ROOT ENGINE IMAGE
    archive "$1" "$(names "$4")" "$2" "{
        \"Entrypoint\":[\"docker-entrypoint.sh\"], \"Cmd\":[\"$3-server\"], \"WorkingDir\":\"/data\",
        \"Volumes\":{\"/data\":{}}, \"Env\":[\"PATH=$system_path\"]}"
}

valkey_image() {
    local root=$1 program
    store_system_into "$root" valkey
    for program in server cli; do
        install -D --strip "$bin/valkey-$program" "$root/usr/local/bin/valkey-$program"
        ln -s "valkey-$program" "$root/usr/local/bin/redis-$program"
    done
    libraries_into "$root" "$bin"/valkey-{server,cli}
    store_archive "$bin/valkey.tar" "$root" valkey valkey/valkey:9
}

# Its maker's image holds nothing but a static program. This one is not static, and without the threshold glibc would
# keep the memory in which each request's admin token is hashed.
garage_image() {
    install --strip "$bin/garage" "$1/garage"
    libraries_into "$1" "$bin/garage"
    archive "$bin/garage.tar" "$(names dxflrs/garage:)" "$1" \
        '{"Cmd":["/garage","server"],"Env":["RUST_BACKTRACE=1","RUST_LOG=garage=info","MALLOC_MMAP_THRESHOLD_=1048576"]}'
}

# Debian's build, which has no service discovery for Kubernetes. Its user has a name, which runAsNonRoot cannot check.
prometheus_image() {
    local root=$1
    system_into "$root" nobody 65534 /home
    install /usr/bin/prometheus "$root/bin/"
    libraries_into "$root" /usr/bin/prometheus
    install -d -o 65534 -g 65534 "$root/prometheus" "$root/etc/prometheus"
    archive "$bin/prometheus.tar" "$(names prom/prometheus:)" "$root" "{
        \"User\":\"nobody\", \"Entrypoint\":[\"/bin/prometheus\"], \"WorkingDir\":\"/prometheus\", \"Volumes\":{\"/prometheus\":{}},
        \"Cmd\":[\"--config.file=/etc/prometheus/prometheus.yml\",\"--storage.tsdb.path=/prometheus\"], \"Env\":[\"PATH=$system_path\"]}"
}

# What examples/guestbook would install from Alpine's packages.
clients_image() {
    local root=$1 psql program
    psql=$(printf '%s\n' /usr/lib/postgresql/*/bin/psql | sort -V | tail -n 1)
    system_into "$root" nobody 65534 /
    for program in "$psql" /usr/bin/curl "$bin/valkey-cli"; do
        install -D --strip "$program" "$root/usr/bin/${program##*/}"
        libraries_into "$root" "$program"
    done
    archive "$bin/clients.tar" bko.test/clients:1 "$root" "{\"User\":\"65534\", \"Env\":[\"PATH=$system_path\"]}"
}
