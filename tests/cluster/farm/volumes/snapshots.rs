//! Snapshots, from a cluster without their CRD to a project that is made again from one. It is one
//! test, because the CRD belongs to the whole cluster. A farm without a class needs no CRD, and has its own test.

use std::sync::Arc;

use anyhow::{Context, ensure};
use bko_farm_core::snapshot::object::{self, UNCONFIRMED};
use bko_testkit::Cluster;
use bko_testkit::server::{KEY, REPO};
use jiff::Timestamp;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{DeleteParams, DynamicObject, ListParams, Patch, PatchParams, PostParams};
use kube::{Api, Resource, ResourceExt};
use serde_json::{Value, json};

use super::{A_WHILE, Rig, claim_name, until};

const READY: &str = "SnapshotReady";

const FLAGS: [&str; 7] = [
    "--snapshot-class=csi",
    "--seed-forks=true",
    "--keep-snapshots=2",
    "--snapshot-every-seconds=1",
    "--idle-seconds=0",
    "--sweep-every=1s",
    "--sweep-min-age=0s",
];

/// The snapshot controller.
struct Snapshotter(Api<DynamicObject>);

impl Snapshotter {
    async fn names(&self, key: &str, what: &str, wanted: impl Fn(&[Value]) -> bool) -> anyhow::Result<Value> {
        let names = async || {
            let all = self.0.list(&ListParams::default()).await?;
            Ok(all.iter().map(ResourceExt::name_any).filter(|name| name.contains(key)).collect())
        };
        until(what, names, |names| wanted(names.as_array().unwrap())).await
    }

    async fn left(&self, key: &str, only: &[&str]) -> anyhow::Result<()> {
        let same = |names: &[Value]| names.len() == only.len() && only.iter().all(|name| names.contains(&json!(name)));
        self.names(key, &format!("only {only:?}"), same).await.map(drop)
    }

    /// Waits for a snapshot besides the known ones. It must be of a daemon without a pod.
    async fn requested(&self, rig: &Rig, key: &str, known: &[&str]) -> anyhow::Result<String> {
        let new =
            |names: &[Value]| names.iter().filter_map(Value::as_str).find(|n| !known.contains(n)).map(str::to_owned);
        let names = self.names(key, "a new snapshot", |names| new(names).is_some()).await?;
        ensure!(rig.pod(key).await?.is_none(), "a snapshot of a volume that is in use: {names}");
        new(names.as_array().unwrap()).context("no snapshot")
    }

    async fn says(&self, name: &str, status: Value) -> anyhow::Result<()> {
        self.0.patch_status(name, &PatchParams::default(), &Patch::Merge(json!({"status": status}))).await?;
        Ok(())
    }

    async fn metadata(&self, name: &str, what: &str, wanted: impl Fn(&Value) -> bool) -> anyhow::Result<()> {
        until(what, async || Ok(json!(self.0.get(name).await?.metadata)), wanted).await.map(drop)
    }

    async fn cut(&self, name: &str) -> anyhow::Result<()> {
        self.says(name, json!({"creationTime": Timestamp::now(), "readyToUse": false})).await?;
        self.metadata(name, "the confirmation", |metadata| metadata["annotations"][UNCONFIRMED].is_null()).await
    }

    async fn ready(&self, rig: &Rig, key: &str, name: &str) -> anyhow::Result<()> {
        self.says(name, json!({"readyToUse": true, "restoreSize": "64Gi"})).await?;
        rig.project(key, name, |project| project["status"]["lastSnapshot"] == name).await.map(drop)
    }
}

/// The schema is open: only the names and the status subresource matter here. Returns the CRD's name.
pub(super) async fn define(cluster: &Cluster, kind: &str, scope: &str) -> anyhow::Result<String> {
    let plural = format!("{}s", kind.to_lowercase());
    let definition = serde_json::from_value(json!({
        "metadata": {"name": format!("{plural}.snapshot.storage.k8s.io"),
            "annotations": {"api-approved.kubernetes.io": "unapproved, for tests"}},
        "spec": {"group": "snapshot.storage.k8s.io", "scope": scope,
            "names": {"kind": kind, "plural": plural},
            "versions": [{"name": "v1", "served": true, "storage": true, "subresources": {"status": {}},
                "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}}}]},
    }))?;
    let definitions = Api::<CustomResourceDefinition>::all(cluster.client());
    Ok(definitions.create(&PostParams::default(), &definition).await?.name_any())
}

/// Deletes a CRD, and waits until it is gone.
pub(super) async fn undefine(cluster: &Cluster, name: &str) -> anyhow::Result<()> {
    let definitions = Api::<CustomResourceDefinition>::all(cluster.client());
    definitions.delete(name, &DeleteParams::default()).await?;
    until("the CRD's end", async || Ok(json!(definitions.get_opt(name).await?)), Value::is_null).await.map(drop)
}

/// Runs one build, and returns its key.
async fn build(rig: &Rig, repo: &str) -> anyhow::Result<String> {
    let answer = rig.server.route(repo).await?;
    rig.server.complete(&answer).await?;
    Ok(answer["key"].as_str().context("no key")?.to_owned())
}

pub(crate) async fn snapshots_begin_when_their_crd_is_there(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let rig = Rig::start(&cluster, "snapshots", &FLAGS).await?;
    let running = rig.server.route(REPO).await?;
    rig.says(KEY, READY, "SnapshotsUnavailable", "CRDs").await?;
    let definition = define(&cluster, "VolumeSnapshot", "Namespaced").await?;
    rig.says(KEY, READY, "NoSnapshotYet", "").await?;
    let csi = Snapshotter(Api::namespaced_with(cluster.client(), &rig.farm.namespace, &object::resource()));
    let (last, ..) = tokio::try_join!(
        a_snapshot_is_taken_at_rest_named_when_ready_and_pruned(&rig, &csi, &running),
        a_failed_or_uncut_snapshot_is_never_used(&rig, &csi),
        a_hot_daemon_pauses_until_the_cut(&rig, &csi),
        only_a_project_that_asks_for_it_owns_its_snapshots(&rig, &csi),
    )?;
    rig.metric("snapshots_total", 8.0).await?;
    forks_and_a_project_made_again_begin_from_the_last_snapshot(&rig, &csi, &last).await?;
    define(&cluster, "VolumeSnapshotContent", "Cluster").await?;
    super::restored::only_a_snapshot_that_fits_and_is_found_becomes_a_claim(&cluster).await?;
    undefine(&cluster, &definition).await
}

async fn a_snapshot_is_taken_at_rest_named_when_ready_and_pruned(
    rig: &Rig,
    csi: &Snapshotter,
    running: &Value,
) -> anyhow::Result<String> {
    // The pod takes its time to end.
    let finalize = async |finalizers: Value| {
        let patch = Patch::Merge(json!({"metadata": {"finalizers": finalizers}}));
        rig.pods.patch(crate::farm::routes::POD, &PatchParams::default(), &patch).await
    };
    finalize(json!(["test.example/slow"])).await?;
    rig.server.complete(running).await?;
    rig.project(KEY, "zero", |project| project["status"]["phase"] == "Idle").await?;
    tokio::time::sleep(A_WHILE).await;
    csi.left(KEY, &[]).await?;
    finalize(Value::Null).await?;

    let first = csi.requested(rig, KEY, &[]).await?;
    let made = csi.0.get(&first).await?;
    let spec = json!({"volumeSnapshotClassName": "csi", "source": {"persistentVolumeClaimName": claim_name(KEY)}});
    ensure!(made.data["spec"] == spec && made.owner_references().is_empty(), "{made:?}");
    ensure!(made.labels()[bko_farm_core::build::PROJECT_KEY] == KEY, "{made:?}");
    csi.cut(&first).await?;
    // It becomes ready only after the daemon has run again.
    build(rig, REPO).await?;
    let project = rig.says(KEY, READY, "SnapshotPending", &first).await?;
    ensure!(project["status"]["lastSnapshot"].is_null(), "{project}");
    csi.ready(rig, KEY, &first).await?;
    let second = csi.requested(rig, KEY, &[&first]).await?;
    csi.ready(rig, KEY, &second).await?;
    build(rig, REPO).await?;
    let third = csi.requested(rig, KEY, &[&first, &second]).await?;
    csi.left(KEY, &[&first, &second, &third]).await?;
    csi.ready(rig, KEY, &third).await?;
    csi.left(KEY, &[&second, &third]).await?;
    rig.event(READY, &first).await?;
    Ok(third)
}

async fn a_failed_or_uncut_snapshot_is_never_used(rig: &Rig, csi: &Snapshotter) -> anyhow::Result<()> {
    let key = &build(rig, "acme/never").await?;
    let uncut = csi.requested(rig, key, &[]).await?;
    build(rig, "acme/never").await?;
    rig.event("SnapshotDiscarded", &uncut).await?;
    let failed = csi.requested(rig, key, &[&uncut]).await?;
    csi.cut(&failed).await?;
    csi.says(&failed, json!({"error": {"message": "the upload broke"}})).await?;
    let project = rig.says(key, READY, "SnapshotFailed", "the upload broke").await?;
    ensure!(project["status"]["lastSnapshot"].is_null(), "{project}");
    build(rig, "acme/never").await?;
    let next = csi.requested(rig, key, &[&uncut, &failed]).await?;
    csi.left(key, &[&next]).await
}

async fn a_hot_daemon_pauses_until_the_cut(rig: &Rig, csi: &Snapshotter) -> anyhow::Result<()> {
    let running = rig.server.route("acme/hot").await?;
    let key = running["key"].as_str().context("no key")?;
    rig.set(key, json!({"tier": "hot"})).await?;
    rig.server.complete(&running).await?;
    let first = csi.requested(rig, key, &[]).await?;
    tokio::time::sleep(A_WHILE).await;
    let gate = rig.projects.get(key).await?.status_or_default().gate;
    ensure!(gate.closed && rig.pod(key).await?.is_none(), "it came back before the cut: {gate:?}");
    csi.cut(&first).await?;
    rig.project(key, "warm", |project| project["status"]["phase"] == "Warm").await?;
    csi.ready(rig, key, &first).await?;
    // A build ends a pause, and the snapshot that was not cut goes.
    build(rig, "acme/hot").await?;
    csi.requested(rig, key, &[&first]).await?;
    build(rig, "acme/hot").await?;
    csi.left(key, &[&first]).await
}

async fn only_a_project_that_asks_for_it_owns_its_snapshots(rig: &Rig, csi: &Snapshotter) -> anyhow::Result<()> {
    rig.create("powner", json!({})).await?;
    let owner = rig.projects.get("powner").await?.owner_ref(&()).context("no uid")?;
    // One as the reference leaves it, and one that a person took.
    for name in ["snap-powner-1700000000000000000", "backup-powner"] {
        let spec = json!({"spec": {"source": {"persistentVolumeClaimName": claim_name("powner")}}});
        let mut snapshot = DynamicObject::new(name, &object::resource()).data(spec);
        snapshot.metadata.owner_references = name.starts_with("snap").then(|| vec![owner.clone()]);
        csi.0.create(&PostParams::default(), &snapshot).await?;
    }
    let name = "snap-powner-1700000000000000000";
    csi.ready(rig, "powner", name).await?;
    csi.metadata(name, "no owner", |metadata| metadata["ownerReferences"].is_null()).await?;
    rig.set("powner", json!({"deleteSnapshotsWithProject": true})).await?;
    csi.metadata(name, "an owner", |metadata| metadata["ownerReferences"][0]["uid"] == owner.uid).await?;
    rig.projects.delete("powner", &DeleteParams::default()).await?;
    csi.left("powner", &["backup-powner"]).await
}

async fn forks_and_a_project_made_again_begin_from_the_last_snapshot(
    rig: &Rig,
    csi: &Snapshotter,
    last: &str,
) -> anyhow::Result<()> {
    // Enough other caches that one deleted project does not stop the sweeper.
    for key in ["pa", "pb"] {
        rig.create(key, json!({"tier": "hot"})).await?;
    }
    rig.projects.delete(KEY, &DeleteParams::default()).await?;
    rig.claims.delete(&claim_name(KEY), &DeleteParams::default()).await?;
    rig.claim(KEY, "the claim's end", Value::is_null).await?;
    csi.left(KEY, &[last]).await?;
    rig.metric("orphaned_caches", 0.0).await?;
    for (key, untrusted) in [(KEY.to_owned(), false), (format!("fork{KEY}"), true)] {
        let body = json!({"repo": REPO, "arch": "amd64", "untrusted": untrusted});
        let made = rig.claim(&key, "a claim", Value::is_object);
        let (claim, _) = tokio::try_join!(made, rig.server.post("/route", &body))?;
        let spec = &claim["spec"];
        ensure!(spec["dataSource"]["name"] == last && spec["resources"]["requests"]["storage"] == "64Gi", "{claim}");
        rig.project(KEY, last, |project| project["status"]["lastSnapshot"] == last).await?;
    }
    Ok(())
}

pub(crate) async fn a_clone_waits_for_no_snapshot_in_a_farm_without_a_class(
    cluster: Arc<Cluster>,
) -> anyhow::Result<()> {
    let rig = Rig::start(&cluster, "classless", &[]).await?;
    rig.server.route(REPO).await?;
    let gone = Patch::Merge(json!({"status": {"lastSnapshot": format!("snap-{KEY}-1")}}));
    rig.projects.patch_status(KEY, &PatchParams::default(), &gone).await?;
    rig.set(KEY, json!({"fanout": 1})).await?;
    let claim = rig.claim(&format!("c1{KEY}"), "the clone's claim", Value::is_object).await?;
    ensure!(claim["spec"]["dataSource"].is_null(), "{claim}");
    a_fork_that_an_earlier_default_has_seeded_is_deleted(&rig).await
}

async fn a_fork_that_an_earlier_default_has_seeded_is_deleted(rig: &Rig) -> anyhow::Result<()> {
    // Hot forks are not deleted for being idle.
    rig.create("forkpempty", json!({"tier": "hot"})).await?;
    rig.create("forkpseeded", json!({"tier": "hot", "restoreFromSnapshot": "snap-pseeded-1"})).await?;
    rig.project("forkpseeded", "the seeded fork's end", Value::is_null).await?;
    rig.claim("forkpseeded", "the end of its claim", Value::is_null).await?;
    rig.claim("forkpempty", "the other fork's claim", Value::is_object).await?;
    Ok(())
}
