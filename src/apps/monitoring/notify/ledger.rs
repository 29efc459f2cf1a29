//! What was told, and what waits for each receiver. Pure.
//!
//! A message is stored before it is sent, and an attempt is stored before it begins. So neither a restart nor a second
//! leader loses a message or sends it beside the first.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bko_runtime::backoff::Backoff;
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use crate::message::{Message, whole_seconds};
use crate::notice::Notice;
use crate::sight::{Sight, Sights};
use crate::{apps, disks, drift};

/// The longest that an attempt may take.
pub(crate) const ATTEMPT: Duration = Duration::from_secs(15);
/// How long an attempt that has not been heard of keeps others off its receiver.
const CLAIM: Duration = Duration::from_secs(40);
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(5), Duration::from_secs(300));
/// After so many failed attempts, which take about five minutes, a receiver counts as unreachable.
const UNREACHABLE: u32 = 7;
/// Bytes of open faults and of waiting messages. A ConfigMap holds 1 MiB.
const MOST_OPEN: usize = 350_000;
const MOST_WAITING: usize = 550_000;
/// An older event is not reported, so the ledger can forget it.
const NOTICE_MAX_AGE: SignedDuration = SignedDuration::from_hours(30 * 24);

/// All that the notifier remembers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct Ledger {
    /// The faults that have not ended.
    pub open: BTreeMap<String, Open>,
    /// By their names.
    pub receivers: BTreeMap<String, Progress>,
    /// Why some disks are not measured.
    pub unmeasured: Option<String>,
    /// The heartbeats, by their names.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub heartbeats: BTreeMap<String, HeartbeatState>,
    /// The oldest first.
    outbox: Vec<Waiting>,
    /// When the notifier began to look for events. Earlier ones are not reported.
    #[serde(rename = "noticesSince", skip_serializing_if = "Option::is_none")]
    notices_since: Option<Timestamp>,
    /// The time of the last reported event of each key.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    announced: BTreeMap<String, Timestamp>,
}

/// A fault that has not ended.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Open {
    /// The last one about it.
    pub message: Message,
    /// The time of the first.
    pub since: Timestamp,
    occurrence: String,
    told: BTreeSet<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
struct Waiting {
    message: Message,
    to: BTreeSet<String>,
}

/// How a receiver is doing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Progress {
    /// When it last took a message.
    pub delivered_at: Option<Timestamp>,
    /// Why the last attempt has failed.
    pub error: Option<String>,
    /// The answer to the last request for a test.
    pub tested: Option<Tested>,
    /// The last message that it has refused, and that was set aside.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refused: Option<Message>,
    failures: u32,
    retry_at: Option<Timestamp>,
    busy_until: Option<Timestamp>,
    dropped: u64,
}

/// How a heartbeat is doing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct HeartbeatState {
    /// Why it is not being sent.
    pub withheld: Option<String>,
    /// Why the last one did not arrive.
    pub error: Option<String>,
    /// The answer to the last request for a test.
    pub tested: Option<Tested>,
}

/// What came of a test message.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Tested {
    /// The text by which it was asked for.
    pub request: String,
    /// Why it has failed.
    pub error: Option<String>,
}

/// One message on its way to one receiver.
#[derive(Clone, Debug)]
pub(crate) struct Attempt {
    pub(crate) receiver: String,
    pub(crate) message: Message,
    /// How many attempts in a row have failed before it.
    pub(crate) failures: u32,
    test: Option<String>,
    dropped: u64,
}

fn size(value: &impl Serialize) -> usize {
    serde_json::to_vec(value).map_or(0, |bytes| bytes.len())
}

/// The occurrence to remember for an open fault whose change needs no new message.
fn quiet_occurrence(key: &str, reported: &str, current: &str) -> Option<String> {
    match key {
        drift::KEY => drift::quiet_occurrence(reported, current),
        _ if key.starts_with(disks::MEASURED) => disks::quiet_occurrence(reported, current),
        _ => None,
    }
}

impl Ledger {
    /// How many messages wait for a receiver.
    pub fn waiting(&self, receiver: &str) -> usize {
        self.outbox.iter().filter(|waiting| waiting.to.contains(receiver)).count()
    }

    /// A receiver whose messages have been waiting for minutes.
    pub(crate) fn unreachable_receiver(&self) -> Option<&String> {
        let failing = self.receivers.iter().filter(|(_, progress)| progress.failures >= UNREACHABLE);
        failing.map(|(name, _)| name).find(|name| self.waiting(name) > 0)
    }

    /// Earlier releases kept an app's failing instances under the key of its deploys.
    fn move_legacy_keys(&mut self) {
        let legacy = self.open.extract_if(.., |key, open| key.starts_with("app/") && open.message.kind == "app");
        let moved = Vec::from_iter(legacy.map(|(key, open)| (apps::instances_key(&key["app/".len()..]), open)));
        self.open.extend(moved);
    }

    /// Forgets other receivers than these. A new one hears of all open faults.
    pub(crate) fn address(&mut self, names: &BTreeSet<String>) {
        self.receivers.retain(|name, _| names.contains(name));
        for name in names {
            self.receivers.entry(name.clone()).or_default();
        }
        for Open { message, told, .. } in self.open.values_mut().filter(|open| open.told != *names) {
            self.outbox.push(Waiting { message: message.clone(), to: names - &*told });
            told.clone_from(names);
        }
        self.outbox.iter_mut().for_each(|waiting| waiting.to.retain(|name| names.contains(name)));
        self.outbox.retain(|waiting| !waiting.to.is_empty());
        self.trim();
    }

    /// Begins and ends faults. A thing without a sight is gone, unless it `may_be_unseen`.
    pub(crate) fn observe(&mut self, sights: &Sights, may_be_unseen: impl Fn(&str) -> bool, now: Timestamp) {
        self.move_legacy_keys();
        let has_ended = |key: &String| sights.get(key).map_or(!may_be_unseen(key), |sight| *sight == Sight::Well);
        for (key, Open { message, since, told, .. }) in self.open.extract_if(.., |key, _| has_ended(key)) {
            self.outbox.push(Waiting { message: message.resolved(since, !sights.contains_key(&key), now), to: told });
        }
        let mut used = size(&self.open);
        for (key, sight) in sights {
            let Sight::Failing(fault) = sight else { continue };
            if let Some(open) = self.open.get_mut(key)
                && let Some(occurrence) = quiet_occurrence(key, &open.occurrence, &fault.occurrence)
            {
                open.occurrence = occurrence;
                continue;
            }
            let earlier = self.open.get(key);
            // One that finds no room is told when others have ended.
            if earlier.map_or(used > MOST_OPEN, |open| open.occurrence == fault.occurrence) {
                continue;
            }
            let (mut message, told) = (Message::failing(key, fault, now), self.receivers.keys().cloned().collect());
            let since = earlier.map_or(message.time, |open| open.since);
            if let Some(open) = earlier {
                message.fault.clone_from(&open.message.fault);
            }
            let open = Open { message, since, occurrence: fault.occurrence.clone(), told };
            used += key.len() + size(&open);
            self.outbox.push(Waiting { message: open.message.clone(), to: open.told.clone() });
            self.open.insert(key.clone(), open);
        }
        self.trim();
    }

    /// Queues each new event for the present receivers. One that is added later does not get it.
    pub(crate) fn announce(&mut self, notices: &[Notice], now: Timestamp) {
        let since = *self.notices_since.get_or_insert(whole_seconds(now));
        let is_recent = |time: Timestamp| time >= since && now.duration_since(time) < NOTICE_MAX_AGE;
        self.announced.retain(|_, time| is_recent(*time));
        for notice in notices.iter().filter(|notice| is_recent(notice.time)) {
            if self.announced.get(&notice.key).is_none_or(|last| *last < notice.time) {
                self.announced.insert(notice.key.clone(), notice.time);
                let to = self.receivers.keys().cloned().collect();
                self.outbox.push(Waiting { message: Message::notice(notice), to });
            }
        }
        self.trim();
    }

    /// The oldest messages give way, and their receivers hear of that.
    fn trim(&mut self) {
        let mut used = size(&self.outbox);
        while used > MOST_WAITING && !self.outbox.is_empty() {
            let oldest = self.outbox.remove(0);
            used = used.saturating_sub(size(&oldest));
            let affected = self.receivers.iter_mut().filter(|(name, _)| oldest.to.contains(*name));
            affected.for_each(|(_, progress)| progress.dropped += 1);
        }
    }

    /// Begins the next attempt for a receiver, if one is due. A `test` that is not answered yet goes first.
    pub(crate) fn claim(&mut self, receiver: &str, test: Option<&String>, now: Timestamp) -> Option<Attempt> {
        let is_over = |time: Option<Timestamp>| time.is_none_or(|time| time <= now);
        let progress = self.receivers.get_mut(receiver).filter(|progress| is_over(progress.busy_until))?;
        let test = test.filter(|test| progress.tested.as_ref().is_none_or(|tested| tested.request != **test)).cloned();
        let (message, dropped) = match (&test, progress.dropped) {
            (Some(request), _) => (Message::test(receiver, request, now), 0),
            _ if !is_over(progress.retry_at) => return None,
            (None, 0) => (self.outbox.iter().find(|waiting| waiting.to.contains(receiver))?.message.clone(), 0),
            (None, count) => (Message::dropped(count, progress.delivered_at, now), count),
        };
        progress.busy_until = now.checked_add(CLAIM).ok();
        Some(Attempt { receiver: receiver.into(), message, failures: progress.failures, test, dropped })
    }

    /// Ends an attempt. A message that has failed stays the first of its receiver.
    pub(crate) fn finish(&mut self, attempt: &Attempt, error: Option<&str>, now: Timestamp) {
        let Some(progress) = self.receivers.get_mut(&attempt.receiver) else { return };
        (progress.busy_until, progress.error) = (None, error.map(Into::into));
        if let Some(request) = attempt.test.clone() {
            progress.tested = Some(Tested { request, error: error.map(Into::into) });
        }
        if error.is_some() {
            progress.retry_at = now.checked_add(BACKOFF.pause(progress.failures)).ok();
            progress.failures = progress.failures.saturating_add(1);
            return;
        }
        (progress.failures, progress.retry_at, progress.delivered_at) = (0, None, Some(now));
        progress.dropped = progress.dropped.saturating_sub(attempt.dropped);
        self.outbox.retain_mut(|waiting| {
            if waiting.message.id == attempt.message.id {
                waiting.to.remove(&attempt.receiver);
            }
            !waiting.to.is_empty()
        });
    }
}
