#!/usr/bin/env bash
# The steps of workflows.rs, as a user types them: `workflows.sh STEP [ARGUMENT...]`. They build on those of data.sh.
set -euo pipefail

# prepare ADDRESS: the forge and the receiver listen there. The forge cannot reach the console, so it is polled.
prepare() {
    cat >workflows.yaml <<END
apps:
  credentials: {allowedNetworks: ["$1/32"]}
  builds: {gitPollSeconds: 10}
notify: {delaySeconds: 0}
END
    git config --global user.name test
    git config --global user.email test@example.org
}

notify() { echo "$1" | earlier cluster notify add pager --webhook; }

# repository APP: the example with only its web process, and the further lines of shpyrd.yaml from standard input.
repository() {
    cp -R "$CHECKOUT/examples/hello-web" "$1"
    sed -i '/^worker/d' "$1/Procfile"
    cat >"$1/shpyrd.yaml" <<END
name: $1
rollout: {watch: 0s, backup: false}
processes:
  release: {size: tiny}
  web:
    resources: {requests: {cpu: 5m, memory: 16Mi}, limits: {cpu: 1, memory: 64Mi}}
    healthCheck: {path: /, shutdownDelay: 0s}
$(cat)
END
    git -C "$1" init --quiet --initial-branch=main
}

# commit APP MESSAGE: the app's page shows the message.
commit() {
    echo "$2" >"$1/message.txt"
    git -C "$1" add .
    git -C "$1" commit --quiet --message "$2"
}

push() {
    GIT_SSL_CAINFO=$HOME/ca.pem git -C notes push "$@" \
        "https://git:$(cat admin-token)@shpyrd.apps.example.test/git/notes.git" main
}

first_push() {
    earlier app -a notes volumes create files --size 1Gi
    repository notes <<END
    volumes: [{name: files, path: /files}]
bindings: [{kind: Postgres, name: db}]
END
    commit notes 'The first push.'
    push
}

rehearsed_push() {
    commit notes 'The second push.'
    push -o rehearse
}

# Git names the old commit only if the platform has found the stored history, and then sends just the new one.
push_after_upgrade() {
    current app -a notes rehearsals r1 --json | jq -e '.phase == "Passed"'
    commit notes 'The third push.'
    push --porcelain | grep -F "$(git -C notes rev-parse --short HEAD~).."
    in_notes cat message.txt | grep 'The third push.'
}

# connect HOST USER PASSWORD TOKEN
connect() {
    repository blog </dev/null
    git -C blog remote add origin "http://$2:$3@$1/$2/blog.git"
    commit blog 'The first post.'
    git -C blog push origin main
    earlier app create blog
    echo "$4" | earlier app -a blog connect "http://$1/$2/blog.git" --forge gitea
    echo 'RUN false' >>blog/Dockerfile
    commit blog 'A post that does not build.'
    git -C blog push origin main
}

fix_connected_app() {
    sed -i '/^RUN false/d' blog/Dockerfile
    commit blog 'The second post.'
    git -C blog push origin main
    kubectl -n app-blog wait apps.shpyrd.io/blog '--for=jsonpath={.status.liveRelease}=2' --timeout=5m
}

in_notes() { kubectl -n app-notes exec deployment/notes-web -- "$@"; }
sql() { "$1" app -a notes pg psql "$2" -- -Atc "$3"; }

# The row `logged` exists only around the time in the file `moment`, so only the log can bring it back.
back_up() {
    in_notes sh -c 'echo "a stored file" >/files/note.txt'
    earlier app -a notes volumes backup files
    earlier app -a notes redis backup cache
    earlier app -a hello volumes backup data
    kubectl -n app-notes wait postgres/db '--for=jsonpath={.status.log.bases[0].phase}=Proved' --timeout=5m
    sql earlier db "INSERT INTO notes VALUES (100, 'logged')"
    date -u +%FT%T.%6NZ >moment
    sql earlier db 'DELETE FROM notes WHERE id = 100'
}

backups_restore() {
    current app -a notes pg restore db --as past --to "$(cat moment)"
    sql current past 'SELECT word FROM notes WHERE id = 100' | grep -x logged
    current app -a notes pg delete past --delete-data --confirm past
    current app -a notes volumes fetch files note.txt earlier.txt
    grep -x 'a stored file' earlier.txt
    in_notes sh -c 'echo "a changed file" >/files/note.txt'
    current app -a notes volumes backup files
    current cluster backup
}

# The earlier release works in a location to which the later one has written.
back_up_after_rollback() {
    earlier app -a notes volumes backup files
    earlier app -a notes volumes fetch files note.txt later.txt
    grep -x 'a changed file' later.txt
    earlier cluster backup
}

"$@"
