#!/usr/bin/env bash
# Builds the executable of a release from this clone's history, once, and prints its path.
#   released.sh COMMIT [release]     with `release` it is optimised
set -euo pipefail

commit=$(git rev-parse --verify --quiet "$1^{commit}") || {
    echo "error: this clone has no commit \"$1\"" >&2
    printf '\nhint: fetch the whole history: git fetch --unshallow\n' >&2
    exit 1
}
folder=${BKO_CACHE:-$HOME/.cache/bko}/released
name=$commit profile=dev output=debug
[ "${2-}" != release ] || name=$commit-release profile=release output=release
executable=$folder/$name/bko-install
if [ ! -x "$executable" ]; then
    work=$folder/$name.new
    rm -rf "$work" && mkdir -p "$work/source" "$folder/$name"
    git archive "$commit" | tar -x -C "$work/source"
    # Static: the releases make no image of any other, and run in the image of the apps' registry.
    host=$(rustc -vV | sed -n 's/^host: //p')
    (cd "$work/source" && BKO_COMMIT=$commit CARGO_TARGET_DIR=$work/target CARGO_PROFILE_DEV_DEBUG=false \
        CARGO_INCREMENTAL=0 RUSTFLAGS="${RUSTFLAGS-} -C target-feature=+crt-static" \
        cargo build --locked --quiet --profile "$profile" --bin bko-install --target "$host") >&2
    mv "$work/target/$host/$output/bko-install" "$executable"
    rm -rf "$work"
fi
echo "$executable"
