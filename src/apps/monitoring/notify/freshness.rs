//! Whether the notifier's own view of the cluster can be trusted. Pure.

use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::LeaseSpec;

use crate::sight::{Fault, Sight};

/// How long the first lists may take.
const FILL_SECONDS: i64 = 120;
/// Longer than the pause before a forbidden watch tries again.
const FORBIDDEN_SECONDS: i64 = 90;

/// What a group of watches has reported of itself.
#[derive(Clone, Copy, Default)]
pub(crate) struct Watches {
    pub(crate) is_filled: bool,
    pub(crate) forbidden_at: Option<Timestamp>,
}

/// Whether a recent renewal of this process's own Lease has come back through a watch, which proves writes and reads.
pub(crate) fn is_renewed(lease: &LeaseSpec, now: Timestamp) -> bool {
    let duration = i64::from(lease.lease_duration_seconds.unwrap_or_default());
    lease.renew_time.as_ref().is_some_and(|time| now.duration_since(time.0).as_secs() <= duration)
}

/// The notifier's own fault. `since` is when its `watches` began.
pub(crate) fn judge(can_write: bool, watches: Watches, since: Timestamp, now: Timestamp) -> Sight {
    let age = |time: Timestamp| now.duration_since(time).as_secs();
    let is_forbidden = watches.forbidden_at.is_some_and(|time| age(time) < FORBIDDEN_SECONDS);
    let (title, detail) = if !can_write {
        (
            "The controller cannot write to Kubernetes",
            "deploys and backups may have stopped, and statuses may be stale. Look for a full disk on the server first",
        )
    } else if age(since) > FILL_SECONDS && (is_forbidden || !watches.is_filled) {
        (
            "The controller cannot read the state of the cluster",
            "problems may go unreported. If the controller has lost permissions, `bko-install cluster init` \
                 restores them",
        )
    } else {
        return if watches.is_filled { Sight::Well } else { Sight::Unsure };
    };
    let (title, detail, command) = (title.into(), detail.into(), "bko-install cluster check".into());
    Sight::Failing(Fault { kind: "platform", title, detail, command, may_pass: true, ..Fault::default() })
}

#[cfg(test)]
mod tests {
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;

    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    #[test]
    fn a_lease_is_fresh_for_its_duration() {
        let renew_time = Some(MicroTime(at(100)));
        let lease = LeaseSpec { renew_time, lease_duration_seconds: Some(40), ..LeaseSpec::default() };
        assert_eq!([140, 141].map(|now| is_renewed(&lease, at(now))), [true, false]);
    }

    #[test]
    fn a_view_that_is_incomplete_or_stale_is_never_well() {
        let judged = |can_write: bool, is_filled: bool, forbidden: Option<i64>, now: i64| {
            judge(can_write, Watches { is_filled, forbidden_at: forbidden.map(at) }, at(0), at(now))
        };
        assert_eq!(judged(true, false, None, 120), Sight::Unsure);
        assert_eq!(judged(true, true, Some(200), 290), Sight::Well);
        for sight in [judged(false, true, None, 1), judged(true, false, None, 121), judged(true, true, Some(200), 289)]
        {
            assert!(matches!(sight, Sight::Failing(_)), "{sight:?}");
        }
    }
}
