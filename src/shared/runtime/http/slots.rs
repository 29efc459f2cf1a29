//! Limits a listener's connections. At the limit it evicts the one that has been idle longest, or
//! else the oldest incomplete request of the source that has the most. A connection that is being
//! answered is never evicted.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::Notify;

use crate::crowd::Crowd;
use crate::source::Prefix;

/// The connections of one listener, or of several that share them.
#[derive(Debug)]
pub(super) struct Slots {
    limit: usize,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    next: u64,
    taken: HashMap<u64, Taken>,
    /// Connections without a complete request.
    asking: Crowd,
    /// Idle connections, by the time of their last answer.
    idle: BTreeMap<u64, u64>,
}

#[derive(Debug)]
struct Taken {
    source: Prefix,
    /// Its entry in `idle`.
    idle: Option<u64>,
    evicted: Arc<Notify>,
}

impl Slots {
    /// Allows `limit` connections; 0 means no limit.
    pub(super) fn new(limit: usize) -> Self {
        Self { limit, state: Mutex::default() }
    }

    /// Takes a slot, and says whether that evicted another connection. `None` if all are being answered.
    pub(super) fn take(self: &Arc<Self>, source: Prefix) -> Option<(Slot, bool)> {
        let mut state = self.lock();
        let full = self.limit != 0 && state.taken.len() >= self.limit;
        if full && !state.evict() {
            return None;
        }
        let (number, evicted) = (state.number(), Arc::<Notify>::default());
        state.taken.insert(number, Taken { source, idle: None, evicted: Arc::clone(&evicted) });
        state.asking.insert(source, number);
        Some((Slot { slots: Arc::clone(self), number, evicted }, full))
    }

    /// Evicts an eighth of the connections that are not being answered, because file descriptors have run out.
    pub(super) fn make_room(&self) {
        let mut state = self.lock();
        for _ in 0..(state.asking.len() + state.idle.len()).div_ceil(8) {
            state.evict();
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn number(&mut self) -> u64 {
        self.next += 1;
        self.next
    }

    fn evict(&mut self) -> bool {
        let rested = self.idle.first_key_value().map(|(_, number)| *number);
        let Some(taken) = rested.or_else(|| self.asking.oldest_of_most()).and_then(|number| self.leave(number)) else {
            return false;
        };
        taken.evicted.notify_one();
        true
    }

    fn leave(&mut self, number: u64) -> Option<Taken> {
        let taken = self.taken.remove(&number)?;
        self.asking.remove(taken.source, number);
        if let Some(since) = taken.idle {
            self.idle.remove(&since);
        }
        Some(taken)
    }

    /// Removes a connection from the lists of eviction candidates.
    fn unlist(&mut self, number: u64) -> Option<&mut Taken> {
        let taken = self.taken.get_mut(&number)?;
        self.asking.remove(taken.source, number);
        if let Some(since) = taken.idle.take() {
            self.idle.remove(&since);
        }
        Some(taken)
    }
}

/// One connection's slot, freed when dropped.
#[derive(Debug)]
pub(super) struct Slot {
    slots: Arc<Slots>,
    number: u64,
    evicted: Arc<Notify>,
}

impl Slot {
    /// Counts a new connection towards the client behind a proxy.
    pub(super) fn comes_from(&self, source: Prefix) {
        let state = &mut *self.slots.lock();
        if let Some(taken) = state.unlist(self.number) {
            taken.source = source;
            state.asking.insert(source, self.number);
        }
    }

    /// A request has begun.
    pub(super) fn asks(&self) {
        let state = &mut *self.slots.lock();
        if let Some(source) = state.unlist(self.number).map(|taken| taken.source) {
            state.asking.insert(source, self.number);
        }
    }

    /// The request is complete and is being answered.
    pub(super) fn asked(&self) {
        self.slots.lock().unlist(self.number);
    }

    /// The answer is sent, and the connection is idle.
    pub(super) fn rests(&self) {
        let state = &mut *self.slots.lock();
        let since = state.number();
        if let Some(taken) = state.unlist(self.number) {
            taken.idle = Some(since);
            state.idle.insert(since, self.number);
        }
    }

    /// Waits until the connection is evicted.
    pub(super) async fn evicted(&self) {
        self.evicted.notified().await;
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.slots.lock().leave(self.number);
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    fn take(slots: &Arc<Slots>, last: u8) -> Option<Slot> {
        slots.take(Prefix::of([192, 0, 2, last].into())).map(|(slot, _)| slot)
    }

    fn evicted(slot: &Slot) -> bool {
        slot.evicted().now_or_never().is_some()
    }

    #[test]
    fn who_rests_makes_way_first_and_then_who_has_not_asked() {
        let slots = Arc::new(Slots::new(4));
        let all: Vec<_> = (1..=4).map(|last| take(&slots, last).unwrap()).collect();
        for slot in [&all[2], &all[1], &all[3]] {
            slot.asked();
        }
        all[2].rests();
        all[1].rests();
        let fifth = take(&slots, 5).unwrap();
        assert_eq!(all.iter().map(evicted).collect::<Vec<_>>(), [false, false, true, false]);
        let sixth = take(&slots, 6).unwrap();
        assert!(evicted(&all[1]));
        let seventh = take(&slots, 7).unwrap();
        assert_eq!([&all[0], &fifth, &sixth].map(evicted).iter().filter(|evicted| **evicted).count(), 1);
        // A connection that is being answered is never evicted.
        [&fifth, &sixth, &seventh, &all[0]].into_iter().for_each(Slot::asked);
        assert!(take(&slots, 8).is_none());
        drop(all);
        drop((fifth, sixth, seventh));
        let state = slots.lock();
        assert!(state.taken.is_empty() && state.idle.is_empty() && state.asking.is_empty(), "{state:?}");
    }

    #[test]
    fn a_source_that_asks_once_stays_beside_one_that_comes_often() {
        let slots = Arc::new(Slots::new(4));
        let probe = take(&slots, 1).unwrap();
        let crowd: Vec<_> = (0..20).map(|_| take(&slots, 2).unwrap()).collect();
        assert!(!evicted(&probe));
        assert_eq!(crowd.iter().filter(|slot| !evicted(slot)).count(), 3);
    }

    #[test]
    fn who_was_answered_and_asks_again_is_not_resting() {
        let slots = Arc::new(Slots::new(2));
        let (one, two) = (take(&slots, 1).unwrap(), take(&slots, 2).unwrap());
        one.asked();
        one.rests();
        one.asks();
        two.asked();
        two.rests();
        let _three = take(&slots, 3).unwrap();
        assert_eq!((evicted(&one), evicted(&two)), (false, true));
    }

    #[test]
    fn zero_is_no_limit_and_files_that_run_out_end_some() {
        let slots = Arc::new(Slots::new(0));
        let all: Vec<_> = (0..16).map(|_| take(&slots, 1).unwrap()).collect();
        all[15].asked();
        slots.make_room();
        assert_eq!(all.iter().filter(|slot| evicted(slot)).count(), 2);
    }
}
