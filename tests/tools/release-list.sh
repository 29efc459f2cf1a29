#!/bin/bash
# Writes and signs releases.json, the list that `cluster upgrade` reads: docs/develop/releasing.md.
#   release-list.sh add FOLDER VERSION   adds that version's archives in FOLDER to the verified list there, and signs it
#   release-list.sh sign FOLDER          signs the list as it is
#   release-list.sh public-keys          prints the keys that installations are to pin
#   release-list.sh new-key FILE         writes a private key, and prints its public key
# BKO_RELEASE_KEY            a file of private keys in PEM. All of them sign.
# BKO_RELEASE_PUBLIC_KEYS    the keys to pin, separated by commas; by default that of the file's first key
# BKO_RELEASES_URL           where the archives will be served; by default beside the list
# BKO_RELEASE_PUBLISHED      the time of publication, as `date -d` reads it; by default now
# BKO_RELEASE_UPGRADES_FROM  the oldest version that may upgrade to it; by default PREVIOUS_RELEASE
# BKO_RELEASE_NOTES          by default the version's section of CHANGELOG.md
set -euo pipefail
export LC_ALL=C
shopt -s nullglob inherit_errexit

project=$(cd "$(dirname "$0")/../.." && pwd)
key_file=${BKO_RELEASE_KEY:-}
# The limits of src/installer/upgrade/release.rs and its modules.
max_list_bytes=$((8 << 20)) max_archive_bytes=$((512 << 20)) max_keys=32
number='(0|[1-9][0-9]*)'
version_pattern="^$number\.$number\.$number(-[0-9A-Za-z.-]+)?(\+[0-9A-Za-z.-]+)?$"

fail() {
    printf 'error: %s\n\nhint: %s\n' "$1" "$2" >&2
    exit "${3:-1}"
}

require() { command -v "$1" >/dev/null || fail "cannot find $1" "sudo apt-get install $1"; }

# Prints the Nth private key. It only ever goes through a pipe, so no copy is left on disk.
private_key() { awk -v wanted="$1" '/-----BEGIN .*PRIVATE KEY-----/ { count++ } count == wanted' <"$key_file"; }

# Reads a private key, and prints its public key as one line of base64.
public_key() { openssl pkey -passin pass: -pubout -outform DER | base64 --wrap=0; }

# The start of every P-256 key is the same, and so is its length.
is_p256() { [[ $1 =~ ^MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAE[A-Za-z0-9+/]{86}==$ ]]; }

# Sets signers to the public keys of the key file, and pins to the keys that installations are to pin.
read_keys() {
    local count index key hint='"tests/tools/release-list.sh new-key FILE" writes one'
    signers=()
    if [ -n "$key_file" ]; then
        require openssl
        if ! count=$(grep -c -e '-----BEGIN .*PRIVATE KEY-----' -- "$key_file" 2>/dev/null); then
            fail 'BKO_RELEASE_KEY must be the path of a file with a private key in PEM' "$hint"
        fi
        [ "$count" -le "$max_keys" ] || fail "BKO_RELEASE_KEY has more than $max_keys keys" 'remove the oldest'
        for ((index = 1; index <= count; index++)); do
            key=$(private_key "$index" | public_key 2>/dev/null) || key=
            is_p256 "$key" || fail "key $index of BKO_RELEASE_KEY is not an unencrypted ECDSA P-256 key" "$hint"
            signers+=("$key")
        done
    fi
    IFS=, read -r -d '' -a pins < <(printf '%s\0' "${BKO_RELEASE_PUBLIC_KEYS:-${signers[0]:-}}")
    for key in "${pins[@]}"; do
        is_p256 "$key" || fail 'BKO_RELEASE_PUBLIC_KEYS is not a list of P-256 keys, separated by commas' \
            'write each key as one line of base64, as "new-key" prints it'
    done
}

# An installation that pinned only keys that do not sign could never upgrade again.
require_pinned_signer() {
    local key
    [ -n "$key_file" ] || fail 'BKO_RELEASE_KEY is not set' 'set it to the path of the private key'
    for key in "${pins[@]}"; do [[ " ${signers[*]} " != *" $key "* ]] || return 0; done
    fail 'no key of BKO_RELEASE_PUBLIC_KEYS is in BKO_RELEASE_KEY' 'add the key that signs to BKO_RELEASE_PUBLIC_KEYS'
}

# Signing a list vouches for all of it, so an earlier one must be ours.
verify() { # LIST
    local key signature
    for key in "${signers[@]}" "${pins[@]}"; do
        base64 --decode <<<"$key" >"$scratch/key"
        while read -r signature; do
            base64 --decode <<<"$signature" >"$scratch/signature" 2>/dev/null || continue
            if openssl dgst -sha256 -keyform DER -verify "$scratch/key" -signature "$scratch/signature" <"$1" &>/dev/null; then
                return 0
            fi
        done < <(grep . -- "$1.sig" 2>/dev/null)
    done
    fail "none of these keys has signed the earlier list \"$1\"" \
        'fetch releases.json and releases.json.sig again; after a change of keys, keep the old key in BKO_RELEASE_KEY'
}

# Writes FOLDER's list from the JSON on standard input, with the keys to pin and a signature of each private key.
write_signed() { # FOLDER
    local index
    jq --arg keys "${pins[*]}" '.keys = ($keys | split(" "))' >"$scratch/releases.json"
    [ "$(wc -c <"$scratch/releases.json")" -le "$max_list_bytes" ] ||
        fail "the list would exceed $max_list_bytes bytes" 'shorten the notes of old releases, and sign it again'
    for ((index = 1; index <= ${#signers[@]}; index++)); do
        private_key "$index" | openssl dgst -sha256 -sign /dev/stdin "$scratch/releases.json" | base64 --wrap=0
        echo
    done >"$scratch/releases.json.sig"
    verify "$scratch/releases.json"
    mv -- "$scratch/releases.json" "$scratch/releases.json.sig" "$1"
}

changelog_section() { awk -v title="$1" '/^## / { inside = $2 == title; next } inside' "$project/CHANGELOG.md"; }

notes() { # VERSION
    local text=${BKO_RELEASE_NOTES:-$(changelog_section "$1")}
    [[ -n $text || $1 != *-* ]] || text=$(changelog_section Unreleased)
    [ -n "$text" ] || fail "CHANGELOG.md has no notes for $1" "write them under the heading \"## $1\""
    printf '%s' "${text#$'\n'}"
}

# A failed upgrade must be able to roll back, and a rollback goes no further than this release.
previous_release() {
    sed -n 's/^pub const PREVIOUS_RELEASE: .*new(\([0-9]*\), \([0-9]*\), \([0-9]*\));$/\1.\2.\3/p' \
        "$project/src/installer/core/plan/record.rs"
}

# Prints an object for each archive of that version.
archives() { # FOLDER VERSION
    local pair name size sha256 url=${BKO_RELEASES_URL:-}
    [[ $url =~ ^(https?://[^@?#[:space:]]+)?$ ]] ||
        fail 'BKO_RELEASES_URL is not a plain URL' 'use https://HOST/PATH, without a password, a query or spaces'
    for pair in amd64:x86_64 arm64:aarch64; do
        name=bko-install-$2-${pair#*:}-linux.tar.gz
        [ -f "$1/$name" ] || continue
        size=$(wc -c <"$1/$name")
        sha256=$(sha256sum <"$1/$name")
        [ "$size" -le "$max_archive_bytes" ] || fail "$name exceeds $max_archive_bytes bytes" 'strip the executable'
        jq --null-input --arg arch "${pair%:*}" --arg url "${url:+${url%/}/}$name" --argjson size "$size" \
            --arg sha256 "${sha256%% *}" '{($arch): {$url, $size, $sha256}}'
    done
}

add() { # FOLDER VERSION
    local earlier=$1/releases.json from=${BKO_RELEASE_UPGRADES_FROM:-$(previous_release)} published version
    for version in "$2" "$from"; do
        [[ $version =~ $version_pattern ]] || fail "\"$version\" is not a version" 'write it as in Cargo.toml, such as 1.2.3'
    done
    published=$(date --utc --date="${BKO_RELEASE_PUBLISHED:-now}" +%FT%TZ 2>/dev/null) ||
        fail 'BKO_RELEASE_PUBLISHED is not a time' 'write it as 2030-01-31T12:00:00Z, or as "3 days ago"'
    notes "$2" >"$scratch/notes"
    archives "$1" "$2" >"$scratch/archives"
    [ -s "$scratch/archives" ] || fail "\"$1\" has no archive of version $2" '"make release" writes one'
    if [ -e "$earlier" ]; then
        cp -- "$earlier" "$scratch/earlier"
        verify "$earlier"
        [ "$(jq .format "$scratch/earlier")" = 1 ] || fail "\"$earlier\" does not have format 1" 'use a newer checkout'
    else
        echo "note: \"$1\" has no earlier releases.json, so this list has only $2" >&2
        echo '{"format": 1, "keys": [], "releases": []}' >"$scratch/earlier"
    fi
    jq --arg version "$2" --arg published "$published" --arg upgradesFrom "$from" --rawfile notes "$scratch/notes" \
        --slurpfile archives "$scratch/archives" \
        '.releases |= [{$version, $published, $upgradesFrom, $notes, archives: ($archives | add)}]
            + map(select(.version != $version))' "$scratch/earlier" >"$scratch/extended"
    write_signed "$1" <"$scratch/extended"
    echo "wrote $1/releases.json and its signature"
}

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

case ${1:-}/$# in
add/3)
    if [ -z "$key_file" ]; then
        echo 'note: BKO_RELEASE_KEY is not set, so releases.json is not written; "cluster upgrade" cannot find this release' >&2
        exit 0
    fi
    require jq
    read_keys
    require_pinned_signer
    add "$2" "$3"
    ;;
sign/2)
    require jq
    read_keys
    require_pinned_signer
    jq --exit-status '.format == 1' 2>/dev/null <"$2/releases.json" >/dev/null ||
        fail "\"$2/releases.json\" is missing, or is not JSON of format 1" 'fetch it again, or correct your edit'
    write_signed "$2" <"$2/releases.json"
    ;;
public-keys/1)
    read_keys
    [ -z "$key_file" ] || require_pinned_signer
    (IFS=, && echo "${pins[*]}")
    ;;
new-key/2)
    require openssl
    [ ! -e "$2" ] || fail "\"$2\" exists" 'name a new file; a key that is overwritten is lost'
    (umask 077 && openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 >"$2")
    public_key <"$2"
    echo
    ;;
*) fail 'unknown command, or a wrong number of arguments' \
    'release-list.sh add FOLDER VERSION | sign FOLDER | public-keys | new-key FILE' 2 ;;
esac
