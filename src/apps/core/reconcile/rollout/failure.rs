//! The record of a release that has failed or was cancelled: its cause, its last lines and a hint.

use bko_base::printable;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::finding::Finding;
use super::{container, hints};
use crate::api::{App, AppStatus, OnFailure, Release, RolloutFailure};
use crate::reconcile::cancel::CANCELLED;
use crate::reconcile::context::{Pass, Step, Stop};
use crate::reconcile::masking::clean;
use crate::reconcile::restore_points;
use crate::reconcile::status::set_target;

const TAIL_LINES: i64 = 20;
const TAIL_BYTES: usize = 2000;
/// How a kubelet answers, as if it were the log, for a container that it has removed.
const NO_LOG: &str = "unable to retrieve container logs";

/// The log of a run that has ended, if one has. A container that was started again has not come to its fault yet, and
/// one that the status shows as ended may have been started again since.
fn last_words<'a>(pass: &Pass<'a>, pod: &Pod) -> Step<&'a str> {
    let earlier = container::status(pod).and_then(|status| status.last_state.as_ref()?.terminated.as_ref());
    let is_log = |log: &&str| !log.trim().is_empty() && !log.starts_with(NO_LOG);
    if earlier.is_some() {
        let log = pass.previous_log(pod, TAIL_LINES)?;
        if is_log(&log) {
            return Ok(log);
        }
    }
    Ok(Some(pass.log(pod, TAIL_LINES)?).filter(is_log).unwrap_or_default())
}

/// Records the failure, with the end of the log that tells more.
pub(super) fn fail<T>(pass: &mut Pass<'_>, release: &Release, Finding { problem, hint, pod }: Finding<'_>) -> Step<T> {
    let log = pod.map(|pod| last_words(pass, pod)).transpose()?;
    let log = log.and_then(|log| clean(pass, release, log)).unwrap_or_default();
    let tail = &log[log.ceil_char_boundary(log.len().saturating_sub(TAIL_BYTES))..];
    let ended = pod.filter(|pod| container::last_exit(pod).is_some());
    // A server whose workers cannot switch users may keep running, and only fail its health check.
    let hint = hint.map(|hint| match pod.and_then(|pod| hints::of_missing_capability(pod, &log)) {
        Some(consent) => format!("{consent}; otherwise, {hint}"),
        None => hint,
    });
    let mut hint = hint.or_else(|| ended.map(|pod| hints::of_exit(pod, &log)));
    let has_command_ended = pass.status.target_release == Some(release.spec.number);
    let is_cut_short = problem.reason == "ReleaseCommandFailed" || (problem.reason == CANCELLED && !has_command_ended);
    let way_back = if release.is_update() {
        // The update says whether its data returns, and otherwise how it can.
        None
    } else if is_cut_short {
        restore_points::way_back(pass, release)
    } else {
        restore_points::way_back_from_image(release)
    };
    if let Some(way_back) = way_back {
        let way_on = hint.or_else(|| hints::of_reason(problem.reason));
        hint = Some(Vec::from_iter([way_back].into_iter().chain(way_on)).join("; "));
    }
    let failure = RolloutFailure {
        release: release.spec.number,
        reason: problem.reason.into(),
        message: problem.message,
        log_tail: Some(tail.to_owned()).filter(|tail| !tail.trim().is_empty()),
        hint,
        ..RolloutFailure::default()
    };
    record(pass.app, &mut pass.status, failure, pass.now);
    Err(Stop::Commit)
}

/// Every process returns to the live release, unless the App holds a failed rollout.
pub(in crate::reconcile) fn record(app: &App, status: &mut AppStatus, failure: RolloutFailure, now: Timestamp) {
    let has_rolled = status.rolling_since.take().is_some();
    status.prestart = None;
    let is_held = has_rolled && app.spec.rollout.on_failure == Some(OnFailure::Hold) && failure.reason != CANCELLED;
    if !is_held {
        set_target(status, status.live_release);
    }
    let message = printable::line(&failure.message, 800);
    let hint = failure.hint.or_else(|| hints::of_reason(&failure.reason)).map(|hint| printable::line(&hint, 1500));
    let (at, returned) = (Some(Time(now)), has_rolled && !is_held);
    status.failure = Some(RolloutFailure { message, hint, at, returned, ..failure });
}
