//! Keeps the edge's route to the buckets that serve browsers. IO: the API server.

use std::sync::Arc;

use bko_apps_core::api::{ObjectBucket, label};
use bko_apps_core::config::RoutingMode;
use bko_apps_core::edge;
use bko_apps_data_core::bucket::route::{self, HOST_ROUTE, OPEN_ROUTE};
use bko_runtime::controller::Controller;
use bko_runtime::queue::{Key, Next, Queue};
use bko_runtime::requests::Error;
use bko_runtime::watches::{Cache, Metadata, Source};
use futures::TryFutureExt as _;
use k8s_openapi::api::networking::v1::Ingress;

use crate::context::Context;

/// Makes a pass when a bucket's spec or one of the two Ingresses changes.
pub(crate) async fn keep(context: &Arc<Context>, buckets: &Cache<Metadata>) {
    let config = &context.settings.config;
    // Without a host, the installer deletes its Ingress, and the controller's goes with its owner.
    if config.bucket_host().is_none() || config.routing.mode != RoutingMode::Edge {
        return;
    }
    let queue = Queue::default();
    buckets.enqueue(&queue, |old, new| {
        let [before, after] = [old, new].map(|bucket| bucket.map(|it| (&it.metadata.uid, it.metadata.generation)));
        (before != after).then(|| Key::new(edge::NAMESPACE, OPEN_ROUTE))
    });
    let source = Source { labels: Some(of_no_app()), metadata_only: true, ..Source::of::<Ingress>() };
    let routes = Cache::<Metadata>::new(source);
    routes.enqueue(&queue, |_, _| [Key::new(edge::NAMESPACE, OPEN_ROUTE)]);
    Controller::new("route to buckets", &queue, 1)
        .watching(routes.watch(&context.server.client, Some(edge::NAMESPACE)))
        .run(|_| update(context.clone()).map_ok(|()| Next::Done))
        .await;
}

/// A label selector that leaves out the routes of apps.
fn of_no_app() -> String {
    format!("!{}", label::APP)
}

async fn update(context: Arc<Context>) -> Result<(), Error> {
    let buckets = context.requests.of::<ObjectBucket>(None).list::<ObjectBucket>("").await?;
    let ingresses = context.requests.of::<Ingress>(Some(edge::NAMESPACE));
    let routes = ingresses.list::<Ingress>(&of_no_app()).await?;
    let named = |name: &str| routes.iter().find(|route| route.metadata.name.as_deref() == Some(name));
    let owner = named(HOST_ROUTE).and_then(|route| route.metadata.uid.as_deref());
    let host = context.settings.config.bucket_host();
    let desired = host.zip(owner).and_then(|(host, owner)| route::ingress(host, owner, &buckets));
    match (named(OPEN_ROUTE), desired) {
        (None, Some(desired)) => ingresses.create(&desired).await.map(drop),
        (Some(live), None) => ingresses.delete(&live.metadata).await,
        (Some(live), Some(mut desired)) if !route::is_current(live, &desired) => {
            desired.metadata.resource_version.clone_from(&live.metadata.resource_version);
            ingresses.update(OPEN_ROUTE, &desired).await.map(drop)
        }
        _ => Ok(()),
    }
}
