# shellcheck shell=bash
# shellcheck disable=SC2154 # install.sh sets $bin and $here
# Read by install.sh: the BusyBox, Debian and Alpine systems on which the stand-in images are built.

# shellcheck disable=SC2034 # for the files that make images
system_path=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin

busybox_into() {
    local program
    mkdir -p "$1"
    cp "$(command -v busybox)" "$1/busybox"
    for program in $(busybox --list); do [ "$program" = busybox ] || ln -sf busybox "$1/$program"; done
}

libraries_into() { # ROOT PROGRAM...
    local root=$1 library
    shift
    for library in $(ldd "$@" | grep -o '/[^ ]*\.so[^ ]*' | grep -v ':$' | sort -u); do install -D "$(realpath "$library")" "$root$library"; done
}

# Nothing but BusyBox, with all of its applets.
system_into() { # ROOT USER ID HOME
    busybox_into "$1/bin"
    mkdir -p "$1"/{etc,proc,dev,sys,var}
    mkdir -m 1777 "$1/tmp"
    printf 'root:x:0:0:root:/root:/bin/sh\n%s:x:%s:%s::%s:/bin/sh\n' "$2" "$3" "$3" "$4" >"$1/etc/passwd"
    printf 'root:x:0:\n%s:x:%s:\n' "$2" "$3" >"$1/etc/group"
}

programs_into() { # ROOT PROGRAM...
    local root=$1 program
    shift
    for program; do
        install -D "$(realpath "$program")" "$root$program"
        libraries_into "$root" "$program"
    done
}

user_into() { # ROOT NAME ID HOME
    echo "$2:x:$3:$3::$4:/bin/sh" >>"$1/etc/passwd"
    echo "$2:x:$3:" >>"$1/etc/group"
}

# The shell is dash, and /bin is a link, as in debian:slim.
debian_into() {
    local root=$1 folder
    mkdir -p "$root"/{etc,proc,dev,sys,home,run,var/log,usr/local/bin}
    mkdir -m 700 "$root/root"
    mkdir -m 1777 "$root/tmp"
    for folder in bin sbin lib lib64; do
        mkdir "$root/usr/$folder"
        ln -s "usr/$folder" "$root/$folder"
    done
    programs_into "$root" /usr/bin/{dash,cat,chmod,chown,cp,env,id,ln,ls,mkdir,rm,sleep,touch} /usr/sbin/useradd
    ln -s dash "$root/usr/bin/sh"
    printf '%s: files\n' passwd group >"$root/etc/nsswitch.conf"
    echo 'hosts: files dns' >>"$root/etc/nsswitch.conf"
    echo 'USERGROUPS_ENAB yes' >"$root/etc/login.defs"
    user_into "$root" root 0 /root
    user_into "$root" nobody 65534 /nonexistent
}

# With bash and the common tools of debian:slim, which has no ps, kill, wget, nc or CA roots.
debian_server_into() { # ROOT USER HOME
    local root=$1 programs
    debian_into "$root"
    mapfile -t programs < <(type -P base64 basename bash cmp cut date dd df dirname du echo expr fallocate false find \
        grep gzip head hostname mkfifo mktemp mv nice od printenv printf readlink rmdir sed seq setpriv sha256sum sort \
        stat stty sync tail tar tee test timeout tr true truncate uname uniq wc xargs)
    install -t "$root/usr/bin" "${programs[@]}"
    libraries_into "$root" "${programs[@]}"
    ln -s /run "$root/var/run"
    user_into "$root" "$2" 999 "$3"
}

# The shell and its tools have musl. Programs that are added bring glibc if they need it.
alpine_into() { # ROOT
    local root=$1 applet
    mkdir -p "$root"/{bin,sbin,usr/bin,usr/sbin,usr/local/bin,proc,dev,sys,home,root,run,srv,var/lib}
    mkdir -m 1777 "$root/tmp"
    install "$bin/busybox-musl" "$root/bin/busybox"
    for applet in $("$root/bin/busybox" --list-full); do ln -sr "$root/bin/busybox" "$root/$applet"; done
    install -D -m 644 {,"$root"}/etc/ssl/certs/ca-certificates.crt
    user_into "$root" root 0 /root
    user_into "$root" nobody 65534 /
}

# A position-independent build of a Go program needs no library, but a loader.
loader_into() { # ROOT PROGRAM
    local loader
    loader=$(readelf --program-headers "$2" 2>/dev/null | sed -n 's/.*interpreter: \(.*\)]$/\1/p')
    [ -z "$loader" ] || install -D "$(realpath "$loader")" "$1$loader"
}

# conda-forge's builds look for their libraries and files where they were installed, which may be below /root.
conda_into() { # ROOT PREFIX PROGRAM...
    local root=$1 prefix=$2 library
    shift 2
    chmod 755 "$root/root"
    install -D -t "$root$prefix/bin" "$@"
    mkdir "$root$prefix/lib"
    cp -a "$prefix"/lib/*.so* "$root$prefix/lib/"
    for library in $(ldd "$@" "$prefix"/lib/*.so 2>/dev/null | grep -o '[[:space:]]/lib[^ ]*' | sort -u); do
        install -D "$(realpath "$library")" "$root$library"
    done
}
