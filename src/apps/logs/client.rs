//! Reads logs from the API. A stream that is cut continues at another replica, and repeats no line. Shell.

use std::collections::BTreeMap;

use k8s_openapi::jiff::Timestamp;

use crate::api::stream::Item;
use crate::api::{Backend, Follower};
use crate::logs::api::streams::{BuildLogQuery, GET_BUILD_LOG, GET_LOGS};
use crate::logs::ops::logs::{Entry, LogsQuery};
use crate::ops::{Event, Outcome};

/// As a `tail`: more than a console holds.
const ALL: u32 = 1_000_000;

impl Backend {
    /// The logs of its instances.
    pub(crate) async fn logs(&self, query: &LogsQuery, emit: impl Fn(Entry) -> Outcome) -> Outcome {
        let (mut follower, mut position) = (Follower::new(self, false), Position::default());
        while let Some(item) = follower.next(|| self.call(GET_LOGS, &[]).query(&position.rest(query))).await? {
            match item {
                Item::Began(time) => position.begin(time),
                Item::Entry(entry) if position.is_new(&entry.pod, entry.time) => emit(entry)?,
                _ => {}
            }
        }
        Ok(())
    }

    /// The log of a build, or its last `tail` lines. With `follow`, until the build ends.
    pub(crate) async fn build_log(
        &self,
        number: u32,
        follow: bool,
        tail: Option<u32>,
        emit: impl Fn(String) -> Outcome,
    ) -> Outcome {
        let (mut follower, number) = (Follower::new(self, false), number.to_string());
        let (mut query, mut shown, mut come) = (BuildLogQuery { follow, tail, events: true }, 0_u64, 0);
        while let Some(item) = follower.next(|| self.call(GET_BUILD_LOG, &[&number]).query(&query)).await? {
            match item {
                // Lines have no time here, so only a log from its start can be counted.
                Item::Began(_) if tail.is_some() && shown > 0 => {
                    self.emit(Event::Warning(
                        "some lines may be missing here; run the command without --tail to see all of them".into(),
                    ));
                }
                Item::Began(_) => come = 0,
                Item::Output { m } => {
                    come += 1;
                    if come > shown {
                        (shown, query.tail) = (come, tail.map(|_| 0));
                        emit(m)?;
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }
}

/// How far the log of each pod has been read. Pods do not keep pace with each other, so one time would not do.
#[derive(Default)]
struct Position {
    /// When the first answer began.
    began: Option<Timestamp>,
    /// By pod: its latest time, and whether this answer has passed that.
    pods: BTreeMap<String, (Timestamp, bool)>,
}

impl Position {
    fn begin(&mut self, time: Timestamp) {
        self.began.get_or_insert(time);
        self.pods.values_mut().for_each(|(_, has_passed)| *has_passed = false);
    }

    /// Within an answer, the pieces of a long line have one time, and two outputs may be out of step.
    fn is_new(&mut self, pod: &str, time: Timestamp) -> bool {
        let (latest, has_passed) = self.pods.entry(pod.into()).or_insert((time, true));
        *has_passed |= time > *latest;
        *latest = time.max(*latest);
        *has_passed
    }

    /// What to ask for: all after the pod that is furthest behind.
    fn rest(&self, query: &LogsQuery) -> LogsQuery {
        let has_no_history = query.tail.or(query.total) == Some(0);
        let latest = self.pods.values().map(|(latest, _)| *latest);
        // A pod that has been silent may have begun to print at any time since the first answer.
        let resumed = latest.chain(self.began.filter(|_| has_no_history || !self.pods.is_empty())).min();
        let (tail, total) = match resumed {
            Some(_) => (None, None),
            None => (query.tail.or(query.total.is_none().then_some(ALL)), query.total),
        };
        LogsQuery { tail, total, since: resumed.or(query.since), events: true, ..query.clone() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_goes_on_behind_its_slowest_pod_and_repeats_nothing() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let (mut position, query) = (Position::default(), LogsQuery { tail: Some(5), ..LogsQuery::default() });
        let asked = |position: &Position| (position.rest(&query).tail, position.rest(&query).since);
        position.begin(at(4));
        assert_eq!(asked(&position), (Some(5), None));
        let first = [("a", 2), ("b", 7), ("b", 7), ("b", 6)].map(|(pod, second)| position.is_new(pod, at(second)));
        assert_eq!((first, asked(&position)), ([true; 4], (None, Some(at(2)))));
        position.begin(at(9));
        let again =
            [("b", 7), ("b", 6), ("a", 5), ("b", 8), ("c", 5)].map(|(pod, second)| position.is_new(pod, at(second)));
        assert_eq!((again, asked(&position)), ([false, false, true, true, true], (None, Some(at(4)))));
    }
}
