//! A time in which no forwarder ran. A pod that came and went in it has left no trace, so the time itself is a gap.
//! IO: the Lease.

use std::time::Duration;

use bko_apps_core::config::NAMESPACE;
use bko_apps_core::project::FORWARDER;
use bko_base::clock::Clock;
use bko_runtime::requests::Requests;
use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::Lease;

/// An upgrade, or a change of the leader, takes less.
const SHORT_SECONDS: i64 = 60;

#[derive(Clone, Copy)]
pub(crate) struct Absence {
    from: Timestamp,
    to: Timestamp,
}

impl Absence {
    /// From the last renewal of the Lease until now. It has to be read before this process takes that.
    pub(crate) async fn read(requests: &Requests, clock: &Clock) -> Option<Self> {
        loop {
            match requests.of::<Lease>(Some(NAMESPACE)).get::<Lease>(FORWARDER).await {
                Ok(lease) => return Some(Self { from: lease?.spec?.renew_time?.0, to: clock.now() }),
                Err(error) => tracing::warn!(%error, "cannot read the lease, trying again"),
            }
            tokio::time::sleep(Duration::from_secs(5)).await;
        }
    }

    /// What a drain that was made at `since` is told, unless it has had a gap afterwards, and so has been told.
    pub(crate) fn gap(self, since: Timestamp, last_gap: Option<Timestamp>) -> Option<String> {
        let (from, to) = (self.from.max(since), self.to);
        let is_told = last_gap.is_some_and(|last| last.as_second() >= to.as_second());
        (to.as_second() - from.as_second() > SHORT_SECONDS && !is_told).then(|| {
            format!("no forwarder ran after {from:.0} and before {to:.0}; a pod that came and went then was not read")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_absence_is_announced_once_to_a_drain_that_was_there() {
        let at = |minute: i64| Timestamp::from_second(60 * minute).unwrap();
        let gap = |from, since, last: Option<i64>| Absence { from: at(from), to: at(10) }.gap(at(since), last.map(at));
        assert!(gap(2, 0, Some(1)).unwrap().contains("after 1970-01-01T00:02:00Z and before 1970-01-01T00:10:00Z"));
        assert!(gap(2, 5, None).unwrap().contains("after 1970-01-01T00:05:00Z"));
        assert_eq!([gap(9, 0, None), gap(2, 11, None), gap(2, 0, Some(10))], [None, None, None]);
    }
}
