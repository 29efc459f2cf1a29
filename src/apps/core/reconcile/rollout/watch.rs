//! An instance that runs just now may be between two crashes. It counts as well only once it has run for long enough.

use k8s_openapi::api::core::v1::Pod;

use super::container;
use super::finding::{Finding, Health};
use crate::reconcile::context::Pass;
use crate::validate::Problem;

/// How many times longer than others a new instance without a health check is watched. It is ready before its program
/// has loaded, so nothing but time shows that it works.
const UNCHECKED_FACTOR: i64 = 4;
/// Seconds by which a run must outlast the one that crashed.
const MARGIN: i64 = 5;
/// An instance with so many restarts, whose last run was shorter than [`SHORT_RUN`] seconds, keeps crashing.
const RESTARTS: i32 = 3;
const SHORT_RUN: i64 = 300;
/// Seconds after a recorded exit in which its instance may still be in such a run, after the kubelet's longest pause.
const EXIT_WINDOW: i64 = 900;

/// The seconds for which the container has been running, and for which it ran before it crashed.
fn runs(pass: &Pass<'_>, pod: &Pod) -> Option<(i64, Option<i64>)> {
    let started = container::status(pod)?.state.as_ref()?.running.as_ref()?.started_at.as_ref()?;
    // A restart of the node ends every container for an unknown reason.
    let crash =
        container::last_exit(pod).filter(|exit| exit.exit_code != 0 && exit.reason.as_deref() != Some("Unknown"));
    let length =
        crash.and_then(|exit| Some(exit.finished_at.as_ref()?.0.as_second() - exit.started_at.as_ref()?.0.as_second()));
    Some((pass.age(Some(started)), length))
}

/// The wait of a rollout for an instance without a health check.
pub(super) fn unproven<'a>(pass: &Pass<'_>, pod: &Pod, name: &str) -> Option<Health<'a>> {
    let (running, crashed) =
        runs(pass, pod).filter(|_| container::spec(pod).is_some_and(|it| it.readiness_probe.is_none()))?;
    let watch = match pass.app.spec.rollout.watch {
        // The Deployment waits for that.
        Some(_) => 0,
        None => (UNCHECKED_FACTOR * i64::from(pass.config.watch_seconds)).min(pass.rollout_deadline() / 2),
    };
    let is_new = pod.metadata.creation_timestamp >= pass.status.rolling_since;
    let needed = crashed.filter(|_| is_new).map_or(watch, |length| watch.max(length + MARGIN));
    (running < needed).then(|| Health::Waiting(Finding::progress(format!("{name} is being monitored for crashes"))))
}

/// Whether the pods of a process are worth reading although its Deployment is complete.
pub(super) fn has_recent_exit(pass: &Pass<'_>, name: &str) -> bool {
    pass.status.exits.iter().any(|exit| exit.process == name && pass.age(Some(&exit.at)) < EXIT_WINDOW)
}

/// The failure of an instance that keeps crashing, until it has outlasted its last run.
pub(super) fn crash_loop<'a>(pass: &Pass<'_>, pod: &'a Pod, name: &str) -> Option<Health<'a>> {
    let (running, Some(crashed)) = runs(pass, pod)? else { return None };
    let is_looping =
        container::status(pod)?.restart_count >= RESTARTS && crashed < SHORT_RUN && running < crashed + MARGIN;
    let code = container::last_exit(pod).filter(|_| is_looping)?.exit_code;
    let problem = Problem::new("CrashLoop", format!("{name} keeps crashing, most recently with exit code {code}"));
    let finding =
        super::instance::cut_short(pod, name, &|_| String::new()).filter(|out_of_memory| out_of_memory.pod.is_some());
    Some(Health::Failing(finding.unwrap_or(Finding { problem, hint: None, pod: Some(pod) })))
}
