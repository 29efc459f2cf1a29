#!/bin/bash
# Installs the newest Git from conda-forge as ${BKO_CACHE:-~/.cache/bko}/bin/git-newest. It needs the libraries of its
# package, so it lies in the folder git beside bin.
set -euo pipefail
cache=${BKO_CACHE:-$HOME/.cache/bko} version=2.56.0
folder=$cache/git

if [ "$("$folder/bin/git" --version 2>/dev/null)" != "git version $version" ]; then
    if ! command -v micromamba >/dev/null; then
        printf 'error: Git %s is missing\n\nhint: install micromamba, or that Git with the prefix %s\n' "$version" "$folder" >&2
        exit 1
    fi
    echo "tools: fetching Git $version from conda-forge" >&2
    rm -rf "$folder"
    micromamba create --quiet --yes --prefix "$folder" --override-channels --channel conda-forge "git=$version" </dev/null >&2
fi
# Through a link, Git would take its name for that of a command.
mkdir -p "$cache/bin"
printf '#!/bin/sh\nexec "%s" "$@"\n' "$folder/bin/git" >"$cache/bin/git-newest.new"
chmod 755 "$cache/bin/git-newest.new"
mv "$cache/bin/git-newest.new" "$cache/bin/git-newest"
