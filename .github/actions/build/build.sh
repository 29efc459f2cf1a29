#!/bin/bash
# The step of action.yml: turns the inputs into one build, and its result into the outputs.
# It builds with bko-install if the job has that, and else with build-curl.sh. Written for bash 3.2 and later.
set -euo pipefail

fail() {
    printf 'error: %s\n\nhint: %s\n' "$1" "$2" >&2
    exit 2
}

trim() { # VARIABLE
    local text=${!1}
    text=${text#"${text%%[![:space:]]*}"}
    printf -v "$1" %s "${text%"${text##*[![:space:]]}"}"
}

# Sets `value` to an input.
input() { # NAME
    local variable
    variable=INPUT_$(printf %s "$1" | tr 'a-z-' 'A-Z_')
    value=${!variable:-}
    trim value
}

# Calls a function with each entry of an input, its number, and further arguments. Entries are `lines`, lie between
# `commas` too, or are lines that may be `quoted`: within double quotes an entry has several lines, and "" is one quote.
each() { # NAME lines|commas|quoted FUNCTION [ARGUMENT…]
    local name=$1 form=$2 call=$3 entry line quotes number=0
    shift 3
    input "$name"
    [ "$form" != commas ] || value=${value//,/$'\n'}
    while IFS= read -r line; do
        entry=$line
        trim entry
        [ -n "$entry" ] || continue
        number=$((number + 1))
        if [[ $form = quoted && $entry = \"* ]]; then
            entry=$line
            while quotes=${entry//[!\"]/} && ((${#quotes} % 2)) && IFS= read -r line; do entry+=$'\n'$line; done
            trim entry
            if ((${#quotes} % 2)) || [[ $entry != *\" ]]; then
                fail "entry $number of the input \"$name\" does not end with its closing quote" \
                    'write "NAME=VALUE", and double each quote in the value'
            fi
            entry=${entry:1:${#entry}-2}
            quotes=\"
            entry=${entry//$quotes$quotes/$quotes}
        fi
        "$call" "$entry" "$number" "$@"
    done < <(printf '%s\n' "$value")
}

arguments=()
flag() { arguments+=("$3=$1"); }

option() { # NAME FLAG
    input "$1"
    [ -z "$value" ] || arguments+=("$2=$value")
}

switch() { # NAME
    input "$1"
    case $value in
    true | True | TRUE) arguments+=("--$1") ;;
    '' | false | False | FALSE) ;;
    *) fail "the input \"$1\" is \"$value\"" 'want true or false' ;;
    esac
}

# A repository on GitHub may have capitals, and that of an image may not.
tag() {
    local name=$1
    [[ ${name##*/} != *:* ]] || name=${name%:*}
    arguments+=("--tag=$(printf %s "$name" | tr '[:upper:]' '[:lower:]')${1:${#name}}")
}

# No message shows an entry: it may be a line of a value.
secret() { # ENTRY NUMBER INPUT
    local id=${1%%=*} given=${1#*=} source
    if [[ $1 != *=* || ! $id =~ ^[A-Za-z_][A-Za-z0-9_.-]{0,62}$ || $given != *[!=]* ]]; then
        fail "entry $2 of the input \"$3\" is not a name, \"=\" and a value" \
            'a value of several lines needs double quotes around its entry; a pull request from a fork gets no secrets'
    fi
    case $3 in
    secrets) printf %s "$given" >"$work/secret-$2" && source=src=$work/secret-$2 ;;
    secret-files) source=src=$given ;;
    secret-envs) source=env=$given ;;
    esac
    [[ $source != *,* ]] || source=\"$source\"
    arguments+=("--secret=id=$id,$source")
}

setting() { # NAME VARIABLE
    input "$1"
    [ -z "$value" ] || export "BUILDKIT_OPERATOR_$2=$value"
}

# Sets `client` to the command that builds, and `stage` to its flag for a stage.
choose_client() {
    local script
    input executable
    if command -v "${value:-bko-install}" >/dev/null; then
        client=("${value:-bko-install}" build) stage=--stage
        return
    fi
    [ -z "$value" ] || fail "the input \"executable\" is \"$value\", which cannot be run" \
        'want the path of bko-install after "chmod +x"; without the input, curl and docker buildx build'
    for script in "${0%/*}"/{.,../../../examples/ci}/build-curl.sh; do
        [ ! -f "$script" ] || { client=(sh "$script") stage=--target && return; }
    done
    fail 'found neither bko-install nor build-curl.sh' "copy examples/ci/build-curl.sh into ${0%/*}"
}

digest() { sed -n "s/^ *\"containerimage\.$1\": *\"\(sha256:[0-9a-f]\{64\}\)\".*/\1/p" "$work/metadata.json"; }

write_outputs() {
    local id
    [ -s "$work/metadata.json" ] || echo '{}' >"$work/metadata.json"
    id=$(digest config.digest)
    echo "digest=$(digest digest)"
    echo "imageid=${id:-$(digest digest)}"
    echo "metadata=$(tr -d '\r\n' <"$work/metadata.json")"
}

# Only its owner can enter the folder.
work=$(mktemp -d "${RUNNER_TEMP:-${TMPDIR:-/tmp}}/bko-build.XXXXXX")
trap 'rm -rf "$work"' EXIT
choose_client

setting url BUILDD_URL
for name in ca cert key token oidc-audience gateway-host gateway-port gateway-ip repo name target untrusted; do
    setting $name "$(printf %s $name | tr 'a-z-' 'A-Z_')"
done
[ -n "${BUILDKIT_OPERATOR_BUILDD_URL:-}" ] || fail 'the input "url" is empty' \
    "\"bko-install credentials --no-token --no-client-cert --format github | sh\" sets the repository's variables"
export BUILDKIT_OPERATOR_REPO=${BUILDKIT_OPERATOR_REPO:-$GITHUB_SERVER_URL/$GITHUB_REPOSITORY}

for name in push load pull no-cache; do switch $name; done
for name in file network shm-size provenance sbom; do option $name --$name; done
option stage "$stage"
each tags commas tag
for name in platforms add-hosts no-cache-filters; do each $name commas flag "--${name%s}"; done
each allow commas flag --allow
for name in build-args labels annotations; do each $name quoted flag "--${name%s}"; done
for name in build-contexts outputs attests ssh cache-from cache-to ulimit; do each $name lines flag "--${name%s}"; done
each secrets quoted secret secrets
for name in secret-envs secret-files; do each $name lines secret $name; done
input context
context=${value:-.}
[[ $context != -* ]] || context=./$context
# The builder need not see the credentials and the secrets among them.
unset "${!INPUT_@}"

"${client[@]}" --metadata-file="$work/metadata.json" ${arguments[@]+"${arguments[@]}"} "$context" &
child=$!
# A cancelled job releases its build too. A process in the background ignores SIGINT.
stop() {
    kill -s TERM "$child" 2>/dev/null || true
    wait "$child" || true
    exit "$1"
}
trap 'stop 130' INT
trap 'stop 143' TERM
wait "$child"
write_outputs >>"$GITHUB_OUTPUT"
