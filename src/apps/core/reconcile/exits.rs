//! Keeps the last exits of instances in the App's status, where they outlive their pods.
//!
//! This step never asks for the pods itself. An exit changes the status of a Deployment, and so does the rollout that
//! replaces a pod, so the pass that follows either has read them anyway.

use k8s_openapi::api::core::v1::Pod;

use super::context::Pass;
use crate::api::InstanceExit;

const MAX_EXITS: usize = 20;
/// Keeps one crash loop from pushing out the exits of other processes and releases.
const MAX_REPEATS: usize = 5;
/// Seconds within which a repeated exit is not recorded, so that many crashing instances cause few writes.
const REPEAT_INTERVAL: i64 = 60;

pub(super) fn record(pass: &mut Pass<'_>) {
    let pods = pass.observed.answers.pods.iter().flatten();
    merge(&mut pass.status.exits, pods.filter_map(unexpected_exit).collect());
}

/// Cron runs, release commands and one-off commands are meant to exit, and report their results elsewhere. Only their
/// out-of-memory kills are kept, for the charts.
fn unexpected_exit(pod: &Pod) -> Option<InstanceExit> {
    let runs_once = pod.spec.as_ref()?.restart_policy.as_deref() == Some("Never");
    InstanceExit::last_of(pod).filter(|exit| !runs_once || exit.is_out_of_memory())
}

fn is_repeat(one: &InstanceExit, other: &InstanceExit) -> bool {
    (&one.process, one.release, &one.message) == (&other.process, other.release, &other.message)
}

/// Adds exits to those that are kept, the newest first. Adding the same exits again changes nothing.
fn merge(kept: &mut Vec<InstanceExit>, mut seen: Vec<InstanceExit>) {
    let newest_first = |one: &InstanceExit, other: &InstanceExit| (&other.at, &other.pod).cmp(&(&one.at, &one.pod));
    seen.sort_by(newest_first);
    let mut all = std::mem::take(kept);
    for exit in seen {
        let is_close = |old: &InstanceExit| (old.at.0.as_second() - exit.at.0.as_second()).abs() < REPEAT_INTERVAL;
        if !all.iter().any(|old| is_repeat(old, &exit) && is_close(old)) {
            all.push(exit);
        }
    }
    all.sort_by(newest_first);
    for exit in all {
        if kept.len() < MAX_EXITS && kept.iter().filter(|newer| is_repeat(newer, &exit)).count() < MAX_REPEATS {
            kept.push(exit);
        }
    }
}
