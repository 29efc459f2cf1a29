//! Caches in a backup: where the storage keeps their last snapshots, and claims that are made from those again.
//!
//! A claim whose snapshot cannot be had is never bound, and its project could not build. So a claim is made only from
//! a snapshot that the driver of its class has found, and every other project begins with an empty cache.

use std::time::Duration;

use anyhow::{Context as _, Result};
use bko_backup_cluster::api;
use bko_base::json::from_value;
use bko_base::object::Live;
use bko_farm_core::api::BuildProject;
use bko_farm_core::discard::EMPTIED;
use bko_farm_core::key::ProjectKey;
use bko_farm_core::snapshot::Snapshot;
use bko_farm_core::tenancy::{OWNER_ID, REPOSITORY_ID};
use kube::api::DeleteParams;
use kube::core::Request;
use kube::{Api, Client};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

const API: &str = "/apis/snapshot.storage.k8s.io/v1";
const CONTENTS: &str = "/apis/snapshot.storage.k8s.io/v1/volumesnapshotcontents";
/// How often the snapshots are looked at, a second apart, before their caches are given up.
const LOOKS: u32 = 120;

/// The last snapshot of a cache, as its driver knows it.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Handle {
    key: String,
    /// The name of its VolumeSnapshot.
    name: String,
    driver: String,
    handle: String,
    size_gi: i32,
    /// The ids of the repository and of the owner whose builds filled it.
    pins: [Value; 2],
    labels: Value,
    /// When the project's cache was last emptied before the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    emptied: Option<String>,
}

/// The fields that we read of the status of a VolumeSnapshot or a VolumeSnapshotContent.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct SnapshotStatus {
    bound_volume_snapshot_content_name: Option<String>,
    snapshot_handle: Option<String>,
    ready_to_use: Option<bool>,
}

fn status_of(object: &Value) -> Result<SnapshotStatus> {
    let status: Option<SnapshotStatus> = from_value(&object["status"]).context("cannot read a snapshot's status")?;
    Ok(status.unwrap_or_default())
}

fn pins(project: &Value) -> [Value; 2] {
    [REPOSITORY_ID, OWNER_ID].map(|name| Live(project).annotation(name).into())
}

/// The snapshots that these projects name as their last.
pub async fn handles(client: &Client, namespace: &str, projects: &[Value]) -> Result<Vec<Handle>> {
    let mut handles = Vec::new();
    for project in projects {
        if project["status"]["discard"]["reason"] == "Requested" {
            continue;
        }
        let Some(name) = project["status"]["lastSnapshot"].as_str().filter(|name| !name.is_empty()) else { continue };
        let path = format!("{API}/namespaces/{namespace}/volumesnapshots/{name}");
        let Some(object) = api::get(client, &path).await? else { continue };
        let Some(snapshot) = Snapshot::read(&bko_base::json::from_value(&object)?) else { continue };
        let Some(content) = status_of(&object)?.bound_volume_snapshot_content_name else { continue };
        let content = api::get(client, &format!("{CONTENTS}/{content}")).await?.unwrap_or_default();
        let found = content["spec"]["driver"].as_str().zip(status_of(&content)?.snapshot_handle);
        handles.extend(found.filter(|_| snapshot.is_usable()).map(|(driver, handle)| Handle {
            key: snapshot.key,
            name: snapshot.name,
            driver: driver.to_owned(),
            handle,
            size_gi: snapshot.size_gi,
            pins: pins(project),
            labels: object["metadata"]["labels"].clone(),
            emptied: Live(project).annotation(EMPTIED).map(str::to_owned),
        }));
    }
    Ok(handles)
}

/// Makes the claims that projects lack, before their StatefulSets would make empty ones. Returns how many.
/// `warn` is told of the caches that begin empty.
pub async fn restore(
    client: &Client,
    namespace: &str,
    handles: &[Handle],
    mut warn: impl FnMut(&str),
) -> Result<usize> {
    if api::get(client, API).await?.is_none() {
        warn("this cluster does not support VolumeSnapshots, so the caches start empty");
        return Ok(0);
    }
    let classes = api::list(client, "/apis/storage.k8s.io/v1/storageclasses").await?;
    let (snapshots, claims) = (
        format!("{API}/namespaces/{namespace}/volumesnapshots"),
        format!("/api/v1/namespaces/{namespace}/persistentvolumeclaims"),
    );
    let mut awaited = Vec::new();
    for handle in handles {
        let key: ProjectKey = handle.key.parse()?;
        let project = Api::<BuildProject>::namespaced(client.clone(), namespace).get_opt(key.as_str()).await?;
        if api::get(client, &format!("{claims}/{}", key.cache_claim())).await?.is_some() {
            continue;
        }
        match project.and_then(|project| plan(handle, &key, &project, &classes, namespace)) {
            Some([content, snapshot, claim]) => {
                create(client, CONTENTS, &content).await?;
                create(client, &snapshots, &snapshot).await?;
                awaited.push((handle, name(&content).to_owned(), claim));
            }
            None => warn(&format!(
                "the cache of {key} starts empty: its snapshot was discarded, or belongs to another driver or \
                 repository"
            )),
        }
    }
    let mut made = 0;
    for _ in 0..LOOKS {
        for (handle, content, claim) in std::mem::take(&mut awaited) {
            let snapshot = api::get(client, &format!("{snapshots}/{}", handle.source())).await?.unwrap_or_default();
            if status_of(&snapshot)?.ready_to_use == Some(true) {
                create(client, &claims, &claim).await?;
                made += 1;
            } else {
                awaited.push((handle, content, claim));
            }
        }
        if awaited.is_empty() {
            break;
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    for (handle, content, _) in awaited {
        warn(&format!("the cache of {} starts empty: the driver did not find its snapshot", handle.key));
        for (collection, name) in [(snapshots.as_str(), handle.source()), (CONTENTS, content)] {
            let deleted = client.request_text(Request::new(collection).delete(&name, &DeleteParams::default())?).await;
            deleted.with_context(|| format!("cannot delete {collection}/{name}"))?;
        }
    }
    Ok(made)
}

impl Handle {
    /// The farm takes a snapshot of this name for somebody else's, and leaves it alone.
    fn source(&self) -> String {
        format!("restored-{}", self.name)
    }
}

fn name(object: &Value) -> &str {
    Live(object).name().unwrap_or_default()
}

/// A VolumeSnapshotContent, its VolumeSnapshot, and the claim; none if the snapshot does not fit the project.
fn plan(
    handle: &Handle,
    key: &ProjectKey,
    project: &BuildProject,
    classes: &[Value],
    namespace: &str,
) -> Option<[Value; 3]> {
    let class = classes.iter().find(|class| match &project.spec.storage_class {
        Some(wanted) => name(class) == wanted,
        None => Live(class).annotation("storageclass.kubernetes.io/is-default-class") == Some("true"),
    })?;
    if class["provisioner"] != handle.driver || pins(&json!(project)) != handle.pins {
        return None;
    }
    let emptied = project.metadata.annotations.as_ref().and_then(|annotations| annotations.get(EMPTIED));
    if emptied.is_some() && emptied != handle.emptied.as_ref() {
        return None;
    }
    let (version, source) = ("snapshot.storage.k8s.io/v1", handle.source());
    let content = format!("{namespace}-{source}");
    let size = format!("{}Gi", handle.size_gi.max(project.spec.cache_volume_gi));
    Some([
        json!({"apiVersion": version, "kind": "VolumeSnapshotContent", "metadata": {"name": content}, "spec": {
            // The snapshot may still be the old cluster's.
            "deletionPolicy": "Retain",
            "driver": handle.driver,
            "source": {"snapshotHandle": handle.handle},
            "volumeSnapshotRef": {"namespace": namespace, "name": source},
        }}),
        json!({"apiVersion": version, "kind": "VolumeSnapshot", "metadata": {"name": source},
            "spec": {"source": {"volumeSnapshotContentName": content}}}),
        json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim",
            "metadata": {"name": key.cache_claim(), "labels": handle.labels}, "spec": {
            "accessModes": ["ReadWriteOnce"],
            "storageClassName": name(class),
            "resources": {"requests": {"storage": size}},
            "dataSource": {"apiGroup": "snapshot.storage.k8s.io", "kind": "VolumeSnapshot", "name": source},
        }}),
    ])
}

/// One that an earlier run has made is left as it is.
async fn create(client: &Client, collection: &str, object: &Value) -> Result<()> {
    match client.request_text(Request::new(collection).create(&Default::default(), serde_json::to_vec(object)?)?).await
    {
        Err(kube::Error::Api(status)) if status.is_already_exists() => Ok(()),
        made => made.map(drop).with_context(|| format!("cannot create {collection}/{}", name(object))),
    }
}
