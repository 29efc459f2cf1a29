//! Asks BuildKit for the size of its cache, which the file system cannot tell on a shared disk. IO: the daemon.

use std::time::Duration;

use bko_farm_core::observation::{CacheSize, DaemonObservation, Gate, Uptime};
use tokio::sync::watch;
use tokio::time::sleep;

use super::daemon::Daemon;
use super::watch::Watch;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How long no build must have run. BuildKit does not count the cache mounts that a build uses.
const QUIET_PERIOD: Duration = Duration::from_secs(5);
/// An idle cache is measured again, because garbage collection and prunes shrink it.
const IDLE_INTERVAL: Duration = Duration::from_secs(120);
/// BuildKit walks through each new layer when it first counts it.
const MEASURE_TIMEOUT: Duration = Duration::from_secs(120);

/// Measures the cache after builds and while the daemon is idle, for ever.
pub(super) async fn measure(daemon: Daemon, status: Watch, publish: watch::Sender<Option<CacheSize>>) {
    let mut last_attempt = None;
    loop {
        sleep(CHECK_INTERVAL).await;
        let now = status.clock.now();
        if status.gate() != Gate::Open || !is_due(&status.observation(), last_attempt, now) {
            continue;
        }
        last_attempt = Some(now);
        match daemon.cache(MEASURE_TIMEOUT).await {
            Ok(cache) => {
                publish.send_replace(Some(CacheSize { bytes: cache.map(|cache| cache.bytes) }));
            }
            Err(error) => tracing::info!(%error, "cannot measure the size of the cache; trying again later"),
        }
    }
}

fn is_due(seen: &DaemonObservation, last_attempt: Option<Uptime>, now: Uptime) -> bool {
    let last_activity = seen.last_activity.unwrap_or_default();
    let is_quiet = seen.running() == Some(0) && now.saturating_sub(last_activity) >= QUIET_PERIOD;
    is_quiet && last_attempt.is_none_or(|at| at < last_activity || now.saturating_sub(at) >= IDLE_INTERVAL)
}

#[cfg(test)]
mod tests {
    use bko_farm_core::observation::{Build, Link};

    use super::*;

    #[test]
    fn the_cache_is_measured_after_builds_and_seldom_while_idle() {
        let at = Duration::from_secs;
        let idle = DaemonObservation { link: Link::Answering, last_activity: Some(at(100)), ..Default::default() };
        for (last_attempt, now, want) in [
            (None, 104, false),
            (None, 105, true),
            (Some(99), 105, true),
            (Some(105), 224, false),
            (Some(105), 225, true),
        ] {
            assert_eq!(is_due(&idle, last_attempt.map(at), at(now)), want, "{last_attempt:?} {now}");
        }
        let building = DaemonObservation { active: vec![Build::default()], ..idle.clone() };
        let silent = DaemonObservation { link: Link::Silent(at(101)), ..idle };
        assert!(!is_due(&building, None, at(500)) && !is_due(&silent, None, at(500)));
    }
}
