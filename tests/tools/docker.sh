#!/bin/bash
# Installs Docker's client and Compose from conda-forge into the folder docker beside ${BKO_CACHE:-~/.cache/bko}/bin.
# The tests of `exec` run them unchanged. No Docker engine is installed.
set -euo pipefail
cache=${BKO_CACHE:-$HOME/.cache/bko} client=29.5.2 compose=5.5.1
folder=$cache/docker

if [ "$(cat "$folder/versions" 2>/dev/null)" != "$client $compose" ]; then
    if ! command -v micromamba >/dev/null; then
        printf 'error: the Docker client %s and Compose %s are missing\n\nhint: install micromamba\n' "$client" "$compose" >&2
        exit 1
    fi
    echo "tools: fetching the Docker client $client and Compose $compose from conda-forge" >&2
    rm -rf "$folder"
    micromamba create --quiet --yes --prefix "$folder" --override-channels --channel conda-forge \
        "docker-cli=$client" "docker-compose=$compose" </dev/null >&2
    echo "$client $compose" >"$folder/versions"
fi
