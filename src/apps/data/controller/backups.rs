//! Reads the namespace of backups for the plans of databases: their Jobs, and the pods of their logs.
//! IO: the API server.

use std::sync::Arc;

use bko_apps_core::api::{MariaDb, Postgres};
use bko_apps_core::backup_source::BackupSource;
use bko_apps_core::bindings::AddonKind;
use bko_apps_data_core::backups::dump::{self, DATABASE, Jobs, LOG_OF, ROLE, Streamers};
use bko_apps_data_core::names::{BACKUP_NAMESPACE, DUMP_OF};
use bko_apps_data_core::pass::Plan;
use bko_base::object::Live;
use bko_base::write::Write;
use bko_runtime::queue::{Key, Queue};
use bko_runtime::requests::Error;
use bko_runtime::server::Server;
use bko_runtime::watches::{self, Cache, Metadata, Source};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{Pod, Secret};
use k8s_openapi::api::rbac::v1::Role;
use kube::core::ObjectMeta;

use crate::context::Context;

/// Reads a database's backup Jobs, and calls `decide` with them. A request that is refused in the backup namespace
/// fails the backup, not the database. `original` becomes [`Jobs::source`].
pub(crate) async fn plan(
    context: &Context,
    database: &BackupSource,
    original: Option<Result<dump::Source, String>>,
    decide: impl Fn(&Jobs) -> Plan + Send,
) -> Result<Plan, Error> {
    let mut jobs = Jobs { key: context.settings.key.clone(), source: original, ..Jobs::default() };
    if context.settings.config.backup.url.is_empty() {
        return Ok(decide(&jobs));
    }
    jobs.refusal = refusal(observe(context, &database.metadata, &mut jobs).await)?;
    if database.database().log.is_some() {
        jobs.streamers.refusal = refusal(observe_streamers(context, &database.metadata, &mut jobs.streamers).await)?;
    }
    let plan = decide(&jobs);
    // Dumps go on where the pod of the log is refused.
    let refusals =
        (refusal(try_creates(context, &plan, false).await)?, refusal(try_creates(context, &plan, true).await)?);
    if refusals == (None, None) {
        return Ok(plan);
    }
    jobs.refusal = jobs.refusal.take().or(refusals.0);
    jobs.streamers.refusal = jobs.streamers.refusal.take().or(refusals.1);
    Ok(decide(&jobs))
}

/// Whether an error is permanent, so that the same request would fail again.
pub(crate) fn is_refusal(error: &Error) -> bool {
    matches!(error.code(), Some(400 | 403 | 404 | 422))
}

/// Turns a refusal into its message, and passes any other error on.
fn refusal(outcome: Result<(), Error>) -> Result<Option<String>, Error> {
    match outcome {
        Err(error) if is_refusal(&error) => Ok(Some(error.to_string())),
        other => other.map(|()| None),
    }
}

pub(crate) async fn observe(context: &Context, database: &ObjectMeta, jobs: &mut Jobs) -> Result<(), Error> {
    let (requests, namespace) = (&context.requests, Some(BACKUP_NAMESPACE));
    // Before the pods, so that a Job that has ended is not seen with a pod that has not.
    jobs.all = requests.of::<Job>(namespace).list(DUMP_OF).await?;
    let own: Vec<String> = jobs.of(database).filter_map(|job| job.metadata.name.clone()).collect();
    if !jobs.all.is_empty() {
        jobs.pods = job_pods(context).await?;
    }
    jobs.with_secret = existing_secrets(context, own).await?;
    Ok(())
}

/// Returns the `names` for which a Secret exists in the backup namespace.
pub(crate) async fn existing_secrets(context: &Context, names: Vec<String>) -> Result<Vec<String>, Error> {
    let mut existing = Vec::new();
    for name in names {
        let secret = context.requests.of::<Secret>(Some(BACKUP_NAMESPACE)).get_metadata(&name).await?;
        existing.extend(secret.map(|_| name));
    }
    Ok(existing)
}

/// Lists the pods of all projects' Jobs in the namespace of backups. They show which Jobs are stuck, and have no slot.
pub(crate) async fn job_pods(context: &Context) -> Result<Vec<Pod>, Error> {
    context.requests.of::<Pod>(Some(BACKUP_NAMESPACE)).list(&format!("{DUMP_OF},!{LOG_OF}")).await
}

async fn observe_streamers(context: &Context, database: &ObjectMeta, streamers: &mut Streamers) -> Result<(), Error> {
    let (requests, namespace) = (&context.requests, Some(BACKUP_NAMESPACE));
    let selector = format!("{LOG_OF},{DATABASE}={}", database.uid.as_deref().unwrap_or_default());
    streamers.all = requests.of::<Deployment>(namespace).list(&selector).await?;
    if streamers.all.is_empty() {
        streamers.role = requests.of::<Role>(namespace).get_metadata(ROLE).await?.and_then(|role| role.uid);
    } else if !streamers.all.iter().any(Streamers::is_ready) {
        streamers.pods = requests.of::<Pod>(namespace).list(&selector).await?;
    }
    for name in Vec::from_iter(streamers.all.iter().filter_map(|one| one.metadata.name.clone())) {
        if requests.of::<Secret>(namespace).get_metadata(&name).await?.is_none() {
            streamers.without_secret.push(name);
        }
    }
    Ok(())
}

/// Calls `listener` with the old and the new version of each database that changes, until the future is dropped.
pub(crate) async fn follow_databases(
    server: &Server,
    listener: impl Fn(Option<BackupSource>, Option<BackupSource>) + Send + Sync + 'static,
) {
    let (first, postgres) = (Arc::new(listener), Cache::<Postgres>::new(Source::of::<Postgres>()));
    let (second, mariadbs) = (Arc::clone(&first), Cache::<MariaDb>::new(Source::of::<MariaDb>()));
    postgres.on_change(move |old, new| first(old.map(BackupSource::from), new.map(BackupSource::from)));
    mariadbs.on_change(move |old, new| second(old.map(BackupSource::from), new.map(BackupSource::from)));
    watches::follow(watches::merge(vec![postgres.watch(&server.client, None), mariadbs.watch(&server.client, None)]))
        .await;
}

/// Queues a database whenever the pod that stores its write-ahead log becomes ready or unready. Returns at once for
/// other kinds of add-ons.
pub(crate) async fn follow_streamers(context: &Context, kind: AddonKind, queue: &Queue) {
    let place = &context.settings.config.backup;
    if kind != AddonKind::Postgres || !place.log || place.url.is_empty() {
        return;
    }
    let source = Source { labels: Some(LOG_OF.into()), metadata_only: true, ..Source::of::<Deployment>() };
    let streamers = Cache::<Metadata>::new(source);
    streamers.enqueue(queue, |old, new| {
        let labels = new.or(old)?.metadata.labels.as_ref()?;
        Some(Key::new(labels.get(DUMP_OF)?, labels.get(LOG_OF)?))
    });
    watches::follow(streamers.watch(&context.server.client, Some(BACKUP_NAMESPACE))).await;
}

/// Dry-runs a plan's creations in the backup namespace: for the write-ahead log's pod if `of_log`, otherwise for Jobs.
async fn try_creates(context: &Context, plan: &Plan, of_log: bool) -> Result<(), Error> {
    for write in &plan.writes {
        if let Write::Create(object) = write
            && Live(object).namespace() == Some(BACKUP_NAMESPACE)
            && Live(object).label(LOG_OF).is_some() == of_log
        {
            context.writer().dry_run().send(write).await?;
        }
    }
    Ok(())
}
