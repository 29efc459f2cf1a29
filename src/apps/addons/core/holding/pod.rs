//! The Jobs that work with restic, and what belongs to them. Only those in the namespace of backups reach the location.

use bko_apps_core::api::{API_VERSION, label};
use bko_apps_core::private_images::add_pull_secrets;
use bko_apps_core::render::as_volume_owner;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::PodSpec;
use serde_json::{Value, json};

use super::object::{kind_name, tag};
use super::pass::Pass;
use super::site::{Site, capacity};
use crate::dump::job::WORK;
use crate::names::{BACKUP_NAMESPACE, DUMP_OF, MANAGED_BY};
use crate::restic::Kind;
use crate::restic::job::{ACCESS, DATA, ORDER, Order, PORT, SCRATCH, SECRETS};
use crate::{location, redis};

/// The label that says what a Job is for.
pub(super) const PURPOSE: &str = "shpyrd.io/purpose";
/// That of key-value stores, and of all that touches the location.
const USER: i64 = 999;
/// The controller deletes a Job when it has its outcome. This is for those that it cannot.
const LINGER_SECONDS: i32 = 3600;
const SNAPSHOTS: &str = "snapshot.storage.k8s.io";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose<'a> {
    Backup,
    Restore,
    /// With the token of the request.
    Fetch(&'a str),
}

impl Purpose<'_> {
    pub(super) fn word(self) -> &'static str {
        match self {
            Self::Backup => "backup",
            Self::Restore => "restore",
            Self::Fetch(_) => "fetch",
        }
    }

    /// The step in the namespace of backups, and that in the project.
    pub(super) fn steps(self, kind: Kind) -> (&'static str, Option<&'static str>) {
        match (self, kind) {
            (Self::Backup, Kind::Volume) => ("back-up", Some("save")),
            (Self::Backup, _) => ("back-up", None),
            (Self::Restore, Kind::Bucket) => ("load", None),
            (Self::Restore, _) => ("serve", Some("fill")),
            (Self::Fetch(_), _) => ("serve", Some("wait")),
        }
    }
}

/// The Job in the namespace of backups.
pub(super) fn trusted(pass: &Pass<'_>, purpose: Purpose<'_>, name: &str, order: &Order) -> Result<Value, String> {
    let (config, holding) = (pass.config, pass.holding);
    let (step, client) = purpose.steps(holding.kind);
    let resources = json!({"requests": {"cpu": "100m", "memory": "128Mi"}, "limits": {"memory": "2Gi"}});
    let mut last = container(step, &config.backup.rclone_image, order, &resources);
    let mut first = vec![install(pass, &resources)];
    if step != "serve" {
        let mut bring = container("bring", &config.backup.restic_image, &Order::default(), &resources);
        bring["volumeMounts"] = json!([{"name": "work", "mountPath": WORK}, {"name": "scratch", "mountPath": SCRATCH}]);
        first.push(bring);
    }
    if client.is_some() {
        last["readinessProbe"] = json!({"tcpSocket": {"port": PORT}, "periodSeconds": 1});
    }
    let store = holding.store.as_ref().filter(|_| purpose == Purpose::Backup);
    if let Some(store) = store {
        let own = Order { kind: order.kind, address: order.address.clone(), ..Order::default() };
        let own = Order { engine: redis::engine(store).into(), ..own };
        let mut take = container("take", &redis::image(store, config).map_err(|it| it.message)?, &own, &resources);
        take["volumeMounts"][2]["name"] = json!("access");
        first.push(take);
    }
    let mut pod = pod(pass, name, &first, &last);
    pod["securityContext"]["fsGroup"] = json!(USER);
    if store.is_some() {
        let items = json!([{"key": ACCESS, "path": ACCESS}]);
        add_volume(&mut pod, json!({"name": "access", "secret": {"secretName": name, "items": items}}));
    }
    if !order.empties {
        location::grant(&mut pod, &[step], &config.backup);
    }
    let mut labels = labels(pass, purpose);
    labels[DUMP_OF] = json!(holding.namespace());
    let mut job = job(purpose, &json!({"name": name, "namespace": BACKUP_NAMESPACE, "labels": labels}), &pod);
    job["spec"]["ttlSecondsAfterFinished"] = json!(LINGER_SECONDS);
    Ok(job)
}

/// The Job in the project. With `from_snapshot` it reads a copy of the claim, which goes with its pod.
pub(super) fn client(
    pass: &Pass<'_>,
    site: &Site,
    purpose: Purpose<'_>,
    (name, from_snapshot): (&str, bool),
    order: &Order,
) -> Result<Value, String> {
    let (holding, resources, fills) = (pass.holding, site.resources(), purpose == Purpose::Restore);
    let step = purpose.steps(holding.kind).1.unwrap_or_default();
    let mut last = container(step, &pass.config.backup.restic_image, order, &resources);
    let mut labels = labels(pass, purpose);
    let claim = match purpose {
        Purpose::Fetch(token) => {
            (labels[label::FETCH], last["name"]) = (json!(token), json!("fetch"));
            None
        }
        _ => Some(pass.observed.claim.as_ref().ok_or("its claim is gone")?),
    };
    if let Some(mounts) = last["volumeMounts"].as_array_mut().filter(|_| claim.is_some()) {
        mounts.push(json!({"name": "data", "mountPath": DATA, "readOnly": !fills}));
    }
    let mut pod = pod(pass, name, &[install(pass, &resources)], &last);
    add_pull_secrets(&mut pod, pass.config);
    if let Some(claim) = claim {
        let claimed = claim.metadata.name.as_deref().unwrap_or_default();
        let release = site.release(pass.observed.app.as_ref()).filter(|_| holding.kind == Kind::Volume);
        if from_snapshot {
            let spec = json!({
                "accessModes": ["ReadWriteOnce"],
                "storageClassName": claim.spec.as_ref().map(|spec| &spec.storage_class_name),
                "resources": {"requests": {"storage": capacity(claim)}},
                "dataSource": {"apiGroup": SNAPSHOTS, "kind": "VolumeSnapshot", "name": name},
            });
            let template = json!({"metadata": {"labels": labels}, "spec": spec});
            add_volume(&mut pod, json!({"name": "data", "ephemeral": {"volumeClaimTemplate": template}}));
        } else {
            add_volume(&mut pod, json!({"name": "data", "persistentVolumeClaim": {"claimName": claimed}}));
            let architectures = release.map_or(&[][..], |release| &release.image.architectures);
            pod["affinity"] = affinity(site.node_of(claimed).filter(|_| !holding.is_shared), architectures);
        }
        // For a reader, the kubelet is to change no group and no mode.
        if fills {
            pod["securityContext"]["fsGroup"] = json!(USER);
            pod["securityContext"]["fsGroupChangePolicy"] = json!("OnRootMismatch");
        }
        if let Some(release) = release {
            let mut typed: PodSpec = serde_json::from_value(pod).map_err(|error| error.to_string())?;
            as_volume_owner(&mut typed, release, fills);
            pod = json!(typed);
        }
    }
    let (kind, uid) = (kind_name(holding.kind), &holding.metadata.uid);
    let owner =
        json!({"apiVersion": API_VERSION, "kind": kind, "name": holding.name(), "uid": uid, "controller": true});
    let metadata =
        json!({"name": name, "namespace": holding.namespace(), "labels": labels, "ownerReferences": [owner]});
    Ok(job(purpose, &metadata, &pod))
}

/// A disk for one instance is on one node at a time. One that is made for this pod must suit the app's image.
fn affinity(node: Option<&str>, architectures: &[String]) -> Value {
    if let Some(node) = node {
        let term = json!({"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]});
        return json!({"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}});
    }
    let term = json!({"matchExpressions": [{"key": "kubernetes.io/arch", "operator": "In", "values": architectures}]});
    let preferred = json!({"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 100, "preference": term}]});
    if architectures.is_empty() { Value::Null } else { json!({"nodeAffinity": preferred}) }
}

fn own_tag(pass: &Pass<'_>) -> String {
    tag(pass.holding.kind, pass.holding.namespace(), pass.holding.name())
}

fn labels(pass: &Pass<'_>, purpose: Purpose<'_>) -> Value {
    json!({label::DATA: own_tag(pass), PURPOSE: purpose.word(), label::MANAGED_BY: MANAGED_BY})
}

/// The controller tries again itself, and says why.
fn job(purpose: Purpose<'_>, metadata: &Value, pod: &Value) -> Value {
    let hours = if matches!(purpose, Purpose::Fetch(_)) { 1 } else { 12 };
    let template = json!({"metadata": {"labels": metadata["labels"]}, "spec": pod});
    let spec = json!({"backoffLimit": 0, "activeDeadlineSeconds": hours * 3600, "template": template});
    json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": spec})
}

fn pod(pass: &Pass<'_>, secret: &str, first: &[Value], last: &Value) -> Value {
    let pull_secrets = pass.config.backup.pull_secrets.iter().map(|name| json!({"name": name}));
    // The file of a store is as large as its memory allows. Copies of SQLite databases are as large as their volume
    // allows, and the step that makes them leaves enough of the node's disk free.
    let is_unbounded = pass.holding.kind == Kind::Redis || last["name"] == "save";
    let room = if is_unbounded { json!({}) } else { json!({"sizeLimit": "20Gi"}) };
    let mut pod = json!({
        "restartPolicy": "Never",
        "automountServiceAccountToken": false,
        "enableServiceLinks": false,
        "imagePullSecrets": Vec::from_iter(pull_secrets),
        "terminationGracePeriodSeconds": 1,
        "securityContext": {
            "runAsNonRoot": true, "runAsUser": USER, "runAsGroup": USER, "seccompProfile": {"type": "RuntimeDefault"},
        },
        "initContainers": first,
        "containers": [last],
        "volumes": [
            {"name": "work", "emptyDir": {}},
            {"name": "scratch", "emptyDir": room},
            {"name": "secrets", "secret": {"secretName": secret}},
        ],
    });
    if let Some(nodes) = pass.config.addons.own_nodes() {
        pod["nodeSelector"] = json!(nodes);
    }
    pod
}

fn add_volume(pod: &mut Value, volume: Value) {
    if let Some(volumes) = pod["volumes"].as_array_mut() {
        volumes.push(volume);
    }
}

fn plain_container(name: &str, image: &str, resources: &Value) -> Value {
    json!({
        "name": name, "image": image, "imagePullPolicy": "IfNotPresent", "resources": resources,
        "securityContext": {
            "allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "capabilities": {"drop": ["ALL"]},
        },
    })
}

/// Brings the agent into the images of others.
fn install(pass: &Pass<'_>, resources: &Value) -> Value {
    let mut install = plain_container("install", &pass.config.image, resources);
    install["args"] = json!(["app-agent", "install", format!("{WORK}/bin")]);
    install["volumeMounts"] = json!([{"name": "work", "mountPath": WORK}]);
    install
}

fn container(step: &str, image: &str, order: &Order, resources: &Value) -> Value {
    let mut container = plain_container(step, image, resources);
    container["command"] = json!([format!("{WORK}/bin/bko-install")]);
    container["args"] = json!(["app-agent", "restic", step]);
    // The kubelet would replace `$(NAME)` and halve `$$`.
    container["env"] = json!([{"name": ORDER, "value": json!(order).to_string().replace('$', "$$")}]);
    container["volumeMounts"] = json!([
        {"name": "work", "mountPath": WORK, "readOnly": true},
        {"name": "scratch", "mountPath": SCRATCH},
        {"name": "secrets", "mountPath": SECRETS, "readOnly": true},
    ]);
    container
}

/// An object with the name of a Job, which goes with it.
fn part_of(job: &Job, api_version: &str, kind: &str) -> Value {
    let own = &job.metadata;
    let owner = json!({"apiVersion": "batch/v1", "kind": "Job", "name": own.name, "uid": own.uid});
    let metadata =
        json!({"name": own.name, "namespace": own.namespace, "labels": own.labels, "ownerReferences": [owner]});
    json!({"apiVersion": api_version, "kind": kind, "metadata": metadata})
}

pub(super) fn secret(job: &Job, files: Value) -> Value {
    let mut secret = part_of(job, "v1", "Secret");
    secret["stringData"] = files;
    secret
}

/// Lets the pod of the project reach the other Job of this data, and no other pod of that namespace.
pub(super) fn policy(pass: &Pass<'_>, job: &Job) -> Value {
    let pods = json!({"matchLabels": {label::DATA: own_tag(pass)}});
    let namespace = json!({"matchLabels": {"kubernetes.io/metadata.name": BACKUP_NAMESPACE}});
    let to = json!([{"namespaceSelector": namespace, "podSelector": pods}]);
    let mut policy = part_of(job, "networking.k8s.io/v1", "NetworkPolicy");
    let egress = json!([{"to": to, "ports": [{"port": PORT, "protocol": "TCP"}]}]);
    policy["spec"] = json!({"podSelector": pods, "policyTypes": ["Egress"], "egress": egress});
    policy
}

pub(super) fn snapshot(pass: &Pass<'_>, job: &Job, class: &str) -> Value {
    let mut snapshot = part_of(job, &format!("{SNAPSHOTS}/v1"), "VolumeSnapshot");
    let source = json!({"persistentVolumeClaimName": pass.holding.claim()});
    snapshot["spec"] = json!({"volumeSnapshotClassName": class, "source": source});
    snapshot
}
