//! The rule for timestamps that lie in the future: they are reset to now. A wrong clock wrote
//! them, and they would keep a daemon running until then. Pure; shared by the cluster and one host.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use crate::api::BuildProjectStatus;
use crate::lifecycle::{WAKE, age};

/// Clocks may differ by this much without causing writes.
pub const TOLERANCE: Duration = Duration::from_secs(60);

/// Resets the timestamps that are more than `tolerance` ahead.
pub fn reset(status: &mut BuildProjectStatus, tolerance: Duration, now: Timestamp) {
    let cap = |time: &mut Time, latest: Timestamp| {
        if age(latest, time.0) > tolerance {
            time.0 = latest;
        }
    };
    let entries = status.inflight.iter_mut().map(|entry| &mut entry.since);
    let past = entries.chain(&mut status.last_build_time).chain(&mut status.recent_build_times);
    past.chain(&mut status.last_cache_export_grant).for_each(|time| cap(time, now));
    // This one belongs in the future, but no later than a dial now would set it.
    status.wake_until.iter_mut().for_each(|until| cap(until, now + WAKE));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lifecycle::tests::{at, project};

    #[test]
    fn only_times_beyond_the_tolerance_are_reset() {
        let mut status = project("p1", &[-3600, 60, 61, 3600], Some(3600)).status_or_default();
        status.wake_until = Some(Time(at(3750)));
        reset(&mut status, TOLERANCE, at(0));
        let entries: Vec<_> = status.inflight.iter().map(|entry| entry.since.0).collect();
        assert_eq!(entries, [-3600, 60, 0, 0].map(at));
        assert_eq!((status.last_build_time, status.wake_until), (Some(Time(at(0))), Some(Time(at(150)))));
    }
}
