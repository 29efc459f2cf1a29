# shellcheck shell=bash
# shellcheck disable=SC2154 # install.sh sets $bin and $here
# Read by install.sh: stand-ins for the makers' images of servers, whatever version their tags say.
# Users, paths and volumes are those of the makers. An entrypoint that is a script is missing, so no pod can rely on it.

system_path=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin

system_into() { # ROOT USER ID HOME
    busybox_into "$1/bin"
    mkdir -p "$1"/{etc,proc,dev,sys,var}
    mkdir -m 1777 "$1/tmp"
    printf 'root:x:0:0:root:/root:/bin/sh\n%s:x:%s:%s::%s:/bin/sh\n' "$2" "$3" "$3" "$4" >"$1/etc/passwd"
    printf 'root:x:0:\n%s:x:%s:\n' "$2" "$3" >"$1/etc/group"
}

# Debian's newest server. As in its maker's image, LANG names a locale that initdb would take by default.
postgres_image() {
    local root=$1 programs shared file extensions=(plpgsql amcheck citext hstore pgcrypto pg_stat_statements pg_trgm uuid-ossp)
    programs=$(printf '%s\n' /usr/lib/postgresql/*/bin | sort -V | tail -n 1)
    shared=/usr/share/postgresql/$(basename "${programs%/bin}")
    system_into "$root" postgres 999 /var/lib/postgresql
    mkdir -p "$root"/{run/postgresql,var/lib/postgresql} "$root$shared/extension"
    ln -s /run "$root/var/run"
    local files=("$programs"/{postgres,initdb,pg_ctl,pg_isready,pg_controldata,psql,pg_dump,pg_restore,createdb,dropdb})
    files+=("$programs"/{pg_amcheck,pg_basebackup,pg_receivewal,pg_verifybackup,pg_waldump,pgbench})
    files+=("${programs%/bin}/lib/dict_snowball.so" /usr/bin/{openssl,locale,perl})
    for file in "${extensions[@]}"; do
        files+=("${programs%/bin}/lib/$file.so")
        cp "$shared/extension/$file"[.-]* "$root$shared/extension/"
    done
    for file in "${files[@]}"; do install -D "$file" "$root$file"; done
    libraries_into "$root" "${files[@]}"
    cp -rL "$shared"/{*.*,timezonesets,tsearch_data} "$root$shared/"
    cp -rL --parents /usr/lib/locale/C.utf8 /usr/lib/ssl/openssl.cnf /usr/share/zoneinfo/{UTC,Etc/UTC} "$root"
    cp -rL /usr/lib/locale/C.utf8 "$root/usr/lib/locale/en_US.utf8"
    cp -rL --parents /usr/lib/*/perl-base "$root"
    archive "$bin/postgres.tar" "$(names library/postgres:17)" "$root" "{
        \"Entrypoint\":[\"docker-entrypoint.sh\"], \"Cmd\":[\"postgres\"], \"StopSignal\":\"SIGINT\",
        \"Env\":[\"PATH=$system_path:$programs\", \"LANG=en_US.utf8\", \"PGDATA=/var/lib/postgresql/data\"]}"
}

# conda-forge's build with pgvector. It looks for its files where it was installed.
postgres18_image() {
    local root=$1 folder=${bin%/bin}/postgres18 library
    system_into "$root" postgres 999 /var/lib/postgresql
    mkdir -p "$root"/{run/postgresql,var/lib/postgresql}
    ln -s /run "$root/var/run"
    install -D -t "$root$folder/bin" "$folder"/bin/{postgres,initdb,psql,createdb,dropdb,pgbench,pg_*}
    mkdir "$root$folder/lib"
    cp -a "$folder"/lib/*.so* "$root$folder/lib/"
    cp -a "$folder/share" "$root$folder/"
    for library in $(ldd "$root$folder"/bin/* "$root$folder"/lib/*.so 2>/dev/null | grep -o '[[:space:]]/lib[^ ]*' | sort -u); do
        install -D "$(realpath "$library")" "$root$library"
    done
    install -D -t "$root/usr/bin" /usr/bin/{locale,perl}
    libraries_into "$root" /usr/bin/{locale,perl}
    cp -rL --parents /usr/lib/locale/C.utf8 /usr/lib/*/perl-base "$root"
    cp -rL /usr/lib/locale/C.utf8 "$root/usr/lib/locale/en_US.utf8"
    archive "$bin/postgres18.tar" "$(names library/postgres:18)" "$root" "{
        \"Entrypoint\":[\"docker-entrypoint.sh\"], \"Cmd\":[\"postgres\"], \"StopSignal\":\"SIGINT\",
        \"Env\":[\"PATH=$system_path:$folder/bin\", \"LANG=en_US.utf8\", \"PGDATA=/var/lib/postgresql/18/docker\"]}"
}

# Their makers' images are Alpine with one program. These builds need no library, but a loader.
program_image() { # ROOT PROGRAM FOLDER
    local loader
    system_into "$1" "$2" 1009 /
    install -D "$bin/$2" "$1$3/$2"
    install -D -m 644 {,"$1"}/etc/ssl/certs/ca-certificates.crt
    loader=$(readelf --program-headers "$bin/$2" 2>/dev/null | sed -n 's/.*interpreter: \(.*\)]$/\1/p')
    [ -z "$loader" ] || install -D "$(realpath "$loader")" "$1$loader"
    archive "$bin/$2.tar" "$(names "$2/$2:")" "$1" "{\"Entrypoint\":[\"$3/$2\"], \"Env\":[\"PATH=$system_path\"]}"
}
restic_image() { program_image "$1" restic /usr/bin; }
rclone_image() { program_image "$1" rclone /usr/local/bin; }

valkey_image() {
    local root=$1 program
    system_into "$root" valkey 999 /home/valkey
    install -d -o 999 -g 999 "$root/data"
    for program in server cli; do
        install -D --strip "$bin/valkey-$program" "$root/usr/local/bin/valkey-$program"
        ln -s "valkey-$program" "$root/usr/local/bin/redis-$program"
    done
    libraries_into "$root" "$bin"/valkey-{server,cli}
    archive "$bin/valkey.tar" "$(names valkey/valkey:9)" "$root" "{
        \"Entrypoint\":[\"docker-entrypoint.sh\"], \"Cmd\":[\"valkey-server\"], \"WorkingDir\":\"/data\", \"Env\":[\"PATH=$system_path\"]}"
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
