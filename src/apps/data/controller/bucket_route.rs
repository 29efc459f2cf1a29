//! Keeps the edge's route to the buckets that serve browsers. IO: the API server.

use std::sync::Arc;

use bko_apps_core::api::{ObjectBucket, label};
use bko_apps_core::config::RoutingMode;
use bko_apps_core::edge;
use bko_apps_data_core::bucket::route::{self, HOST_ROUTE, OPEN_ROUTE};
use bko_runtime::queue::{Key, Next, Queue};
use bko_runtime::requests::Error;
use bko_runtime::watches::{Cache, Metadata, Source};
use futures::{FutureExt as _, StreamExt as _};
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
    let own = queue.clone();
    buckets.on_change(move |old, new| {
        let [before, after] = [old, new].map(|bucket| bucket.map(|it| (&it.metadata.uid, it.metadata.generation)));
        if before != after {
            own.add(Key::new(edge::NAMESPACE, OPEN_ROUTE));
        }
    });
    let source = Source { labels: Some(of_no_app()), metadata_only: true, ..Source::of::<Ingress>() };
    let routes = Cache::<Metadata>::new(source);
    let own = queue.clone();
    routes.on_change(move |_, _| own.add(Key::new(edge::NAMESPACE, OPEN_ROUTE)));
    let work = |_| pass(context.clone()).boxed();
    let watch = routes.watch(&context.server.client, Some(edge::NAMESPACE));
    futures::join!(watch.for_each(async |_| ()), queue.run(1, &work));
}

/// A label selector that leaves out the routes of apps.
fn of_no_app() -> String {
    format!("!{}", label::APP)
}

async fn pass(context: Arc<Context>) -> Next {
    match update(&context).await {
        Ok(()) => Next::Done,
        Err(error) => {
            tracing::warn!(%error, "cannot update the route to the buckets that serve browsers, trying again");
            Next::Retry
        }
    }
}

async fn update(context: &Context) -> Result<(), Error> {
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
