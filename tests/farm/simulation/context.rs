//! What everything in a simulation shares: the modelled API server, time,
//! chance, the builds that clients run, and the record of what happened.

use std::collections::BTreeMap;
use std::fmt::{self, Display, Write as _};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bko_simulation::{Id, KINDS, Kind, Model, ModelRefusal, Now, Stored, text};
use jiff::Timestamp;
use serde_json::Value;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::builds::Builds;
use crate::replica::FEW_INFLIGHT;
use crate::seeds::Counts;
use crate::storage::{Driver, Growth};
use crate::theme::Theme;
use crate::trap::Trap;

/// The true time at which every simulation begins.
const EPOCH: i64 = 1_800_000_000;

/// Who StatefulSet controller, kubelet and garbage collector are.
pub(crate) const CLUSTER: &str = "cluster";

pub(crate) struct World {
    state: Mutex<State>,
    /// Wake with every change of a kind, in the order of waiting: a watch channel
    /// wakes in one that it draws itself.
    changed: [Notify; KINDS],
    /// Wakes when daemons may be concerned.
    pub(crate) cluster: Notify,
    begin: Instant,
    pub(crate) theme: Theme,
    pub(crate) temper: Temper,
}

/// What only one may touch at a time.
pub(crate) struct State {
    pub(crate) model: Model,
    pub(crate) chance: fastrand::Rng,
    pub(crate) builds: Builds,
    pub(crate) max_build: Duration,
    pub(crate) violation: Option<String>,
    /// Wakes at a violation.
    pub(crate) violated: Arc<Notify>,
    pub(crate) trap: Option<Trap>,
    pub(crate) driver: Driver,
    /// How long pods take to start, if a plot says so.
    pub(crate) start_ms: Option<u64>,
    /// Whether faults happen.
    pub(crate) stormy: bool,
    /// Writes of servers that changed something, leases aside.
    pub(crate) writes: u64,
    pub(crate) trace: Trace,
    pub(crate) reached: Counts,
    /// Daemons whose pod somebody else killed, and until when that may show.
    disturbed: Vec<(String, u64)>,
    /// By uid and generation of a StatefulSet: hashing is dear.
    revisions: BTreeMap<(String, i64), String>,
}

/// How bad this world is: probabilities in percent, drawn from the seed.
#[derive(Clone, Debug)]
pub(crate) struct Temper {
    /// A request or a reply that takes seconds.
    pub(crate) slow: u8,
    /// A request that gets lost, before or after it took effect.
    pub(crate) lost: u8,
    /// A watch that ends, or lags by seconds.
    pub(crate) watch: u8,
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
}

impl Temper {
    /// Age at which an entry that was never released stops holding its daemon.
    pub(crate) fn max_build(&self) -> Duration {
        Duration::from_secs(if self.long { 7200 } else { 180 })
    }
}

/// What happened.
pub(crate) struct Trace {
    /// Whether to print it as it happens.
    readable: bool,
    pub(crate) digest: u64,
}

impl fmt::Write for Trace {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.digest =
            text.bytes().fold(self.digest, |sum, byte| (sum ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3));
        Ok(())
    }
}

impl World {
    pub(crate) fn new(seed: u64, readable: bool) -> Self {
        let mut chance = fastrand::Rng::with_seed(seed);
        let theme = Theme::of(seed);
        let stormy = !matches!(theme, Theme::Plot(..));
        let several = matches!(theme, Theme::Several);
        let temper = Temper {
            slow: chance.u8(0..15),
            lost: chance.u8(0..8),
            watch: chance.u8(0..30),
            fork: chance.u8(0..4) == 0,
            jumps: chance.bool() && stormy,
            long: matches!(theme, Theme::Hours),
            rolls: chance.u8(0..4) == 0,
            volumes: several || !stormy,
            snapshots: several && chance.u8(0..4) > 0,
            max_inflight: if !stormy || chance.u8(0..5) < if several { 4 } else { 1 } { FEW_INFLIGHT } else { 2000 },
            slots: if stormy { chance.usize(1..=2) } else { 1 },
        };
        let rolls = temper.long || temper.rolls;
        let temper = Temper { rolls, ..temper };
        let trace = Trace { readable, digest: 0xcbf2_9ce4_8422_2325 };
        let growth = chance.choice([Growth::Online, Growth::Offline, Growth::Refused]).filter(|_| stormy);
        let state = State {
            model: Model::default(),
            chance,
            builds: Builds::default(),
            max_build: temper.max_build(),
            violation: None,
            violated: Arc::default(),
            trap: None,
            driver: Driver { growth: growth.unwrap_or_default(), ..Driver::default() },
            start_ms: None,
            stormy,
            writes: 0,
            trace,
            reached: Counts::new(),
            disturbed: Vec::new(),
            revisions: BTreeMap::new(),
        };
        Self {
            state: Mutex::new(state),
            changed: [const { Notify::const_new() }; KINDS],
            cluster: Notify::new(),
            begin: Instant::now(),
            theme,
            temper,
        }
    }

    /// The state, at the present time.
    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        let ms = self.ms();
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let now = &mut state.model.now;
        if now.ms / 1000 != ms / 1000 || now.text.is_empty() {
            *now = Now { ms, text: timestamp(ms - ms % 1000, 0).to_string() };
        }
        now.ms = ms;
        state
    }

    /// Milliseconds since the world began.
    pub(crate) fn ms(&self) -> u64 {
        u64::try_from(self.begin.elapsed().as_millis()).unwrap()
    }

    /// What a wall clock shows that is wrong by `offset_ms`.
    pub(crate) fn wall(&self, offset_ms: i64) -> Timestamp {
        timestamp(self.ms(), offset_ms)
    }

    /// Does something to the model, and tells those who watch.
    pub(crate) fn change(&self, who: &str, what: &str, id: &Id, act: impl FnOnce(&mut Model) -> Written) -> Written {
        let mut state = self.state();
        let before = state.model.version();
        let old = state.model.get(id.0, &id.1).map(|stored| stored.value.clone());
        let result = act(&mut state.model);
        let version = state.model.version();
        let outcome = fmt::from_fn(|f| match &result {
            Ok(_) if version == before => f.write_str("nothing to change"),
            Ok(_) => write!(f, "version {version}"),
            Err(refused) => write!(f, "refused: {} {}", refused.code, refused.reason),
        });
        state.say(who, format_args!("{what} {}: {outcome}", bko_simulation::describe(id)));
        if version != before {
            let new = result.as_ref().ok().map(|stored| stored.value.clone());
            crate::check::written(&mut state, who, id, old.as_deref(), new.as_deref());
            if id.0 != Kind::Lease && who != CLUSTER {
                state.writes += 1;
            }
            drop(state);
            self.changed(id.0).notify_waiters();
            if !matches!(id.0, Kind::Lease | Kind::Event) {
                self.cluster.notify_waiters();
            }
        } else if who != CLUSTER && matches!(&result, Err(refused) if refused.code == 409) {
            state.reached("write refused for a conflict");
        }
        result
    }

    /// Wakes with every change of a kind.
    pub(crate) fn changed(&self, kind: Kind) -> &Notify {
        &self.changed[kind as usize]
    }

    /// A number below `end`.
    pub(crate) fn below(&self, end: u64) -> u64 {
        self.state().chance.u64(0..end)
    }

    /// True so often in a hundred.
    pub(crate) fn percent(&self, percent: u8) -> bool {
        self.state().chance.u8(0..100) < percent
    }

    /// Sleeps for something between the two, in milliseconds.
    pub(crate) async fn pause(&self, least: u64, most: u64) {
        let ms = least + self.below(most - least + 1);
        tokio::time::sleep(Duration::from_millis(ms)).await;
    }

    pub(crate) fn say(&self, who: &str, what: impl Display) {
        self.state().say(who, what);
    }

    /// One of the items, if there is any.
    pub(crate) fn pick<T: Clone>(&self, items: &[T]) -> Option<T> {
        self.state().chance.choice(items).cloned()
    }

    pub(crate) fn get(&self, kind: Kind, name: &str) -> Option<Arc<Value>> {
        self.state().model.get(kind, name).map(|stored| stored.value.clone())
    }

    /// The names of all objects of a kind.
    pub(crate) fn names(&self, kind: Kind) -> Vec<String> {
        self.state().model.list(kind).map(|(name, _)| name.to_owned()).collect()
    }

    pub(crate) fn violate(&self, what: impl Display) {
        self.state().violate(what);
    }

    pub(crate) fn reached(&self, what: &'static str) {
        self.state().reached(what);
    }
}

/// What came of a change to the model.
pub(crate) type Written = Result<Stored, ModelRefusal>;

impl State {
    /// Writes down what happened.
    pub(crate) fn say(&mut self, who: &str, what: impl Display) {
        let ms = self.model.now.ms;
        write!(self.trace, "{ms}{who}{what}").unwrap();
        if self.trace.readable {
            println!("{:>4}.{:03}  {who:<11} {what}", ms / 1000, ms % 1000);
        }
    }

    /// Counts what a simulation must reach.
    pub(crate) fn reached(&mut self, what: &'static str) {
        *self.reached.entry(what).or_default() += 1;
    }

    /// Whether a daemon is on its way down.
    pub(crate) fn closed(&self) -> bool {
        self.model.list(Kind::Project).any(|(_, project)| project.value["status"]["gate"]["closed"] == true)
    }

    /// An invariant did not hold. The first one counts.
    pub(crate) fn violate(&mut self, what: impl Display) {
        let what = what.to_string();
        self.say("INVARIANT", &what);
        self.violation.get_or_insert(what);
        self.violated.notify_one();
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
        let until = self.model.now.ms + 60_000;
        self.disturbed.push((key.to_owned(), until));
    }

    /// Whether replicas may not have seen yet that a pod was killed.
    pub(crate) fn disturbed(&self, key: &str) -> bool {
        self.disturbed.iter().any(|(disturbed, until)| disturbed == key && self.model.now.ms < *until)
    }

    /// The revision of the pods that a StatefulSet asks for.
    pub(crate) fn revision(&mut self, set: &Value) -> String {
        let generation = set["metadata"]["generation"].as_i64().unwrap_or(0);
        let of = (text(set, "/metadata/uid").to_owned(), generation);
        self.revisions.entry(of).or_insert_with(|| crate::cluster::revision(&set["spec"]["template"])).clone()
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
pub(crate) fn held(now_ms: u64, since: &str) -> Duration {
    let since = since.parse::<Timestamp>().map_or(i64::MAX, |since| since.as_millisecond());
    let now = timestamp(now_ms, 0).as_millisecond();
    Duration::from_millis(u64::try_from(now.saturating_sub(since)).unwrap_or(0))
}

fn timestamp(ms: u64, offset_ms: i64) -> Timestamp {
    Timestamp::from_millisecond(EPOCH * 1000 + i64::try_from(ms).unwrap() + offset_ms).unwrap()
}
