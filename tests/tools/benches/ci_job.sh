#!/bin/bash
# Fetches the projects that the benches ci_job and ci_job_node build, and makes their base images.
#   ci_job.sh [go] [node] [rust]
# Each language gets a folder with `checkout`, which has all dependencies, and the `layer.tar.gz` of its base image.
# The images stand in for golang, node and rust, with this machine's toolchains.
set -euo pipefail
umask 022
out=${BKO_CACHE:-$HOME/.cache/bko}/ci-job
mkdir -p "$out"
work=$(mktemp -d -p "$out")
trap 'rm -rf "$work"' EXIT

files_into() { # ROOT FILE...
    local root=$1 file
    shift
    for file; do install -D "$(realpath "$file")" "$root$(realpath --no-symlinks "$file")"; done
}

libraries_into() { # ROOT PROGRAM...
    local root=$1 libraries
    shift
    mapfile -t libraries < <(ldd "$@" | grep -oE '\s/(usr/)?lib[^ ]*' | tr -d ' \t' | sort -u)
    files_into "$root" "${libraries[@]}"
}

shell_into() {
    local root=$1 name
    mkdir -p "$root"/{etc,root,usr/local/bin}
    mkdir -m 1777 "$root/tmp"
    for name in bin lib lib64; do
        mkdir "$root/usr/$name"
        ln -s "usr/$name" "$root/$name"
    done
    install "$(command -v busybox)" "$root/usr/bin/busybox"
    for name in sh cp env mkdir; do ln -s busybox "$root/usr/bin/$name"; done
    echo 'root:x:0:0::/root:/bin/sh' >"$root/etc/passwd"
}

go_job() {
    local root=$1 checkout=$2 source
    source=$(cd "$work" && go mod download -json github.com/junegunn/fzf@v0.65.2 | sed -n 's/.*"Dir": "\(.*\)",/\1/p')
    cp -r --no-preserve=mode "$source" "$checkout"
    (cd "$checkout" && go mod vendor)
    mkdir "$root/usr/local/go"
    cp -rL "$(go env GOROOT)"/{bin,pkg,src,go.env,VERSION} "$root/usr/local/go"
    ln -s ../go/bin/go "$root/usr/local/bin/go"
}

node_job() {
    local root=$1 checkout=$2 module
    mkdir -p "$checkout/packages"
    (cd "$checkout/packages" && npm pack --silent rxjs@7.8.2 tslib@2.8.1 typescript@4.9.5 >/dev/null)
    tar --extract --file "$checkout/packages/rxjs-7.8.2.tgz" --directory "$checkout" --strip-components 1 package/src
    rm "$checkout/packages/rxjs-7.8.2.tgz"
    install "$(command -v node)" "$root/usr/local/bin/node"
    libraries_into "$root" "$(command -v node)"
    cp -rL "$(dirname "$(realpath "$(command -v npm)")")/.." "$root/usr/lib/npm"
    ln -s ../../lib/npm/bin/npm-cli.js "$root/usr/local/bin/npm"
    # Debian's builds of both load these.
    for module in /usr/share/nodejs/*; do
        [ ! -e "$module" ] || cp -rL --parents "$module" "$root"
    done
}

rust_job() {
    local root=$1 checkout=$2 toolchain name
    # Cargo fetches a crate only as the dependency of another.
    mkdir -p "$work/fetch/src"
    touch "$work/fetch/src/lib.rs"
    printf '[package]\nname = "fetch"\nedition = "2021"\n[dependencies]\ntoml-cli = "=0.2.3"\n' >"$work/fetch/Cargo.toml"
    (cd "$work/fetch" && cargo vendor --quiet >/dev/null)
    mv "$work/fetch/vendor/toml-cli" "$checkout"
    (cd "$checkout" && cargo vendor --quiet --locked >/dev/null)
    # Most of it is libraries for Windows, which a job on Linux would not fetch.
    rm -rf "$checkout"/vendor/win*/lib
    mkdir -p "$checkout/.cargo"
    printf '[source.crates-io]\nreplace-with = "here"\n[source.here]\ndirectory = "vendor"\n' >"$checkout/.cargo/config.toml"

    toolchain=$(rustc --print sysroot)
    cp "$toolchain"/bin/{cargo,rustc} "$root/usr/local/bin"
    cp -r "$toolchain/lib" "$root/usr/local"
    # rustc links by means of cc.
    local programs=("$(realpath /usr/bin/cc)" /usr/bin/ld "$(cc -print-prog-name=collect2)" "$(cc -print-prog-name=lto-wrapper)")
    files_into "$root" "${programs[@]}"
    ln -s "${programs[0]}" "$root/usr/bin/cc"
    libraries_into "$root" "${programs[@]}" "$toolchain"/bin/{cargo,rustc}
    for name in Scrt1.o crt{i,n,beginS,endS}.o lib{gcc,c_nonshared,dl,pthread,rt,util}.a \
        lib{c,m,gcc_s,lto_plugin}.so lib{gcc_s,mvec}.so.1; do
        name=$(cc -print-file-name="$name")
        [ ! -e "$name" ] || files_into "$root" "$name"
    done
}

[ $# -gt 0 ] || set -- go node rust
for language; do
    [ ! -d "$out/$language" ] || continue
    echo "fetching the project in $language, and making its base image" >&2
    job=$work/$language
    shell_into "$job/root"
    "${language}_job" "$job/root" "$job/checkout"
    tar --create --file "$job/layer.tar" --directory "$job/root" --owner=0 --group=0 --numeric-owner .
    rm -rf "$job/root"
    printf '{"architecture":"%s","os":"linux","config":{"Env":["PATH=/usr/local/bin:/usr/bin"]},%s}' "$(go env GOARCH)" \
        "\"rootfs\":{\"type\":\"layers\",\"diff_ids\":[\"sha256:$(sha256sum "$job/layer.tar" | cut -d' ' -f1)\"]}" >"$job/config.json"
    gzip --fast "$job/layer.tar"
    mv "$job" "$out/$language"
done
