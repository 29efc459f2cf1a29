//! Asks the API server about one app for all of its requests together, and wakes it. IO: reads and patches its Ingress.
//!
//! Traefik may have seen a change that our watch has not, so the cache alone lets no request pass. A request waits for
//! a [`Look`] that began after it came, and shares that with all others that wait.
#![expect(clippy::disallowed_methods, reason = "shell: paces its reads by the clock")]

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bko_apps_core::edge::{SleepState, annotation};
use bko_runtime::reason::Told;
use bko_runtime::requests::{Collection, Error};
use k8s_openapi::api::networking::v1::Ingress;
use prometheus_client::metrics::counter::Counter;
use serde_json::json;
use tokio::sync::{Mutex, Semaphore, watch};
use tokio::time::{Instant, sleep, timeout};

use crate::route::Route;

/// Requests of one app that a replica holds.
pub(crate) const MOST_HELD: usize = 4096;
/// Between the beginnings of two looks on average, so that no visitor decides the load on the API server.
const PACE: Duration = Duration::from_millis(20);
/// So many looks may be ahead of that pace: Traefik chains six checks for one request.
const EARLY_LOOKS: u32 = 5;
/// How long a look tries.
const PATIENCE: Duration = Duration::from_secs(5);
/// The same while the API server is known to fail and the app to run: each check of the chain delays a request by it.
const SHORT_PATIENCE: Duration = Duration::from_millis(300);
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// Between two looks for held requests, in case the watch is broken.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// What one look has found, after the write that a request calls for.
#[derive(Clone, Default)]
pub(crate) struct Look {
    /// Counts the looks of its gate from 1.
    pub(crate) number: u64,
    pub(crate) route: Arc<Route>,
    /// The API server has failed, so the route is only the last that is known.
    pub(crate) has_failed: bool,
    /// How many changes the watch had reported when it began.
    changes: u64,
}

pub(crate) struct Gate {
    name: String,
    ingresses: Collection,
    wakes: Counter,
    /// A permit for each held request.
    pub(crate) room: Semaphore,
    /// How many changes the watch has reported, and the last.
    watched: watch::Sender<(u64, Arc<Route>)>,
    begun: AtomicU64,
    /// Locked during a look. If its request is given up, the next one in line looks.
    turn: Mutex<Turn>,
}

struct Turn {
    last: Look,
    /// When the pace allows the next look.
    due: Instant,
    told: Told,
}

impl Gate {
    pub(crate) fn new(name: String, ingresses: Collection, wakes: Counter) -> Self {
        let turn = Mutex::new(Turn { last: Look::default(), due: Instant::now(), told: Told::default() });
        let (room, watched) = (Semaphore::new(MOST_HELD), watch::Sender::new(Default::default()));
        Self { name, ingresses, wakes, room, watched, begun: AtomicU64::new(0), turn }
    }

    /// Takes a change from the watch.
    pub(crate) fn observe(&self, route: Route) {
        self.watched.send_modify(|watched| *watched = (watched.0 + 1, Arc::new(route)));
    }

    /// For a site, the name of its app's Ingress.
    pub(crate) fn parent(&self) -> Option<String> {
        self.watched.borrow().1.parent.clone()
    }

    /// A look that begins after this call.
    pub(crate) async fn look(&self) -> Look {
        self.look_after(self.begun.load(Ordering::SeqCst)).await
    }

    /// A later look than this one, once the Ingress may have changed.
    pub(crate) async fn look_again(&self, seen: &Look) -> Look {
        let mut watched = self.watched.subscribe();
        let changed = async { watched.wait_for(|(changes, _)| *changes > seen.changes).await.is_ok() };
        let _ = timeout(POLL_INTERVAL, changed).await;
        self.look_after(seen.number).await
    }

    async fn look_after(&self, number: u64) -> Look {
        let mut turn = self.turn.lock().await;
        let Turn { last, due, told } = &mut *turn;
        if last.number <= number {
            let pause = due.saturating_duration_since(Instant::now()).saturating_sub(PACE * EARLY_LOOKS);
            if !pause.is_zero() {
                sleep(pause).await;
            }
            *due = Instant::now().max(*due) + PACE;
            let number = self.begun.fetch_add(1, Ordering::SeqCst) + 1;
            let (changes, watched) = self.watched.borrow().clone();
            let mut route = if changes == last.changes { Arc::clone(&last.route) } else { watched };
            let patience = if last.has_failed && !route.holds() { SHORT_PATIENCE } else { PATIENCE };
            let has_failed = timeout(patience, self.insist(&mut route, told)).await.is_err();
            *last = Look { number, route, has_failed, changes };
        }
        last.clone()
    }

    async fn insist(&self, known: &mut Arc<Route>, told: &mut Told) {
        while let Err(error) = self.wake(known).await {
            if !matches!(error, Error::Overtaken) && told.is_news(&error.to_string()) {
                tracing::warn!(object.name = self.name, %error, "cannot ask whether an app sleeps, trying again");
            }
            sleep(RETRY_PAUSE).await;
        }
        *told = Told::default();
    }

    /// Reads the Ingress, and changes the state of the version that was read.
    async fn wake(&self, known: &mut Arc<Route>) -> Result<(), Error> {
        let ingress = self.ingresses.get::<Ingress>(&self.name).await?.unwrap_or_default();
        *known = Arc::new(Route::of(&ingress));
        let Some(next) = known.woken() else { return Ok(()) };
        let fields = json!({"metadata": {"annotations": {annotation::SLEEP: next.as_str()}}});
        self.ingresses.patch(&ingress.metadata, None, fields).await?;
        if next == SleepState::Waking {
            tracing::info!(object.name = self.name, "a request wakes an app");
            self.wakes.inc();
        }
        Ok(())
    }
}
