# shellcheck shell=sh disable=SC2154
# Stands in for a Docker client on the PATH of `exec`'s command. `exec` sets the variables `bko_*` above these lines.
#
# A daemon cannot see Docker's images, so `FROM NAME` would pull whatever the registry has under that name. Before each
# build, this writes a source policy for buildx: it denies the images that only Docker has, and pins Docker's other
# images to their digests. So a build uses the image that Docker would use, or fails.

list_images() { "$bko_docker" image ls --digests --no-trunc --format '{{.Repository}}:{{.Tag}} {{.Digest}}'; }

# Sets `source` to the name by which BuildKit knows an image.
set_source() {
    source=$1
    case ${source##*/} in *:*) ;; *) source=$source:latest ;; esac
    case $source in
    */*) case ${source%%/*} in *.* | *:* | localhost) ;; *) source=docker.io/$source ;; esac ;;
    *) source=docker.io/$source ;;
    esac
    case $source in docker.io/*/*) ;; docker.io/*) source=docker.io/library/${source#*/} ;; esac
    source=docker-image://$source
}

add_rule() { rules="$rules${rules:+,}{\"selector\":{\"identifier\":\"$source\"},$1}"; }

# Reads lines of `list_images`. An image has a digest if a registry has it, or if Docker stores it in containerd.
add_rules() {
    while read -r name digest; do
        case $name in '' | *[!a-zA-Z0-9._:/-]*) continue ;; esac
        set_source "$name"
        case $digest in
        sha256:*) add_rule "\"action\":\"CONVERT\",\"updates\":{\"identifier\":\"$source@$digest\"}" ;;
        *) add_rule '"action":"DENY"' ;;
        esac
    done
}

# Without an engine, a build that is not pushed leaves its image nowhere. Notes the tags of this one for later builds.
note_tags() {
    previous=
    for word; do
        case $previous in -t | --tag) tag=$word ;; *) tag= ;; esac
        case $word in --tag=*) tag=${word#*=} ;; esac
        previous=$word
        [ -n "$tag" ] || continue
        set_source "$tag"
        note=$bko_folder/unpushed.$(printf %s "$source" | cksum | tr -d ' ')
        case " $* " in *' --push '* | *push=true* | *type=registry*) rm -f "$note" ;; *) echo "$tag" >"$note" ;; esac
    done
}

# Prints the path of the policy, unless it would be empty.
write_policy() {
    rules=
    images=$(list_images 2>/dev/null </dev/null) || {
        images=$(cat "$bko_folder"/unpushed.* 2>/dev/null)
        note_tags "$@"
    }
    # Docker too takes the registry's images then.
    case " $* " in *' --pull '* | *' --pull=true '* | *' --pull=always '*) return ;; esac
    add_rules <<IMAGES
$images
IMAGES
    [ -z "$rules" ] || { echo "{\"rules\":[$rules]}" >"$bko_folder/policy.$$" && echo "$bko_folder/policy.$$"; }
}

# Every command of Compose may build. A policy of the user's own stays in force.
case " ${bko_program##*/} $* " in
*' build '* | *' bake '* | *compose' '*)
    if [ -z "${EXPERIMENTAL_BUILDKIT_SOURCE_POLICY:-}" ]; then
        # The subshell keeps these functions from changing variables that the command has exported.
        EXPERIMENTAL_BUILDKIT_SOURCE_POLICY=$(write_policy "$@") || exit
        export EXPERIMENTAL_BUILDKIT_SOURCE_POLICY
    fi
    ;;
esac
exec "$bko_program" "$@"
