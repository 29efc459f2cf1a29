//! Sends one project's failed and slow requests from its queue. IO: none.

use std::collections::BTreeMap;
use std::sync::Arc;

use bko_apps_core::log_lines::router;
use jiff::Timestamp;

use super::edge::{EdgeLog, Line};
use super::origin_of;
use crate::position::{Mark, Position, Positions};
use crate::reader::Drain;

/// The start of a position's key. The UID of the edge's pod follows.
const KEY: &str = "router/";

/// The time of the last line that was sent from each pod of the edge.
struct Sent {
    latest: BTreeMap<Arc<str>, Timestamp>,
    /// Earlier requests may be those of an earlier project of the same name.
    since: Timestamp,
}

impl Sent {
    fn of(stored: &Positions, since: Timestamp) -> Self {
        let entry =
            |(key, position): (&Arc<str>, &Position)| Some((key.strip_prefix(KEY)?.into(), position.mark?.time));
        Self { latest: stored.iter().filter_map(entry).collect(), since }
    }

    fn is_new(&self, pod: &str, time: Timestamp) -> bool {
        time >= self.since && self.latest.get(pod).is_none_or(|latest| time > *latest)
    }
}

pub(super) async fn follow(drain: &Drain, edge: &EdgeLog, stored: &Positions) {
    let (queue, origin) = (edge.queue(&drain.project), origin_of(router::PROCESS));
    let (encoder, mut sent) = (drain.encoder(&origin, false), Sent::of(stored, drain.since));
    loop {
        let waiting = queue.take().await;
        let dropped = waiting.dropped.iter().filter(|(pod, time)| sent.is_new(pod, **time));
        if let Some(time) = dropped.map(|(_, time)| *time).max() {
            let gap = format!("some failed or slow requests up to {time:.0} are missing, because there were too many");
            drain.buffer.fill(|batch| drain.announce(batch, &origin, gap)).await;
        }
        for Line { pod, time, text } in waiting.lines {
            if !sent.is_new(&pod, time) {
                continue;
            }
            let mark = Some(Mark { time, count: 1 });
            let position = Position { origin: origin.clone(), mark, ..Position::default() };
            let key = Arc::<str>::from(format!("{KEY}{pod}"));
            sent.latest.insert(pod, time);
            drain
                .buffer
                .fill(|batch| {
                    batch.push(&encoder, time, text.as_bytes());
                    batch.positions.insert(key, Some(position));
                })
                .await;
        }
        // The log of a deleted pod is never read again.
        for (pod, _) in sent.latest.extract_if(.., |pod, _| !edge.has_pod(pod)) {
            drain.buffer.add(|batch| batch.positions.insert(format!("{KEY}{pod}").into(), None));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restart_repeats_no_request_and_a_project_gets_none_from_before_its_time() {
        let at = |second: i64| Timestamp::from_second(second).unwrap();
        let position = Position { mark: Some(Mark { time: at(20), count: 1 }), ..Position::default() };
        let sent = Sent::of(&Positions::from([("router/a".into(), position.clone()), ("b".into(), position)]), at(10));
        let requests = [("a", 20), ("a", 21), ("b", 9), ("b", 15)];
        assert_eq!(requests.map(|(pod, second)| sent.is_new(pod, at(second))), [false, true, false, true]);
    }
}
