//! The waking check: finds the app of a host, and holds a request while that app sleeps. IO: that of its gates.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use bko_runtime::requests::Collection;
use k8s_openapi::api::networking::v1::Ingress;
use kube::ResourceExt as _;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::gate::Gate;
use crate::metrics::Metrics;
use crate::route::Route;

/// The longest that one check takes. Traefik gives up after 30 seconds, so it chains several.
const HOLD: Duration = Duration::from_secs(20);
/// How long the watch may take to report a host that Traefik already has.
const CATCH_UP: Duration = Duration::from_secs(5);

/// How a check ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// The app has an instance.
    Passed,
    /// It wakes, and the browser is to be shown a page.
    Page,
    /// It is still waking.
    Late,
    /// It sleeps as far as is known, and the API server fails.
    Unreachable,
    /// Too many requests wait for it.
    Crowded,
    /// No app has the host.
    Unknown,
}

impl Outcome {
    /// As a metric's label has it.
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Passed => "passed",
            Self::Page => "page",
            Self::Late => "late",
            Self::Unreachable => "unreachable",
            Self::Crowded => "crowded",
            Self::Unknown => "unknown",
        }
    }
}

pub(crate) struct Waker {
    ingresses: Collection,
    metrics: Metrics,
    index: watch::Sender<Index>,
}

#[derive(Default)]
struct Index {
    /// By the name of the Ingress.
    gates: HashMap<String, Arc<Gate>>,
    /// By host and that name: two Ingresses have a host for a moment while it moves.
    hosts: BTreeMap<(String, String), Arc<Gate>>,
}

impl Index {
    fn gate(&self, host: &str) -> Option<Arc<Gate>> {
        let ((found, _), gate) = self.hosts.range((host.to_owned(), String::new())..).next()?;
        (found == host).then(|| Arc::clone(gate))
    }
}

impl Waker {
    pub(crate) fn new(ingresses: Collection, metrics: Metrics) -> Self {
        Self { ingresses, metrics, index: watch::Sender::new(Index::default()) }
    }

    /// Takes a change from the watch.
    pub(crate) fn observe(&self, old: Option<&Ingress>, new: Option<&Ingress>) {
        let Some(name) = new.or(old).map(|ingress| ingress.name_any()) else { return };
        let [before, route] = [old, new].map(|ingress| ingress.map(Route::of).unwrap_or_default());
        self.index.send_modify(|index| {
            let make = || Arc::new(Gate::new(name.clone(), self.ingresses.clone(), self.metrics.wakes.clone()));
            let gate = index.gates.remove(&name).unwrap_or_else(make);
            for host in before.hosts {
                index.hosts.remove(&(host, name.clone()));
            }
            index.hosts.extend(route.hosts.iter().map(|host| ((host.clone(), name.clone()), Arc::clone(&gate))));
            gate.observe(route);
            index.gates.extend(new.map(|_| (name, gate)));
        });
    }

    /// Wakes the app of a host, and waits for it at most for [`HOLD`].
    pub(crate) async fn check(&self, host: &str, can_reload: bool) -> Outcome {
        let Ok(Some(own)) = timeout(CATCH_UP, self.find(host)).await else { return Outcome::Unknown };
        // A site waits at the gate of its app.
        let parent = own.parent().and_then(|name| self.index.borrow().gates.get(&name).cloned());
        let (is_site, gate) = (parent.is_some(), parent.unwrap_or(own));
        let Ok(_place) = gate.room.try_acquire() else { return Outcome::Crowded };
        let (_held, mut has_failed) = (self.metrics.hold(), false);
        let hold = async {
            let mut look = gate.look().await;
            loop {
                match &*look.route {
                    route if !is_site && !route.hosts.iter().any(|own| own == host) => return Outcome::Unknown,
                    route if !route.holds() => return Outcome::Passed,
                    route if route.shows_page && can_reload => return Outcome::Page,
                    _ => has_failed = look.has_failed,
                }
                look = gate.look_again(&look).await;
            }
        };
        let ended = timeout(HOLD, hold).await;
        ended.unwrap_or(if has_failed { Outcome::Unreachable } else { Outcome::Late })
    }

    async fn find(&self, host: &str) -> Option<Arc<Gate>> {
        let mut index = self.index.subscribe();
        let found = index.wait_for(|index| index.gate(host).is_some()).await;
        found.ok()?.gate(host)
    }
}
