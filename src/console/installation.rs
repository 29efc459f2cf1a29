//! The installation in the console's API. It needs the engine and all families, so it is joined here.
//!
//! IO: an inspection, made when somebody asks, once for all who ask within [`KEPT`]. And a report of
//! drift for the notifier, since only the console may read all that is installed.
#![expect(clippy::disallowed_methods, reason = "an answer is kept for a time")]

use std::sync::Arc;
use std::time::Duration;

use bko_api::need::{OWNER, PLATFORM_ADMIN, PLATFORM_VIEWER};
use bko_api::{
    Call, Endpoint, Folder, Host, Operation, Outcome, Part, Problem, Reason, Recovery, RecoveryFile, Running,
};
use bko_backup_cluster::{BucketForm, RECOVERY_FILE, Status, TestedBucket, recovery_text, writer_id};
use bko_base::network::Networks;
use bko_engine::cli::exit::Code;
use bko_engine::cluster::{Cluster, Limits};
use bko_engine::inspect::{Inspection, Request, drift_report, inspect};
use bko_runtime::requests::Requests;
use bko_runtime::server::Server;
use futures::future::BoxFuture;
use include_dir::include_dir;
use serde::Deserialize;
use tokio::runtime::Handle;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// The installation's part of the API.
pub(crate) const API: Part = Part { family: "installation", endpoints, pages: std::slice::from_ref(&PAGES), start };

static PAGES: Folder = ("src/console/pages", include_dir!("$CARGO_MANIFEST_DIR/src/console/pages"));

const KEPT: Duration = Duration::from_secs(30);
const FAILURE_KEPT: Duration = Duration::from_secs(5);
const TIMEOUT: Duration = Duration::from_secs(60);
const CONCURRENCY: usize = 8;
const DRIFT_INTERVAL: Duration = Duration::from_secs(300);

#[derive(Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
struct Settings {
    /// Of the record.
    namespace: String,
    /// The cluster's own addresses, which may be public.
    #[serde(default)]
    closed_networks: Vec<String>,
    /// The namespace and the name of the ConfigMap in which drift is reported, if there is a notifier.
    drift_report: Option<(String, String)>,
}

struct Inspector {
    server: Server,
    namespace: String,
    /// What the test of a bucket may not reach, beside the private networks.
    closed: Networks,
    /// The last answer, and until when it is given. It is locked while the next one is made.
    kept: Arc<Mutex<Option<(Instant, Answer)>>>,
}

type Answer = Outcome<Arc<Inspection>>;

fn start(host: Host<'_>) -> anyhow::Result<Running> {
    let Settings { namespace, closed_networks, drift_report: place } = Settings::deserialize(host.settings)?;
    anyhow::ensure!(bko_base::dns::is_label(&namespace), "namespace: expected the name of a namespace");
    let metrics = super::metrics::export(host.server.client.clone(), namespace.clone(), host.registry);
    let closed = closed_networks.join(",").parse()?;
    let inspector = Arc::new(Inspector { server: host.server.clone(), namespace, closed, kept: Arc::default() });
    let drift = Arc::clone(&inspector).report_drift(place);
    let work = Box::pin(async move {
        futures::join!(metrics, drift);
    });
    Ok(Running { work, state: inspector.clone(), recovery: Some(inspector), ..Running::new(()) })
}

const GET_INSTALLATION: Operation<(), (), Arc<Inspection>> =
    Operation::get("/api/installation", "getInstallation", PLATFORM_VIEWER)
        .summary("Shows components, revisions, drift, certificates and findings. An answer is kept for 30 seconds.");
const GET_CLUSTER_BACKUPS: Operation<(), (), Status> =
    Operation::get("/api/cluster/backups", "getClusterBackups", PLATFORM_ADMIN)
        .summary("Shows the last backups, and the archives.");
const TEST_BACKUP_LOCATION: Operation<(), BucketForm, TestedBucket> =
    Operation::post("/api/cluster/backups/location/test", "testBackupLocation", OWNER)
        .summary("Tests a bucket with a public address, and gives the command that moves the backups there.")
        .audited_as("Test a backup location");

fn endpoints() -> Vec<Endpoint> {
    vec![
        GET_INSTALLATION.serve(installation),
        GET_CLUSTER_BACKUPS.serve(backups),
        TEST_BACKUP_LOCATION.serve(test_bucket),
    ]
}

async fn test_bucket(call: Call, form: BucketForm) -> Outcome<TestedBucket> {
    let inspector = call.state::<Inspector>()?;
    let own = tokio::time::timeout(TIMEOUT, writer_id(&inspector.server.client)).await.ok().flatten();
    form.test(own.as_deref(), inspector.closed.clone()).await
}

impl Recovery for Inspector {
    fn file(&self) -> BoxFuture<'_, Outcome<RecoveryFile>> {
        Box::pin(async move {
            let text = in_time(recovery_text(&self.server.client, &self.namespace)).await?.ok_or_else(|| {
                Problem::new(Reason::NotFound, "this installation has no recovery file")
                    .hint("it has one once it has a backup location, unless `backup.recipients` names your own keys")
            })?;
            Ok(RecoveryFile::new(RECOVERY_FILE, text))
        })
    }
}

/// Waits for a reading from the API server.
async fn in_time<T>(read: impl Future<Output = anyhow::Result<T>>) -> Outcome<T> {
    let read = tokio::time::timeout(TIMEOUT, read).await;
    let read = read.map_err(|_| Problem::new(Reason::Unavailable, "the API server does not answer"))?;
    read.map_err(|error| Problem::new(Reason::Unavailable, format!("{error:#}")))
}

async fn backups(call: Call) -> Outcome<Status> {
    let inspector = call.state::<Inspector>()?;
    in_time(bko_backup_cluster::status(&inspector.server.client, &inspector.namespace)).await
}

async fn installation(call: Call) -> Answer {
    let inspector = call.state::<Inspector>()?;
    let mut kept = Arc::clone(&inspector.kept).lock_owned().await;
    if let Some((_, answer)) = kept.as_ref().filter(|(until, _)| Instant::now() < *until) {
        return answer.clone();
    }
    // On a thread of its own, rendering delays no other request, and the work outlives a viewer who leaves.
    let work = tokio::task::spawn_blocking(move || {
        let answer = Handle::current().block_on(Box::pin(inspector.look()));
        *kept = Some((Instant::now() + if answer.is_ok() { KEPT } else { FAILURE_KEPT }, answer.clone()));
        answer
    });
    work.await.map_err(|_| Problem::new(Reason::Failed, "inspecting the installation was interrupted"))?
}

impl Inspector {
    /// The cluster for one inspection, which must end within [`TIMEOUT`].
    fn cluster(&self) -> Cluster {
        let Server { client, shutdown, .. } = &self.server;
        let limits = Limits { concurrency: CONCURRENCY, deadline: Instant::now() + TIMEOUT };
        let cluster = Cluster::new(client.clone(), limits, shutdown.closing.clone(), Arc::new(drop));
        cluster.with_families(crate::PLATFORM.families())
    }

    /// Keeps the report of drift current, until it is dropped.
    async fn report_drift(self: Arc<Self>, place: Option<(String, String)>) {
        let Some(place) = place else { return };
        loop {
            if let Err(error) = Arc::clone(&self).publish_drift(&place).await {
                tracing::warn!(error = format!("{error:#}"), "cannot check for drift, trying again later");
            }
            tokio::time::sleep(DRIFT_INTERVAL).await;
        }
    }

    async fn publish_drift(self: Arc<Self>, place: &(String, String)) -> anyhow::Result<()> {
        let requests = Requests::new(self.server.client.clone(), "bko-console");
        // On a thread of its own, comparing and rendering delay no request.
        let compare = move || {
            let cluster = self.cluster();
            let report = Box::pin(drift_report(&cluster, &crate::PLATFORM, &self.namespace));
            Handle::current().block_on(self.server.shutdown.closing.run_until_cancelled(report))
        };
        let report = tokio::task::spawn_blocking(compare).await?.unwrap_or(Ok(None));
        match report.map_err(|failure| anyhow::anyhow!(failure.into_problem().error))? {
            Some(objects) => bko_api_server::publish_list(&requests, place, bko_core::drift::KEY, &objects).await,
            None => Ok(()),
        }
    }

    async fn look(&self) -> Answer {
        let (Server { clock, shutdown, .. }, cluster) = (&self.server, self.cluster());
        let (platform, writers) = (&crate::PLATFORM, [bko_apps::APPS.family.name]);
        let request = Request { platform, namespace: &self.namespace, writers: &writers, now: clock.now() };
        let looked = shutdown.closing.run_until_cancelled(inspect(&cluster, request)).await;
        let looked = looked.ok_or_else(|| Problem::new(Reason::Unavailable, "the console is shutting down"))?;
        looked.map(Arc::new).map_err(|failure| {
            let reason = if failure.code == Code::Refused { Reason::NotFound } else { Reason::Unavailable };
            Problem { reason, ..failure.into_problem() }
        })
    }
}
