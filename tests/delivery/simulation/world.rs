//! What everything in one history shares: the modelled API server, time, chance, and the record.

use std::cell::Cell;
use std::fmt::Display;
use std::hash::{DefaultHasher, Hasher};
use std::ops::Range;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bko_simulation::{Change, KINDS, Kind, Model, ModelRefusal, Now, Stored, Write, qualified};
use futures::future::LocalBoxFuture;
use jiff::Timestamp;
use serde_json::Value;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use crate::check::Facts;
use crate::network::{Trap, Weather};
use crate::registry::Registry;
use crate::server::Code;
use crate::{cluster, entropy, read, server};

/// The true time at which every history begins, in milliseconds.
const EPOCH: i64 = 1_800_000_000_000;

pub(crate) type Story = fn(&World) -> LocalBoxFuture<'_, ()>;

/// What came of a history.
#[derive(Default, PartialEq)]
pub(crate) struct Outcome {
    pub(crate) violation: Option<String>,
    pub(crate) reached: Vec<&'static str>,
    /// Of all that was said.
    digest: u64,
}

#[derive(Clone)]
pub(crate) struct World(Arc<Shared>);

struct Shared {
    state: Mutex<State>,
    changed: [Notify; KINDS],
    violated: Notify,
    begin: Instant,
    is_printed: bool,
}

#[derive(Default)]
pub(crate) struct State {
    pub(crate) model: Model,
    /// The objects of the model's log, parsed.
    pub(crate) logged: Vec<Arc<Value>>,
    pub(crate) facts: Facts,
    pub(crate) registry: Registry,
    pub(crate) weather: Weather,
    pub(crate) trap: Option<Trap>,
    /// Who sent each write, also those that changed nothing. Leases do not count.
    pub(crate) writers: Vec<String>,
    pub(crate) servers: usize,
    /// Whether pods of Jobs go on for now.
    pub(crate) runs_last: bool,
    /// How often the store's password was set.
    pub(crate) rotations: usize,
    outcome: Outcome,
    said: DefaultHasher,
}

thread_local! {
    static HAS_PANICKED: Cell<bool> = const { Cell::new(false) };
}

/// The queue and tokio catch panics, which would hide them.
pub(crate) fn notice_panics() {
    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        HAS_PANICKED.set(true);
        print(panic);
    }));
}

/// Tells a story on a thread of its own, whose random numbers follow from the seed. It must end at rest.
pub(crate) fn play(story: Story, seed: u64, code: Code, is_printed: bool) -> Outcome {
    let history = || async {
        server::CODE.set(code);
        let state = Mutex::new(State { model: Model::with_namespaces(), ..State::default() });
        let changed = [const { Notify::const_new() }; KINDS];
        let world =
            World(Arc::new(Shared { state, changed, violated: Notify::new(), begin: Instant::now(), is_printed }));
        world.furnish();
        tokio::select! {
            biased;
            () = world.0.violated.notified() => {}
            () = seconds(3600) => world.violate("the story does not come to its end"),
            () = async { story(&world).await; world.rest().await } => {}
        }
        if HAS_PANICKED.get() {
            world.violate("a task has panicked");
        }
        let mut state = world.state();
        Outcome { digest: state.said.finish(), ..std::mem::take(&mut state.outcome) }
    };
    let runtime = || tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    entropy::seeded(seed, || runtime().block_on(history())).unwrap_or_else(|_| panic!("seed {seed} panicked"))
}

pub(crate) async fn seconds(seconds: u64) {
    sleep(Duration::from_secs(seconds)).await;
}

pub(crate) async fn pause(milliseconds: Range<u64>) {
    sleep(Duration::from_millis(fastrand::u64(milliseconds))).await;
}

/// True so often in a hundred.
pub(crate) fn percent(percent: u8) -> bool {
    fastrand::u8(0..100) < percent
}

impl World {
    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Milliseconds since the history began.
    pub(crate) fn ms(&self) -> u64 {
        self.0.begin.elapsed().as_millis().try_into().unwrap()
    }

    /// What a wall clock shows that is wrong by `offset_ms`.
    pub(crate) fn wall(&self, offset_ms: i64) -> Timestamp {
        Timestamp::from_millisecond(EPOCH + self.ms().cast_signed() + offset_ms).unwrap()
    }

    /// The true time, as objects carry it.
    pub(crate) fn now(&self) -> String {
        format!("{:.0}", self.wall(0))
    }

    pub(crate) fn say(&self, who: &str, what: impl Display) {
        let line = format!("{:>8} {who:<9} {what}", self.ms());
        self.state().said.write(line.as_bytes());
        if self.0.is_printed {
            println!("{line}");
        }
    }

    /// Says something, and counts it.
    pub(crate) fn reach(&self, who: &str, what: &'static str) {
        self.say(who, what);
        self.state().outcome.reached.push(what);
    }

    pub(crate) fn violate(&self, what: impl Display) {
        self.say("VIOLATED", &what);
        self.state().outcome.violation.get_or_insert(what.to_string());
        self.0.violated.notify_one();
    }

    pub(crate) fn get(&self, kind: Kind, name: &str) -> Option<Arc<Value>> {
        self.state().model.get(kind, name).map(|stored| Arc::clone(&stored.value))
    }

    pub(crate) fn all(&self, kind: Kind) -> Vec<Arc<Value>> {
        self.state().model.list(kind).map(|(_, stored)| Arc::clone(&stored.value)).collect()
    }

    /// Looks now and after each change of a kind, until something is found.
    pub(crate) async fn until<T>(&self, kind: Kind, mut look: impl FnMut() -> Option<T>) -> T {
        loop {
            let mut changed = pin!(self.0.changed[kind as usize].notified());
            changed.as_mut().enable();
            if let Some(found) = look() {
                return found;
            }
            changed.await;
        }
    }

    /// Every write goes through here, and is checked.
    pub(crate) fn write(&self, who: &str, write: Write<'_>) -> Result<Stored, ModelRefusal> {
        let Write { method, kind, name, .. } = write;
        let (old, mut state) = (self.get(kind, name), self.state());
        state.model.now = Now { ms: self.ms(), text: self.now() };
        let answer = state.model.write(write);
        let change = state.model.log.get(state.logged.len()).map(|event| event.change);
        drop(state);
        let told = answer.as_ref().map_or_else(|no| no.reason.to_owned(), |stored| read::summary(kind, &stored.value));
        self.say(who, format_args!("{method} {kind:?} {name}{}: {told}", if write.status { " status" } else { "" }));
        let (Some(change), Ok(Stored { value, .. })) = (change, &answer) else { return answer };
        let checked = {
            let state = &mut *self.state();
            state.logged.push(Arc::clone(value));
            match change {
                Change::Deleted if who.starts_with("server") => state.facts.deleted(&state.model, kind, value),
                Change::Deleted => Ok(None),
                _ => state.facts.written(&state.model, kind, old.as_deref(), value),
            }
        };
        match checked {
            Ok(reached) => reached.into_iter().for_each(|what| self.reach(who, what)),
            Err(violation) => self.violate(format_args!("{violation} ({kind:?} {name})")),
        }
        cluster::react(self, kind, change, value);
        self.0.changed[kind as usize].notify_waiters();
        answer
    }

    /// Creates or replaces an object.
    pub(crate) fn put(&self, who: &str, kind: Kind, mut body: Value) -> Arc<Value> {
        body["apiVersion"] = kind.type_meta().0.into();
        body["kind"] = kind.type_meta().1.into();
        let name = &qualified(&body);
        let method = if self.get(kind, name).is_some() { "PUT" } else { "POST" };
        self.write(who, Write { method, kind, name, status: false, dry_run: false, body: &body }).unwrap().value
    }

    pub(crate) fn delete(&self, who: &str, kind: Kind, object: &Value) {
        let (name, body) = (&qualified(object), &Value::Null);
        _ = self.write(who, Write { method: "DELETE", kind, name, status: false, dry_run: false, body });
    }
}
