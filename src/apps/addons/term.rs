//! The loop: watches that ask for passes, and a queue for each kind. IO: the API server.

use std::sync::Arc;

use bko_apps_addons_core::names::MANAGED_BY;
use bko_apps_core::api::{App, MANAGER, ObjectBucket, Postgres, Redis, label};
use bko_apps_core::reconcile::Settings;
use bko_runtime::queue::{Key, Queue};
use bko_runtime::requests::Requests;
use bko_runtime::server::Server;
use bko_runtime::watches::{self, Cache, Metadata, Signal, Source};
use futures::{FutureExt as _, StreamExt as _};
use k8s_openapi::api::apps::v1::StatefulSet;

use crate::backups::Metrics;
use crate::context::Context;
use crate::listing;
use crate::pass::{self, Addon};

/// Passes of one kind at once.
const PASSES: usize = 4;

/// Keeps all add-ons until it is dropped. Only the leader may run it.
pub async fn run(server: &Server, settings: Arc<Settings>, metrics: Metrics) {
    let requests = Requests::new(server.client.clone(), MANAGER);
    let context = Arc::new(Context { server: server.clone(), requests, settings });
    let apps = changes(Source::of::<App>());
    let servers =
        changes(Source { labels: Some(format!("{}={MANAGED_BY}", label::MANAGED_BY)), ..Source::of::<StatefulSet>() });
    let shared = [&apps, &servers];
    futures::join!(
        serve::<Postgres>(&context, &apps, &servers),
        serve::<Redis>(&context, &apps, &servers),
        serve::<ObjectBucket>(&context, &apps, &servers),
        listing::keep(&context, &apps),
        follow(server, &shared),
        metrics.follow(server),
    );
}

/// Tells only that an object has changed. A pass reads afresh.
fn changes(source: Source) -> Cache<Metadata> {
    Cache::new(Source { metadata_only: true, ..source })
}

async fn follow(server: &Server, caches: &[&Cache<Metadata>]) {
    let mut watch = watches::merge(caches.iter().map(|cache| cache.watch(&server.client, None)).collect());
    while let Some(signal) = watch.next().await {
        if signal == Signal::Forbidden {
            tracing::error!("the controller lacks rights for add-ons; `bko-install cluster init` restores its roles");
        }
    }
}

/// The first list comes as changes too, so every add-on gets a pass.
async fn serve<K: Addon>(context: &Arc<Context>, apps: &Cache<Metadata>, servers: &Cache<Metadata>) {
    let (addons, queue) = (changes(Source::of::<K>()), Queue::default());
    let own = queue.clone();
    addons.on_change(move |old, new| new.or(old).iter().for_each(|addon| own.add(Key::of(&addon.metadata))));
    let own = queue.clone();
    servers.on_change(move |old, new| {
        let Some(Metadata { metadata }) = new.or(old) else { return };
        if let Some(name) = metadata.labels.as_ref().and_then(|labels| labels.get(K::KIND.label())) {
            own.add(Key { name: name.clone(), ..Key::of(metadata) });
        }
    });
    let (own, all) = (queue.clone(), addons.clone());
    apps.on_change(move |old, new| {
        let neighbours = new.or(old).map(|app| all.list(&Key::of(&app.metadata).namespace)).unwrap_or_default();
        let held = neighbours.iter().filter(|addon| addon.metadata.deletion_timestamp.is_some());
        held.for_each(|addon| own.add(Key::of(&addon.metadata)));
    });
    let work = |key| pass::run::<K>(context.clone(), key).boxed();
    let watched = [&addons];
    futures::join!(follow(&context.server, &watched), queue.run(PASSES, &work));
}
