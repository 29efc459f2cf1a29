# shellcheck shell=bash
# shellcheck disable=SC2154 # install.sh sets $bin and $here
# Read by install.sh: how an image archive is made, and the images of a farm and of the edge.

# names PREFIX: the default image that begins so, and then those of releases, which the test of an upgrade installs.
names() { grep --no-filename --only-matching "docker\.io/$1.*" "${image_lists[@]}" | paste -sd ' '; }

# archive OUT REFERENCES ROOT CONFIG: a folder as a one-layer image, the same bytes for the same files.
archive() {
    local out=$1 references=$2 root=$3 config=$4 work layer digest
    [ -n "$references" ] || fail "$out has no name" "list its image in manifests/images.yaml"
    work=$(mktemp -d -p "$scratch")
    tar --create --file "$work/layer.tar" --directory "$root" --sort=name --mtime=@0 --numeric-owner --format=posix \
        --pax-option=delete=atime,delete=ctime,exthdr.name=%d/PaxHeaders/%f --xattrs --xattrs-include='security.*' .
    layer=$(sha256sum "$work/layer.tar" | cut -d' ' -f1)
    printf '{"architecture":"%s","os":"linux","config":%s,"rootfs":{"type":"layers","diff_ids":["sha256:%s"]}}' \
        "$(go_arch)" "$config" "$layer" >"$work/config.json"
    digest=$(sha256sum "$work/config.json" | cut -d' ' -f1)
    mv "$work/config.json" "$work/$digest.json"
    printf '[{"Config":"%s.json","RepoTags":["%s"],"Layers":["layer.tar"]}]' "$digest" "${references// /\",\"}" >"$work/manifest.json"
    tar --create --file "$out.new" --directory "$work" --sort=name --mtime=@0 --owner=0 --group=0 --numeric-owner \
        "$digest.json" layer.tar manifest.json
    mv "$out.new" "$out"
}

go_arch() { case $(uname -m) in x86_64) echo amd64 ;; aarch64) echo arm64 ;; *) uname -m ;; esac; }

# With its helpers for HTTP and submodules, and the scripts that those read.
git_into() {
    local root=$1 helpers
    helpers=$(git --exec-path)
    install -D "$(command -v git)" "$root/usr/bin/git"
    install -D -t "$root$helpers" "$helpers"/git-{remote-http,submodule,sh-setup,sh-i18n}
    ln -s git-remote-http "$root$helpers/git-remote-https"
    mkdir -p "$root/usr/share/git-core/templates"
    libraries_into "$root" "$root/usr/bin/git" "$helpers/git-remote-http"
}

pause_image() {
    local root=$1
    cc -Os -static -o "$bin/pause" "$here/pause.c"
    install "$bin/pause" "$root/pause"
    archive "$bin/pause.tar" registry.k8s.io/pause:3.10 "$root" '{"Entrypoint":["/pause"],"User":"65535:65535"}'
}

busybox_image() {
    local root=$1
    busybox_into "$root/bin"
    mkdir -p "$root"/{etc,proc,dev,sys,root,home}
    mkdir -m 1777 "$root/tmp"
    echo 'root:x:0:0:root:/root:/bin/sh' >"$root/etc/passwd"
    echo 'root:x:0:' >"$root/etc/group"
    local version
    version=$(busybox | sed -n '1s/^BusyBox v\([0-9]*\.[0-9]*\).*/\1/p')
    archive "$bin/busybox.tar" "docker.io/library/busybox:$version" "$root" '{"Cmd":["sh"],"Env":["PATH=/bin"]}'
}

# Debian's build of Distribution, where upstream's image has its own.
registry_image() {
    local root=$1 config=/etc/distribution/config.yml
    alpine_into "$root"
    mkdir "$root"/{etc/distribution,var/lib/registry}
    cp "$(command -v docker-registry)" "$root/bin/registry"
    libraries_into "$root" "$(command -v docker-registry)"
    echo '{version: 0.1, storage: {filesystem: {rootdirectory: /var/lib/registry}}, http: {addr: ":5000"}}' >"$root$config"
    install "$here/entrypoints/registry.sh" "$root/entrypoint.sh"
    archive "$bin/registry.tar" bko.test/registry:debian "$root" "{
        \"Entrypoint\":[\"/entrypoint.sh\"], \"Cmd\":[\"$config\"], \"Volumes\":{\"/var/lib/registry\":{}},
        \"Env\":[\"PATH=$system_path\"]}"
}

# As upstream's image: user 1000, rootlesskit, buildkitd, buildkit-runc, git and the maps of subordinate ids.
buildkit_image() {
    local root=$1 version home=/home/user
    version=$(cd "$here/buildkit" && sed -n 's,^.*github.com/moby/buildkit \(v[^ ]*\).*,\1,p' go.mod | head -1)
    alpine_into "$root"
    mkdir -p "$root"/{run/user/1000,home/user/.local/tmp,home/user/.local/share/buildkit}
    cp "$bin"/{rootlesskit,buildkitd,buildctl} "$root/usr/bin/"
    cp "$(command -v runc)" "$root/usr/bin/buildkit-runc"
    cp "$(command -v newuidmap)" "$(command -v newgidmap)" "$root/usr/bin/"
    libraries_into "$root" "$(command -v runc)" "$(command -v newuidmap)" "$(command -v newgidmap)"
    git_into "$root"
    user_into "$root" user 1000 $home
    echo user:100000:65536 | tee "$root/etc/subuid" >"$root/etc/subgid"
    chown -R 1000:1000 "$root/home/user" "$root/run/user/1000"
    # Capabilities of the files: as setuid root they may not write the maps of a pod's user.
    chmod 755 "$root"/usr/bin/*
    setcap cap_setuid+ep "$root/usr/bin/newuidmap"
    setcap cap_setgid+ep "$root/usr/bin/newgidmap"
    archive "$bin/buildkit-rootless.tar" "docker.io/moby/buildkit:$version-rootless" "$root" "{
        \"User\":\"1000:1000\", \"Entrypoint\":[\"rootlesskit\",\"buildkitd\"], \"Volumes\":{\"$home/.local/share/buildkit\":{}},
        \"Env\":[\"PATH=$system_path\", \"HOME=$home\", \"USER=user\",
            \"XDG_RUNTIME_DIR=/run/user/1000\", \"TMPDIR=$home/.local/tmp\", \"BUILDKIT_HOST=unix:///run/user/1000/buildkit/buildkitd.sock\"]}"
}

traefik_image() {
    alpine_into "$1"
    install -D --strip "$bin/traefik" "$1/usr/local/libexec/traefik"
    install "$here/entrypoints/traefik-3.7.1.sh" "$1/usr/local/bin/traefik"
    loader_into "$1" "$bin/traefik"
    install "$here/entrypoints/traefik.sh" "$1/entrypoint.sh"
    archive "$bin/traefik.tar" "$(names library/traefik:)" "$1" \
        "{\"Entrypoint\":[\"/entrypoint.sh\"], \"Cmd\":[\"traefik\"], \"Env\":[\"PATH=$system_path\"]}"
}

echo_image() {
    install "${bin%/bin}/echo/echo" "$1/echo"
    archive "$bin/echo.tar" bko.test/echo:1 "$1" '{"Cmd":["/echo"],"User":"65532:65532"}'
}

images() { # NAME…
    umask 022
    scratch=$(mktemp -d)
    trap 'rm -rf "$scratch"' EXIT
    local image
    for image in "$@"; do
        say "making the image of $image"
        mkdir "$scratch/$image"
        "${image}_image" "$scratch/$image"
    done
}
