//! Keeps the last exits of instances in the App's status, where they outlive their pods.
//!
//! This step never asks for the pods itself. An exit changes the status of a Deployment, and so does the rollout that
//! replaces a pod, so the pass that follows either has read them anyway.

use k8s_openapi::api::core::v1::Pod;

use super::context::{Pass, label};
use super::{kept_images, prestart, revision};
use crate::api::{InstanceExit, Release, label};

const MAX_EXITS: usize = 20;
/// Keeps one crash loop from pushing out the exits of other processes and releases.
const MAX_REPEATS: usize = 5;
/// Seconds within which a repeated exit is not recorded, so that many crashing instances cause few writes.
const REPEAT_INTERVAL: i64 = 60;

pub(super) fn record(pass: &mut Pass<'_>) {
    let pods = pass.observed.answers.pods.iter().flatten();
    let seen = pods.filter_map(|pod| with_release(pass, pod, unexpected_exit(pod)?)).collect();
    merge(&mut pass.status.exits, seen);
}

/// The pod of a process with its own image outlasts releases and names none, so its exit gets the release of its time.
/// It is `None` if it is kept already, since a later pass might count it again under another release.
fn with_release(pass: &Pass<'_>, pod: &Pod, exit: InstanceExit) -> Option<InstanceExit> {
    let Some(template) = label(&pod.metadata, label::TEMPLATE).filter(|_| exit.release.is_none()) else {
        return Some(exit);
    };
    let is_same = |old: &InstanceExit| old.process == exit.process && old.message == exit.message;
    if pass.status.exits.iter().any(|old| is_same(old) && is_close(old, &exit)) {
        return None;
    }
    let deployment = pass.deployment(&exit.process);
    let spec = deployment.as_ref().and_then(|deployment| deployment.spec.as_ref());
    let is_current = spec.is_none_or(|spec| revision::of_template(&spec.template) == Some(template));
    let existed = |release: &&Release| release.metadata.creation_timestamp.as_ref() <= Some(&exit.at);
    let present = prestart::release_of(pass, &exit.process).map(|it| kept_images::release_of(pass, it, &exit.process));
    let present = present.filter(|_| is_current).filter(existed);
    let release = present.or_else(|| {
        let mut live = pass.releases.iter().rev().filter_map(|it| Some((*it, it.status.as_ref()?.live_at.as_ref()?)));
        let (release, since) = live.find(|(_, since)| **since <= exit.at)?;
        // A younger pod of another template may be that of a release that has failed.
        (is_current || pod.metadata.creation_timestamp.as_ref() <= Some(since)).then_some(release)
    });
    let release = release.map(|release| release.spec.number);
    Some(InstanceExit { release, ..exit })
}

/// Cron runs, release commands and one-off commands are meant to exit, and report their results elsewhere. Only their
/// kills at a limit are kept, for the charts and the notifications.
fn unexpected_exit(pod: &Pod) -> Option<InstanceExit> {
    let runs_once = pod.spec.as_ref()?.restart_policy.as_deref() == Some("Never");
    InstanceExit::last_of(pod).filter(|exit| !runs_once || exit.is_out_of_memory() || exit.temporary_size.is_some())
}

fn is_repeat(one: &InstanceExit, other: &InstanceExit) -> bool {
    (&one.process, one.release, &one.message) == (&other.process, other.release, &other.message)
}

fn is_close(one: &InstanceExit, other: &InstanceExit) -> bool {
    (one.at.0.as_second() - other.at.0.as_second()).abs() < REPEAT_INTERVAL
}

/// Adds exits to those that are kept, the newest first. Adding the same exits again changes nothing.
fn merge(kept: &mut Vec<InstanceExit>, mut seen: Vec<InstanceExit>) {
    let newest_first = |one: &InstanceExit, other: &InstanceExit| (&other.at, &other.pod).cmp(&(&one.at, &one.pod));
    seen.sort_by(newest_first);
    let mut all = std::mem::take(kept);
    for exit in seen {
        if !all.iter().any(|old| is_repeat(old, &exit) && is_close(old, &exit)) {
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
