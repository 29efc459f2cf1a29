//! Polls the companion in the daemon's pod, and every gateway. Decides nothing.
#![expect(clippy::disallowed_methods, reason = "shell: looks are dated on the monotonic clock")]

use std::collections::HashMap;
use std::mem::Discriminant;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bko_farm_core::activity::{
    ActiveReason, Activity, Answers, Builds, Daemon, GATEWAY_FOREIGN, GatewayReport, PollHistory, Summary, judge,
};
use bko_farm_core::build::pod::{COMPANION, COMPANION_PORT};
use bko_farm_core::cached::CachedPod;
use bko_farm_core::key::ProjectKey;
use bko_runtime::internal::{AskError, InternalToken, ask};
use bko_runtime::lock;
use futures::future::join_all;
use http::StatusCode;
use kube::Client;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::caches::Caches;
use super::gateways::{Gateways, Listed};
use crate::gateway::streams::{PATH, Streams};

/// How long one answer may take.
const DEADLINE: Duration = Duration::from_secs(3);

/// Where gateways are, and how they are asked.
pub struct ActivitySources {
    /// The operator's namespace.
    pub namespace: String,
    /// Port of the gateways' admin listeners.
    pub port: u16,
    /// The token that authenticates us to them.
    pub token: Option<InternalToken>,
    /// Streams of this very process, when it is a gateway too.
    pub own: Option<Arc<Streams>>,
}

/// Polls the sources, and remembers their answers between polls.
pub struct ActivityPoller {
    view: Arc<Caches>,
    gateways: Arc<Gateways>,
    token: Option<InternalToken>,
    own: Option<Arc<Streams>>,
    began: Instant,
    seen: Mutex<HashMap<String, PolledDaemon>>,
}

/// The observations of one daemon, and the last reason that was logged for it.
struct PolledDaemon {
    observations: PollHistory,
    told: Option<Discriminant<ActiveReason>>,
}

impl ActivityPoller {
    /// Starts to watch which gateways there are.
    pub fn start(
        client: Client,
        view: Arc<Caches>,
        sources: ActivitySources,
        shutdown: CancellationToken,
    ) -> Arc<Self> {
        let ActivitySources { namespace, port, token, own } = sources;
        let began = Instant::now();
        let gateways = Gateways::start(client, &namespace, port, began, shutdown);
        Arc::new(Self { view, gateways, token, own, began, seen: Mutex::default() })
    }

    /// Polls once, and judges the answers together with earlier ones.
    pub async fn look(&self, key: &ProjectKey, max_build: Duration) -> Activity {
        let answers = self.ask(key).await;
        let now = self.now();
        let mut seen = lock(&self.seen);
        seen.retain(|_, seen| seen.observations.counts(now));
        let previous = seen.remove(key.as_str());
        let observations = PollHistory::after(previous.as_ref().map(|seen| &seen.observations), answers, now);
        let verdict = judge(&observations, max_build, now);
        let told = previous.and_then(|seen| seen.told);
        seen.insert(key.to_string(), PolledDaemon { observations, told });
        verdict
    }

    /// Whether a busy daemon is worth logging again, because the reason has changed.
    pub fn is_news(&self, key: &str, why: &ActiveReason) -> bool {
        let mut seen = lock(&self.seen);
        let why = Some(std::mem::discriminant(why));
        seen.get_mut(key).is_none_or(|seen| std::mem::replace(&mut seen.told, why) != why)
    }

    /// Forgets what was seen of a daemon that has gone.
    pub fn forget(&self, key: &str) {
        lock(&self.seen).remove(key);
    }

    /// The clock of all looks.
    pub fn now(&self) -> Duration {
        self.began.elapsed()
    }

    /// The current answers of all sources.
    pub async fn ask(&self, key: &ProjectKey) -> Answers {
        let pod = self.view.pod(key);
        let name = key.daemon();
        let (daemon, gateways) = tokio::join!(ask_companion(pod.as_deref()), self.ask_gateways(&name));
        Answers { daemon, gateways }
    }

    async fn ask_gateways(&self, daemon: &str) -> Option<Vec<GatewayReport>> {
        let listed = self.gateways.list()?;
        let asked = listed.into_iter().map(|listed| self.ask_gateway(listed, daemon));
        let own = self.own.iter().map(|own| GatewayReport {
            name: "here".to_owned(),
            gone: None,
            said: Ok(own.of(daemon)),
            foreign: false,
        });
        Some(own.chain(join_all(asked).await).collect())
    }

    async fn ask_gateway(&self, listed: Listed, daemon: &str) -> GatewayReport {
        let Listed { name, address, gone } = listed;
        let path = format!("{PATH}?daemon={daemon}");
        let said = ask::<HashMap<String, Summary>>(address, &path, self.token.as_ref(), DEADLINE).await;
        let foreign = matches!(&said, Err(AskError::Status(_, StatusCode::NOT_FOUND)));
        let said = said
            .map_err(|error| match foreign {
                true => format!(
                    "the gateway runs a different version; waiting for it for at most {} s",
                    GATEWAY_FOREIGN.as_secs()
                ),
                false => error.to_string(),
            })
            .and_then(|mut all| {
                all.remove(daemon).ok_or_else(|| format!("{address} has no information about {daemon}"))
            });
        GatewayReport { name, gone, said, foreign }
    }
}

/// Where the companion of a daemon that runs can be asked; `None` without one.
pub(crate) fn companion_of(pod: &CachedPod) -> Option<IpAddr> {
    if pod.spec.init_containers.iter().any(|container| container.name == COMPANION) { running(pod) } else { None }
}

async fn ask_companion(pod: Option<&CachedPod>) -> Daemon {
    let Some(pod) = pod.filter(|pod| running(pod).is_some()) else { return Daemon::Absent };
    let Some(ip) = companion_of(pod) else { return Daemon::Unwatched };
    match ask::<Builds>(SocketAddr::new(ip, COMPANION_PORT), "/builds", None, DEADLINE).await {
        Ok(builds) => builds.into(),
        Err(error) => Daemon::Silent(error.to_string()),
    }
}

/// The address of a pod whose daemon runs, ready or not.
fn running(pod: &CachedPod) -> Option<IpAddr> {
    let daemon = pod.status.container_statuses.iter().find(|container| container.name == "buildkitd")?;
    daemon.state.running?;
    pod.status.pod_ip.as_deref()?.parse().ok()
}
