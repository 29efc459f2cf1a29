//! What the backups of databases need of the shell: their Jobs, and their metrics. IO: the API server.

use bko_apps_addons_core::names::{BACKUP_NAMESPACE, DUMP_OF};
use bko_apps_addons_core::pass::{Plan, Write};
use bko_apps_addons_core::postgres::{self, DATABASE, Jobs};
use bko_apps_core::api::Postgres;
use bko_runtime::queue::Key;
use bko_runtime::requests::Error;
use bko_runtime::server::Server;
use bko_runtime::watches::{Cache, Source};
use futures::StreamExt as _;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::core::ObjectMeta;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

use crate::context::Context;

/// Decides with the Jobs that there are. What the namespace of backups refuses fails a backup, and not its database.
pub(crate) async fn plan(
    context: &Context,
    database: &ObjectMeta,
    decide: impl Fn(&Jobs) -> Plan + Send,
) -> Result<Plan, Error> {
    let mut jobs = Jobs { key: context.settings.key.clone(), ..Jobs::default() };
    if context.settings.config.backup.url.is_empty() {
        return Ok(decide(&jobs));
    }
    let error = match observe(context, database, &mut jobs).await {
        Ok(()) => {
            let plan = decide(&jobs);
            let Err(error) = rehearse(context, &plan).await else { return Ok(plan) };
            error
        }
        Err(error) => error,
    };
    if !matches!(error.code(), Some(400 | 403 | 404 | 422)) {
        return Err(error);
    }
    jobs.refusal = Some(error.to_string());
    Ok(decide(&jobs))
}

async fn observe(context: &Context, database: &ObjectMeta, jobs: &mut Jobs) -> Result<(), Error> {
    let (requests, namespace) = (&context.requests, Some(BACKUP_NAMESPACE));
    // Before the pods, so that a Job that has ended is not seen with a pod that has not.
    jobs.all = requests.of::<Job>(namespace).list(DUMP_OF).await?;
    let own: Vec<String> = jobs.of(database).filter_map(|job| job.metadata.name.clone()).collect();
    if !own.is_empty() {
        let selector = format!("{DATABASE}={}", database.uid.as_deref().unwrap_or_default());
        jobs.pods = requests.of::<Pod>(namespace).list(&selector).await?;
    }
    for name in own {
        let secret = requests.of::<Secret>(namespace).get_metadata(&name).await?;
        jobs.with_secret.extend(secret.map(|_| name));
    }
    Ok(())
}

async fn rehearse(context: &Context, plan: &Plan) -> Result<(), Error> {
    for write in &plan.writes {
        if let Write::Create(object) = write
            && object["metadata"]["namespace"] == BACKUP_NAMESPACE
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
}

impl Metrics {
    /// Metrics that `registry` shows.
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        let Self { last_success, failed, due } = metrics.clone();
        let name = "bko_apps_database_backup_last_success_timestamp_seconds";
        registry.register(name, "When the newest proved backup of a database was begun", last_success);
        registry.register("bko_apps_database_backup_failed", "Whether its last backup has failed", failed);
        registry.register("bko_apps_database_backup_due_timestamp_seconds", "When its next good one is due", due);
        metrics
    }

    /// Follows the databases until it is dropped.
    pub(crate) async fn follow(self, server: &Server) {
        let (databases, _shown) = (Cache::<Postgres>::new(Source::of::<Postgres>()), Shown(self.clone()));
        databases.on_change(move |old, new| new.or(old).iter().for_each(|it| self.show(&it.metadata, new)));
        databases.watch(&server.client, None).for_each(async |_| ()).await;
    }

    fn show(&self, metadata: &ObjectMeta, database: Option<&Postgres>) {
        let Key { namespace, name } = Key::of(metadata);
        let labels = [("namespace", namespace), ("name", name)];
        let status = database.and_then(|database| database.status.as_ref());
        let last_success = status.and_then(|status| status.last_good_backup.as_ref()).map(|time| time.0.as_second());
        let failed = status.map(|status| postgres::has_failed(status).into());
        let due = database.and_then(postgres::backup_due).map(|time| time.as_second());
        for (family, value) in [(&self.last_success, last_success), (&self.failed, failed), (&self.due, due)] {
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
        self.0.last_success.clear();
        self.0.failed.clear();
        self.0.due.clear();
    }
}
