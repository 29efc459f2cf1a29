//! A work queue for controllers: one pass per object at a time, and a bounded number at once.
//!
//! In: keys of objects. Out: calls of a function. IO: timers.
#![expect(clippy::disallowed_methods, reason = "shell: passes are repeated by the monotonic clock")]

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use kube::core::ObjectMeta;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use crate::backoff::Backoff;
use crate::liveness::RunningPass;

const RETRIES: Backoff = Backoff::new(Duration::from_millis(200), Duration::from_secs(60));

/// Names an object of a known kind.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key {
    /// Its namespace; empty for a kind without one.
    pub namespace: String,
    /// Its name.
    pub name: String,
}

impl Key {
    /// The key of this name.
    pub fn new(namespace: impl Into<String>, name: impl Into<String>) -> Self {
        Self { namespace: namespace.into(), name: name.into() }
    }

    /// The key of an object.
    pub fn of(metadata: &ObjectMeta) -> Self {
        Self::new(metadata.namespace.clone().unwrap_or_default(), metadata.name.clone().unwrap_or_default())
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.namespace.is_empty() { f.write_str(&self.name) } else { write!(f, "{}/{}", self.namespace, self.name) }
    }
}

/// When an object needs its next pass, unless it is added before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// Never.
    Done,
    /// After this time.
    After(Duration),
    /// After a pause that doubles with each failure in a row, up to a minute.
    Retry,
}

impl From<Option<Duration>> for Next {
    fn from(again: Option<Duration>) -> Self {
        again.map_or(Self::Done, Self::After)
    }
}

/// Objects that need a pass.
#[derive(Clone, Debug, Default)]
pub struct Queue {
    state: Arc<Mutex<State>>,
    added: Arc<Notify>,
    has_long_passes: bool,
}

impl Queue {
    /// A queue whose passes may take any time. In any other, a pass that seems stuck makes `/healthz` fail.
    pub fn for_long_passes() -> Self {
        Self { has_long_passes: true, ..Self::default() }
    }

    /// Asks for a pass that begins after this call. Requests that wait are merged.
    pub fn add(&self, key: Key) {
        self.state().add(key);
        self.added.notify_one();
    }

    /// Asks for passes, in this order, that begin only while nothing of [`add`](Self::add) or of a timer waits. So a
    /// fresh change does not stand behind a new leader's first round over all objects.
    pub fn add_background(&self, keys: impl IntoIterator<Item = Key>) {
        let keys = Vec::from_iter(keys);
        let mut state = self.state();
        state.deferred.extend(keys.iter().cloned());
        state.background.extend(keys);
        self.added.notify_one();
    }

    /// Runs passes for ever, each as a task. A pass that panics is retried. Dropping the future
    /// aborts the passes, and the queue cannot be run again.
    pub async fn run(&self, concurrency: usize, work: &(dyn Fn(Key) -> BoxFuture<'static, Next> + Send + Sync)) {
        let mut passes = JoinSet::new();
        loop {
            let due = self.state().add_due(Instant::now());
            while passes.len() < concurrency {
                let Some(key) = self.state().begin() else { break };
                let running = (!self.has_long_passes).then(|| RunningPass::begin(key.to_string()));
                let pass = AssertUnwindSafe(work(key.clone())).catch_unwind().inspect(move |_| drop(running));
                passes.spawn(pass.map(|next| (key, next.unwrap_or(Next::Retry))));
            }
            tokio::select! {
                biased;
                Some(Ok((key, next))) = passes.join_next() => self.state().end(key, next, Instant::now()),
                () = self.added.notified() => {}
                () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => {}
            }
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        crate::lock(&self.state)
    }
}

#[derive(Debug, Default)]
struct State {
    wanted: BTreeSet<Key>,
    running: BTreeSet<Key>,
    /// What is wanted and not running, oldest first.
    order: VecDeque<Key>,
    /// What waits in the background, and has not been added since.
    deferred: BTreeSet<Key>,
    /// The order of those. It may hold others too.
    background: VecDeque<Key>,
    timers: BTreeSet<(Instant, Key)>,
    timer_of: BTreeMap<Key, Instant>,
    pauses: BTreeMap<Key, Backoff>,
}

impl State {
    fn add(&mut self, key: Key) {
        self.deferred.remove(&key);
        if let Some(at) = self.timer_of.remove(&key) {
            self.timers.remove(&(at, key.clone()));
        }
        if self.wanted.insert(key.clone()) && !self.running.contains(&key) {
            self.order.push_back(key);
        }
    }

    /// Returns the next timer that is not due yet.
    fn add_due(&mut self, now: Instant) -> Option<Instant> {
        loop {
            let (at, key) = self.timers.first()?;
            if *at > now {
                return Some(*at);
            }
            self.add(key.clone());
        }
    }

    fn begin(&mut self) -> Option<Key> {
        while self.order.is_empty() {
            let key = self.background.pop_front()?;
            if self.deferred.contains(&key) {
                self.add(key);
            }
        }
        let key = self.order.pop_front()?;
        self.wanted.remove(&key);
        self.running.insert(key.clone());
        Some(key)
    }

    fn end(&mut self, key: Key, next: Next, now: Instant) {
        self.running.remove(&key);
        let backoff = self.pauses.remove(&key).unwrap_or(RETRIES);
        let pause = match next {
            Next::Done => None,
            Next::After(pause) => Some(pause),
            Next::Retry => Some(self.pauses.entry(key.clone()).or_insert(backoff).next_pause()),
        };
        if self.wanted.contains(&key) {
            self.order.push_back(key);
        } else if let Some(at) = pause.and_then(|pause| now.checked_add(pause)) {
            self.timer_of.insert(key.clone(), at);
            self.timers.insert((at, key));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_comes_before_the_background_and_stands_for_its_pass_there() {
        let (queue, key) = (Queue::default(), |name| Key::new("", name));
        queue.add_background(["d", "c", "b", "a"].map(key));
        assert_eq!(queue.state().begin(), Some(key("d")));
        ["new", "b"].map(key).into_iter().for_each(|changed| queue.add(changed));
        let begun = Vec::from_iter(std::iter::from_fn(|| queue.state().begin()));
        assert_eq!(begun, ["new", "b", "c", "a"].map(key));
    }
}
