//! What the backups of databases need of the shell: their Jobs, the pods of their logs, and their metrics.
//! IO: the API server.

use bko_apps_core::api::{MariaDb, Postgres, RESTORED};
use bko_apps_core::bindings::AddonKind;
use bko_apps_data_core::names::{BACKUP_NAMESPACE, DUMP_OF};
use bko_apps_data_core::pass::{Plan, Write};
use bko_apps_data_core::postgres::{self, DATABASE, Jobs, LOG_OF, ROLE, Streamers};
use bko_base::condition;
use bko_base::object::Live;
use bko_runtime::queue::{Key, Queue};
use bko_runtime::requests::Error;
use bko_runtime::server::Server;
use bko_runtime::watches::{Cache, Metadata, Source};
use futures::StreamExt as _;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{Pod, Secret};
use k8s_openapi::api::rbac::v1::Role;
use kube::core::ObjectMeta;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use crate::context::Context;

/// Decides with the Jobs that there are. What the namespace of backups refuses fails a backup, and not its database.
pub(crate) async fn plan(
    context: &Context,
    database: &Postgres,
    decide: impl Fn(&Jobs) -> Plan + Send,
) -> Result<Plan, Error> {
    let mut jobs = Jobs { key: context.settings.key.clone(), ..Jobs::default() };
    if !database.status.as_ref().is_some_and(|status| condition::is_true(&status.addon.conditions, RESTORED)) {
        jobs.source = crate::copies::source(context, database).await?;
    }
    if context.settings.config.backup.url.is_empty() {
        return Ok(decide(&jobs));
    }
    jobs.refusal = refusal(observe(context, &database.metadata, &mut jobs).await)?;
    if database.status.as_ref().is_some_and(|status| status.log.is_some()) {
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

/// The words of an error that no repetition mends.
fn refusal(outcome: Result<(), Error>) -> Result<Option<String>, Error> {
    match outcome {
        Err(error) if matches!(error.code(), Some(400 | 403 | 404 | 422)) => Ok(Some(error.to_string())),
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
    for name in own {
        let secret = requests.of::<Secret>(namespace).get_metadata(&name).await?;
        jobs.with_secret.extend(secret.map(|_| name));
    }
    Ok(())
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

/// Gives a database a pass whenever the pod of its log becomes ready or unready. For other kinds it ends at once.
pub(crate) async fn follow_streamers(context: &Context, kind: AddonKind, queue: Queue) {
    let place = &context.settings.config.backup;
    if kind != AddonKind::Postgres || !place.log || place.url.is_empty() {
        return;
    }
    let source = Source { labels: Some(LOG_OF.into()), metadata_only: true, ..Source::of::<Deployment>() };
    let streamers = Cache::<Metadata>::new(source);
    streamers.on_change(move |old, new| {
        let Some(labels) = new.or(old).and_then(|one| one.metadata.labels.as_ref()) else { return };
        if let Some((namespace, name)) = labels.get(DUMP_OF).zip(labels.get(LOG_OF)) {
            queue.add(Key::new(namespace, name));
        }
    });
    streamers.watch(&context.server.client, Some(BACKUP_NAMESPACE)).for_each(async |_| ()).await;
}

/// Tries what a plan makes in the namespace of backups, either for the log's pod or for Jobs.
async fn try_creates(context: &Context, plan: &Plan, of_log: bool) -> Result<(), Error> {
    for write in &plan.writes {
        if let Write::Create(object) = write
            && Live(object).namespace() == Some(BACKUP_NAMESPACE)
            && Live(object).label(LOG_OF).is_some() == of_log
        {
            context.writer().dry_run().send(&bko_base::write::Write::Create(object.clone())).await?;
        }
    }
    Ok(())
}

type Gauges = Family<[(&'static str, String); 2], Gauge>;

/// What the statuses of databases say of their backups. Only the leader shows it.
#[derive(Clone, Default)]
pub struct Metrics {
    last_success: Gauges,
    failed: Gauges,
    due: Gauges,
    last_base: Gauges,
    log_failed: Gauges,
    /// Those of volumes, buckets and key-value stores.
    pub(crate) data: crate::volume_backups::Metrics,
}

impl Metrics {
    /// Metrics that `registry` shows.
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self { data: crate::volume_backups::Metrics::register(registry), ..Self::default() };
        let Self { last_success, failed, due, last_base, log_failed, .. } = metrics.clone();
        let name = "bko_apps_database_backup_last_success_timestamp_seconds";
        registry.register(name, "When the newest verified backup of a database started", last_success);
        registry.register("bko_apps_database_backup_failed", "Whether the last backup of a database failed", failed);
        registry.register(
            "bko_apps_database_backup_due_timestamp_seconds",
            "When the next successful backup of a database is due",
            due,
        );
        let name = "bko_apps_database_base_last_success_timestamp_seconds";
        registry.register(name, "When the newest verified base backup of a database started", last_base);
        let help = "Whether the write-ahead log is not being archived or has a gap, or the last base backup failed";
        registry.register("bko_apps_database_log_failed", help, log_failed);
        metrics
    }

    /// Follows the databases until it is dropped.
    pub(crate) async fn follow(self, server: &Server) {
        let (databases, _shown) = (Cache::<Postgres>::new(Source::of::<Postgres>()), Shown(self.clone()));
        let (mariadbs, data) = (Cache::<MariaDb>::new(Source::of::<MariaDb>()), self.data.clone());
        mariadbs.on_change(move |old, new| new.or(old).iter().for_each(|it| data.show_mariadb(it, new.is_some())));
        databases.on_change(move |old, new| new.or(old).iter().for_each(|it| self.show(&it.metadata, new)));
        futures::join!(
            databases.watch(&server.client, None).for_each(async |_| ()),
            mariadbs.watch(&server.client, None).for_each(async |_| ()),
        );
    }

    fn all(&self) -> [&Gauges; 5] {
        [&self.last_success, &self.failed, &self.due, &self.last_base, &self.log_failed]
    }

    fn show(&self, metadata: &ObjectMeta, database: Option<&Postgres>) {
        let Key { namespace, name } = Key::of(metadata);
        let labels = [("namespace", namespace), ("name", name)];
        let status = database.and_then(|database| database.status.as_ref());
        let last_success = status.and_then(|status| status.last_good_backup.as_ref()).map(|time| time.0.as_second());
        let failed = status.map(|status| postgres::has_failed(status).into());
        let due = database.and_then(postgres::backup_due).map(|time| time.as_second());
        let log = status.and_then(|status| status.log.as_ref());
        let last_base = log.and_then(|log| log.last_good_base.as_ref()).map(|time| time.0.as_second());
        let log_failed = log.and(status).map(|status| postgres::has_log_failed(status).into());
        for (family, value) in self.all().into_iter().zip([last_success, failed, due, last_base, log_failed]) {
            if let Some(value) = value {
                family.get_or_create(&labels).set(value);
            } else {
                family.remove(&labels);
            }
        }
    }
}

/// A former leader's figures would grow old, and raise an alert.
struct Shown(Metrics);

impl Drop for Shown {
    fn drop(&mut self) {
        self.0.all().into_iter().for_each(Gauges::clear);
    }
}
