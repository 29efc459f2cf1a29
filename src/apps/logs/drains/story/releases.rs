//! Sends the start and the result of each release. IO: one watch of all Releases.

use std::collections::BTreeSet;
use std::sync::Arc;

use bko_apps_core::api::Release;
use bko_apps_core::log_lines::releases;
use bko_apps_core::project;
use bko_runtime::watches::{Cache, Signal, Source};
use futures::StreamExt as _;
use jiff::Timestamp;
use kube::core::ObjectMeta;
use kube::{Client, ResourceExt as _};
use tokio::sync::watch;

use super::{counted, origin_of};
use crate::position::Positions;
use crate::reader::Drain;

/// The key of the position that counts up to the latest release whose start was sent.
const LATEST: &str = "releases/latest";
/// The start of the key of a release whose result was not sent yet. Its number follows.
const OPEN: &str = "releases/open/";

/// The Releases of all projects.
pub(super) struct Releases {
    cache: Cache<Release>,
    /// Whether the cache is filled. Each change of a Release notifies the receivers.
    is_filled: Arc<watch::Sender<bool>>,
}

impl Releases {
    pub(super) fn new() -> Self {
        // Only the managed fields record when a release has failed.
        let trim: fn(&mut ObjectMeta) =
            |metadata| metadata.managed_fields.iter_mut().flatten().for_each(|entry| entry.fields_v1 = None);
        let cache = Cache::<Release>::new(Source { trim, ..Source::of::<Release>() });
        let is_filled = Arc::new(watch::Sender::new(false));
        cache.subscribe(&is_filled, |is_filled, _, _| is_filled.send_modify(|_| {}));
        Self { cache, is_filled }
    }

    pub(super) async fn run(&self, client: &Client) {
        let mut watch = self.cache.watch(client, None);
        while let Some(signal) = watch.next().await {
            if signal == Signal::Filled {
                self.is_filled.send_replace(true);
            }
        }
    }

    /// Sends the lines of one project's releases.
    pub(super) async fn follow(&self, drain: &Drain, stored: &Positions) {
        let (namespace, origin) = (project::namespace(&drain.project), origin_of(releases::PROCESS));
        let (encoder, mut changes) = (drain.encoder(&origin, false), self.is_filled.subscribe());
        let mut sent = Sent::of(stored);
        loop {
            if *changes.borrow_and_update() {
                let (before, now) = (sent.clone(), drain.clock.now());
                let lines = sent.advance(self.cache.list(&namespace), drain.since, now);
                if sent != before {
                    drain.buffer.add(|batch| {
                        lines.iter().for_each(|(time, text)| batch.push(&encoder, *time, text.as_bytes()));
                        batch.positions.insert(LATEST.into(), counted(&origin, now, sent.latest));
                        for number in sent.open.symmetric_difference(&before.open) {
                            let position = counted(&origin, now, *number).filter(|_| sent.open.contains(number));
                            batch.positions.insert(format!("{OPEN}{number}").into(), position);
                        }
                    });
                }
            }
            if changes.changed().await.is_err() {
                return;
            }
        }
    }
}

/// Which lines of a project's releases were sent, by the releases' numbers.
#[derive(Clone, Default, PartialEq)]
struct Sent {
    latest: u64,
    open: BTreeSet<u64>,
}

impl Sent {
    fn of(stored: &Positions) -> Self {
        let latest = stored.get(LATEST).and_then(|position| position.mark).map_or(0, |mark| mark.count);
        Self { latest, open: stored.keys().filter_map(|key| key.strip_prefix(OPEN)?.parse().ok()).collect() }
    }

    /// The lines that are due now. Releases from before `since` have none.
    fn advance(&mut self, mut all: Vec<Arc<Release>>, since: Timestamp, now: Timestamp) -> Vec<(Timestamp, String)> {
        all.sort_by_key(|release| release.spec.number);
        self.open.retain(|number| all.iter().any(|release| u64::from(release.spec.number) == *number));
        let mut lines = Vec::new();
        for release in all {
            let number = u64::from(release.spec.number);
            let created = release.creation_timestamp().map_or(now, |time| time.0);
            if number > self.latest && created.as_second() >= since.as_second() {
                self.latest = number;
                self.open.insert(number);
                lines.push((created, releases::started(&release)));
            }
            if self.open.contains(&number) {
                let written = release.managed_fields().iter().filter_map(|entry| Some(entry.time.as_ref()?.0)).max();
                if let Some(line) = releases::ended(&release, written.unwrap_or(now)) {
                    self.open.remove(&number);
                    lines.push(line);
                }
            }
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use bko_apps_core::api::ReleasePhase::{self, Failed, Live, Phase, RollingOut};
    use bko_apps_core::api::ReleaseStatus;

    use super::*;

    fn advance(sent: &mut Sent, phases: &[ReleasePhase]) -> Vec<String> {
        let release = |(phase, number): (&ReleasePhase, u32)| {
            let status = Some(ReleaseStatus { phase: Some(*phase), ..ReleaseStatus::default() });
            let mut release = Release { status, ..Release::default() };
            release.spec.number = number;
            Arc::new(release)
        };
        let all = phases.iter().zip(1..).map(release).collect();
        let lines = sent.advance(all, Timestamp::UNIX_EPOCH, Timestamp::UNIX_EPOCH);
        lines.into_iter().map(|(_, text)| text.replace("[platform] Release ", "")).collect()
    }

    #[test]
    fn each_line_is_sent_once_across_a_restart_and_in_any_order_of_results() {
        assert_eq!(advance(&mut Sent::default(), &[Phase]), ["v1 started: deploy"]);
        let position = counted(&origin_of("release"), Timestamp::UNIX_EPOCH, 1).unwrap();
        let stored = Positions::from([(LATEST.into(), position.clone()), (format!("{OPEN}1").into(), position)]);
        let mut sent = Sent::of(&stored);
        assert_eq!(advance(&mut sent, &[Phase, Failed]), ["v2 started: deploy", "v2 failed"]);
        assert_eq!(advance(&mut sent, &[Live, Failed, RollingOut]), ["v1 is live", "v3 started: deploy"]);
        assert!(advance(&mut sent, &[Live, Failed, RollingOut]).is_empty());
    }
}
