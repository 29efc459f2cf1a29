//! Sends the lines that an app was stopped for the disk, and that it has started again. IO: none.

use std::collections::BTreeMap;
use std::sync::Arc;

use bko_apps_core::disk::Stop;
use bko_apps_core::log_lines::{releases, stops};
use bko_apps_core::project;
use bko_runtime::watches::Metadata;
use jiff::Timestamp;
use tokio::sync::watch;

use super::{counted, origin_of};
use crate::position::Positions;
use crate::reader::Drain;

/// The key of the position whose time is that of the stop which was sent, for as long as it lasts.
const KEY: &str = "stops/disk";

/// The stops of all apps, by namespace.
#[derive(Default)]
pub(crate) struct Stops(watch::Sender<BTreeMap<String, Stop>>);

impl Stops {
    pub(crate) fn update(&self, apps: &[Arc<Metadata>]) {
        let stop_of = |app: &Arc<Metadata>| Some((app.metadata.namespace.clone()?, Stop::of(&app.metadata)?));
        let all = BTreeMap::from_iter(apps.iter().filter_map(stop_of));
        if *self.0.borrow() != all {
            self.0.send_replace(all);
        }
    }

    /// Sends the lines of one project.
    pub(super) async fn follow(&self, drain: &Drain, stored: &Positions) {
        let (namespace, origin) = (project::namespace(&drain.project), origin_of(releases::PROCESS));
        let (encoder, mut changes) = (drain.encoder(&origin, false), self.0.subscribe());
        let mut sent = stored.get(KEY).and_then(|position| position.mark).map(|mark| mark.time);
        loop {
            let stop = changes.borrow_and_update().get(&namespace).cloned();
            if let Some((time, text)) = next_line(&drain.project, sent, stop.as_ref(), drain.clock.now()) {
                sent = stop.map(|stop| stop.since);
                drain.buffer.add(|batch| {
                    batch.push(&encoder, time, text.as_bytes());
                    batch.positions.insert(KEY.into(), sent.and_then(|since| counted(&origin, since, 1)));
                });
            }
            if changes.changed().await.is_err() {
                return;
            }
        }
    }
}

/// The line that is due after the stop of the time `sent`.
fn next_line(app: &str, sent: Option<Timestamp>, stop: Option<&Stop>, now: Timestamp) -> Option<(Timestamp, String)> {
    match stop {
        Some(stop) => (sent != Some(stop.since)).then(|| (stop.since, stops::stopped(app, stop))),
        None => sent.map(|_| (now, stops::resumed())),
    }
}

#[cfg(test)]
mod tests {
    use bko_apps_core::disk::Claim;

    use super::*;

    #[test]
    fn a_stop_and_its_end_are_each_sent_once() {
        let stop = Stop { claim: Claim { name: "vol-data".into(), ..Claim::default() }, ..Stop::default() };
        let line = |sent, stop| next_line("shop", sent, stop, Timestamp::UNIX_EPOCH).map(|(_, text)| text);
        let text = line(None, Some(&stop)).unwrap();
        assert!(text.starts_with("[platform] Stopped: ") && text.contains("volumes shell data -a shop"), "{text}");
        assert_eq!([line(Some(stop.since), Some(&stop)), line(None, None)], [None, None]);
        assert!(line(Some(stop.since), None).unwrap().starts_with("[platform] Starting again"));
    }
}
