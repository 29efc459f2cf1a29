//! When the leader acts on a plan. The wall clock says which caches are due, but it can be wrong, so every wait here
//! is measured by the leader's monotonic clock. A new leader begins the waits anew. Pure.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;

use super::{Cache, Plan, Verdict, decide};
use crate::api::BuildProject;
use crate::cached::CachedClaim;
use crate::future_times::TOLERANCE;
use crate::lifecycle::age;
use crate::settings::Settings;

/// If at least this many caches, and more than half of all, are unused at once, the cause may be a wrong clock, a long
/// outage or a restored etcd.
const MANY: usize = 5;

/// The longest wait in that case. It gives the projects that are alive a working day in which to build.
const LONG_GRACE: Duration = Duration::from_secs(24 * 3600);

/// What one leader remembers between its checks.
#[derive(Debug, Default)]
pub struct Tracker {
    /// The uptime since which each cache has been due in every check.
    due_since: BTreeMap<String, Duration>,
    /// The wall clock and the uptime of the last check.
    last_check: Option<(Timestamp, Duration)>,
    /// By how much the wall clock has jumped forward, and the uptime at which it last did.
    jump: Option<(Duration, Duration)>,
}

/// The outcome of one check.
#[derive(Debug)]
pub struct Check {
    /// All caches.
    pub plan: Plan,
    /// The caches that have just become due, each with the time that it has left.
    pub announce: Vec<(Cache, Duration)>,
    /// The caches to delete now, oldest first.
    pub delete: Vec<Cache>,
}

impl Tracker {
    /// Checks all caches. `uptime` is the time on a monotonic clock.
    pub fn check(
        &mut self,
        projects: &[&BuildProject],
        claims: &[&CachedClaim],
        settings: &Settings,
        now: Timestamp,
        uptime: Duration,
    ) -> Check {
        let policy = &settings.expiry;
        let max_age = policy.unused_for.map(|max_age| max_age.saturating_add(self.jumped(now, uptime, max_age)));
        let plan = decide(projects, claims, settings, max_age, now);
        let unused = plan.caches.iter().filter(|cache| cache.verdict == Verdict::Unused).count();
        let is_suspicious = unused >= MANY && unused * 2 > plan.caches.len();
        let long_grace = policy.unused_for.unwrap_or_default().min(LONG_GRACE).max(policy.grace);

        let before = std::mem::take(&mut self.due_since);
        let (mut announce, mut delete) = (Vec::new(), Vec::new());
        for cache in plan.caches.iter().filter(|cache| cache.verdict.expires()) {
            let grace = if is_suspicious && cache.verdict == Verdict::Unused { long_grace } else { policy.grace };
            let since = before.get(&cache.key).copied();
            match since {
                None => announce.push((cache.clone(), grace)),
                Some(since) if uptime.saturating_sub(since) >= grace => delete.push(cache.clone()),
                Some(_) => {}
            }
            self.due_since.insert(cache.key.clone(), since.unwrap_or(uptime));
        }
        Check { plan, announce, delete }
    }

    /// The time that the wall clock has skipped, and that must not count as time without use. It is forgotten after
    /// `max_age`: a cache that was last used before the jump is then old by either clock.
    fn jumped(&mut self, now: Timestamp, uptime: Duration, max_age: Duration) -> Duration {
        self.jump = self.jump.filter(|(_, at)| uptime.saturating_sub(*at) < max_age);
        let earlier = self.jump.map_or(Duration::ZERO, |(skipped, _)| skipped);
        let Some((then, uptime_then)) = self.last_check.replace((now, uptime)) else { return earlier };
        let skipped = age(then, now).saturating_sub(uptime.saturating_sub(uptime_then));
        if skipped <= TOLERANCE {
            return earlier;
        }
        let total = earlier.saturating_add(skipped);
        self.jump = Some((total, uptime));
        total
    }
}
