//! Pauses that double with each failure in a row. IO: none.

use std::time::Duration;

use backon::{BackoffBuilder as _, ExponentialBuilder};

/// After so many doublings, a millisecond has become 49 days.
const MOST_DOUBLINGS: u32 = 32;

/// Pauses without jitter, in whole milliseconds.
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    first: Duration,
    longest: Duration,
    taken: u32,
}

impl Backoff {
    /// They begin with `first`, and stay at `longest`.
    pub const fn new(first: Duration, longest: Duration) -> Self {
        Self { first, longest, taken: 0 }
    }

    /// The pause that follows so many earlier ones, for a caller that counts its failures.
    pub fn pause(self, earlier: u32) -> Duration {
        let pauses = ExponentialBuilder::new().with_min_delay(self.first).without_max_delay().without_max_times();
        let pause = pauses.build().nth(earlier.min(MOST_DOUBLINGS) as usize).unwrap_or(self.longest);
        // `backon` doubles in `f32`, and a timer would round its 50.000001 ms up to 51.
        let millis = pause.saturating_add(Duration::from_micros(500)).as_millis();
        Duration::from_millis(millis.try_into().unwrap_or(u64::MAX)).min(self.longest)
    }

    /// The first pause, and with each further call the next.
    pub fn next_pause(&mut self) -> Duration {
        let pause = self.pause(self.taken);
        self.taken = self.taken.saturating_add(1);
        pause
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_exactly_up_to_the_longest() {
        let longest = Duration::from_secs(60);
        for first in [1, 25, 100, 200, 333, 5000, 90_000].map(Duration::from_millis) {
            let mut backoff = Backoff::new(first, longest);
            for earlier in 0..20 {
                assert_eq!(backoff.next_pause(), (first * (1 << earlier)).min(longest), "{first:?} {earlier}");
            }
            assert_eq!(backoff.pause(u32::MAX), longest);
        }
    }
}
