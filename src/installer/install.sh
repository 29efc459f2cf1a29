#!/bin/sh
# Installs one release of bko-install on Linux. With `setup`, it then runs `bko-install cluster setup FLAGS`.
#   curl -fsSL ADDRESS/install.sh | sh
#   curl -fsSL ADDRESS/install.sh | sh -s -- setup [FLAGS]
# BKO_RELEASES_URL  the URL or the local folder that has this release's archives
# BKO_INSTALL_DIR   where the executable goes, by default /usr/local/bin

# The shell reads to the closing brace before it runs anything, so a download that is cut off does nothing.
{
set -eu

# `make release` fills in these values. The digests are here and not beside the archives, so a mirror needs no trust.
version='@VERSION@'
releases_url='@RELEASES_URL@'
x86_64_sha256='@x86_64_SHA256@'
x86_64_bytes='@x86_64_BYTES@'
aarch64_sha256='@aarch64_SHA256@'
aarch64_bytes='@aarch64_BYTES@'

fail() { # MESSAGE HINT [EXIT-STATUS]
    printf 'error: %s\n\nhint: %s\n' "$1" "$2" >&2
    exit "${3:-1}"
}

has() { command -v "$1" >/dev/null 2>&1; }

# Sets name, sha256 and bytes to those of this machine's archive.
choose_archive() {
    system=$(uname -s) cpu=$(uname -m)
    case $system/$cpu in
    Linux/x86_64 | Linux/amd64) cpu=x86_64 sha256=$x86_64_sha256 bytes=$x86_64_bytes ;;
    Linux/aarch64 | Linux/arm64) cpu=aarch64 sha256=$aarch64_sha256 bytes=$aarch64_bytes ;;
    *) fail "there is no archive for $system on $cpu" 'releases are for Linux on x86_64 and aarch64' ;;
    esac
    [ -n "$sha256" ] || fail "this script was written without an archive for $cpu" \
        'run "make release" with ARCH=amd64 and with ARCH=arm64, and use the install.sh that it writes'
    name=bko-install-$version-$cpu-linux
}

# Sets url, shown_url, and fetch: the name of a command that prints the file at a URL.
choose_source() {
    url=${BKO_RELEASES_URL:-$releases_url}
    case $url in
    '') fail 'this script was written without the address of its release' \
        'set BKO_RELEASES_URL to the URL or the folder that has the archive' ;;
    http://* | https://*)
        has curl || has wget || fail 'cannot find curl or wget' 'install one of them'
        if has curl; then fetch=with_curl; else fetch=with_wget; fi
        ;;
    *://*) fail 'BKO_RELEASES_URL has an unsupported scheme' 'use https://, http:// or the path of a folder' ;;
    *) fetch=from_folder ;;
    esac
    url=${url%/}/$name.tar.gz
    # A mirror's password stays out of messages.
    shown_url=$(printf '%s\n' "$url" | sed 's|://[^/]*@|://|')
}

with_curl() { curl -fsSL --globoff --connect-timeout 30 --speed-limit 1 --speed-time 60 "$1"; }
with_wget() { wget -q -O - "$1"; }
from_folder() { cat -- "$1"; }

# Judges the download by its content alone. At most one byte more than the archive is read.
download_and_verify() { # FILE
    echo "Downloading $shown_url"
    "$fetch" "$url" | head -c "$((bytes + 1))" >"$1" ||
        fail "cannot write \"$1\"" 'free some disk space, or set TMPDIR to another folder'
    found=$(sha256sum <"$1")
    found=${found%% *}
    [ "$found" != "$sha256" ] || return 0

    received=$(($(wc -c <"$1")))
    if [ "$received" = 0 ]; then
        fail "cannot download $shown_url" 'nothing was changed; check the address and the network'
    elif head -c 512 "$1" | grep -Eqi '<(!doctype|html|head|body)'; then
        fail "$shown_url is a web page, not an archive" \
            'nothing was changed; check the address, and whether a proxy blocks it or wants you to sign in'
    elif [ "$received" -lt "$bytes" ]; then
        fail "the archive is incomplete or another file: it has $received of $bytes bytes" \
            'nothing was changed; run the command again'
    fi
    fail "the archive is damaged or another file: its SHA-256 is $found, but should be $sha256" \
        'nothing was changed; run the command again, and do not use this address if the error remains'
}

# The new file is complete, on disk and known to run before one rename replaces the old one. It is unpacked beside its
# target, because a rename is atomic only within a file system, and /tmp may forbid running programs.
install_executable() { # ARCHIVE
    { mkdir -p "$folder" && staged=$(mktemp "$folder/.bko-install.XXXXXX"); } ||
        fail "cannot write to \"$folder\"" "$permission_hint"
    tar -xzOf "$1" "$name/bko-install" >"$staged" ||
        fail "cannot unpack $name/bko-install" "nothing was changed; check the free disk space in \"$folder\""
    chmod 755 "$staged"
    installed=$("$staged" --version </dev/null) || installed=
    case "$installed " in
    "bko-install $version "*) ;;
    *) fail "the archive's executable does not run on this machine as version $version" \
        "nothing was changed; check that \"$folder\" is not mounted with noexec" ;;
    esac
    sync "$staged"
    mv -f "$staged" "$executable"
}

clean_up() { rm -f "$archive" "$staged"; }

main() {
    [ "${1-setup}" = setup ] || fail 'the first argument must be "setup"' 'usage: install.sh [setup [FLAGS]]' 2
    choose_archive
    choose_source
    for tool in tar gzip sha256sum; do
        has "$tool" || fail "cannot find $tool" 'install it with the package manager of this machine'
    done

    folder=${BKO_INSTALL_DIR:-/usr/local/bin}
    case $folder in /*) ;; *) folder=$PWD/$folder ;; esac
    executable=${folder%/}/bko-install
    permission_hint='run the script as root, or set BKO_INSTALL_DIR to a folder of your own'
    [ ! -e "$folder" ] || [ -w "$folder" ] || fail "cannot write to \"$folder\"" "$permission_hint"
    [ ! -d "$executable" ] || fail "\"$executable\" is a folder" 'move it away, or set BKO_INSTALL_DIR'

    archive='' staged=''
    trap clean_up EXIT
    # dash skips the trap of EXIT when a signal kills it.
    trap 'exit 129' HUP
    trap 'exit 130' INT
    trap 'exit 143' TERM
    archive=$(mktemp) || fail 'cannot create a temporary file' 'set TMPDIR to a folder that you can write to'
    download_and_verify "$archive"
    install_executable "$archive"
    clean_up

    echo "Installed $installed as $executable"
    # -ef also sees through links, such as /bin to /usr/bin. dash and BusyBox have it.
    # shellcheck disable=SC3013
    [ "$(command -v bko-install)" -ef "$executable" ] ||
        echo "warning: the command bko-install does not run this file; put \"$folder\" first in PATH" >&2
    [ $# != 0 ] || return 0

    # Standard input is the pipe that brought this script, so the questions of `setup` need the terminal itself.
    if (: </dev/tty) 2>/dev/null; then input=/dev/tty; else input=/dev/null; fi
    exec "$executable" cluster "$@" <"$input"
}

main "$@"
}
