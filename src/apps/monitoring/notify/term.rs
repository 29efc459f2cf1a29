//! The notifier's loops while this process is the one that notifies. IO: watches, the ledger, and what the clients do.
//!
//! Each look reads only caches, so a platform without news makes no request for it.
#![expect(clippy::disallowed_methods, reason = "shell: heartbeats run on the monotonic clock")]

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bko_apps_core::config::NAMESPACE;
use bko_base::clock::Clock;
use bko_base::printable;
use bko_runtime::lock;
use bko_runtime::requests::Requests;
use bko_runtime::server::Server;
use bko_runtime::watches::{self, Cache, Signal, Source, Watch};
use futures::StreamExt as _;
use jiff::SignedDuration;
use k8s_openapi::api::core::v1::Secret;
use tokio::time::{Instant, sleep};
use tokio_util::task::TaskTracker;

use crate::delivery::{Delivery, deliver};
use crate::freshness::{self, Watches};
use crate::ledger::{Attempt, Ledger, Tested};
use crate::receiver::Receiver;
use crate::settings::Settings;
use crate::sight::Patience;
use crate::store::{NAME, Receivers, Store};
use crate::tokens::{self, TokenExpiry};
use crate::world::{View, World};
use crate::{apps, heartbeat, kubelets};

/// The time between two looks. A receiver gets one message in each, which is what Slack allows.
const TICK: Duration = Duration::from_secs(1);
/// The pause after a write that has failed.
pub(crate) const PAUSE: Duration = Duration::from_secs(5);

/// The deliveries that are under way.
#[derive(Clone, Default)]
pub(crate) struct Attempts {
    pub(crate) tasks: TaskTracker,
    /// Their receivers.
    busy: Arc<Mutex<BTreeSet<String>>>,
}

/// Runs until it is dropped. `is_renewed` says whether the Lease of this process is still being renewed.
pub(crate) async fn run(
    attempts: &Attempts,
    server: &Server,
    is_renewed: &(dyn Fn() -> bool + Sync),
    tokens: &TokenExpiry,
) {
    let (requests, state) = (Requests::new(server.client.clone(), NAME), Mutex::<Watches>::default());
    let (store, receivers) = (Store::new(&requests), Cache::new(Source { name: Some(NAME), ..Source::of::<Secret>() }));
    let term = Term { attempts, server, is_renewed, tokens, requests, receivers, store, verdict: Mutex::default() };
    let own = vec![term.receivers.watch(&server.client, Some(NAMESPACE)), term.store.watch(&server.client)];
    futures::join!(follow(own, &state, &server.clock), term.flush(), async {
        until(|| lock(&state).is_filled).await;
        term.run().await;
    });
}

pub(crate) async fn follow(all: Vec<Watch>, state: &Mutex<Watches>, clock: &Clock) {
    let mut watch = watches::merge(all);
    while let Some(signal) = watch.next().await {
        match signal {
            Signal::Filled => lock(state).is_filled = true,
            Signal::Forbidden => {
                tracing::error!(
                    "the controller is missing permissions for notifications; `bko-install cluster init` restores them"
                );
                lock(state).forbidden_at = Some(clock.now());
            }
        }
    }
}

pub(crate) async fn until(holds: impl Fn() -> bool) {
    while !holds() {
        sleep(TICK).await;
    }
}

struct Term<'a> {
    attempts: &'a Attempts,
    server: &'a Server,
    is_renewed: &'a (dyn Fn() -> bool + Sync),
    tokens: &'a TokenExpiry,
    requests: Requests,
    receivers: Cache<Receivers>,
    store: Store,
    /// The time of the last look, and the reason that it found to withhold the heartbeat.
    verdict: Mutex<Option<(Instant, Option<String>)>>,
}

impl Term<'_> {
    fn receivers(&self) -> Arc<Receivers> {
        self.receivers.get(NAMESPACE, NAME).unwrap_or_default()
    }

    /// The settings, while there is a receiver or a heartbeat.
    fn wanted(&self) -> Option<Settings> {
        self.store.cached().settings.clone().filter(|_| !self.receivers().names().is_empty())
    }

    async fn run(&self) {
        loop {
            let Some(settings) = self.wanted() else {
                if self.receivers().names().is_empty() {
                    self.store.change(|ledger| *ledger = Ledger::default()).await;
                }
                sleep(TICK).await;
                continue;
            };
            tokio::select! {
                () = until(|| self.wanted().as_ref() != Some(&settings)) => {}
                () = self.serve(&settings) => {}
            }
        }
    }

    async fn flush(&self) {
        loop {
            sleep(PAUSE).await;
            // Otherwise the stored ledger may belong to another process by now.
            if (self.is_renewed)() {
                self.store.flush().await;
            }
        }
    }

    async fn serve(&self, settings: &Settings) {
        let clock = &self.server.clock;
        let (world, state) = (World::new(clock.now()), Mutex::<Watches>::default());
        let measure = async {
            until(|| lock(&state).is_filled).await;
            loop {
                let measured = kubelets::measure(&self.requests, &world.nodes.all(), settings).await;
                *lock(&world.measured) = Some(measured);
                sleep(Duration::from_secs(settings.disk_seconds).max(TICK)).await;
            }
        };
        let check_tokens = async {
            until(|| lock(&state).is_filled).await;
            loop {
                let sights = tokens::check(&self.requests, &world.apps.all(), self.tokens, clock.now()).await;
                *lock(&world.tokens) = Some(sights);
                sleep(tokens::INTERVAL).await;
            }
        };
        let read_certificates = async {
            until(|| lock(&state).is_filled).await;
            world.expiry.read_certificates(&world.nodes).await;
        };
        let report = async {
            let mut patience = Patience::default();
            loop {
                let watches = *lock(&state);
                self.look(settings, &world, watches, &mut patience).await;
                sleep(TICK).await;
            }
        };
        tokio::select! {
            () = follow(world.watches(&self.server.client, settings), &state, clock) => {}
            () = measure => {}
            () = check_tokens => {}
            () = read_certificates => {}
            () = report => {}
            () = self.send_heartbeats() => {}
        }
    }

    async fn look(&self, settings: &Settings, world: &World, watches: Watches, patience: &mut Patience) {
        let (before, is_saved) = self.store.current().await;
        let (now, receivers, is_renewed) = (self.server.clock.now(), self.receivers(), (self.is_renewed)());
        let View { mut sights, unseen } =
            if is_renewed && watches.is_filled { world.view(settings, now) } else { world.view_without_statuses() };
        sights.insert("controller".into(), freshness::judge(is_renewed && is_saved, watches, world.since, now));
        let obstacle = heartbeat::obstacle(&sights, &before);
        if watches.is_filled || obstacle.is_some() {
            *lock(&self.verdict) = Some((Instant::now(), obstacle));
        }
        let upgrades = world.upgrades(settings);
        upgrades.apply_to(&mut sights, now);
        let mut notices = upgrades.notices();
        notices.extend(world.apps.all().iter().filter_map(|app| apps::update_result(app)));
        let delay = SignedDuration::from_secs(settings.delay_seconds.into());
        patience.settle(&mut sights, |key| before.open.contains_key(key), delay, now);

        let unmeasured = lock(&world.measured).as_ref().map(|measured| measured.error.clone());
        let names = BTreeSet::from_iter(receivers.all.keys().cloned());
        let idle = &names - &*lock(&self.attempts.busy);
        let change = |ledger: &mut Ledger| {
            ledger.address(&names);
            ledger.heartbeats.retain(|name, _| receivers.heartbeats.contains_key(name));
            ledger.announce(&notices, now);
            ledger.observe(&sights, |key| unseen.iter().any(|prefix| key.starts_with(*prefix)), now);
            if let Some(error) = &unmeasured {
                ledger.unmeasured.clone_from(error);
            }
            let now = self.server.clock.now();
            Vec::from_iter(idle.iter().filter_map(|name| ledger.claim(name, receivers.tests.get(name), now)))
        };
        for attempt in self.store.change(change).await {
            if let Some(receiver) = receivers.all.get(&attempt.receiver) {
                self.start(attempt, receiver.clone(), settings.installation.clone());
            }
        }
    }

    fn start(&self, attempt: Attempt, receiver: Result<Receiver, String>, installation: String) {
        let (busy, store, clock) = (self.attempts.busy.clone(), self.store.clone(), self.server.clock.clone());
        lock(&busy).insert(attempt.receiver.clone());
        self.attempts.tasks.spawn(async move {
            let outcome = match receiver {
                Ok(receiver) => deliver(&receiver, &attempt, &installation).await,
                Err(error) => Err(error),
            };
            note(&store, &clock, &attempt, outcome.map_err(|error| printable::line(&error, 300))).await;
            lock(&busy).remove(&attempt.receiver);
        });
    }

    /// The ledger gets only changes of a heartbeat's state, so a healthy platform writes nothing.
    async fn send_heartbeats(&self) {
        let mut sent_at = BTreeMap::<String, Instant>::new();
        loop {
            sleep(TICK).await;
            let Some((looked_at, obstacle)) = lock(&self.verdict).clone() else { continue };
            let is_late = looked_at.elapsed() > heartbeat::INTERVAL;
            let withheld = obstacle.or_else(|| is_late.then(|| "The check for problems is overdue".to_owned()));
            let receivers = self.receivers();
            sent_at.retain(|name, _| receivers.heartbeats.contains_key(name));
            for (name, monitor) in &receivers.heartbeats {
                let answered = self.store.current().await.0.heartbeats.remove(name).and_then(|state| state.tested);
                let test =
                    receivers.tests.get(name).filter(|test| answered.as_ref().is_none_or(|it| it.request != **test));
                let is_due = sent_at.get(name).is_none_or(|time| time.elapsed() >= heartbeat::INTERVAL);
                let mut outcome = None;
                if test.is_some() || (is_due && withheld.is_none()) {
                    sent_at.insert(name.clone(), Instant::now());
                    outcome = Some(heartbeat::send(monitor).await.map_err(|error| printable::line(&error, 300)));
                }
                let change = |ledger: &mut Ledger| {
                    let state = ledger.heartbeats.entry(name.clone()).or_default();
                    state.withheld.clone_from(&withheld);
                    if let Some(outcome) = &outcome {
                        state.error = outcome.clone().err();
                    }
                    if let Some(request) = test {
                        state.tested = Some(Tested { request: request.clone(), error: state.error.clone() });
                    }
                };
                self.store.change(change).await;
            }
        }
    }
}

async fn note(store: &Store, clock: &Clock, attempt: &Attempt, outcome: Result<Delivery, String>) {
    let (receiver, title) = (attempt.receiver.as_str(), attempt.message.title.as_str());
    let error = outcome.as_ref().err().map(String::as_str);
    match outcome {
        Ok(Delivery::Whole) => tracing::info!(receiver, title, "delivered a notification"),
        Ok(Delivery::SetAside) => tracing::warn!(receiver, title, "skipped a rejected notification"),
        Err(_) => tracing::warn!(receiver, title, error, "cannot deliver a notification"),
    }
    let change = |ledger: &mut Ledger| {
        ledger.finish(attempt, error, clock.now());
        if let (Ok(Delivery::SetAside), Some(progress)) = (&outcome, ledger.receivers.get_mut(receiver)) {
            progress.refused = Some(attempt.message.clone());
        }
    };
    store.write(change).await;
}
