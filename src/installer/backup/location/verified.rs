//! Waits until the controllers have backed up all data in a new location. IO: what the families read.
#![expect(clippy::disallowed_methods, reason = "a wait has an end")]

use std::time::Duration;

use anyhow::Result;
use bko_engine::cli::{Global, report};
use tokio::time::{Instant, sleep};

use crate::contract::{Contributor, Unverified};
use crate::installation::Installation;

const POLL_INTERVAL: Duration = Duration::from_secs(3);
/// Until a controller has seen the move, a status still reports a failure in the old location.
const STALE_FAILURES: Duration = Duration::from_secs(60);
/// How many pieces of data a line of progress names.
const SHOWN: usize = 5;

/// Returns the data whose backup has failed, or is not verified when `limit` has passed.
pub(super) async fn wait(
    installation: &Installation,
    contributors: &[Contributor],
    global: &Global,
    limit: Duration,
) -> Result<Vec<Unverified>> {
    let (began, mut last_line) = (Instant::now(), String::new());
    loop {
        let mut left = Vec::new();
        for contributor in contributors.iter().filter(|it| installation.rendered.families.contains(it.family)) {
            left.extend((contributor.unverified)(installation).await?);
        }
        if is_over(&left, began.elapsed(), limit) {
            return Ok(left);
        }
        let names = Vec::from_iter(left.iter().take(SHOWN).map(|data| data.name.as_str())).join(", ");
        let more = if left.len() > SHOWN { format!(" and {} more", left.len() - SHOWN) } else { String::new() };
        let line = format!("waiting for a verified backup of {names}{more}");
        if line != last_line {
            report::message(global, &line);
            last_line = line;
        }
        sleep(POLL_INTERVAL).await;
    }
}

fn is_over(left: &[Unverified], waited: Duration, limit: Duration) -> bool {
    waited >= limit || left.iter().all(|data| !data.is_pending && waited >= STALE_FAILURES)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_ends_the_wait_only_once_nothing_else_is_under_way() {
        let ends = |pending: &[bool]| {
            let data = |is_pending: &bool| Unverified { is_pending: *is_pending, ..Unverified::default() };
            let left = Vec::from_iter(pending.iter().map(data));
            [0, 60, 600].map(|seconds| is_over(&left, Duration::from_secs(seconds), Duration::from_secs(600)))
        };
        assert_eq!(ends(&[]), [true, true, true]);
        assert_eq!(ends(&[false]), [false, true, true]);
        assert_eq!(ends(&[false, true]), [false, false, true]);
    }
}
