# Copies the files that may be published into a new folder. It runs in the app's folder, after the site's build.
#
# Usage: collect.sh SOURCE TARGET FALLBACK named|first FOLDER...
#
# The app's own folder may hold anything. Unless it is named, only the file types of the web are taken from it.
#
# The copies get the current time. nginx makes its ETag of time and size, and all files of a source have one time.
set -eu
source=$1 target=$2 fallback=$3 choice=$4
shift 4
# Lists of the files that are left out.
private=$target.private other=$target.other
: >"$private"
: >"$other"

fail() {
    echo "error: $1" >&2
    exit 1
}

# Whether a relative path, or a folder on its way, is never published.
is_hidden() {
    rest=$1/
    while [ -n "$rest" ]; do
        case ${rest%%/*} in
        .well-known) ;;
        .* | shpyrd.yaml | shpyrd.yml | app.yaml) return 0 ;;
        esac
        rest=${rest#*/}
    done
    return 1
}

# Sets `lower` to the name of a file in lower case.
lower_name() {
    lower=${1##*/}
    case $lower in *[A-Z]*) lower=$(printf %s "$lower" | tr '[:upper:]' '[:lower:]') ;; esac
}

# Whether a file is PHP, a private key or an env file by its name, or a backup copy of one.
is_private() {
    lower_name "$1"
    case $lower in
    *.html | *.js | *.mjs | *.css | *.map | *.json | *.svg | *.png | *.jpg | *.webp) false ;;
    *.pub | pubkey.* | public.pem | public.key | public[-_]key.*) false ;;
    *)
        # With this dot, one pattern matches a name both with and without a suffix.
        case $lower. in
        *.php[!a-z]* | *.phps[!a-z]* | *.pht[!a-z]* | *.phtml[!a-z]* | *.phar[!a-z]*) ;;
        id_rsa* | id_dsa* | id_ecdsa* | id_ed25519* | ssh_host_*_key[.~]*) ;;
        *.pem[.~]* | *.key[.~]* | *.ppk[.~]* | *.p8[.~]* | *.p12[.~]* | *.pfx[.~]* | *.jks[.~]* | *.keystore[.~]*) ;;
        *.env[!a-z]* | env. | env.local* | env.dev* | env.prod* | env.stag* | env.test* | env.bak*) ;;
        *) false ;;
        esac
        ;;
    esac
}

# Whether a file is of a type that browsers are sent, and not a usual file of a project's tools.
is_for_web() {
    case $1 in */.well-known/*) return 0 ;; esac
    lower_name "$1"
    case ${lower%.gz} in
    package.json | *-lock.json | composer.json | tsconfig*.json | appsettings*.json | requirements*.txt) return 1 ;;
    *secret*.json | *credential*.json | *service*account*.json | *adminsdk*.json | *.tf*.json) return 1 ;;
    secret*.txt | password*.txt | credential*.txt | env.txt) return 1 ;;
    *.sql.zip | *.sql.tar | *.sql.tgz | *.sql.7z | *.sqlite*.zip | *.db.zip) return 1 ;;
    openapi.y*ml | swagger.y*ml | apple-app-site-association) return 0 ;;
    esac
    lower=${lower%.gz} lower=${lower%.br}
    case $lower in
    *.html | *.htm | *.xhtml | *.css | *.js | *.mjs | *.map | *.wasm | *.json | *.jsonld | *.geojson) ;;
    *.webmanifest | *.xml | *.xsl | *.rss | *.atom | *.txt | *.md | *.csv | *.ics | *.vcf) ;;
    *.svg | *.png | *.apng | *.jpg | *.jpeg | *.jfif | *.gif | *.webp | *.avif | *.jxl | *.bmp | *.tif | *.tiff) ;;
    *.ico | *.cur | *.woff | *.woff2 | *.ttf | *.otf | *.eot | *.gltf | *.glb) ;;
    *.mp3 | *.m4a | *.aac | *.ogg | *.oga | *.opus | *.wav | *.flac) ;;
    *.mp4 | *.m4v | *.m4s | *.webm | *.ogv | *.mov | *.m3u8 | *.mpd | *.vtt | *.srt) ;;
    *.pdf | *.epub | *.rtf | *.doc | *.docx | *.xls | *.xlsx | *.ppt | *.pptx | *.odt | *.ods | *.odp) ;;
    *.zip | *.tar | *.tgz | *.tar.bz2 | *.tar.xz | *.7z) ;;
    *) false ;;
    esac
}

# leave_out LIST PATH: adds one line to a list.
leave_out() {
    line=${2#"$site"/}
    printf '%s\n' "${line%%
*}" >>"$1"
}

# warn LIST TEXT: names the first ten files of a list, if it has any.
warn() {
    count=$(($(wc -l <"$1")))
    [ "$count" -gt 0 ] || return 0
    names=$(head -n 10 "$1" | cut -c 1-80 | tr '\001-\011\013-\037\177' '?' | sed '$!s/$/,/' | tr '\n' ' ')
    [ "$count" -le 10 ] || names="${names}and $((count - 10)) more"
    printf 'warning: %s: %s\n' "$2" "${names% }"
}

# Whether a path without links may be published. The site's own folder may be hidden, as .output/public is.
is_public() {
    case $1 in
    "$site"/*) ! is_hidden "${1#"$site"/}" ;;
    "$source"/*) ! is_hidden "${1#"$source"/}" ;;
    *) false ;;
    esac
}

# copy FROM TO LINKED: copies a folder, with files in the place of links. LINKED says that a link has led here, and
# then no further link to a folder is followed, so that a loop ends.
copy() (
    from=$1 to=$2 linked=$3
    mkdir "$to"
    set --
    for path in "$from"/* "$from/.well-known"; do
        name=${path##*/} is_linked=$linked real=$path
        if is_hidden "$name" || [ "$path" = "$site/node_modules" ]; then continue; fi
        if [ -L "$path" ]; then
            # The dot keeps a line break at the end of a name.
            real=$(readlink -fn "$path" && echo .) || real=
            real=${real%.} is_linked=true
            if [ ! -e "$real" ] || ! is_public "$real" || { [ -d "$real" ] && $linked; }; then
                echo "warning: the link ${path#"$source"/} is left out: its target is missing, private or not in the site"
                continue
            fi
        fi
        if [ -d "$path" ]; then
            copy "$path" "$to/$name" "$is_linked"
        elif [ ! -f "$path" ]; then
            continue
        elif is_private "$path" || { [ -L "$path" ] && is_private "$real"; }; then
            leave_out "$private" "$path"
        elif $web_only && ! { is_for_web "$path" && { [ ! -L "$path" ] || is_for_web "$real"; }; }; then
            leave_out "$other" "$path"
        else
            set -- "$@" "$path"
        fi
        if [ $# -ge 200 ]; then
            cp -L "$@" "$to"
            set --
        fi
    done
    [ $# -eq 0 ] || cp -L "$@" "$to"
)

folder=
for candidate; do
    if [ "$choice" = named ] || [ -f "$candidate/index.html" ] || [ -f "$candidate/$fallback" ]; then
        folder=$candidate
        break
    fi
done
[ -n "$folder" ] || fail "there is no index.html in any of these folders: $*; set build.static.folder to the site's"
[ -d "$folder" ] || fail "build.static.folder: there is no folder $folder"

named=$(cd -L "./$folder" && pwd -L)
real=$(cd -P "./$folder" && pwd -P)
site=$source
[ "$real" = "$named" ] || [ "$real" = "$source" ] || is_public "$real" ||
    fail "$folder is a link to a folder that is hidden or not in the source; set build.static.folder to the site's"
site=$real web_only=false
# A link or a framework's configuration may also lead to the app's folder, or above it.
case $(pwd -P)/ in "$site"/*) [ "$choice" = named ] || web_only=true ;; esac

copy "$site" "$target" false
warn "$private" "PHP files, private keys and env files are never published"
warn "$other" "files that are not of the web's types are left out; to publish them, set \`build.static.folder: .\`"
chmod -R a+rX "$target"
[ -z "$fallback" ] || [ -f "$target/$fallback" ] ||
    fail "the fallback page $fallback is not in $folder; set build.static.fallback to another page, or to none"
[ -f "$target/index.html" ] || echo "warning: $folder has no index.html, so the site has no home page"
echo "serving the folder $folder"
