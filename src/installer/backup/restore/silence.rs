//! Watches a backup location until it is clear whether an installation still writes to it. IO: the location.
//!
//! Only a write that is seen during the watch refuses a restore. Timestamps merely shorten the watch, and all of them
//! come from the location's own clock.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;
use bko_backup::{Place, owner};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use jiff::Timestamp;

const POLL_INTERVAL: Duration = Duration::from_secs(5);
const MAX_WATCH: Duration = Duration::from_secs(300);
/// The log of an idle database gets a file each minute. Releases without a heartbeat give no other regular sign.
const LOG_TIMEOUT: Duration = Duration::from_secs(100);
/// The levels of `logs/NAMESPACE/TAG/DATABASE` below `logs`.
const LOG_DEPTH: usize = 3;
const CONCURRENT_LISTINGS: usize = 8;

/// The last of a series of regular writes.
#[derive(Clone, Copy, PartialEq)]
struct Sign {
    written: Timestamp,
    /// After so long without another, its writer is taken to be gone.
    timeout: Duration,
}

/// The signs of life in a location, by what to call them.
pub(super) struct Signs(BTreeMap<String, Sign>);

impl Signs {
    pub(super) async fn read(root: &Place) -> Result<Self> {
        let mut signs = BTreeMap::new();
        for id in owner::installations(root).await? {
            if let Some(last) = owner::last_heartbeat(root, &id).await? {
                let timeout = last.interval.min(MAX_WATCH) * 5 / 2;
                signs
                    .insert(format!("the heartbeat of the installation {id}"), Sign { written: last.written, timeout });
            }
        }
        let mut logs = vec![root.below("logs")?];
        for _ in 0..LOG_DEPTH {
            logs = stream::iter(logs).map(children).buffered(CONCURRENT_LISTINGS).try_concat().await?;
        }
        let logs: Vec<_> = stream::iter(logs).map(last_of_log).buffered(CONCURRENT_LISTINGS).try_collect().await?;
        signs.extend(logs.into_iter().flatten());
        Ok(Self(signs))
    }

    /// How much longer the location must stay silent. A sign from the future counts as brand new.
    pub(super) fn remaining(&self, now: Timestamp) -> Duration {
        let age = |sign: &Sign| Duration::try_from(now.duration_since(sign.written)).unwrap_or_default();
        self.0.values().map(|sign| sign.timeout.saturating_sub(age(sign))).max().unwrap_or_default().min(MAX_WATCH)
    }

    /// Names what is written within this time, as soon as that happens.
    #[expect(clippy::disallowed_methods, reason = "a watch has an end")]
    pub(super) async fn watch(&self, root: &Place, time: Duration) -> Result<Option<String>> {
        let begun = tokio::time::Instant::now();
        loop {
            let is_last = begun.elapsed() >= time;
            let new = Self::read(root).await?.0.into_iter().find(|(name, sign)| self.0.get(name) != Some(sign));
            if new.is_some() || is_last {
                return Ok(new.map(|(name, _)| name));
            }
            tokio::time::sleep(POLL_INTERVAL.min(time.saturating_sub(begun.elapsed()))).await;
        }
    }
}

async fn children(place: Place) -> Result<Vec<Place>> {
    place.places().await?.iter().map(|name| place.below(name)).collect()
}

/// A log grows in its last folder, since those are named after the time at which they begin.
async fn last_of_log(log: Place) -> Result<Option<(String, Sign)>> {
    let Some(newest) = children(log.clone()).await?.pop() else { return Ok(None) };
    let written = newest.list().await?.iter().map(|object| object.modified).max();
    Ok(written.map(|written| (format!("the database log in {log}"), Sign { written, timeout: LOG_TIMEOUT })))
}

#[cfg(test)]
mod tests {
    use bko_backup::owner::Writer;
    use jiff::SignedDuration;

    use super::*;

    #[tokio::test]
    async fn the_watch_is_bounded_whatever_the_timestamps_say() {
        let folder = tempfile::tempdir().unwrap();
        let (root, old) = (Place::folder(folder.path()), Writer { installation: "old".into(), drill: false });
        assert_eq!(Signs::read(&root).await.unwrap().remaining(Timestamp::UNIX_EPOCH), Duration::ZERO);
        old.send_heartbeat(&root, Duration::from_secs(60)).await.unwrap();
        let written = owner::last_heartbeat(&root, "old").await.unwrap().unwrap().written;
        let signs = Signs::read(&root).await.unwrap();
        let after = |seconds| signs.remaining(written + SignedDuration::from_secs(seconds)).as_secs();
        assert_eq!([-86_400, 0, 100, 300].map(after), [150, 150, 50, 0]);
        old.send_heartbeat(&root, Duration::MAX).await.unwrap();
        assert_eq!(Signs::read(&root).await.unwrap().remaining(written), MAX_WATCH);
    }

    #[tokio::test]
    async fn a_log_that_grows_shows_an_installation_without_a_heartbeat() {
        let folder = tempfile::tempdir().unwrap();
        let root = Place::folder(folder.path());
        let log = root.below("logs/app-shop/tag/db").unwrap();
        for name in ["bases", "v1-20260101", "v1-20260102"] {
            log.below(name).unwrap().put("first", b"x").await.unwrap();
        }
        let newest = log.below("v1-20260102").unwrap();
        std::fs::File::open(newest.locate("first")).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
        let signs = Signs::read(&root).await.unwrap();
        assert_eq!(signs.remaining(Timestamp::UNIX_EPOCH), LOG_TIMEOUT);
        assert_eq!(signs.watch(&root, Duration::ZERO).await.unwrap(), None);
        newest.put("second", b"x").await.unwrap();
        assert_eq!(signs.watch(&root, MAX_WATCH).await.unwrap(), Some(format!("the database log in {log}")));
    }
}
