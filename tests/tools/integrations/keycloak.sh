# shellcheck shell=bash disable=SC2154 # install.sh sets $folder
# Keycloak's own distribution from Maven Central, built for a database in memory.

packages() { printf '%s\n' 'default-jre-headless java' 'maven mvn'; }

fetch() {
    local version=26.7.3 sum=77657f30b7e90d70f727712ce1c967f430fd6a5e9f458d32d8c6df0635345f47 archive
    [ ! -e "$folder/.$version" ] || return 0
    say "fetching Keycloak $version"
    rm -rf "$folder"
    mkdir -p "$folder"
    (cd "$folder" && logged mvn --batch-mode dependency:copy -DoutputDirectory=. \
        "-Dartifact=org.keycloak:keycloak-quarkus-dist:$version:tar.gz") || fail "Keycloak $version could not be fetched" "see above"
    archive=$folder/keycloak-quarkus-dist-$version.tar.gz
    sha256sum --check --quiet <<<"$sum  $archive"
    tar --extract --file "$archive" --directory "$folder" --strip-components 1 --no-same-owner
    rm "$archive"
    logged env JAVA_OPTS_APPEND=-XX:TieredStopAtLevel=1 "$folder/bin/kc.sh" build --db=dev-mem ||
        fail "Keycloak could not be built" "see above; it needs Java 17 or newer"
    touch "$folder/.$version"
}
