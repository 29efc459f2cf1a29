//! Offers a freed slot to the restores that wait for one.
//!
//! In: whether a plan waits, and that a slot is free. Out: requests for passes. IO: none.

use std::collections::VecDeque;
use std::sync::Mutex;

use bko_apps_core::bindings::AddonKind;
use bko_apps_data_core::restic::Kind;
use bko_runtime::lock;
use bko_runtime::queue::{Key, Queue};

/// How many waiting restores are offered one freed slot. The limit of its project may keep the first from taking it.
const WOKEN: usize = 4;

/// The loop that a pass belongs to. A Redis or a bucket has passes in two.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Loop {
    Addons(AddonKind),
    BackupSources(Kind),
}

/// The objects whose restore waits for a slot, the oldest first.
///
/// It only saves time: each of them also polls, which covers a slot that is freed in any other way.
#[derive(Default)]
pub(crate) struct Waiting(Mutex<VecDeque<(Loop, Key, Queue)>>);

impl Waiting {
    /// Notes whether the latest plan of an object waits for a slot. One that still waits keeps its place.
    pub(crate) fn set(&self, of: Loop, queue: &Queue, key: &Key, awaits_slot: bool) {
        let mut waiting = lock(&self.0);
        let place = waiting.iter().position(|(other, other_key, _)| *other == of && other_key == key);
        match place {
            None if awaits_slot => waiting.push_back((of, key.clone(), queue.clone())),
            Some(place) if !awaits_slot => drop(waiting.remove(place)),
            _ => {}
        }
    }

    /// Asks for a pass over the oldest, and forgets them. Those that get no slot come back at the end.
    pub(crate) fn wake(&self) {
        let mut waiting = lock(&self.0);
        let count = waiting.len().min(WOKEN);
        for (_, key, queue) in waiting.drain(..count) {
            queue.add(key);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use bko_runtime::queue::Next;
    use futures::FutureExt as _;

    use super::*;

    /// The names of the objects that get a pass. Every pass has ended when the paused clock moves on.
    async fn passes(queue: &Queue) -> String {
        let names = Mutex::new(String::new());
        let work = |key: Key| {
            lock(&names).push_str(&key.name);
            std::future::ready(Next::Done).boxed()
        };
        tokio::time::timeout(Duration::from_secs(1), queue.run(1, &work)).await.unwrap_err();
        names.into_inner().unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn a_freed_slot_wakes_the_four_oldest_restores_once() {
        let (waiting, queue, key) = (Waiting::default(), Queue::default(), |name: &str| Key::new("app-shop", name));
        let backups = Loop::BackupSources(Kind::Redis);
        for name in ["a", "b", "c", "d", "e", "f", "a"] {
            waiting.set(backups, &queue, &key(name), true);
        }
        waiting.set(backups, &queue, &key("b"), false);
        // The other loop of the same object knows nothing of its restore.
        waiting.set(Loop::Addons(AddonKind::Redis), &Queue::default(), &key("c"), false);
        for woken in ["acde", "f", ""] {
            waiting.wake();
            assert_eq!(passes(&queue).await, woken);
        }
    }
}
