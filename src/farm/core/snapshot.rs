//! When a cache gets a snapshot, which snapshots can be used, and which are deleted.
//!
//! In: a project, its snapshots, the time. Out: a [`Plan`]. No IO.
//!
//! A snapshot of a volume that BuildKit writes to can hold a broken database (moby/buildkit#6371),
//! and a driver cuts a snapshot some time after the request. So a snapshot is requested while the
//! daemon is at zero, and it is unconfirmed until it is seen cut with the daemon still there. One
//! whose daemon came back first is deleted. No build waits for a snapshot.

pub mod object;

use std::time::Duration;

use jiff::Timestamp;

use crate::api::{BuildProject, Tier};
use crate::discard;
use crate::lifecycle::{self, Want, age};
use crate::settings::Settings;
use crate::status::UndatedCondition;
use crate::volume::{self, SNAPSHOT_READY};
pub use object::Snapshot;

/// A snapshot that is not ready after this long has failed. A first upload can take hours.
pub(crate) const READY_WITHIN: Duration = Duration::from_secs(6 * 3600);

/// A hot daemon is paused only after this long without a build, or after one interval if that is shorter.
const HOT_IDLE: Duration = Duration::from_secs(60);

/// What to do about the snapshots of one project.
#[derive(Debug, Default, PartialEq)]
pub struct Plan<'a> {
    /// The next step towards a new snapshot.
    pub step: Step<'a>,
    /// The newest snapshot that a volume can be made from.
    pub last: Option<&'a Snapshot>,
    /// Snapshots to delete, unless a project is made from them.
    pub surplus: Vec<&'a Snapshot>,
    /// The newest snapshot, if it cannot be used yet.
    pub pending: Option<&'a Snapshot>,
}

/// The next step towards a new snapshot.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub enum Step<'a> {
    /// None until something changes.
    #[default]
    Nothing,
    /// None for this long.
    Wait(Duration),
    /// Take the hot daemon down.
    Pause,
    /// Request one as soon as the pod has ended.
    Take,
    /// The driver has not cut the requested one yet.
    AwaitCut,
    /// It is cut. Confirm it if the daemon has stayed at zero.
    Confirm(&'a Snapshot),
}

/// The interval between a project's snapshots. Forks and clones take none.
pub fn interval(project: &BuildProject) -> Option<Duration> {
    let seconds = u64::try_from(project.spec.snapshot_every_sec).ok().filter(|seconds| *seconds > 0)?;
    (!volume::is_copy(&project.spec.key)).then(|| Duration::from_secs(seconds))
}

/// How long until the next snapshot is due; `None` if the project takes none. A snapshot from the
/// future delays nothing, because a clock was set back.
pub fn snapshot_due(project: &BuildProject, newest: Option<Timestamp>, now: Timestamp) -> Option<Duration> {
    let every = interval(project)?;
    Some(newest.filter(|newest| *newest <= now).map_or(Duration::ZERO, |newest| every.saturating_sub(age(newest, now))))
}

/// The newest of `snapshots` that a volume of this project can be made from.
pub fn last<'a>(project: &BuildProject, snapshots: &'a [Snapshot]) -> Option<&'a Snapshot> {
    snapshots.iter().rfind(|snapshot| snapshot.is_usable() && snapshot.fits(project))
}

/// Decides about a project's snapshots, which are given oldest first.
pub fn decide<'a>(project: &BuildProject, snapshots: &'a [Snapshot], settings: &Settings, now: Timestamp) -> Plan<'a> {
    let status = project.status_or_default();
    let current = object::name(project, status.gate.epoch);
    let (sound, mut surplus): (Vec<_>, Vec<_>) = snapshots.iter().partition(|s| s.confirmed || s.name == current);
    let last = last(project, snapshots);
    let pending = sound.last().copied().filter(|newest| !newest.is_usable());
    surplus.extend(sound.iter().rev().skip(1).filter(|older| !older.is_usable()));
    surplus.extend(sound.iter().rev().filter(|s| s.is_usable()).skip(settings.snapshots.keep));
    // A fork may be taking its name from the status right now.
    surplus.retain(|s| s.name != status.last_snapshot && Some(*s) != last);
    let awaited = pending.and_then(|pending| pending.time_left(now));
    let step = match (snapshots.iter().find(|s| s.name == current), awaited) {
        (Some(taken), _) if !taken.confirmed && taken.cut => Step::Confirm(taken),
        (Some(taken), _) if !taken.confirmed => Step::AwaitCut,
        (_, Some(left)) => Step::Wait(left),
        // The daemon has not run since.
        (Some(_), None) => Step::Nothing,
        (None, None) => next(project, last, settings, now),
    };
    Plan { step, last, surplus, pending }
}

fn next(project: &BuildProject, last: Option<&Snapshot>, settings: &Settings, now: Timestamp) -> Step<'static> {
    let Some(due) = snapshot_due(project, last.map(|last| last.created), now) else { return Step::Nothing };
    let after = |left: Duration, step| if left.is_zero() { step } else { Step::Wait(left) };
    let status = project.status_or_default();
    if status.gate.closed {
        let rests = lifecycle::want(project, settings, now) == Want::Zero;
        let rests = rests || volume::pause_left(project, settings, now).is_some();
        return if rests { after(due, Step::Take) } else { Step::Nothing };
    }
    let ended = status.last_builds.iter().map(|build| build.completed.0);
    let used = ended.chain(status.last_build_time.as_ref().map(|time| time.0)).max();
    let Some(used) = used.filter(|used| last.is_none_or(|last| *used >= last.created)) else { return Step::Nothing };
    if project.spec.tier != Tier::Hot || !volume::is_idle(project, settings, now) {
        return Step::Nothing;
    }
    let idle = interval(project).unwrap_or_default().min(HOT_IDLE).saturating_sub(age(used, now));
    // A broken driver must not keep a hot daemon restarting.
    let paused = status.last_pause.as_ref().map(|pause| object::name(project, pause.epoch));
    let succeeded = last.is_some_and(|last| Some(&last.name) == paused.as_ref());
    let backoff = if succeeded { Duration::ZERO } else { volume::next_pause_in(project, now) };
    after(due.max(idle).max(backoff), Step::Pause)
}

impl Plan<'_> {
    /// Whether a paused daemon should stay down.
    pub fn needs_rest(&self) -> bool {
        matches!(self.step, Step::Take | Step::AwaitCut | Step::Confirm(_))
    }

    /// The condition `SnapshotReady`.
    pub fn condition(&self, now: Timestamp) -> UndatedCondition {
        match (self.pending, self.last) {
            (Some(pending), _) if pending.time_left(now).is_some() => {
                not_ready("SnapshotPending", format!("VolumeSnapshot {} is not ready yet", pending.name))
            }
            (Some(Snapshot { name, error, .. }), _) => {
                let why = error.as_deref().unwrap_or("still not ready after six hours");
                let hint = "see the logs of the snapshot controller and of the CSI driver";
                not_ready("SnapshotFailed", format!("VolumeSnapshot {name} failed: {why}; {hint}"))
            }
            (None, Some(last)) => {
                let message = format!("VolumeSnapshot {} is ready", last.name);
                UndatedCondition { type_: SNAPSHOT_READY, holds: true, reason: "SnapshotReady", message }
            }
            (None, None) => not_ready("NoSnapshotYet", "a snapshot is taken when the daemon is idle".to_owned()),
        }
    }
}

/// The condition `SnapshotReady` when it is false.
pub fn not_ready(reason: &'static str, message: String) -> UndatedCondition {
    UndatedCondition { type_: SNAPSHOT_READY, holds: false, reason, message }
}

/// Makes a new project begin from a snapshot. A fork takes the one that its project names. Any
/// other project takes the last one of a deleted project with its key.
pub fn seed(new: &mut BuildProject, parent: Option<&BuildProject>, snapshots: &[Snapshot], settings: &Settings) {
    let source = if lifecycle::is_fork(new) {
        let parent = parent.filter(|parent| !discard::blocks_builds(parent));
        let named = parent.and_then(|parent| parent.status.as_ref()).map(|status| &status.last_snapshot);
        snapshots.iter().find(|s| Some(&s.name) == named && s.is_usable()).filter(|_| settings.snapshots.seed_forks)
    } else {
        // A driver cannot restore the snapshot of another, so the class must be known.
        last(new, snapshots).filter(|last| last.storage_class.is_some())
    };
    if let Some(source) = source {
        new.spec.restore_from_snapshot = Some(source.name.clone());
        new.spec.cache_volume_gi = new.spec.cache_volume_gi.max(source.size_gi);
        // A caller without ids must not free the cache for another repository of the same name.
        for (name, id) in source.ids.iter().flat_map(crate::tenancy::annotations) {
            new.metadata.annotations.get_or_insert_default().entry(name).or_insert(id);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::{Gate, Pause};
    use crate::key::RepositoryIds;
    use crate::lifecycle::tests::{at, project};
    use crate::tenancy;

    /// An odd epoch is a closed gate.
    fn hourly(key: &str, tier: Tier, inflight: &[i64], used: i64, epoch: i64) -> BuildProject {
        let mut project = project(key, inflight, Some(used));
        (project.spec.snapshot_every_sec, project.spec.tier) = (3600, tier);
        project.status.as_mut().unwrap().gate = Gate { closed: epoch % 2 == 1, epoch };
        project
    }

    fn ready(epoch: i64, created: i64) -> Snapshot {
        let name = object::name(&project("p1", &[], None), epoch);
        Snapshot { name, created: at(created), confirmed: true, cut: true, ready: true, ..Snapshot::default() }
    }

    #[test]
    fn a_snapshot_is_taken_when_it_is_due_and_the_cache_rests() {
        let wait = |seconds| Step::Wait(Duration::from_secs(seconds));
        let warm = |key, epoch| hourly(key, Tier::Warm, &[], 10, epoch);
        let hot = |used, epoch| hourly("p1", Tier::Hot, &[], used, epoch);
        let paused = |epoch| {
            let mut project = hot(10, epoch);
            project.status.as_mut().unwrap().last_pause = Some(Pause { epoch: 3, since: at(4000).into() });
            project
        };
        for (name, project, now, step) in [
            ("at zero", warm("p1", 3), 3600, Step::Take),
            ("too early", warm("p1", 3), 3000, wait(600)),
            ("has not run since", warm("p1", 1), 9000, Step::Nothing),
            ("runs", warm("p1", 2), 9000, Step::Nothing),
            ("a build waits", hourly("p1", Tier::Warm, &[4000], 4000, 3), 4000, Step::Nothing),
            ("fork", warm("forkp1", 3), 9000, Step::Nothing),
            ("clone", warm("c1p41bd34a2227aca39", 3), 9000, Step::Nothing),
            ("hot", hot(10, 2), 3600, Step::Pause),
            ("hot, just used", hot(3590, 2), 3600, wait(50)),
            ("hot, unused since", hot(-10, 2), 9000, Step::Nothing),
            ("hot, building", hourly("p1", Tier::Hot, &[10], 10, 2), 3600, Step::Nothing),
            ("paused", paused(3), 4010, Step::Take),
            ("the pause is over", paused(3), 4090, Step::Nothing),
            ("the pause gave nothing", paused(4), 4100, wait(800)),
        ] {
            assert_eq!(decide(&project, &[ready(1, 0)], &Settings::default(), at(now)).step, step, "{name}");
        }
    }

    #[test]
    fn a_snapshot_that_is_never_ready_is_replaced_and_displaces_no_good_one() {
        let (project, settings) = (hourly("p1", Tier::Warm, &[], 0, 11), Settings::default());
        let all = [ready(1, 1), ready(3, 2), ready(5, 3), ready(7, 4), Snapshot { ready: false, ..ready(9, 5) }];
        let plan = decide(&project, &all, &settings, at(21_604));
        assert_eq!((plan.step, plan.last), (Step::Wait(Duration::from_secs(1)), Some(&all[3])));
        assert_eq!(plan.surplus, [&all[0]]);
        let plan = decide(&project, &all, &settings, at(21_605));
        assert_eq!((plan.step, plan.condition(at(21_605)).reason), (Step::Take, "SnapshotFailed"));
    }

    #[test]
    fn a_fork_begins_empty_where_forks_are_not_seeded() {
        let (mut parent, mut settings) = (project("p1", &[], None), Settings::default());
        parent.status.as_mut().unwrap().last_snapshot = ready(1, 0).name;
        for seeded in [true, false] {
            let mut fork = project("forkp1", &[], None);
            settings.snapshots.seed_forks = seeded;
            seed(&mut fork, Some(&parent), &[ready(1, 0)], &settings);
            assert_eq!(fork.spec.restore_from_snapshot.is_some(), seeded);
        }
    }

    #[test]
    fn a_new_project_gets_no_snapshot_of_another_repository_or_class() {
        let ids = |id: &str| RepositoryIds::new(Some(id.to_owned()), Some("9".to_owned()));
        for (id, class, gi) in [("1", Some(""), 90), ("2", Some(""), 60), ("1", Some("other"), 60), ("1", None, 60)] {
            let mut new = project("p1", &[], None);
            new.metadata.annotations = Some(tenancy::annotations(&ids("1").unwrap()).collect());
            let left = Snapshot { ids: ids(id), storage_class: class.map(str::to_owned), size_gi: 90, ..ready(1, 0) };
            seed(&mut new, None, &[left], &Settings::default());
            assert_eq!((new.spec.cache_volume_gi, new.spec.restore_from_snapshot.is_some()), (gi, gi == 90));
        }
        let mut unpinned = project("p1", &[], None);
        let left = Snapshot { ids: ids("1"), storage_class: Some(String::new()), ..ready(1, 0) };
        seed(&mut unpinned, None, &[left], &Settings::default());
        assert_eq!(tenancy::pinned(&unpinned.metadata), ids("1"), "the pin comes back with the cache");
    }
}
