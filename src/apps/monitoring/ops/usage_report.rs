//! Reads who uses the cluster's disks and memory. Shell.
//!
//! The controller's report has the claims that are folders of a node, and the kubelets measure the rest. A source
//! that fails becomes a note, because this is needed most while parts of the platform are down.

mod ledger;
mod model;

use std::collections::BTreeMap;

use bko_apps_core::config::Place;
use bko_apps_core::disk::Disk;
use bko_apps_metrics::samples::Samples;
use bko_backup_cluster::Coverage;
use bko_base::{json, printable};
use bko_workload::kubelet::Summary;
use k8s_openapi::api::core::v1::Node;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt as _};

use self::ledger::Observed;
pub(crate) use self::model::{ClusterUsage, UsageAmounts, UsageTotal};
use super::metrics;
use crate::data::ops::disk_limit;
use crate::data::ops::safety::Objects;
use crate::deploy::ops::cache;
use crate::ops::context::{Outcome, SILENCE_TIMEOUT, ask, settings};
use crate::projects::ops::kept::KeptProject;

/// How many kubelets are asked at the same time.
const AT_ONCE: usize = 16;

/// Where the kubelets' figures come from.
#[derive(Clone, Copy)]
pub(crate) enum Source {
    /// Through the API server's proxy, which needs an administrator's rights.
    Kubelets,
    /// From the server of metrics, which is all that the console may ask.
    Prometheus,
}

pub(crate) async fn read(
    client: &Client,
    objects: Objects,
    kept: Vec<KeptProject>,
    source: Source,
) -> Outcome<ClusterUsage> {
    let config = settings(client.clone()).await?;
    let mut notes = Vec::new();
    let backup_bytes = or_note(local_backups(client, &config.backup).await, "Backups are not measured", &mut notes);
    let farm_namespaces = config.farm_namespaces;
    let report = or_note(disk_limit::disk_report(client).await, "Folders of nodes are not measured", &mut notes);
    let caches = match farm_namespaces.last() {
        Some(namespace) => {
            or_note(cache::owners(client, namespace).await, "Build caches cannot be assigned to projects", &mut notes)
        }
        None => BTreeMap::new(),
    };
    let mut disks = report.disks;
    let samples = match source {
        Source::Kubelets => from_kubelets(client, &mut disks, &mut notes).await,
        Source::Prometheus => metrics::samples(client).await,
    };
    let samples = or_note(samples, "Memory, and volumes with a disk of their own, are not measured", &mut notes);
    let kept = kept.into_iter().map(|project| project.name).collect();
    Ok(ledger::account(&Observed { objects, kept, farm_namespaces, caches, disks, samples, backup_bytes }, notes))
}

/// The space that backups take, if their location is the server's own disk.
async fn local_backups(client: &Client, place: &Place) -> Outcome<Option<u64>> {
    if Coverage::of(&place.url) != Coverage::OwnDisk {
        return Ok(None);
    }
    let status = bko_backup_cluster::status(client, &place.archive_namespace);
    Ok(tokio::time::timeout(SILENCE_TIMEOUT / 2, status).await??.changes.local_bytes)
}

fn or_note<T: Default>(outcome: Outcome<T>, consequence: &str, notes: &mut Vec<String>) -> T {
    outcome.unwrap_or_else(|failure| {
        notes.push(printable::line(&format!("{consequence}: {}", failure.into_problem().error), 400));
        T::default()
    })
}

/// Also adds the disks of the nodes that the report lacks.
async fn from_kubelets(client: &Client, disks: &mut Vec<Disk>, notes: &mut Vec<String>) -> Outcome<Samples> {
    let mut samples = ask("list pods and claims", Samples::list(client)).await?;
    let nodes = ask("list nodes", Api::<Node>::all(client.clone()).list(&ListParams::default())).await?;
    let names = Vec::from_iter(nodes.items.iter().map(Node::name_any));
    for batch in names.chunks(AT_ONCE) {
        let requests = Vec::from_iter(batch.iter().map(|node| summary(client, node)));
        let answers = futures::future::join_all(requests).await;
        for (node, answer) in batch.iter().zip(answers) {
            let summary = or_note(answer, &format!("The pods of the node {node} are not measured"), notes);
            for (namespace, name, used) in summary.pod_memory() {
                samples.measure_pod(namespace, name, used);
            }
            for (claim, stats) in summary.claims() {
                samples.measure_claim(&claim.namespace, &claim.name, stats.used_bytes, stats.capacity_bytes);
            }
            if let Some(current) = root_disk(node, &summary) {
                update(disks, current);
            }
        }
    }
    Ok(samples)
}

/// The report grows old while the controller is down, so the kubelet's free space of the same disk replaces its own.
fn update(disks: &mut Vec<Disk>, current: Disk) {
    match disks.iter_mut().find(|disk| disk.node == current.node) {
        Some(disk) if disk.capacity_bytes == 0 || disk.capacity_bytes == current.capacity_bytes => {
            (disk.capacity_bytes, disk.available_bytes) = (current.capacity_bytes, current.available_bytes);
            disk.image_bytes = disk.image_bytes.or(current.image_bytes);
        }
        Some(_) => {}
        None => disks.push(current),
    }
}

fn root_disk(node: &str, summary: &Summary) -> Option<Disk> {
    let (capacity_bytes, available_bytes) = summary.root().capacity_bytes.zip(summary.root().available_bytes)?;
    let image_bytes = summary.images().used_bytes;
    Some(Disk { node: node.into(), capacity_bytes, available_bytes, image_bytes, ..Disk::default() })
}

async fn summary(client: &Client, node: &str) -> Outcome<Summary> {
    let request = http::Request::get(format!("/api/v1/nodes/{node}/proxy/stats/summary")).body(Vec::new())?;
    let text = ask("query its kubelet", client.request_text(request)).await?;
    Ok(json::from_slice(text.as_bytes())?)
}
