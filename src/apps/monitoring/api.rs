//! The figures of an app, and of the cluster.

use bko_api::need::{PLATFORM_ADMIN, VIEWER};
use bko_api::{Call, Endpoint, Operation};
use bko_apps_metrics::wire::{AppMetrics, Capacity, DiskUse, MetricsQuery};

use super::ops::metrics::{self, VolumeUse};
use super::ops::usage_report::{self, ClusterUsage, Source};
use crate::api::console::{Console, open, signed_in};
use crate::data::api::addons::named;
use crate::ops::Outcome;

pub(crate) const GET_APP_METRICS: Operation<MetricsQuery, (), AppMetrics> =
    Operation::get("/api/projects/{project}/metrics", "getAppMetrics", VIEWER)
        .summary("Returns requests, errors, latency, CPU and memory.");
const GET_DISK_USE: Operation<(), (), DiskUse> =
    Operation::get("/api/projects/{project}/resources/{kind}/{name}/disk", "getDiskUse", VIEWER)
        .summary("Returns the disk usage of an add-on.");
pub(crate) const GET_CAPACITY: Operation<(), (), Capacity> =
    Operation::get("/api/cluster/metrics", "getCapacity", PLATFORM_ADMIN)
        .summary("Returns the nodes' capacity, and how much of it is requested and used.");
pub(crate) const GET_CLUSTER_USAGE: Operation<(), (), ClusterUsage> =
    Operation::get("/api/cluster/usage", "getClusterUsage", PLATFORM_ADMIN)
        .summary("Returns disk and memory usage, by project and by kind.");
pub(crate) const LIST_VOLUME_USE: Operation<(), (), Vec<VolumeUse>> =
    Operation::get("/api/projects/{project}/volume-use", "listVolumeUse", VIEWER)
        .summary("Lists the disk usage of the volumes that are measured.");

pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        GET_APP_METRICS.serve(of_app),
        GET_DISK_USE.serve(of_disk),
        GET_CAPACITY.serve(capacity),
        GET_CLUSTER_USAGE.serve(cluster_usage),
        LIST_VOLUME_USE.serve(of_volumes),
    ]
}

async fn of_app(call: Call, query: MetricsQuery) -> Outcome<AppMetrics> {
    metrics::of_app(&open(&call, drop).await?, query).await
}

async fn of_disk(call: Call) -> Outcome<DiskUse> {
    let (kind, name) = named(&call)?;
    metrics::of_disk(&open(&call, drop).await?, kind, name).await
}

async fn of_volumes(call: Call) -> Outcome<Vec<VolumeUse>> {
    metrics::of_volumes(&open(&call, drop).await?).await
}

async fn cluster_usage(call: Call) -> Outcome<ClusterUsage> {
    let console = call.state::<Console>()?;
    let source = if signed_in(&call).is_some() { Source::Prometheus } else { Source::Kubelets };
    let (objects, kept) = (console.data().await?, console.kept(&call.caller).await?);
    usage_report::read(&console.client, objects, kept, source).await
}

async fn capacity(call: Call) -> Outcome<Capacity> {
    metrics::capacity(&call.state::<Console>()?.client).await
}
