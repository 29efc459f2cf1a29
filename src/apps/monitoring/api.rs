//! The figures of an app, and of the cluster.

use axum::http::Method;
use bko_api::{Call, Endpoint, Need, Right, Route};
use bko_apps_metrics::wire::{AppMetrics, Capacity, DiskUse, MetricsQuery};

use super::ops::metrics::{self, VolumeUse};
use super::ops::usage_report::{self, ClusterUsage, Source};
use crate::api::console::{Console, open, signed_in};
use crate::api::routes::read;
use crate::data::api::addons::named;
use crate::ops::Outcome;

pub(crate) fn endpoints() -> Vec<Endpoint> {
    const DISK: &str = "/api/projects/{project}/resources/{kind}/{name}/disk";
    let (admin, nodes) = (
        Need::Platform(Right::ManagePlatform),
        "Returns the nodes' capacity, and how much of it is requested and used.",
    );
    let usage = "Returns disk and memory usage, by project and by kind.";
    vec![
        read("/api/projects/{project}/metrics", "getAppMetrics", "Returns requests, errors, latency, CPU and memory.")
            .with_query::<MetricsQuery>()
            .gives(answers!(of_app)),
        read(DISK, "getDiskUse", "Returns the disk usage of an add-on.").gives(answers!(of_disk)),
        Route::new(Method::GET, "/api/cluster/metrics", "getCapacity", admin, nodes).gives(answers!(capacity)),
        Route::new(Method::GET, "/api/cluster/usage", "getClusterUsage", Need::Platform(Right::ManagePlatform), usage)
            .gives(answers!(cluster_usage)),
        read(
            "/api/projects/{project}/volume-use",
            "listVolumeUse",
            "Lists the disk usage of the volumes that are measured.",
        )
        .gives(answers!(of_volumes)),
    ]
}

async fn of_app(call: Call) -> Outcome<AppMetrics> {
    let query = call.query()?;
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
