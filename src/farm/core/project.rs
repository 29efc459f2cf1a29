//! A project as people and programs see it, from its object and from what its
//! companion says. Pure.

use std::cmp::Reverse;

use bko_base::condition;
use jiff::Timestamp;
use kube_core::ResourceExt;

use crate::api::{self, BuildProject, BuildProjectStatus, EndedBuild, SecurityProfile, Tier};
use crate::callers::{self, micro};
use crate::lifecycle::{self, Want};
use crate::names::DAEMON_PREFIX;
use crate::observation::{Build, CompanionReport};
use crate::provisioner::project::{
    ActiveBuild, CacheRoom, Condition, Detail, Discarding, FinishedBuild, InFlight, KeptBy, Phase, Steps, Summary,
};
use crate::settings::Settings;
use crate::status::{DEGRADED, PROGRESSING, READY};
use crate::{discard, tenancy, volume};

/// What is known of a project.
#[derive(Clone, Copy, Debug)]
pub struct Known<'a> {
    /// The object.
    pub project: &'a BuildProject,
    /// Whether its daemon takes builds now.
    pub ready: bool,
    /// What the companion said last.
    pub told: Option<&'a CompanionReport>,
}

/// Ended builds of a [`Detail`].
const BUILDS: usize = 50;

fn phase_of(reported: api::Phase) -> Phase {
    match reported {
        api::Phase::Pending => Phase::Pending,
        api::Phase::Idle => Phase::Idle,
        api::Phase::Scaling => Phase::Scaling,
        api::Phase::Warm => Phase::Warm,
        api::Phase::Failed => Phase::Failed,
    }
}

/// Whether the object reports that its daemon cannot start.
pub fn has_failed(project: &BuildProject) -> bool {
    phase(project) == Phase::Failed
}

/// The phase that the object reports.
pub fn phase(project: &BuildProject) -> Phase {
    project.status.as_ref().and_then(|status| status.phase).map_or(Phase::Pending, phase_of)
}

/// A project in a few lines.
pub fn summary(known: Known<'_>, endpoint: String, settings: &Settings, now: Timestamp) -> Summary {
    let Known { project, ready, told } = known;
    let status = project.status_or_default();
    let (spec, phase) = (&project.spec, phase(project));
    let want = lifecycle::want(project, settings, now);
    let entries: Vec<_> =
        lifecycle::live_entries(&status, settings.max_build, now).map(|entry| entry.since.0).collect();
    let told = told.filter(|_| phase != Phase::Idle);
    Summary {
        key: project.name_any(),
        repo: spec.repo.clone(),
        name: spec.name.clone(),
        target: spec.target.clone(),
        arch: spec.arch,
        fork: lifecycle::is_fork(project),
        clone_of: crate::clones::split(&spec.key).map(|(project, _)| project.to_owned()),
        endpoint,
        phase,
        since: since(&status, phase),
        reason: condition::find(&status.conditions, READY).map(|ready| ready.reason.clone()),
        message: fault(&status, phase),
        ready,
        in_flight: InFlight { count: entries.len(), since: entries.into_iter().min() },
        active_builds: told.and_then(|told| told.active.as_deref()).map(|builds| builds.iter().map(active).collect()),
        last_build: ended(project, &status, told).into_iter().next(),
        last_used: status.last_build_time.as_ref().map(|time| time.0),
        kept_by: kept_by(want).filter(|_| phase != Phase::Idle),
        idle_at: idle_at(project, &status, want, settings, now),
        cache: told.and_then(|told| told.cache).or_else(|| status.cache.map(room)),
        cache_bytes: status.cache_bytes.and_then(|bytes| u64::try_from(bytes).ok()),
        discard: status.discard.as_ref().map(discarding),
        ids: tenancy::pinned(&project.metadata),
    }
}

fn discarding(discard: &api::Discard) -> Discarding {
    let scope = match discard.scope {
        api::DiscardScope::Cache => "Cache",
        api::DiscardScope::Project => "Project",
    };
    let reason = match discard.reason {
        api::DiscardReason::Requested => "Requested",
        api::DiscardReason::Unused => "Unused",
        api::DiscardReason::OverLimit => "OverLimit",
    };
    let waiting_for = Some(discard.waiting_for.clone()).filter(|what| !what.is_empty());
    Discarding { scope: scope.to_owned(), reason: reason.to_owned(), since: discard.since.0, waiting_for }
}

/// A project with all that is known.
pub fn detail(known: Known<'_>, endpoint: String, settings: &Settings, now: Timestamp) -> Detail {
    let (project, summary) = (known.project, summary(known, endpoint, settings, now));
    let status = project.status_or_default();
    let told = known.told.filter(|_| summary.phase != Phase::Idle);
    let conditions = status.conditions.iter().map(|condition| Condition {
        type_: condition.type_.clone(),
        status: condition.status.clone(),
        reason: condition.reason.clone(),
        message: condition.message.clone(),
        since: condition.last_transition_time.0,
    });
    Detail {
        daemon: format!("{}{}", DAEMON_PREFIX, summary.key),
        namespace: settings.namespace.clone(),
        tier: match project.spec.tier {
            Tier::Hot => "hot",
            Tier::Warm => "warm",
        }
        .to_owned(),
        security_profile: match project.spec.security_profile {
            SecurityProfile::Rootless => "rootless",
            SecurityProfile::Userns => "userns",
            SecurityProfile::Privileged => "privileged",
        }
        .to_owned(),
        idle_seconds: lifecycle::effective_idle(project, settings, now).as_secs(),
        cache_volume_gi: u32::try_from(project.spec.cache_volume_gi).unwrap_or(0),
        last_snapshot: Some(status.last_snapshot.clone()).filter(|name| !name.is_empty()),
        emptied: discard::empty_since(project),
        buildkit: told.map(|told| told.buildkit.clone()).filter(|buildkit| !buildkit.version.is_empty()),
        conditions: conditions.collect(),
        builds: ended(project, &status, told),
        summary,
    }
}

/// The message of what keeps the daemon from starting. An ordinary start has none.
fn fault(status: &BuildProjectStatus, phase: Phase) -> Option<String> {
    let ready = condition::find(&status.conditions, READY)?;
    let is_ordinary = matches!(ready.reason.as_str(), "DaemonStarting" | "Queued");
    (matches!(phase, Phase::Failed | Phase::Scaling) && !is_ordinary).then(|| ready.message.clone())
}

/// When the daemon came into its phase: when the conditions that tell the phase
/// from the others last changed.
fn since(status: &BuildProjectStatus, phase: Phase) -> Option<Timestamp> {
    let tells: &[&str] = match phase {
        Phase::Pending => return None,
        Phase::Warm => &[READY],
        Phase::Scaling => &[PROGRESSING],
        Phase::Idle => &[READY, PROGRESSING],
        Phase::Failed => &[READY, DEGRADED],
    };
    tells.iter().filter_map(|type_| condition::find(&status.conditions, type_)).map(|c| c.last_transition_time.0).max()
}

fn kept_by(want: Want) -> Option<KeptBy> {
    match want {
        Want::Hot => Some(KeptBy::Hot),
        Want::Inflight => Some(KeptBy::InFlight),
        Want::Recent => Some(KeptBy::RecentUse),
        Want::Woken => Some(KeptBy::Dial),
        Want::Zero => None,
    }
}

fn idle_at(
    project: &BuildProject,
    status: &BuildProjectStatus,
    want: Want,
    settings: &Settings,
    now: Timestamp,
) -> Option<Timestamp> {
    match want {
        Want::Recent => {
            status.last_build_time.as_ref()?.0.checked_add(lifecycle::effective_idle(project, settings, now)).ok()
        }
        Want::Woken => status.wake_until.as_ref().map(|until| until.0),
        Want::Hot | Want::Inflight | Want::Zero => None,
    }
}

fn active(build: &Build) -> ActiveBuild {
    ActiveBuild {
        reference: build.reference.clone(),
        started: build.started,
        step: build.step.clone(),
        steps: steps(build).known(),
    }
}

fn steps(build: &Build) -> Steps {
    Steps { total: build.steps_total, cached: build.steps_cached, completed: build.steps_completed }
}

pub(crate) fn room(room: api::CacheRoom) -> CacheRoom {
    let bytes = |n: i64| u64::try_from(n).unwrap_or(0);
    CacheRoom { bytes_used: bytes(room.bytes_used), bytes_total: bytes(room.bytes_total) }
}

/// The finished builds that a companion reports, without those that a fork or clone got with its snapshot.
pub fn own_builds<'a>(project: &BuildProject, told: &'a CompanionReport) -> impl Iterator<Item = &'a Build> + use<'a> {
    let inherits = volume::is_copy(&project.spec.key) && project.spec.restore_from_snapshot.is_some();
    let born = project.creation_timestamp().filter(|_| inherits).map(|born| born.0);
    told.finished.iter().filter(move |build| build.completed >= born)
}

/// Finished builds from the companion and from the status, newest first.
fn ended(project: &BuildProject, status: &BuildProjectStatus, told: Option<&CompanionReport>) -> Vec<FinishedBuild> {
    let told = told.into_iter().flat_map(|told| own_builds(project, told));
    let noted = &status.last_builds;
    let others = told.filter(|build| noted.iter().all(|known| known.reference != build.reference));
    let others = others.filter_map(remember).filter_map(|build| {
        // The callers of older builds may be forgotten in part.
        let is_new = noted.last().is_none_or(|oldest| oldest.completed.0 < build.completed.0);
        remembered(&if is_new { callers::attribute(&status.callers, noted, build) } else { build })
    });
    let mut builds: Vec<FinishedBuild> = noted.iter().filter_map(remembered).chain(others).collect();
    builds.sort_by_key(|build| Reverse(build.completed));
    builds.truncate(BUILDS);
    builds
}

fn remembered(build: &EndedBuild) -> Option<FinishedBuild> {
    let count = |n: i32| u32::try_from(n).unwrap_or(0);
    let steps = Steps {
        total: count(build.steps_total),
        cached: count(build.steps_cached),
        completed: count(build.steps_completed),
    };
    let error = Some(build.error.clone()).filter(|error| !error.is_empty());
    let started = build.started.as_ref().map(|time| time.0);
    let plain = FinishedBuild::new(build.reference.clone(), started, Some(build.completed.0), steps, error)?;
    Some(FinishedBuild { insight: build.insight.clone(), by: build.by.clone(), ..plain })
}

/// An ended build as the object remembers it; `None` for one that runs.
pub fn remember(build: &Build) -> Option<EndedBuild> {
    let count = |n: u32| i32::try_from(n).unwrap_or(i32::MAX);
    Some(EndedBuild {
        reference: build.reference.clone(),
        started: build.started.map(micro),
        completed: micro(build.completed?),
        steps_total: count(build.steps_total),
        steps_cached: count(build.steps_cached),
        steps_completed: count(build.steps_completed),
        error: build.error.clone().unwrap_or_default(),
        insight: build.insight.clone(),
        by: None,
    })
}
