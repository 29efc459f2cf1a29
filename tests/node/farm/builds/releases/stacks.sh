#!/usr/bin/env bash
# The steps of stacks.rs, as a user types them: `stacks.sh STEP [ARGUMENT...]`. They build on those of data.sh.
set -euo pipefail
url=https://shpyrd.apps.example.test

prepare() {
    cat >stacks.yaml <<END
apps:
  drains: {enabled: true}
  logs: {enabled: true, storageClass: local}
END
    cat >mine.yaml <<END
description: Ours
components:
  - {name: banner, path: ./banner.yaml, runlevel: rc2, namespace: default}
patches:
  - target: {kind: ConfigMap, name: banner}
    patch: '[{op: add, path: /data/patched, value: "yes"}]'
END
    cat >banner.yaml <<END
apiVersion: v1
kind: ConfigMap
metadata: {name: banner}
data: {text: Welcome}
---
apiVersion: v1
kind: Secret
metadata: {name: banner}
stringData: {password: recorded-password}
END
}

shop() { "$1" app -a shop "${@:2}"; }
sql() { shop "$1" mariadb shell "$2" -- -Ne "$3"; }
in_shop() { kubectl -n app-shop exec -i deployment/shop-web -- "$@"; }
has_order() { sql "$1" "$2" 'SELECT item FROM orders' | grep -x tea; }
stored_line() { shop "$1" logs --since 1h --process worker | grep 'a line for the log store'; }

stack() {
    mkdir stack
    cat >stack/compose.yaml <<END
services:
  web:
    image: $HUB/library/busybox:1.37
    user: "1000:1000"
    command: [httpd, -f, -p, "8080", -h, /data]
    ports: ["8080:8080"]
    volumes: ["data:/data"]
    stop_grace_period: 1s
  worker:
    image: $HUB/library/busybox:1.37
    user: "1000:1000"
    command: [sh, -c, "echo a line for the log store; trap exit TERM; sleep 9000 & wait"]
volumes:
  data:
END
    (cd stack && earlier app init shop && earlier app create shop && earlier app deploy --working-tree)
    shop earlier mariadb create db --size shared-l
    sql earlier db "CREATE TABLE orders (id int AUTO_INCREMENT PRIMARY KEY, item text); INSERT orders (item) VALUE ('tea')"
    python3 -c 'import sqlite3; sqlite3.connect("shop.db").executescript("CREATE TABLE carts AS SELECT 41 AS n")'
    in_shop sh -c 'cat >/data/shop.db' <shop.db
    shop earlier mariadb backup db
    shop earlier volumes backup data
}

add_person() {
    echo "$2" | env -u KUBECONFIG "SHPYRD_URL=$url" "SHPYRD_TOKEN=$(cat admin-token)" SHPYRD_CA_FILE=ca.pem \
        earlier people add "$1" --name Lin --password
}

post() {
    curl -sS --fail-with-body --cacert ca.pem --json "$2" "$url/api/$1" \
        -H "Authorization: Bearer $(jq -r .token second-person/bko-install/sign-in.json)"
}

# What an authenticator app shows now (RFC 6238).
code() {
    python3 - <<'END'
import base64, hmac, time
tag = hmac.digest(base64.b32decode(open("totp-key").read().strip()), int(time.time() // 30).to_bytes(8, "big"), "sha1")
print(f"{(int.from_bytes(tag[tag[19] & 15:][:4], 'big') & 0x7FFFFFFF) % 10**6:06}")
END
}

enrol() {
    post me/two-factor/setup "{\"password\": \"$1\"}" | jq -r .key >totp-key
    post me/two-factor "{\"code\": \"$(code)\"}" >/dev/null
}

# The bundle has one image of a few bytes, which stands for our own.
export_and_bundle() {
    mkdir tiny
    printf 'FROM scratch\nCOPY Dockerfile /\n' >tiny/Dockerfile
    # shellcheck disable=SC1091
    (. ./farm.env && earlier build --gateway-ip "$(cat gateway)" --builder buildctl --progress plain \
        --repo github.com/acme/shop --push --tag "$HUB/tiny:1" tiny)
    earlier bundle create bundle.tar --image "$HUB/tiny:1" --skip-image 'docker.io/*' --plain-http "$HUB"
    earlier export --dir export --profile dev --format kustomize --set server.replicas=4 --image registry.example/bko:1
}

save_a_change() {
    shop earlier config set SAVED=after-the-archive
    earlier cluster backup --watch --once --namespace buildkit-operator
    earlier cluster backups --json | jq -e '([.saves[].created] | max) > ([.archives[].created] | max)'
}

# The exit code of a plan says whether something would change.
plan() { current cluster plan --output json || [ $? = 3 ]; }

plan_names_safe_defaults() {
    plan | jq -e '[.safeDefaults[].name] | contains(["daemon-keys", "edge.logQueries", "lost-disks", "snapshots.seedForks"])'
}

is_whole() {
    plan | jq -e '.safeDefaults == null and .earlierDefaults == null'
    has_order current db
    stored_line current
    in_shop cat /data/shop.db </dev/null | cmp - shop.db
    kubectl -n default get configmap banner -o 'jsonpath={.data.text} {.data.patched}' | grep -x 'Welcome yes'
}

backups_restore() {
    shop current mariadb restore db --as copy
    has_order current copy
    shop current mariadb delete copy --delete-data --confirm copy
    shop current volumes fetch data shop.db fetched.db
    python3 -c 'import sqlite3; assert sqlite3.connect("fetched.db").execute("SELECT n FROM carts").fetchall() == [(41,)]'
}

"$@"
