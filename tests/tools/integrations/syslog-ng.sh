# shellcheck shell=bash
# shellcheck disable=SC2154 # install.sh sets $folder, $here and $log
# Debian's syslog-ng. It is only unpacked, with the libraries that the machine lacks, since it would replace rsyslog.

fetch() {
    local stamp package wanted=(syslog-ng-core)
    stamp=$folder/.$(key "$here/integrations/syslog-ng.sh" /etc/os-release)
    [ ! -e "$stamp" ] || return 0
    say "unpacking syslog-ng"
    [ -n "$(apt-cache madison syslog-ng-core)" ] || logged as_root apt-get -qq update
    for package in $(apt-cache depends syslog-ng-core | sed -n 's/^ *Depends: \(lib.*\)/\1/p'); do
        [ "$(dpkg-query --show --showformat '${db:Status-Status}' "$package" 2>/dev/null)" = installed ] || wanted+=("$package")
    done
    find "$folder" -mindepth 1 -delete
    (cd "$folder" && logged apt-get download "${wanted[@]}") || fail "Debian's syslog-ng could not be fetched" "see above"
    for package in "$folder"/*.deb; do dpkg-deb --extract "$package" "$folder/root"; done
    rm "$folder"/*.deb
    cat >"$folder/syslog-ng" <<'SCRIPT'
#!/bin/sh
root=$(dirname "$0")/root machine=$(uname -m)-linux-gnu
export LD_LIBRARY_PATH="$root/usr/lib/syslog-ng:$root/usr/lib/$machine:$root/lib/$machine"
exec "$root/usr/sbin/syslog-ng" --module-path "$(echo "$root"/usr/lib/syslog-ng/[0-9]*)" "$@"
SCRIPT
    chmod +x "$folder/syslog-ng"
    touch "$stamp"
}
