//! What the log store gets beside the output of an app's processes. Users' drains get none of it.
//!
//! | | |
//! |---|---|
//! | this file | the sources that all projects share, and the log of an add-on's server |
//! | `exits` | crashes, evictions and cron runs, from the status of pods |
//! | `releases` | the start and the result of each release, from one watch of the whole cluster |
//! | `stops` | that an app was stopped for the disk and has started again, from the watch of all Apps |
//! | `edge`, `router` | failed and slow requests, from one stream for each pod of the edge |
//!
//! Each source stores what it has sent as a [`Position`], so that a restart repeats no line. Its keys have a `/`,
//! which the UID of a pod has not. IO: the API server.

mod edge;
mod exits;
mod releases;
mod router;
mod stops;

use std::sync::Arc;
use std::time::Duration;

use bko_apps_core::log_lines::addons::{self, PasswordMask};
use bko_apps_core::project;
use bko_runtime::requests::Requests;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::Client;

use self::edge::EdgeLog;
use self::releases::Releases;
use self::stops::Stops;
use crate::position::{Mark, Origin, Position, Positions};
use crate::reader::{Drain, Reader};

const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// The sources that all projects share during one term as leader.
pub(crate) struct Sources {
    client: Client,
    requests: Requests,
    releases: Releases,
    pub(crate) stops: Stops,
    /// None if apps are not behind the platform's own edge.
    edge: Option<EdgeLog>,
}

impl Sources {
    pub(crate) fn new(client: Client, has_edge: bool) -> Arc<Self> {
        let requests = Requests::new(client.clone(), project::FORWARDER);
        Arc::new(Self {
            client,
            requests,
            releases: Releases::new(),
            stops: Stops::default(),
            edge: has_edge.then(EdgeLog::new),
        })
    }

    /// Reads the shared sources for as long as it is polled.
    pub(crate) async fn run(&self) {
        let edge = async {
            if let Some(edge) = &self.edge {
                edge.run(&self.client).await;
            }
        };
        tokio::join!(self.releases.run(&self.client), edge);
    }

    /// The mask for the log of an add-on's server. No line is read until its passwords are known.
    async fn mask(&self, pod: &Pod) -> Option<PasswordMask> {
        addons::name(pod)?;
        let (api, mut secrets) = (self.requests.of::<Secret>(pod.metadata.namespace.as_deref()), Vec::new());
        for name in addons::secrets(pod) {
            loop {
                match api.get::<Secret>(&name).await {
                    Ok(secret) => break secrets.extend(secret),
                    Err(error) => tracing::warn!(%error, "cannot read the Secret of an add-on, trying again"),
                }
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
        }
        Some(PasswordMask::new(&secrets))
    }
}

/// Whether a stored position is that of a source here, and not that of a pod's log.
pub(crate) fn owns(key: &str) -> bool {
    key.contains('/')
}

/// Sends the lines of a project that belong to none of its pods.
pub(crate) async fn follow_project(drain: &Drain, stored: &Positions) {
    let Some(sources) = &drain.story else { return };
    exits::forget_deleted_pods(drain, stored);
    let requests = async {
        if let Some(edge) = &sources.edge {
            router::follow(drain, edge, stored).await;
        }
    };
    tokio::join!(sources.releases.follow(drain, stored), sources.stops.follow(drain, stored), requests);
}

/// Sends the log of one pod and the lines about it, until the pod is gone. Returns the pod's UID.
pub(crate) fn follow_pod(
    drain: &Arc<Drain>,
    uid: Arc<str>,
    position: Position,
    stored: &Positions,
) -> impl Future<Output = Arc<str>> + use<> {
    let (drain, origin, step) = (drain.clone(), position.origin.clone(), exits::stored_step(stored, &uid));
    let (pod, reader) = (drain.pod(&origin.pod, &uid), Reader::new(drain.clone(), uid.clone(), position));
    async move {
        let (Some(sources), Some(pod)) = (&drain.story, pod) else { return reader.run().await };
        let log = async { reader.with_mask(sources.mask(&pod).await).run().await };
        tokio::join!(log, exits::follow(&drain, &sources.requests, pod.clone(), &origin, step)).0
    }
}

/// The position of a source that counts what it has sent. `is_done` makes the ledger store it at once.
fn counted(origin: &Arc<Origin>, time: Timestamp, count: u64) -> Option<Position> {
    Some(Position { origin: origin.clone(), mark: Some(Mark { time, count }), is_done: true, ..Position::default() })
}

/// The origin of lines that come from none of the project's pods.
fn origin_of(process: &str) -> Arc<Origin> {
    Arc::new(Origin { pod: process.into(), process: process.into(), instance: process.into() })
}
