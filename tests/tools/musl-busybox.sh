#!/bin/bash
# Usage: musl-busybox.sh FILE
# Builds the distribution's source of BusyBox with musl, for the stand-ins of Alpine's images. Debian's own build has
# glibc's regular expressions and resolver, and its shell finds applets that are not on the PATH.
set -euo pipefail
out=$1
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
cd "$scratch"

# A private apt asks the machine's mirrors for sources, so the machine's own lists stay as they are.
mkdir -p lists/partial parts source headers
for list in /etc/apt/sources.list /etc/apt/sources.list.d/*.{list,sources}; do
    [ ! -e "$list" ] || sed '/^deb-src/d; s/^deb\s/deb-src /; s/^Types:.*/Types: deb-src/' "$list" >"parts/${list##*/}"
done
apt=(apt-get -qq -o Dir::Etc::SourceList=/dev/null -o "Dir::Etc::SourceParts=$scratch/parts" -o "Dir::Cache=$scratch"
    -o "Dir::State::Lists=$scratch/lists" -o Debug::NoLocking=true -o "APT::Sandbox::User=$(id -un)")
"${apt[@]}" update || echo "some repositories offer no sources; trying the others"
"${apt[@]}" source --download-only busybox
tar --extract --file busybox_*.orig.tar.bz2 --directory source --strip-components 1

# musl-gcc does not look for the kernel's headers.
ln -s /usr/include/{linux,asm-generic,"$(cc -print-multiarch)/asm"} headers/
cd source
build() { MAKEFLAGS='' make --silent --jobs "$(nproc)" CC=musl-gcc HOSTCFLAGS=-O0 "$@"; }
build defconfig >/dev/null
{
    # What serves a whole machine, or is rare in a container, only takes time to compile.
    sed -n 's/^config //p' {console-tools,e2fsprogs,init,{login,mail,misc,mod,print}utils,runit,sysklogd}/Config.in \
        {networking,networking/udhcp,util-linux,util-linux/volume_id}/Config.in |
        grep -vE '^(FEATURE_)?(FALLOCATE|FLOCK|GETOPT|HEXDUMP|HOSTNAME|IONICE|IPV6|MOUNT|MOUNTPOINT|NC|NETSTAT|NSENTER)(_|$)' |
        grep -vE '^(FEATURE_)?(NSLOOKUP|PING|PREFER_IPV4|RENICE|SETSID|STRINGS|TIME|TLS|UMOUNT|UNSHARE|WGET|XXD)(_|$)'
    printf '%s\n' DPKG DPKG_DEB RPM RPM2CPIO HUSH SHELL_HUSH VI SHA1_HWACCEL SHA256_HWACCEL
} | sed 's/.*/s,^CONFIG_&=y,# CONFIG_& is not set,/' | sed --in-place --file - .config
# With locales, as in Alpine, musl reads text as UTF-8 even where LANG is not set.
sed -Ei 's/^# (CONFIG_(STATIC|LOCALE_SUPPORT|UNICODE_USING_LOCALE)) is not set/\1=y/' .config
build oldconfig < <(yes '') >/dev/null
# BusyBox links only if the compiler drops dead code, and -Og is the cheapest level that does.
build EXTRA_CFLAGS="-Og -w -isystem $scratch/headers" busybox
install -D busybox "$out.new"
mv "$out.new" "$out"
