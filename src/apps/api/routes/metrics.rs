//! The figures of an app, and of the cluster.

use axum::http::Method;
use bko_api::{Call, Endpoint, Need, Right, Route};
use bko_apps_metrics::wire::{AppMetrics, Capacity, MetricsQuery};

use super::read;
use crate::api::console::{Console, open};
use crate::ops::{Outcome, metrics};

pub(super) fn endpoints() -> Vec<Endpoint> {
    let (admin, nodes) =
        (Need::Platform(Right::ManagePlatform), "Says what the nodes have, and what is requested and used of it.");
    vec![
        read("/api/projects/{project}/metrics", "getAppMetrics", "Gives requests, errors, latency, CPU and memory.")
            .with_query::<MetricsQuery>()
            .gives(answers!(of_app)),
        Route::new(Method::GET, "/api/cluster/metrics", "getCapacity", admin, nodes).gives(answers!(capacity)),
    ]
}

async fn of_app(call: Call) -> Outcome<AppMetrics> {
    let query = call.query()?;
    metrics::of_app(&open(&call, drop).await?, query).await
}

async fn capacity(call: Call) -> Outcome<Capacity> {
    metrics::capacity(&call.state::<Console>()?.client).await
}
