//! Keeps one feed running for each app, while this process leads. IO: a watch of the Apps' metadata.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bko_apps_core::api::App;
use bko_apps_core::project;
use bko_runtime::watches::{Cache, Metadata, Signal, Source};
use futures::StreamExt as _;
use tokio::sync::Notify;
use tokio_util::task::{AbortOnDropHandle, TaskTracker};

use super::feed::{self, FedApp};
use crate::drain::Forwarder;
use crate::story::Sources;

/// The store needs about a second before it returns the previous leader's last checkpoints.
const START_DELAY: Duration = Duration::from_secs(2);

/// Returns at once if there is no store.
pub(crate) async fn run(forwarder: &Forwarder, tasks: &TaskTracker) {
    let Some(store) = &forwarder.store else { return };
    tokio::time::sleep(START_DELAY).await;
    let apps = Cache::<Metadata>::new(Source { metadata_only: true, ..Source::of::<App>() });
    let sources = Sources::new(forwarder.server.client.clone(), store.has_edge);
    let changed = Arc::new(Notify::new());
    apps.subscribe(&changed, |changed, _, _| changed.notify_one());
    let watch = apps.watch(&forwarder.server.client, None).for_each(async |signal| {
        if signal == Signal::Forbidden {
            tracing::error!("the forwarder may not list apps; `bko-install cluster init` restores its roles");
        }
    });
    let supervise = async {
        let mut running = BTreeMap::<String, AbortOnDropHandle<()>>::new();
        loop {
            changed.notified().await;
            sources.stops.update(&apps.all());
            let current = Vec::from_iter(apps.all().into_iter().filter_map(|app| identify(&app)));
            store.apps.store(current.len() as u64, Ordering::Relaxed);
            running.retain(|uid, _| current.iter().any(|app| app.uid == *uid));
            for app in current {
                running.entry(app.uid.clone()).or_insert_with(|| {
                    AbortOnDropHandle::new(tasks.spawn(feed::run(
                        forwarder.clone(),
                        store.clone(),
                        sources.clone(),
                        app,
                    )))
                });
            }
        }
    };
    tokio::join!(watch, supervise, sources.run(), super::report::run(forwarder));
}

/// Only the App that is named after its project counts.
fn identify(app: &Metadata) -> Option<FedApp> {
    let metadata = &app.metadata;
    let name = metadata.name.clone().filter(|name| metadata.namespace == Some(project::namespace(name)))?;
    Some(FedApp { name, uid: metadata.uid.clone()?, created: metadata.creation_timestamp.as_ref()?.0 })
}
