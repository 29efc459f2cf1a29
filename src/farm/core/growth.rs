//! When a cache's volume grows, and to which size. It never shrinks.
//!
//! In: a project, its claim, the companion's usage, the time. Out: a [`Step`] and a condition. No IO.

use std::time::Duration;

use bko_base::quantity::size;
use jiff::Timestamp;

use crate::api::BuildProject;
use crate::build::room::{self, gib};
use crate::cached::CachedClaim;
use crate::config::AutoGrow;
use crate::formats::percent;
use crate::lifecycle::{self, age};
use crate::provisioner::project::CacheRoom;
use crate::settings::Settings;
use crate::status::UndatedCondition;
use crate::volume::{self, VOLUME_RESIZING};

/// Most drivers grow a mounted file system. The kubelet gets this long to do so without a restart.
pub(crate) const ONLINE_RESIZE: Duration = Duration::from_secs(180);

/// The largest `cacheVolumeGi`.
const MAX_GI: u64 = 65_536;

const PENDING: &str = "FileSystemResizePending";

/// What happens to the size of a cache.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Nothing.
    Settled,
    /// Raise the claim's request to this many GiB.
    Grow(i32),
    /// The driver has yet to deliver this many bytes.
    Await(u64),
    /// Raise `cacheVolumeGi` to what the volume has, so that garbage collection uses the room.
    Adopt(i32),
}

/// Decides about a claim.
pub fn decide(project: &BuildProject, claim: &CachedClaim, usage: Option<CacheRoom>, auto: &AutoGrow) -> Step {
    let (Some(requested), Some(capacity), true) = (requested(claim), room::capacity(claim), volume::is_bound(claim))
    else {
        return Step::Settled;
    };
    let asked = project.spec.cache_volume_gi;
    if capacity < requested {
        return Step::Await(requested);
    }
    if gib(asked) > capacity {
        return Step::Grow(asked);
    }
    let has = whole_gi(requested >> 30);
    if has > asked {
        return Step::Adopt(has);
    }
    let usage = usage.filter(|_| !lifecycle::is_fork(project));
    usage.and_then(|usage| grow_target(capacity, usage, auto)).map_or(Step::Settled, Step::Grow)
}

/// The size in GiB that a volume of `capacity` bytes grows to because it is filling up.
pub(crate) fn grow_target(capacity: u64, usage: CacheRoom, auto: &AutoGrow) -> Option<i32> {
    // A file system is a little smaller than its volume. A much larger one is a disk that the cache
    // shares. A much smaller figure dates from before the last growth, and must not cause the next.
    let shared = usage.bytes_total / 11 > capacity / 10;
    let total = usage.bytes_total.max(capacity / 10 * 9);
    let full = u128::from(usage.bytes_used) * 100 >= u128::from(total) * u128::from(auto.threshold_pct);
    let percent = percent(&auto.factor).unwrap_or(150);
    let target = whole_gi((capacity.div_ceil(1 << 30) * percent).div_ceil(100)).min(auto.max_gi);
    (auto.threshold_pct > 0 && full && !shared && gib(target) > capacity).then_some(target)
}

/// How long until a running daemon is restarted so that its file system grows; `None` if it need
/// not be, or has builds.
pub fn restart_in(
    project: &BuildProject,
    claim: &CachedClaim,
    settings: &Settings,
    now: Timestamp,
) -> Option<Duration> {
    let pending = claim.status.conditions.holding(PENDING).filter(|_| volume::is_idle(project, settings, now))?;
    let waited = pending.last_transition_time.map_or(ONLINE_RESIZE, |since| age(since, now));
    Some(ONLINE_RESIZE.saturating_sub(waited).max(volume::next_pause_in(project, now)))
}

/// The condition `VolumeResizing`. `refusal` is the API server's answer to [`Step::Grow`].
pub fn condition(step: Step, claim: &CachedClaim, refusal: Option<&str>) -> Option<UndatedCondition> {
    let target = match step {
        Step::Settled | Step::Adopt(_) => return None,
        Step::Grow(gi) => size(gib(gi)),
        Step::Await(bytes) => size(bytes),
    };
    let name = &claim.metadata.name;
    let conditions = &claim.status.conditions;
    let error = conditions.holding("ControllerResizeError").or_else(|| conditions.holding("NodeResizeError"));
    let (holds, reason, message) = if let Some(refusal) = refusal {
        let hint = "its StorageClass needs allowVolumeExpansion: true, and the namespace's storage quota must allow the \
             new size";
        (false, "ResizeRefused", format!("claim {name} cannot grow to {target}: {refusal}; {hint}"))
    } else if let Some(error) = error {
        let why = error.message.as_deref().unwrap_or("see the claim's Events");
        (false, "ResizeFailed", format!("the driver cannot grow claim {name} to {target}: {why}"))
    } else if conditions.holding(PENDING).is_some() {
        (true, PENDING, format!("the file system of claim {name} will grow to {target} by the daemon's next start"))
    } else {
        (true, "Resizing", format!("resizing claim {name} to {target}"))
    };
    Some(UndatedCondition { type_: VOLUME_RESIZING, holds, reason, message })
}

fn whole_gi(count: u64) -> i32 {
    i32::try_from(count.min(MAX_GI)).unwrap_or(i32::MAX)
}

fn requested(claim: &CachedClaim) -> Option<u64> {
    room::quantity(claim.spec.resources.requests.storage.as_ref()?)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::api::Pause;
    use crate::lifecycle::tests::{at, project};

    fn claim(requested: i32, capacity: i32) -> CachedClaim {
        bko_base::json::from_value(&json!({
            "spec": {"resources": {"requests": {"storage": format!("{requested}Gi")}}},
            "status": {"phase": "Bound", "capacity": {"storage": format!("{capacity}Gi")},
                "conditions": [{"type": PENDING, "status": "True", "lastTransitionTime": at(0)}]},
        }))
        .unwrap()
    }

    #[test]
    fn a_volume_grows_one_step_at_a_time_and_never_shrinks() {
        let auto = Settings::default().auto_grow;
        let usage = |used, total| CacheRoom { bytes_used: gib(used), bytes_total: gib(total) };
        for (name, key, asked, claim, usage, step) in [
            ("room left", "p1", 60, claim(60, 60), usage(47, 60), Step::Settled),
            ("80% full", "p1", 60, claim(60, 60), usage(48, 60), Step::Grow(90)),
            ("rounded up", "p1", 5, claim(5, 5), usage(5, 5), Step::Grow(8)),
            ("a clone", "c1p1", 60, claim(60, 60), usage(48, 60), Step::Grow(90)),
            ("a fork", "forkp1", 60, claim(60, 60), usage(60, 60), Step::Settled),
            ("under way", "p1", 60, claim(90, 60), usage(60, 60), Step::Await(gib(90))),
            ("grown, or asked to shrink", "p1", 60, claim(90, 90), usage(60, 60), Step::Adopt(90)),
            ("an old figure", "p1", 90, claim(90, 90), usage(60, 60), Step::Settled),
            ("a shared disk", "p1", 60, claim(60, 60), usage(450, 500), Step::Settled),
            ("to the limit", "p1", 200, claim(200, 200), usage(200, 200), Step::Grow(240)),
            ("beyond the limit", "p1", 300, claim(300, 300), usage(300, 300), Step::Settled),
            ("the field has no limit", "p1", 500, claim(60, 60), usage(0, 60), Step::Grow(500)),
            ("the driver gave more", "p1", 62, claim(60, 64), usage(0, 64), Step::Settled),
        ] {
            let mut project = project(key, &[], None);
            project.spec.cache_volume_gi = asked;
            assert_eq!(decide(&project, &claim, Some(usage), &auto), step, "{name}");
        }
        let target = |auto| grow_target(gib(60), usage(60, 60), &auto);
        assert_eq!(target(AutoGrow { threshold_pct: 0, ..auto.clone() }), None);
        assert_eq!(["1.1", "1"].map(|f| target(AutoGrow { factor: f.into(), ..auto.clone() })), [Some(66), Some(90)]);
    }

    #[test]
    fn only_an_idle_daemon_is_restarted_and_not_twice_in_a_row() {
        let left = |project: &BuildProject, now| {
            restart_in(project, &claim(90, 60), &Settings::default(), at(now)).map(|left| left.as_secs())
        };
        let mut idle = project("p1", &[], None);
        assert_eq!((left(&idle, 100), left(&idle, 180)), (Some(80), Some(0)));
        assert_eq!(left(&project("p1", &[0], None), 180), None);
        idle.status.as_mut().unwrap().last_pause = Some(Pause { epoch: 1, since: at(180).into() });
        assert_eq!(left(&idle, 280), Some(800));
    }
}
