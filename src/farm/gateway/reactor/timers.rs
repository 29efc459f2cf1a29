//! The deadlines of all connections of a loop, in one ordered set. Pure.
//!
//! A timer is only ever made earlier. One that fires before its deadline costs a look at its
//! connection, so moving bytes never touches the set.

use std::collections::BTreeSet;
use std::num::NonZeroU64;
use std::time::{Duration, Instant};

/// An entry is milliseconds since the origin, above this many bits of a connection's key.
const KEY_BITS: u32 = 24;

/// The last millisecond that an entry can hold, in 34 years.
const LAST: u64 = u64::MAX >> KEY_BITS;

/// A connection's entry, if it has one.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Timer(Option<NonZeroU64>);

pub(super) struct Timers {
    origin: Instant,
    entries: BTreeSet<u64>,
}

impl Timers {
    pub(super) fn new(origin: Instant) -> Self {
        Self { origin, entries: BTreeSet::new() }
    }

    /// Makes sure that `timer` fires within a millisecond after `deadline`, or earlier.
    pub(super) fn arm(&mut self, timer: &mut Timer, key: u32, deadline: Option<Instant>) {
        let Some(deadline) = deadline else { return };
        let due = u64::try_from(deadline.saturating_duration_since(self.origin).as_millis() + 1).unwrap_or(LAST);
        let entry = due.min(LAST) << KEY_BITS | u64::from(key);
        if timer.0.is_none_or(|armed| entry < armed.get()) {
            self.cancel(*timer);
            self.entries.insert(entry);
            *timer = Timer(NonZeroU64::new(entry));
        }
    }

    pub(super) fn cancel(&mut self, timer: Timer) {
        if let Some(entry) = timer.0 {
            self.entries.remove(&entry.get());
        }
    }

    /// When the first one fires.
    pub(super) fn next(&self) -> Option<Instant> {
        self.entries.first().map(|entry| self.origin + Duration::from_millis(entry >> KEY_BITS))
    }

    /// The key of one that has fired. Its connection must forget its [`Timer`].
    pub(super) fn pop(&mut self, now: Instant) -> Option<u32> {
        self.next().filter(|due| *due <= now)?;
        self.entries.pop_first().map(|entry| (entry % (1 << KEY_BITS)) as u32)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timers_fire_in_order_never_early_and_not_when_cancelled() {
        let origin = Instant::now();
        let at = |micros| origin + Duration::from_micros(micros);
        let (mut timers, mut all) = (Timers::new(origin), [Timer::default(); 3]);
        for (key, micros) in [(0, 9_000), (1, 5_500), (2, 7_000), (0, 2_000), (1, 90_000)] {
            timers.arm(&mut all[key], key as u32, Some(at(micros)));
        }
        timers.cancel(all[2]);
        assert_eq!([at(1_999), at(5_499), at(5_499)].map(|now| timers.pop(now)), [None, Some(0), None]);
        assert_eq!((timers.next(), timers.pop(at(6_000)), timers.next()), (Some(at(6_000)), Some(1), None));
    }
}
