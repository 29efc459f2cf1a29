//! The installation in the console's API. It needs the engine and all families, so it is joined here.
//!
//! IO: an inspection, made when somebody asks, once for all who ask within [`KEPT`].
#![expect(clippy::disallowed_methods, reason = "an answer is kept for a time")]

use std::sync::Arc;
use std::time::Duration;

use bko_api::need::{PLATFORM_ADMIN, PLATFORM_VIEWER};
use bko_api::{Call, Endpoint, Folder, Host, Operation, Outcome, Part, Problem, Reason, Running};
use bko_backup_cluster::Status;
use bko_engine::cli::exit::Code;
use bko_engine::cluster::{Cluster, Limits};
use bko_engine::inspect::{Inspection, Request, inspect};
use bko_runtime::server::Server;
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

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Settings {
    /// Of the record.
    namespace: String,
}

struct Inspector {
    server: Server,
    namespace: String,
    /// The last answer, and until when it is given. It is locked while the next one is made.
    kept: Arc<Mutex<Option<(Instant, Answer)>>>,
}

type Answer = Outcome<Arc<Inspection>>;

fn start(host: Host<'_>) -> anyhow::Result<Running> {
    let Settings { namespace } = Settings::deserialize(host.settings)?;
    anyhow::ensure!(bko_base::dns::is_label(&namespace), "namespace: expected the name of a namespace");
    let work = Box::pin(super::metrics::export(host.server.client.clone(), namespace.clone(), host.registry));
    Ok(Running { work, ..Running::new(Inspector { server: host.server.clone(), namespace, kept: Arc::default() }) })
}

const GET_INSTALLATION: Operation<(), (), Arc<Inspection>> =
    Operation::get("/api/installation", "getInstallation", PLATFORM_VIEWER)
        .summary("Shows components, revisions, drift, certificates and findings. An answer is kept for 30 seconds.");
const GET_CLUSTER_BACKUPS: Operation<(), (), Status> =
    Operation::get("/api/cluster/backups", "getClusterBackups", PLATFORM_ADMIN)
        .summary("Shows the last backups, and the archives.");

fn endpoints() -> Vec<Endpoint> {
    vec![GET_INSTALLATION.serve(installation), GET_CLUSTER_BACKUPS.serve(backups)]
}

async fn backups(call: Call) -> Outcome<Status> {
    let inspector = call.state::<Inspector>()?;
    let read =
        tokio::time::timeout(TIMEOUT, bko_backup_cluster::status(&inspector.server.client, &inspector.namespace));
    let read = read.await.map_err(|_| Problem::new(Reason::Unavailable, "the API server does not answer"))?;
    read.map_err(|error| Problem::new(Reason::Unavailable, format!("{error:#}")))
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
    async fn look(&self) -> Answer {
        let Server { client, clock, shutdown, .. } = &self.server;
        let limits = Limits { concurrency: CONCURRENCY, deadline: Instant::now() + TIMEOUT };
        let cluster = Cluster::new(client.clone(), limits, shutdown.closing.clone(), Arc::new(drop));
        let (platform, writers) = (&crate::PLATFORM, [bko_apps::APPS.family.name]);
        let cluster = cluster.with_families(platform.families());
        let request = Request { platform, namespace: &self.namespace, writers: &writers, now: clock.now() };
        let looked = shutdown.closing.run_until_cancelled(inspect(&cluster, request)).await;
        let looked = looked.ok_or_else(|| Problem::new(Reason::Unavailable, "the console is shutting down"))?;
        looked.map(Arc::new).map_err(|failure| {
            let reason = if failure.code == Code::Refused { Reason::NotFound } else { Reason::Unavailable };
            Problem { reason, ..failure.into_problem() }
        })
    }
}
