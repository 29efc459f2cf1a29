#!/bin/bash
# Unpacks MariaDB 11.8, the add-on's default, from Debian 13's packages into FOLDER. Nothing is installed, and apt's
# sources and lists stay as they are.
#
#   FOLDER/root  the programs with their own libraries, as an image needs them
#   FOLDER/bin   scripts that start them with those libraries, on Debian 12 too, and wherever FOLDER is mounted
#
#   mariadb.sh FOLDER
set -euo pipefail
folder=$1
scratch=$(mktemp -d "$folder.XXXXXX")
trap 'rm -rf "$scratch"' EXIT
mkdir -p "$scratch"/{lists/partial,archives/partial,none,root,out/bin,out/root}
own=(-o "Dir::State::Lists=$scratch/lists" -o "Dir::Cache=$scratch" -o Debug::NoLocking=true
    -o "APT::Sandbox::User=$(id -un)" -o Acquire::Languages=none)

# The mirror is the one that this machine uses.
apt-get "${own[@]}" -qq update
# shellcheck disable=SC2016 # apt's own variable
mirror=$(apt-get "${own[@]}" indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
[ -n "$mirror" ] || { echo "apt has no source of Debian's packages" >&2 && exit 1; }
echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror trixie main" >"$scratch/sources.list"
touch "$scratch/status"
own+=(-o "Dir::Etc::SourceList=$scratch/sources.list" -o "Dir::Etc::SourceParts=$scratch/none"
    -o "Dir::State::status=$scratch/status")
apt-get "${own[@]}" -qq update
apt-get "${own[@]}" -qq install --yes --download-only --no-install-recommends mariadb-server-core mariadb-client
(cd "$scratch/archives" && apt-get "${own[@]}" -qq download mariadb-server)
for package in "$scratch"/archives/{lib*,zlib*,mariadb*}.deb; do dpkg --extract "$package" "$scratch/root"; done

cd "$scratch/root"
out=$scratch/out libraries=usr/lib/$(uname -m)-linux-gnu
loader=$(echo "$libraries"/ld-linux*)
cp -a --parents usr/share/mariadb usr/bin/mariadb-install-db "$out/root"
for program in usr/sbin/mariadbd usr/bin/{mariadb,mariadb-{admin,dump,tzinfo-to-sql},my_print_defaults}; do
    mapfile -t needed < <("$loader" --library-path "$libraries" --list "$program" | grep -o "$libraries/[^ ]*")
    cp -L --parents "$program" "${needed[@]}" "$out/root"
    install /dev/stdin "$out/bin/${program##*/}" <<SCRIPT
#!/bin/sh
top=\${0%/*/*}/root
exec "\$top/$loader" --library-path "\$top/$libraries" --argv0 ${program##*/} "\$top/$program" "\$@"
SCRIPT
done
# The other programs of an image need the rest of the same C library.
cp -L --parents "$libraries"/lib{dl,m,pthread,resolv,rt,util}.so.? "$out/root"
install /dev/stdin "$out/bin/mariadb-install-db" <<'SCRIPT'
#!/bin/sh
exec "${0%/*/*}/root/usr/bin/mariadb-install-db" "$@" --basedir="${0%/*/*}"
SCRIPT
ln -s root/usr/share "$out/share"
ln -s bin "$out/sbin"
"$out/bin/mariadbd" --version | grep -F ' 11.8.'
chmod -R a+rX "$out"
rm -rf "$folder"
mv "$out" "$folder"
