//! How many bytes an app may store. Pure.
//!
//! When its disk is full, the store deletes the oldest day of all apps, and it never deletes the last two days. So both
//! fairness and the bound on the disk have to be enforced before a line is stored.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

const DAY_MILLIS: u128 = 86_400_000;
/// The part of a budget that only the platform's lines may use, so that a noisy app's crashes are still stored.
const RESERVE_DIVISOR: u64 = 16;

/// An app's bytes for a day. An app can store three times that in two days, since its budget starts full.
pub(super) fn daily_bytes(configured: u64, disk_bytes: u64, apps: u64) -> u64 {
    configured.min(disk_bytes / 3 / apps.max(1))
}

/// A token bucket that holds one day's bytes, and refills in one day.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Budget {
    spent: u64,
    refilled_at: Timestamp,
}

impl Budget {
    pub(super) fn refill(&mut self, daily_bytes: u64, now: Timestamp) {
        let elapsed = u128::try_from(now.as_millisecond() - self.refilled_at.as_millisecond()).unwrap_or(0);
        let refund = u64::try_from(elapsed * u128::from(daily_bytes) / DAY_MILLIS).unwrap_or(u64::MAX);
        // A time that is worth less than a byte keeps counting.
        if refund > 0 {
            self.refilled_at = now;
        }
        self.spent = self.spent.min(daily_bytes).saturating_sub(refund);
    }

    /// Takes bytes from the budget, unless they do not fit.
    pub(super) fn spend(&mut self, bytes: u64, daily_bytes: u64, may_use_reserve: bool) -> bool {
        let limit = if may_use_reserve { daily_bytes } else { daily_bytes - daily_bytes / RESERVE_DIVISOR };
        let fits = self.spent + bytes <= limit;
        if fits {
            self.spent += bytes;
        }
        fits
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_spent_budget_keeps_a_reserve_and_refills_in_a_day() {
        let hour = |hours: i64| Timestamp::from_second(hours * 3600).unwrap();
        let mut budget = Budget::default();
        assert!(budget.spend(2250, 2400, false) && !budget.spend(1, 2400, false));
        assert!(budget.spend(150, 2400, true) && !budget.spend(1, 2400, true));
        budget.refill(2400, hour(2));
        assert!(!budget.spend(51, 2400, false) && budget.spend(50, 2400, false));
        // A clock that goes back gives nothing.
        budget.refill(2400, hour(1));
        assert!(!budget.spend(1, 2400, false));
        budget.refill(2400, hour(1000));
        assert!(!budget.spend(2251, 2400, false) && budget.spend(2250, 2400, false));
    }

    #[test]
    fn two_days_of_all_apps_fit_the_disk() {
        assert_eq!([0, 1, 8, 16].map(|apps| daily_bytes(64, 1536, apps)), [64, 64, 64, 32]);
    }
}
