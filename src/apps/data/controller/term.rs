//! The loop: watches that ask for passes, and a queue for each kind. IO: the API server.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bko_apps_core::api::{App, MANAGER, MariaDb, ObjectBucket, Postgres, Redis, label};
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::preview;
use bko_apps_core::reconcile::Settings;
use bko_apps_data_core::names::{FINALIZER, MANAGED_BY};
use bko_runtime::controller::{self, Controller};
use bko_runtime::queue::{Key, Queue};
use bko_runtime::requests::Requests;
use bko_runtime::server::Server;
use bko_runtime::watches::{self, Cache, Metadata, Source};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Secret, Service};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use kube::core::ObjectMeta;
use tokio::sync::{Mutex, Notify};
use tokio::task::{AbortHandle, JoinSet};

use crate::context::Context;
use crate::metrics::Metrics;
use crate::pass::{self, Addon};
use crate::waiting::Waiting;
use crate::{bucket_route, listing, rehearsals, volume_backups};

/// Passes of one kind at once.
const PASSES: usize = 4;

/// Keeps all add-ons until it is dropped. Only the leader may run it.
pub async fn run(server: &Server, settings: Arc<Settings>, metrics: Metrics) {
    let requests = Requests::new(server.client.clone(), MANAGER);
    let context = Arc::new(Context {
        server: server.clone(),
        requests,
        settings,
        job_creation: Mutex::new(()),
        waiting: Waiting::default(),
    });
    let [databases, stores, buckets, mariadbs] =
        [Source::of::<Postgres>(), Source::of::<Redis>(), Source::of::<ObjectBucket>(), Source::of::<MariaDb>()]
            .map(changes);
    let (around, data) = (Surroundings::new(), metrics.clone());
    let shared = Vec::from_iter(around.parts.iter().chain([&around.apps]));
    let by_kind: [_; AddonKind::ALL.len()] = [
        (AddonKind::Postgres, &databases),
        (AddonKind::Redis, &stores),
        (AddonKind::ObjectBucket, &buckets),
        (AddonKind::MariaDb, &mariadbs),
    ];
    let servers = Vec::from_iter(by_kind.into_iter().filter(|(kind, _)| kind.has_server()).map(|(_, cache)| cache));
    futures::join!(
        serve::<Postgres>(&context, &databases, &around),
        serve::<MariaDb>(&context, &mariadbs, &around),
        serve::<Redis>(&context, &stores, &around),
        serve::<ObjectBucket>(&context, &buckets, &around),
        bucket_route::keep(&context, &buckets),
        listing::keep(&context, &around.apps),
        volume_backups::keep(&context, &around.apps, data),
        rehearsals::keep(&context, &around.apps),
        follow(server, &shared),
        follow_secrets(server, &around.secrets, &servers),
        metrics.follow(server),
    );
}

/// What add-ons depend on.
struct Surroundings {
    apps: Cache<Metadata>,
    /// What their servers are made of.
    parts: [Cache<Metadata>; 4],
    /// Those of the projects that have a server, without those of releases.
    secrets: Cache<Metadata>,
}

impl Surroundings {
    fn new() -> Self {
        let part = |kind| changes(Source { labels: Some(format!("{}={MANAGED_BY}", label::MANAGED_BY)), ..kind });
        let parts = [
            Source::of::<StatefulSet>(),
            Source::of::<Service>(),
            Source::of::<NetworkPolicy>(),
            Source::of::<PersistentVolumeClaim>(),
        ];
        // An annotation of `kubectl apply` holds the Secret's data.
        let trim: fn(&mut ObjectMeta) = |metadata| (metadata.managed_fields, metadata.annotations) = (None, None);
        let labels = Some(format!("{}!={MANAGER}", label::MANAGED_BY));
        let secrets = changes(Source { labels, trim, ..Source::of::<Secret>() });
        Self { apps: changes(Source::of::<App>()), parts: parts.map(part), secrets }
    }
}

/// Tells only that an object has changed. A pass reads afresh.
fn changes(source: Source) -> Cache<Metadata> {
    Cache::new(Source { metadata_only: true, ..source })
}

async fn follow(server: &Server, caches: &[&Cache<Metadata>]) {
    let all = Vec::from_iter(caches.iter().map(|cache| cache.watch(&server.client, None)));
    watches::follow(controller::fill(all, "add-ons").await).await;
}

/// Watches the Secrets of each project that has one of these add-ons. No right allows to watch those of all.
async fn follow_secrets(server: &Server, secrets: &Cache<Metadata>, addons: &[&Cache<Metadata>]) {
    let changed = Arc::new(Notify::new());
    addons.iter().for_each(|cache| cache.subscribe(&changed, |changed, _, _| changed.notify_one()));
    let (mut tasks, mut watches) = (JoinSet::new(), BTreeMap::<String, AbortHandle>::new());
    // It gets its finalizer from a pass that could read the project.
    let is_served = |addon: &Arc<Metadata>| addon.metadata.finalizers.iter().flatten().any(|one| one == FINALIZER);
    loop {
        let served = addons.iter().flat_map(|cache| cache.all()).filter(is_served);
        let wanted = BTreeSet::from_iter(served.map(|addon| Key::of(&addon.metadata).namespace));
        watches.extract_if(.., |namespace, _| !wanted.contains(namespace)).for_each(|(_, watch)| watch.abort());
        for namespace in wanted {
            watches.entry(namespace).or_insert_with_key(|namespace| {
                tasks.spawn(watches::follow(secrets.watch(&server.client, Some(namespace.as_str()))))
            });
        }
        while tasks.try_join_next().is_some() {}
        changed.notified().await;
    }
}

/// The first list comes as changes too, so every add-on gets a pass.
async fn serve<K: Addon>(context: &Arc<Context>, addons: &Cache<Metadata>, around: &Surroundings) {
    let queue = Queue::default();
    addons.enqueue(&queue, |old, new| new.or(old).map(|addon| Key::of(&addon.metadata)));
    for part in &around.parts {
        part.enqueue(&queue, |old, new| {
            let Metadata { metadata } = new.or(old)?;
            Some(Key { name: metadata.labels.as_ref()?.get(K::KIND.label())?.clone(), ..Key::of(metadata) })
        });
    }
    if K::KIND.has_server() {
        let all = addons.clone();
        around.secrets.enqueue(&queue, move |old, new| neighbours(&all, new.or(old), |_| true));
    }
    let all = addons.clone();
    around.apps.enqueue(&queue, move |old, new| {
        // The App of a preview says whether its servers sleep.
        let may_sleep = K::KIND.has_server() && new.or(old).is_some_and(|app| preview::parent(&app.metadata).is_some());
        neighbours(&all, new.or(old), |addon| may_sleep || addon.deletion_timestamp.is_some())
    });
    let streamers = crate::backups::follow_streamers(context, K::KIND, &queue);
    let passes = Controller::new(K::KIND.name(), &queue, PASSES);
    let (passes, watched) = (passes.run(|key| pass::run::<K>(context.clone(), queue.clone(), key)), [addons]);
    futures::join!(follow(&context.server, &watched), streamers, passes);
}

/// The keys of the wanted add-ons in an object's namespace.
fn neighbours(
    addons: &Cache<Metadata>,
    object: Option<&Metadata>,
    is_wanted: impl Fn(&ObjectMeta) -> bool,
) -> Vec<Key> {
    let all = object.map(|object| addons.list(&Key::of(&object.metadata).namespace)).unwrap_or_default();
    all.iter().filter(|addon| is_wanted(&addon.metadata)).map(|addon| Key::of(&addon.metadata)).collect()
}
