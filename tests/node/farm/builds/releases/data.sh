#!/usr/bin/env bash
# The steps of data.rs, as a user types them: `data.sh STEP [ARGUMENT...]`.
set -euo pipefail
url=https://shpyrd.apps.example.test
rows='1|first|2|second'

# prepare BUCKET ENDPOINT KEY SECRET VALKEY POSTGRES: the values that such a release gets besides.
# The tools' image of PostgreSQL 17 really has 15, and a log is replayed by the version that wrote it.
prepare() {
    age-keygen -o key.txt
    kubectl create namespace bko-backup
    kubectl -n bko-backup create secret generic s3 \
        --from-literal "AWS_ACCESS_KEY_ID=$3" --from-literal "AWS_SECRET_ACCESS_KEY=$4"
    cat >data.yaml <<END
apps:
  routing: {domain: apps.example.test}
  addons: {storageClass: local, images: {valkey: {"8": "$5"}, postgres: {"15": "$6", "17": "$6"}}}
edge: {replicas: 1, resources: {requests: {cpu: 20m}}}
console: {replicas: 1, database: {storageClass: local}}
# These leave room for the console, whose CPU request grows with the upgrade.
server: {resources: {requests: {cpu: 40m}}}
gateway: {resources: {requests: {cpu: 20m}}}
insight: {storageClass: local}
backup: {url: "s3://$1/one", endpoint: "$2", secret: s3, recipients: ["$(age-keygen -y key.txt)"]}
END
}

with_token() { env -u KUBECONFIG "SHPYRD_URL=$url" "SHPYRD_TOKEN=$(cat "$1")" SHPYRD_CA_FILE=ca.pem "${@:2}"; }
# The saved sign-in has a folder of its own, so that the other steps use the kubeconfig.
signed_in() { env -u KUBECONFIG "XDG_CONFIG_HOME=$HOME/person" "$@"; }
api() { curl -sS --fail-with-body --cacert ca.pem -H "Authorization: Bearer $(cat admin-token)" "$url/api/$1"; }
page() { curl -sS --fail-with-body --cacert ca.pem "https://$1/" | grep greeting; }

console() {
    earlier cluster ca >ca.pem
    earlier cluster token >admin-token
    with_token admin-token earlier people list
}

owner() { echo "$2" | with_token admin-token earlier people add "$1" --name Ada --role owner --password; }
login() { env -u KUBECONFIG "XDG_CONFIG_HOME=$HOME/$1" earlier login "$url" --ca-file ca.pem; }

team() {
    signed_in earlier teams create operations ada@example.org
    signed_in earlier members set grace@example.org developer -a hello
    signed_in earlier members set operations viewer -a hello
    signed_in earlier tokens create ci --role developer -a hello --days 366 >ci-token
}

addons() {
    earlier app create notes
    earlier app -a notes pg create db
    earlier app -a notes redis create cache --persistent
    earlier app -a notes pg psql db -- -c "CREATE TABLE notes (id serial PRIMARY KEY, word text);
        INSERT INTO notes (word) VALUES ('first'), ('second')"
    earlier app -a notes redis cli cache -- set counter 41
    earlier app -a notes pg backup db
}

history() {
    api farm/builds >builds.json
    python3 -c 'import json; print(json.load(open("builds.json"))["rows"][-1]["id"])' >build-id
    api "farm/builds/$(cat build-id)/log" >log.json
    grep '"isFinal":true' log.json | grep 'a line for the history'
}

has_rows() { "$1" app -a notes pg psql "$2" -- -Atc 'SELECT * FROM notes ORDER BY id' | paste -sd'|' | grep -x "$rows"; }

is_whole() {
    signed_in "$1" whoami | grep operations
    with_token ci-token "$1" app releases -a hello
    with_token admin-token "$1" audit --verify
    api "farm/builds/$(cat build-id)/log" | grep 'a line for the history'
    has_rows "$1" db
    "$1" app -a notes redis cli cache -- get counter | grep 41
}

# The dump and the archive of the earlier release, and a new dump beside the earlier one.
backups_open() {
    current app -a notes pg restore db --as copy
    has_rows current copy
    current app -a notes pg delete copy --delete-data --confirm copy
    local proved
    proved=$(current app -a notes pg backups db | grep -c Proved)
    current app -a notes pg backup db
    current app -a notes pg backups db | tee backups.txt
    [ "$(grep -c Proved backups.txt)" = $((proved + 1)) ]
    current cluster backups --identity key.txt
    current cluster restore --identity key.txt --project notes --conflict skip --dry-run
}

# download BUCKET_URL KEY:SECRET
download() {
    local s3=(curl -sS --fail --aws-sigv4 aws:amz:us-east-1:s3 --user "$2" -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD') key
    rm -rf bucket
    for key in $("${s3[@]}" "$1?list-type=2" | grep -oP '(?<=<Key>)[^<]+'); do
        "${s3[@]}" --create-dirs -o "bucket/$key" "$1/$key" || return
    done
}

# record FOLDER BUCKET_URL KEY:SECRET: what the earlier release has stored, for tests/released.
record() {
    # A file of the write-ahead log can be replaced between the listing and its download.
    download "$2" "$3" || download "$2" "$3" || download "$2" "$3"
    earlier cluster database dump console.dump
    "$CHECKOUT/tests/released/record.py" data "$1" bucket/one
}

"$@"
