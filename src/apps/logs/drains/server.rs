//! The forwarder while this process leads: one task for each drain. IO: the API server.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bko_apps_core::api::LogDrain;
use bko_apps_core::config::NAMESPACE;
use bko_apps_core::project::FORWARDER;
use bko_base::network::is_network;
use bko_runtime::requests::{Error, Requests};
use bko_runtime::watches::{Cache, Signal, Source};
use futures::{FutureExt as _, StreamExt as _};
use kube::ResourceExt as _;
use serde::Deserialize;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::{AbortOnDropHandle, TaskTracker};

use crate::absence::Absence;
use crate::drain::Forwarder;
use crate::target::MOST_DRAINS;

/// How long drains may take to store their positions at the end.
const LAST_WRITES: Duration = Duration::from_secs(10);
const NETWORKS_AGE: Duration = Duration::from_secs(300);

/// Forwards whenever the server leads, until its shutdown. The Lease goes back only once the positions are stored.
pub(crate) async fn run(mut forwarder: Forwarder) {
    let (requests, server) = (forwarder.requests(), &forwarder.server);
    let absence = server.shutdown.leaving.run_until_cancelled(Absence::read(&requests, &server.clock)).await;
    // Without an election, a Lease says nothing of who ran.
    forwarder.absence = absence.flatten().filter(|_| server.candidate.is_some());
    let (server, tasks, stored) = (&forwarder.server, TaskTracker::new(), CancellationToken::new());
    let end = async {
        server.shutdown.leaving.cancelled().await;
        tasks.close();
        let _ = timeout(LAST_WRITES, tasks.wait()).await;
        stored.cancel();
    };
    tokio::join!(server.lead(NAMESPACE, FORWARDER, &stored, || term(&forwarder, &tasks).boxed()), end);
}

async fn term(forwarder: &Forwarder, tasks: &TaskTracker) {
    // No drain starts before the guard knows the cluster.
    learn_networks(forwarder).await;
    let (drains, changed) = (Cache::<LogDrain>::new(Source::of::<LogDrain>()), Arc::new(Notify::new()));
    drains.subscribe(&changed, |changed, _, _| changed.notify_one());
    let watch = drains.watch(&forwarder.server.client, None).for_each(async |signal| {
        if signal == Signal::Forbidden {
            tracing::error!(
                "the forwarder is missing permissions in the cluster; `bko-install cluster init` restores its roles"
            );
        }
    });
    let supervise = async {
        let mut running = BTreeMap::new();
        loop {
            changed.notified().await;
            running = supervise(forwarder, tasks, drains.all(), running);
        }
    };
    let relearn = async {
        loop {
            sleep(NETWORKS_AGE).await;
            learn_networks(forwarder).await;
        }
    };
    tracing::info!("forwarder starts");
    tokio::join!(watch, supervise, relearn, crate::store::feeds::run(forwarder, tasks));
}

/// The task of a drain. It ends with the value.
struct Running {
    /// UID, generation, and whether its project has too many.
    version: (Option<String>, Option<i64>, bool),
    stop: CancellationToken,
    task: AbortOnDropHandle<()>,
}

/// By namespace and name.
type Tasks = BTreeMap<(Option<String>, String), Running>;

fn supervise(forwarder: &Forwarder, tasks: &TaskTracker, mut drains: Vec<Arc<LogDrain>>, mut old: Tasks) -> Tasks {
    drains.sort_by_cached_key(|drain| (drain.namespace(), drain.creation_timestamp()));
    let projects = drains.chunk_by(|a, b| a.metadata.namespace == b.metadata.namespace);
    let mut new = Tasks::new();
    for (at, drain) in projects.flat_map(|drains| drains.iter().enumerate()) {
        let (key, is_excess) = ((drain.namespace(), drain.name_any()), at >= MOST_DRAINS);
        let version = (drain.uid(), drain.metadata.generation, is_excess);
        let running = match old.remove(&key) {
            Some(same) if same.version == version => same,
            earlier => {
                let stop = forwarder.server.shutdown.leaving.child_token();
                let (forwarder, drain, stopped) = (forwarder.clone(), drain.clone(), stop.clone());
                let task = tasks.spawn(async move {
                    if let Some(earlier) = earlier {
                        earlier.stop.cancel();
                        let _ = earlier.task.await;
                    }
                    forwarder.serve(&drain, is_excess, &stopped).await;
                });
                Running { version, stop, task: AbortOnDropHandle::new(task) }
            }
        };
        new.insert(key, running);
    }
    new
}

async fn learn_networks(forwarder: &Forwarder) {
    loop {
        match networks(&forwarder.requests().unbounded()).await {
            Ok(networks) => return forwarder.guard.set_cluster(networks.join(",").parse().unwrap_or_default()),
            Err(error) => tracing::warn!(%error, "cannot read the cluster's networks, trying again"),
        }
        sleep(Duration::from_secs(5)).await;
    }
}

/// What a Node or a ServiceCIDR says of addresses.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Addressed {
    spec: Ranges,
    status: Addresses,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Ranges {
    #[serde(alias = "podCIDRs")]
    cidrs: Vec<String>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Addresses {
    addresses: Vec<k8s_openapi::api::core::v1::NodeAddress>,
}

/// The addresses of nodes, and the ranges of pods and Services.
async fn networks(requests: &Requests) -> Result<Vec<String>, Error> {
    let mut all: Vec<Addressed> = requests.get("/api/v1/nodes?resourceVersion=0").await?.items()?;
    match requests.get("/apis/networking.k8s.io/v1/servicecidrs").await {
        // Kubernetes before 1.33 does not serve them.
        Err(error) if error.code() == Some(404) => {}
        answer => all.extend(answer?.items()?),
    }
    let of = |one: Addressed| one.spec.cidrs.into_iter().chain(one.status.addresses.into_iter().map(|it| it.address));
    Ok(all.into_iter().flat_map(of).filter(|text| is_network(text)).collect())
}
