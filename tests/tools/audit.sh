#!/bin/bash
# Checks what we depend on against the advisories of RustSec: `make audit`.
#   audit.sh [MIRROR]
# MIRROR is a git repository with the same content, for where RustSec's own is out of reach.
# Exit code 1: an advisory is of a crate that we use. 3: the database could not be fetched.
set -euo pipefail
cd "$(dirname "$0")/../.."
mirror=${1:-}

database=https://github.com/RustSec/advisory-db
# A mirror has a clone of its own, so that none is taken for another.
clones=${BKO_CACHE:-$HOME/.cache/bko}/advisories-$(sha256sum <<<"${mirror:-$database}" | cut -c1-12)
if [ -n "$mirror" ]; then
    # git itself fetches from there instead: any address that it knows will do.
    export GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0=url.$mirror.insteadOf GIT_CONFIG_VALUE_0=$database
fi

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
{
    cat deny.toml
    printf '[advisories]\ndb-path = "%s"\ndb-urls = ["%s"]\ngit-fetch-with-cli = true\nyanked = "deny"\n' "$clones" "$database"
} >"$scratch/deny.toml"

if ! cargo deny --log-level error --config "$scratch/deny.toml" fetch db >"$scratch/fetched" 2>&1; then
    cat "$scratch/fetched" >&2
    echo "error: the database of advisories could not be fetched, so nothing was checked" >&2
    echo >&2
    echo "hint: it comes from github.com/rustsec/advisory-db; ADVISORY_DB=URL names a mirror of that repository" >&2
    exit 3
fi
cargo deny --log-level error --config "$scratch/deny.toml" check advisories
