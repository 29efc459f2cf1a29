#!/usr/bin/env bash
# The steps of releases.rs, as a user types them: `releases.sh STEP [ARGUMENT...]`.
# The commands `earlier` and `current` are the two executables. $HUB is the node's registry, which stands for Docker Hub.
set -euo pipefail
export DK_REGISTRY=$HUB/data DK_PLAIN_HTTP=$HUB

has_families() { earlier profile show apps >/dev/null 2>&1; }
has_console() { earlier login --help >/dev/null 2>&1; }
has_workflows() { earlier app connect --help >/dev/null 2>&1; }
has_stacks() { earlier app mariadb create --help >/dev/null 2>&1; }
address() { kubectl -n "$1" get service "$2" -o 'jsonpath={.spec.clusterIP}'; }

install() {
    cat >farm.yaml <<END
gateway: {domains: [builds.example.test], replicas: 1, drainSeconds: 600, service: {type: NodePort}}
server: {replicas: 1}
cache: {sizeGi: 1}
projects: {idleSeconds: 3000}
daemon: {requests: {cpu: 50m, memory: 64Mi}}
END
    cat >families.yaml <<END
registries: {mirrors: {docker.io: ["$HUB"]}, http: ["$HUB"]}
delivery: {enabled: true, cells: [{name: c0, namespace: dk-c0}]}
apps:
  registry: {image: "$1"}
  nodes: {containerdPath: /run/bko/containerd/registries, crioPath: ""}
END
    local flags=(--profile dev)
    if has_families; then flags=(--profile apps --values families.yaml); fi
    if has_console; then flags+=(--values data.yaml); fi
    if has_workflows; then flags+=(--values workflows.yaml); fi
    if has_stacks; then flags=(--profile 'apps,./mine.yaml' "${flags[@]:2}" --values stacks.yaml); fi
    earlier cluster init --timeout 5m --values farm.yaml "${flags[@]}"
    earlier credentials >farm.env
    address buildkit-operator buildkit-operator-gateway >gateway
}

# build EXECUTABLE NAME LINE [FLAG...]: one step, with the credentials that the earlier release has printed.
build() {
    mkdir -p "builds/$2"
    cp -n "$(command -v busybox)" "builds/$2/busybox" || true
    # shellcheck disable=SC2016
    printf '%s\n' 'FROM scratch' 'COPY busybox /bin/busybox' 'ARG LINE' \
        'RUN ["/bin/busybox", "sh", "-c", "eval \"$LINE\""]' 'USER 65532' >"builds/$2/Dockerfile"
    # shellcheck disable=SC1091
    (. ./farm.env && "$1" build --gateway-ip "$(cat gateway)" --builder buildctl --progress plain \
        --repo "github.com/acme/$2" --build-arg "LINE=$3" "${@:4}" "builds/$2")
}

# The project `shop`. Its image is that of the package.
shop() {
    local push=()
    if [ "${2-}" = push ] && has_families; then push=(--push --tag "$HUB/shop:1"); fi
    build "$1" shop '/bin/busybox mkdir -p -m 1777 /tmp && echo a line for the history' "${push[@]}"
}

# publish EXECUTABLE VERSION: a package that serves its version, promoted through the tree.
publish() {
    mkdir -p site
    cat >site/dk.yaml <<END
apiVersion: datakit.infoblox.dev/v1alpha1
kind: Transform
metadata: {name: site, namespace: sales, version: $2}
spec:
  runtime: generic-go
  mode: streaming
  image: $HUB/shop:1
  command: [/bin/busybox, sh, -c, "echo $2 >/tmp/index.html; trap exit TERM; /bin/busybox httpd -f -p 8080 -h /tmp & wait"]
END
    "$1" pkg push site
    "$1" pkg promote sales/site "$2" --to dev --dir tree
    deliver "$1"
}

# deliver EXECUTABLE: commits the tree, and brings it into the cluster.
deliver() {
    git -C tree add gitops
    git -C tree -c user.name=test -c user.email=test@example.org commit --quiet --message Promote
    "$1" pkg export --env dev --dir tree | kubectl apply -f -
}

earlier_package() {
    earlier pkg rollback site 1.0.0 --to dev --dir tree
    deliver earlier
}

first_package() {
    git init --quiet --initial-branch=main tree
    mkdir -p tree/gitops/envs/dev/cells/c0/stores
    cat >tree/gitops/environments.yaml <<END
environments:
  - {name: dev, registry: "$DK_REGISTRY", context: test}
END
    cat >tree/gitops/envs/dev/cells/c0/stores/lake.yaml <<END
apiVersion: datakit.infoblox.dev/v1alpha1
kind: Store
metadata: {name: lake}
spec: {connector: s3, connection: {bucket: sales, region: eu-west-1}}
END
    publish earlier 1.0.0
    kubectl -n dk-c0 wait --for=create deployment/site --timeout=3m
    kubectl -n dk-c0 expose deployment site --port 8080
}

first_app() {
    cp -R "$CHECKOUT/examples/hello-web" hello
    cd hello
    # Its first run never ends.
    cat >>shpyrd.yaml <<'END'
  report:
    schedule: '* * * * *'
    command: [sh, -c, 'trap exit TERM; sleep 3000 & wait']
    resources: {requests: {cpu: 5m, memory: 16Mi}, limits: {cpu: 100m, memory: 64Mi}}
END
    earlier app create hello
    earlier app volumes create data --size 1Gi
    earlier app config set GREETING=bonjour
    earlier app deploy --working-tree
}

in_app() { kubectl -n app-hello "$@"; }

report_runs() { in_app get pods -l shpyrd.io/process=report --field-selector status.phase=Running -o name | grep .; }

# What the app is made of. An upgrade changes none of this.
app_state() {
    in_app get builds.shpyrd.io,releases.shpyrd.io -o name
    local specs='jsonpath={range .items[*]}{.kind} {.metadata.name} {.metadata.uid} {.spec}{"\n"}{end}'
    in_app get deployments,services -o "$specs"
    # A cron job gains the app's volumes, with their node and their group.
    in_app get cronjobs -o json | jq -c '.items[] | [.metadata.uid, .spec] | .[1].jobTemplate.spec.template.spec |= (
        del(.affinity, .securityContext.fsGroup, .securityContext.fsGroupChangePolicy)
        | del((.volumes, .containers[].volumeMounts)[]? | select(.name == "vol-data")))'
    in_app get jobs -l shpyrd.io/process=report -o "$specs"
    in_app get pods -l 'shpyrd.io/process in (web, worker, report)' --field-selector status.phase=Running -o name
    local route=(kubectl get 'ingresses,services' -n bko-apps-edge -l shpyrd.io/app=hello)
    "${route[@]}" -o "$specs"
    "${route[@]}" -o yaml | sed -n '/traefik[.]ingress/p'
}

report_has_the_volume() { in_app get cronjob hello-report -o 'jsonpath={..claimName}' | grep -x vol-data; }

# A controller of 0.2.0 or later writes this at the end of a pass.
is_followed() { in_app get apps.shpyrd.io hello -o 'jsonpath={.status.processes.report.schedule.running.name}' | grep .; }

# The path and the headers of the health check, and the deadlines of a scheduled run.
app_defaults() {
    local check='.spec.template.spec.containers[0].readinessProbe.httpGet' job=.spec.jobTemplate.spec
    in_app get deployment hello-web -o "jsonpath=path={$check.path} headers={$check.httpHeaders} "
    in_app get cronjob hello-report \
        -o "jsonpath=deadlines={$job.activeDeadlineSeconds},{$job.template.spec.activeDeadlineSeconds}"
}

# The later executable builds from the app's cache, and adds a release to those of the earlier.
second_app() {
    cd hello
    echo 'Hello again.' >message.txt
    current app deploy --working-tree
}

# The objects and files that the earlier release has stored, for tests/released.
record() {
    "$CHECKOUT/tests/released/record.py" cluster "$1"
}

"$@"
