//! The controller loop that backs up and restores volumes, buckets and Redis stores, the *backup sources*.
//!
//! In: watches of these three kinds. Out: the writes that [`restic::plan`] decides on. IO: the API server.

mod observe;
mod orphans;

use std::sync::Arc;
use std::time::Duration;

use bko_apps_core::api::{ObjectBucket, Redis, Volume};
use bko_apps_core::backup_source::BackupSource;
use bko_apps_data_core::backups::restic::{self, Observed};
use bko_apps_data_core::dump::SEED_SECRET;
use bko_apps_data_core::names::BACKUP_NAMESPACE;
use bko_apps_data_core::pass::Plan;
use bko_apps_data_core::restic::Kind;
use bko_base::names::RESTORING;
use bko_base::object::Live;
use bko_base::write::Write;
use bko_runtime::controller::Controller;
use bko_runtime::queue::{Key, Next, Queue};
use bko_runtime::requests::Error;
use bko_runtime::watches::{Cache, Metadata, Source};
use kube::{Resource, ResourceExt as _};
use serde::Serialize;
use serde::de::DeserializeOwned;

use self::observe::Reader;
use crate::context::{Context, Stop};
use crate::metrics::Metrics;
use crate::waiting::Loop;
use crate::write::Writer;

/// How many passes over sources of one kind run at once.
const PASSES: usize = 4;
/// How often a project that the controller may not read is tried again. Its App reports the missing right.
const DENIED_INTERVAL: Duration = Duration::from_secs(60);
/// How often one pass may plan again, after it has read more or a write was refused.
const DECISIONS: usize = 4;

/// A custom resource that is a backup source.
trait SourceObject: Resource<DynamicType = ()> + Serialize + DeserializeOwned + Send + Sync + 'static {
    const KIND: Kind;

    fn source(&self) -> BackupSource;
}

impl SourceObject for Volume {
    const KIND: Kind = Kind::Volume;

    fn source(&self) -> BackupSource {
        self.into()
    }
}

impl SourceObject for Redis {
    const KIND: Kind = Kind::Redis;

    fn source(&self) -> BackupSource {
        self.into()
    }
}

impl SourceObject for ObjectBucket {
    const KIND: Kind = Kind::Bucket;

    fn source(&self) -> BackupSource {
        self.into()
    }
}

/// Runs the loops of all three kinds until the future is dropped.
pub(crate) async fn keep(context: &Arc<Context>, apps: &Cache<Metadata>, metrics: Metrics) {
    futures::join!(
        serve::<Volume>(context, apps, metrics.clone()),
        serve::<Redis>(context, apps, metrics.clone()),
        serve::<ObjectBucket>(context, apps, metrics.clone()),
        orphans::keep_deleting(context),
    );
}

/// Watches one kind, and gives each source a pass when it changes.
async fn serve<K: SourceObject>(context: &Arc<Context>, apps: &Cache<Metadata>, metrics: Metrics) {
    let (objects, queue) = (Cache::<K>::new(Source::of::<K>()), Queue::default());
    let settings = context.settings.clone();
    objects.enqueue(&queue, move |old, new| {
        let (old, new) = (old.map(K::source), new.map(K::source));
        let last = new.as_ref().or(old.as_ref())?;
        let is_news = old.as_ref().zip(new.as_ref()).is_none_or(|(old, new)| !restic::is_unchanged(old, new));
        metrics.show(last, new.is_some());
        (is_news && !restic::is_idle(last, &settings.config)).then(|| Key::of(&last.metadata))
    });
    // An App can opt its volumes out.
    if K::KIND == Kind::Volume && context.settings.config.backup.volumes {
        let all = objects.clone();
        apps.enqueue(&queue, move |old, new| {
            let changed = new.filter(|new| old.is_some_and(|old| old.metadata.generation != new.metadata.generation));
            let volumes = changed.map(|app| all.list(&Key::of(&app.metadata).namespace)).unwrap_or_default();
            Vec::from_iter(volumes.iter().map(|volume| Key::of(volume.meta())))
        });
    }
    Controller::new(format!("backups of {}", K::plural(&())), &queue, PASSES)
        .watching(objects.watch(&context.server.client, None))
        .run(|key| reconcile::<K>(context.clone(), queue.clone(), key))
        .await;
}

/// One pass over a source: reads, plans and writes.
async fn reconcile<K: SourceObject>(context: Arc<Context>, queue: Queue, key: Key) -> Result<Next, Stop> {
    let (context, queue, key) = (&*context, &queue, &key);
    let reader = Reader::new(context, K::KIND, key);
    let object: Option<K> = reader.named(&K::api_version(&()), &K::plural(&()), &key.name).await?;
    let (Some(object), Some(is_preview)) = (object, reader.is_preview().await?) else {
        return abandon(context, &reader).await;
    };
    // The annotation's removal comes through the watch.
    if object.annotations().contains_key(RESTORING) {
        return Ok(Next::Done);
    }
    let source = object.source();
    if restic::is_idle(&source, &context.settings.config) {
        return Ok(Next::Done);
    }
    let observed = match reader.observe(&source).await {
        Err(error) if error.code() == Some(403) => return Ok(Next::After(DENIED_INTERVAL)),
        other => Observed { is_preview, random: crate::observe::password()?, ..other? },
    };
    let Plan { writes, again, awaits_slot } = decide(context, &reader, &source, observed).await?;
    context.waiting.set(Loop::BackupSources(K::KIND), queue, key, awaits_slot);
    // A change of the object itself comes back through its watch.
    let has_changed = Writer::new(context, &object).write(&writes).await?;
    Ok(if has_changed { Next::After(Duration::from_millis(200)) } else { again.into() })
}

/// Deletes the Jobs of a deleted source in the namespace of backups. Kubernetes deletes its Jobs in the project.
async fn abandon(context: &Context, reader: &Reader<'_>) -> Result<Next, Stop> {
    let jobs = match reader.trusted_jobs().await {
        Err(error) if error.code() == Some(403) => Vec::new(),
        other => other?,
    };
    for job in jobs {
        context.writer().send(&Write::delete(&job).in_any_version()).await?;
    }
    Ok(Next::Done)
}

/// Makes a plan that the API server accepts. A refused Job fails its backup or restore, and a refused snapshot is left
/// out.
async fn decide(
    context: &Context,
    reader: &Reader<'_>,
    source: &BackupSource,
    mut observed: Observed,
) -> Result<Plan, Stop> {
    for _ in 0..DECISIONS {
        let Some(plan) = restic::plan(source, &observed, &context.settings, context.server.clock.now()) else {
            observed.site = Some(reader.site().await?);
            continue;
        };
        match first_refused(context, &plan).await? {
            None => return Ok(plan),
            Some((write, _)) if write.kind() == "VolumeSnapshot" => {
                observed.site.iter_mut().for_each(|site| site.snapshot_classes.clear());
            }
            Some((write, error)) if write.namespace() == BACKUP_NAMESPACE => {
                observed.refusal = Some(observe::refusal(&error));
            }
            Some((write, error)) => observed.refusal = Some(write.failure(error)),
        }
    }
    Err(Stop::Failed("the API server rejected every update".into()))
}

/// The first object of a Job that the API server would refuse.
async fn first_refused(context: &Context, plan: &Plan) -> Result<Option<(Write, Error)>, Error> {
    for write in &plan.writes {
        if let Write::Create(object) = write
            && Live(object).name() != Some(SEED_SECRET)
        {
            match context.writer().dry_run().send(write).await {
                Err(error) if crate::backups::is_refusal(&error) => return Ok(Some((write.clone(), error))),
                other => drop(other?),
            }
        }
    }
    Ok(None)
}
