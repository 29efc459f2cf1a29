#!/bin/bash
# Installs the newest PostgreSQL with pgvector from conda-forge, into the folder postgres18 of ${BKO_CACHE:-~/.cache/bko}.
set -euo pipefail
folder=${BKO_CACHE:-$HOME/.cache/bko}/postgres18 packages=(postgresql=18.6 pgvector=0.8.1)

[ "$(cat "$folder/.packages" 2>/dev/null)" != "${packages[*]}" ] || exit 0
if ! command -v micromamba >/dev/null; then
    printf 'error: PostgreSQL 18 is missing\n\nhint: install micromamba, which fetches it\n' >&2
    exit 1
fi
echo "tools: fetching ${packages[*]} from conda-forge" >&2
rm -rf "$folder"
micromamba create --quiet --yes --prefix "$folder" --override-channels --channel conda-forge "${packages[@]}" </dev/null >&2
echo "${packages[*]}" >"$folder/.packages"
