//! What everything in one history shares: the modelled API server, the faults of this world, and the builds that
//! clients run.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bko_simulation::{Call, Cluster, Event, Kind, Model, ModelRefusal, NOT_FOUND, Weather, ms, pick, text, wall};
use jiff::Timestamp;
use serde_json::Value;
use tokio::sync::Notify;

use crate::farm::builds::Builds;
use crate::farm::check::discards::Ledger;
use crate::farm::replica::FEW_INFLIGHT;
use crate::farm::storage::{self, Driver, Growth};
use crate::farm::theme::Theme;

/// Who StatefulSet controller, kubelet and garbage collector are.
pub(crate) const CLUSTER: &str = "cluster";

pub(crate) struct World {
    state: Mutex<State>,
    /// Wakes when daemons may be concerned.
    pub(crate) cluster: Notify,
    pub(crate) theme: Theme,
    pub(crate) temper: Temper,
}

/// What only one may touch at a time.
#[derive(Default)]
pub(crate) struct State {
    pub(crate) model: Model,
    pub(crate) builds: Builds,
    pub(crate) max_build: Duration,
    pub(crate) driver: Driver,
    pub(crate) ledger: Ledger,
    /// How long pods take to start, if a plot says so.
    pub(crate) start_ms: Option<u64>,
    /// Whether faults happen.
    pub(crate) stormy: bool,
    /// Writes of servers that changed something, leases aside.
    pub(crate) writes: u64,
    /// Daemons whose pod somebody else killed, and until when that may show.
    disturbed: Vec<(String, u64)>,
    /// By uid and generation of a StatefulSet: hashing is dear.
    revisions: BTreeMap<(String, i64), String>,
}

/// How bad this world is: probabilities in percent, drawn from the seed.
#[derive(Clone, Debug)]
pub(crate) struct Temper {
    /// During the storm.
    weather: Weather,
    /// Whether builds are untrusted, in a world of one project.
    pub(crate) fork: bool,
    /// Whether nodes' clocks jump.
    pub(crate) jumps: bool,
    /// Whether builds last for hours: only those can be cut by a forced roll.
    pub(crate) long: bool,
    /// Whether daemons get a changed template.
    pub(crate) rolls: bool,
    /// Whether there are claims, a snapshot class and a sweeper that deletes.
    pub(crate) volumes: bool,
    /// Whether new projects ask for snapshots.
    pub(crate) snapshots: bool,
    /// Builds at which a daemon is saturated and takes no more.
    pub(crate) max_inflight: usize,
    /// Daemons that may start at once.
    pub(crate) slots: usize,
    /// Whether the total size of the caches is limited.
    pub(crate) capped: bool,
}

impl Temper {
    /// Age at which an entry that was never released stops holding its daemon.
    pub(crate) fn max_build(&self) -> Duration {
        Duration::from_secs(if self.long { 7200 } else { 180 })
    }
}

impl World {
    pub(crate) fn new(theme: Theme) -> Self {
        let stormy = !matches!(theme, Theme::Plot(..));
        let several = matches!(theme, Theme::Several | Theme::Discards);
        let temper = Temper {
            weather: Weather { slow: fastrand::u8(0..15), lost: fastrand::u8(0..8), lagging: fastrand::u8(0..30) },
            fork: fastrand::u8(0..4) == 0,
            jumps: fastrand::bool() && stormy,
            long: matches!(theme, Theme::Hours),
            rolls: fastrand::u8(0..4) == 0,
            volumes: several || !stormy,
            snapshots: several && fastrand::u8(0..4) > 0,
            max_inflight: if !stormy || fastrand::u8(0..5) < if several { 4 } else { 1 } { FEW_INFLIGHT } else { 2000 },
            slots: if stormy { fastrand::usize(1..=2) } else { 1 },
            capped: matches!(theme, Theme::Discards) && fastrand::bool(),
        };
        let rolls = temper.long || temper.rolls;
        let temper = Temper { rolls, ..temper };
        let growth = if stormy { pick(&[Growth::Online, Growth::Offline, Growth::Refused]) } else { Growth::Online };
        let driver = Driver { growth, ..Driver::default() };
        let ledger = Ledger::new(theme.discards(), theme.expires(), temper.jumps);
        let state = State { max_build: temper.max_build(), driver, ledger, stormy, ..State::default() };
        Self { state: Mutex::new(state), cluster: Notify::new(), theme, temper }
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The names of all objects of a kind.
    pub(crate) fn names(&self, kind: Kind) -> Vec<String> {
        self.state().model.list(kind).map(|(name, _)| name.to_owned()).collect()
    }
}

impl Cluster for World {
    fn model<T>(&self, with: impl FnOnce(&mut Model) -> T) -> T {
        with(&mut self.state().model)
    }

    fn weather(&self, call: &Call) -> Weather {
        let weather = if self.state().stormy { self.temper.weather } else { Weather::default() };
        // Few of these are sent in a storm, and much depends on them.
        Weather { lost: weather.lost * if scales_down(call) { 5 } else { 1 }, ..weather }
    }

    fn label(&self, call: &Call) -> &'static str {
        if scales_down(call) { "scale-down" } else { "request" }
    }

    fn intercept(&self, call: &Call) -> Option<Result<String, ModelRefusal>> {
        match call.kind {
            None => Some(Err(NOT_FOUND)),
            Some(Kind::Claim) if call.method == "PATCH" => storage::admit(self).err().map(Err),
            _ => None,
        }
    }

    fn written(&self, who: &str, old: Option<&Value>, Event { id, object, .. }: &Event) {
        let mut state = self.state();
        crate::farm::check::written(&mut state, who, id, old, Some(&object.value));
        state.writes += u64::from(id.0 != Kind::Lease && who != CLUSTER);
        if !matches!(id.0, Kind::Lease | Kind::Event) {
            self.cluster.notify_waiters();
        }
    }
}

/// Whether a request takes a daemon to zero.
pub(crate) fn scales_down(call: &Call) -> bool {
    call.kind == Some(Kind::StatefulSet) && call.body["spec"]["replicas"] == 0
}

impl State {
    /// Whether a daemon is on its way down.
    pub(crate) fn closed(&self) -> bool {
        self.model.list(Kind::Project).any(|(_, project)| project.value["status"]["gate"]["closed"] == true)
    }

    /// An object; null when there is none.
    pub(crate) fn object(&self, kind: Kind, name: &str) -> &Value {
        self.model.get(kind, name).map_or(&Value::Null, |stored| &stored.value)
    }

    /// A project's status.
    pub(crate) fn status(&self, key: &str) -> &Value {
        &self.object(Kind::Project, key)["status"]
    }

    /// Somebody else than the farm kills a pod.
    pub(crate) fn disturb(&mut self, key: &str) {
        let until = ms() + 60_000;
        self.disturbed.push((key.to_owned(), until));
    }

    /// Whether replicas may not have seen yet that a pod was killed.
    pub(crate) fn disturbed(&self, key: &str) -> bool {
        self.disturbed.iter().any(|(disturbed, until)| disturbed == key && ms() < *until)
    }

    /// The revision of the pods that a StatefulSet asks for.
    pub(crate) fn revision(&mut self, set: &Value) -> String {
        let generation = set["metadata"]["generation"].as_i64().unwrap_or(0);
        let of = (text(set, "/metadata/uid").to_owned(), generation);
        self.revisions.entry(of).or_insert_with(|| crate::farm::cluster::revision(&set["spec"]["template"])).clone()
    }

    /// The uid of a daemon's pod, if a build can run there.
    pub(crate) fn serving(&self, key: &str) -> Option<String> {
        let pod = &self.model.get(Kind::Pod, &format!("buildkitd-{key}-0"))?.value;
        let ready = text(pod, "/status/conditions/0/status") == "True";
        (ready && pod["metadata"]["deletionTimestamp"].is_null()).then(|| text(pod, "/metadata/uid").to_owned())
    }
}

/// For how long something has been so that servers date by their clocks; zero
/// when it does not say since when.
pub(crate) fn held(since: &str) -> Duration {
    since.parse::<Timestamp>().ok().and_then(|since| wall(0).duration_since(since).try_into().ok()).unwrap_or_default()
}
