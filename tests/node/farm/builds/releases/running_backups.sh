#!/usr/bin/env bash
# The steps of running_backups.rs: `running_backups.sh STEP SOURCE`, where SOURCE is `database` or `volume`.
set -euo pipefail

case $2 in
database) app=notes verb=pg name=db resource=postgres.shpyrd.io ;;
volume) app=shop verb=volumes name=data resource=volumes.shpyrd.io ;;
esac
# This folder records the request, the names of the backup and its Job, and the process.
state=running-$2

in_backups() { kubectl -n bko-backup "$@"; }
controller_image() { kubectl -n bko-apps get "$1" -o 'jsonpath={..containers[0].image}'; }

# The entries of the status that answer the request, as lines of name and phase.
answers() {
    kubectl -n "app-$app" get "$resource" "$name" -o json |
        jq -r --arg request "$(<"$state/request")" \
            '.status.backups[] | select(.request == $request) | "\(.name) \(.phase)"'
}

is_listed_as() { diff <(echo "$(<"$state/backup") $1") <(answers); }

# Prints the agent of the backup's Job, if it is at a point where it has no timeout and does not need the database,
# which the upgrade restarts. That of a dump begins to verify, and that of a volume waits for the project's pod.
agent_of_database() { pgrep -f 'app-agent dump prove$'; }
agent_of_volume() {
    local agent
    for agent in $(pgrep -f 'app-agent restic back-up$'); do
        if pgrep -P "$agent" -f 'serve restic' >/dev/null; then echo "$agent"; fi
    done
}

# Stops the agent whose order names the backup. It stays at that point for only a few seconds, so this polls closely.
stop_agent() {
    local agent order
    order="/app-$app/.*\"name\":\"$(<"$state/backup")\""
    while ((SECONDS < 300)); do
        for agent in $("agent_of_$1"); do
            if grep -qsz "$order" "/proc/$agent/environ"; then
                kill -STOP "$agent"
                echo "$agent" >"$state/pid"
                return
            fi
        done
        sleep 0.02
    done
    echo "the Job's agent was not found, and the status has: $(answers)" >&2
    return 1
}

# Requests a backup from the earlier controller, and stops its Job.
hold() {
    mkdir "$state"
    controller_image deployment/bko-apps >"$state/controller"
    earlier app -a "$app" "$verb" backup "$name" --no-wait --output json | jq -er .request >"$state/request"
    until answers | cut -d' ' -f1 | grep . >"$state/backup"; do
        ((SECONDS < 150)) || { echo 'no backup answers the request' >&2 && return 1; }
    done
    stop_agent "$1"
    local pod
    pod=$(grep -z '^HOSTNAME=' "/proc/$(<"$state/pid")/environ" | tr -d '\0')
    in_backups get pod "${pod#*=}" -o 'jsonpath={.metadata.ownerReferences[0].name}' >"$state/job"
    in_backups get pod "${pod#*=}" -o 'jsonpath={.metadata.ownerReferences[0].uid}' >"$state/uid"
    if [ "$1" = volume ]; then
        # The project's Job has the same name. Once it has ended, its pod leaves its room on the node to the upgrade.
        kubectl -n "app-$app" wait "job/$(<"$state/job")" --for=create --timeout=2m
        kubectl -n "app-$app" wait "job/$(<"$state/job")" --for=condition=Complete --timeout=3m
    fi
    is_unfinished
}

is_unfinished() {
    grep '^State:.*stopped' "/proc/$(<"$state/pid")/status"
    in_backups get job "$(<"$state/job")" -o json | jq -c '{uid: .metadata.uid, status}' | tee /dev/stderr |
        jq -e --arg uid "$(<"$state/uid")" '.uid == $uid and .status.active == 1 and .status.conditions == null'
    is_listed_as Running
}

# The holder of the Lease is the name of a pod, an underscore and a random suffix.
new_controller_leads() {
    local holder image
    holder=$(kubectl -n bko-apps get lease bko-apps -o 'jsonpath={.spec.holderIdentity}')
    image=$(controller_image "pod/${holder%_*}")
    echo "$holder runs $image"
    [ "$image" != "$(<"$state/controller")" ]
}

resume() { kill -CONT "$(<"$state/pid")"; }

is_verified() {
    is_listed_as Proved
    local left
    left=$(kubectl get jobs -A -o name --field-selector "metadata.name=$(<"$state/job")")
    echo "Jobs that remain: $left"
    [ -z "$left" ]
}

# Events outlive their Jobs. The name of a second attempt would begin with that of the first.
had_one_job() {
    is_listed_as Proved
    kubectl get events -A --field-selector involvedObject.kind=Job -o json |
        jq -c --arg job "$(<"$state/job")" \
            '[.items[].involvedObject | select(.name | startswith($job)) | {namespace, name, uid}] | unique' |
        tee /dev/stderr |
        jq -e --arg uid "$(<"$state/uid")" \
            'any(.uid == $uid) and (group_by(.namespace) | all(length == 1))'
}

"$@"
