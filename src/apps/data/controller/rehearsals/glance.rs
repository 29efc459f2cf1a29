//! Notices a change of a rehearsal's pods quickly and cheaply. They cannot be watched, and a full pass makes more than
//! a dozen requests.
//!
//! In: a Rehearsal. Out: whether it needs a full pass. IO: lists the metadata of pods.

use std::time::Duration;

use bko_apps_core::api::{Rehearsal, RehearsalStep, label};
use bko_apps_data_core::backups::dump::DATABASE;
use bko_apps_data_core::names::BACKUP_NAMESPACE;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Pod;

use crate::context::Context;

/// The time between two glances.
pub(super) const INTERVAL: Duration = Duration::from_millis(100);
/// How long a step gets glances. In one that takes longer, half a second no longer matters.
const YOUNG_STEP: SignedDuration = SignedDuration::from_secs(15);
/// The time after which a full pass is due anyway, since logs and timeouts change no version.
const PASS_INTERVAL: SignedDuration = SignedDuration::from_millis(500);

/// The last full pass over a rehearsal.
pub(super) struct LastPass {
    /// The result of [`versions`] before the pass, so that a change during it leads to another.
    pub(super) versions: Vec<String>,
    pub(super) ended_at: Timestamp,
}

impl LastPass {
    /// Whether the next full pass can wait.
    pub(super) fn is_current(&self, versions: &[String], now: Timestamp) -> bool {
        self.versions == versions && (SignedDuration::ZERO..PASS_INTERVAL).contains(&now.duration_since(self.ended_at))
    }
}

/// The resource versions of a Rehearsal and its pods, if it is early in a step that has pods. Also returns `None` after
/// an error, which the full pass then meets and handles.
pub(super) async fn versions(context: &Context, own: &Rehearsal) -> Option<Vec<String>> {
    let status = own.status.as_ref()?;
    let (step, since) = (status.step?, status.step_since.as_ref()?.0);
    if step == RehearsalStep::Backup || context.server.clock.now().duration_since(since) >= YOUNG_STEP {
        return None;
    }
    let (requests, selector) = (&context.requests, format!("{}={}", label::REHEARSAL, own.spec.number));
    let mut pods = requests.of::<Pod>(own.metadata.namespace.as_deref()).list_metadata(&selector).await.ok()?;
    if step == RehearsalStep::Restore {
        let selector = format!("{DATABASE}={}", own.metadata.uid.as_deref()?);
        let restores = requests.of::<Pod>(Some(BACKUP_NAMESPACE)).list_metadata(&selector).await.ok()?;
        pods.extend(restores);
    }
    Some(pods.iter().chain([&own.metadata]).filter_map(|object| object.resource_version.clone()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pass_is_due_after_a_change_after_half_a_second_and_when_the_clock_goes_back() {
        let last = LastPass { versions: vec!["7".into(), "3".into()], ended_at: Timestamp::UNIX_EPOCH };
        let is_current = |versions: &[&str], millis: i64| {
            let versions = Vec::from_iter(versions.iter().map(|version| (*version).to_owned()));
            last.is_current(&versions, Timestamp::from_millisecond(millis).unwrap())
        };
        assert_eq!([-1, 0, 499, 500].map(|millis| is_current(&["7", "3"], millis)), [false, true, true, false]);
        assert!(!is_current(&["8", "3"], 100) && !is_current(&["3"], 100));
    }
}
