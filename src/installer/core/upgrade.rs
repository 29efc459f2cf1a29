//! What the cluster remembers of `cluster upgrade`, and the decisions that follow from it.
//!
//! In: the stored state, what is installed, and the time. Out: the next step, and events for the notifier. IO: none.
//!
//! The state holds no address, key, path or command, so whoever can write it cannot choose what an upgrade runs.

mod journal;
mod settings;
mod window;

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

pub use self::journal::{Answering, Ending, Installed, Journal, Next, Observed, Setback, Step};
pub(crate) use self::settings::FORMATS;
pub use self::settings::{Automatic, KEYS, RELEASES, Settings, pin_defaults};
pub use self::window::Window;

/// The ConfigMap in the operator namespace, and the Lease beside it. Neither exists until there is something to record.
pub const CONFIG_MAP: &str = "bko-upgrade";
/// The state's key within the ConfigMap.
pub const KEY: &str = "state.json";
/// Version of the state's format. New fields and kinds of event do not change it.
pub const FORMAT: u32 = 1;
/// How many events, and how many failed versions, are kept.
pub const HISTORY: usize = 20;
/// The longest message or hint of an event, in characters.
pub const MAX_MESSAGE: usize = 1500;
/// How long unattended runs leave a release alone that something else has stopped.
const POSTPONEMENT: SignedDuration = SignedDuration::from_hours(6);
/// How long the list of releases may be unreachable before the owner hears of it.
const UNREACHABLE_GRACE: SignedDuration = SignedDuration::from_hours(3 * 24);
/// When a fault that belongs to no release is reported again. It may have been fixed and have come back.
const REMINDER_INTERVAL: SignedDuration = SignedDuration::from_hours(30 * 24);

/// The content of the ConfigMap.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct State {
    /// Version of the format.
    pub format: u32,
    /// The upgrade that is running, or was interrupted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub running: Option<Journal>,
    /// What the owner should hear of, the latest last.
    #[serde(default)]
    pub events: Vec<Event>,
    /// The versions that are tried again only if a person names them.
    #[serde(default)]
    pub failed: Vec<String>,
    /// Since when unattended runs cannot fetch the list of releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unreachable_since: Option<Timestamp>,
    /// A release that was stopped by something else than its own fault, such as a failed backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub postponed: Option<Postponed>,
}

/// A release that unattended runs leave alone for a while.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Postponed {
    /// The release.
    pub version: String,
    /// When it may be tried again.
    pub until: Timestamp,
}

/// A new release, or the result of an upgrade.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Event {
    /// Unique, and never changed.
    pub id: String,
    /// What happened.
    pub kind: Kind,
    /// When it was recorded.
    pub time: Timestamp,
    /// The version that was installed before.
    pub from: String,
    /// The release; empty if the event is about the list of releases, or about the installation.
    #[serde(default)]
    pub version: String,
    /// One line for people, with the versions and the cause.
    pub message: String,
    /// What to do about it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hint: Option<String>,
}

/// What an event reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Kind {
    /// There is a new release.
    Available,
    /// The release is installed, and everything that worked before works.
    Upgraded,
    /// The release failed. The old version is still installed, or installed again.
    Failed,
    /// The upgrade was interrupted too often, or a person took over. The release does not count as failed.
    Interrupted,
    /// Nothing was changed, because something else than the release is in the way, such as a failed backup.
    Blocked,
    /// Nothing was changed, because the plan needs a person's consent.
    NeedsConsent,
    /// Nothing was changed, because a signature or a checksum is wrong.
    Untrusted,
    /// The list of releases could not be fetched for days.
    Unreachable,
    /// The release failed, and the old version does not work as before either. A person must act.
    RollbackFailed,
    /// A kind that a later version records.
    #[serde(other)]
    Unknown,
}

/// Why the state cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum ParseError {
    /// It is not JSON, or lacks a field.
    #[error("ConfigMap {CONFIG_MAP} does not contain the state of upgrades")]
    Malformed(#[source] serde_json::Error),
    /// A later version wrote it.
    #[error("ConfigMap {CONFIG_MAP} has format {0}; this bko-install supports formats up to {FORMAT}")]
    Newer(u64),
}

impl Default for State {
    fn default() -> Self {
        Self {
            format: FORMAT,
            running: None,
            events: Vec::new(),
            failed: Vec::new(),
            unreachable_since: None,
            postponed: None,
        }
    }
}

impl Event {
    /// An event without a hint. [`State::record`] gives it its id.
    pub fn new(kind: Kind, from: &str, version: &str, message: &str, time: Timestamp) -> Self {
        let (from, version) = (from.to_owned(), version.to_owned());
        Self { id: String::new(), kind, time, from, version, message: one_line(message), hint: None }
    }

    /// Adds what to do about it.
    #[must_use]
    pub fn hint(self, hint: Option<&str>) -> Self {
        Self { hint: hint.map(one_line), ..self }
    }
}

/// Causes quote logs and go into notifications, so whatever looks like a credential is hidden.
fn one_line(text: &str) -> String {
    let masked = bko_base::mask::Masker::new([]).text(text);
    bko_base::printable::line(&Vec::from_iter(masked.split_whitespace()).join(" "), MAX_MESSAGE)
}

impl State {
    /// Reads the value of [`KEY`].
    ///
    /// # Errors
    /// See [`ParseError`].
    pub fn parse(text: &str) -> Result<Self, ParseError> {
        let value: serde_json::Value = serde_json::from_str(text).map_err(ParseError::Malformed)?;
        match value["format"].as_u64() {
            Some(format) if format > u64::from(FORMAT) => Err(ParseError::Newer(format)),
            _ => serde_json::from_value(value).map_err(ParseError::Malformed),
        }
    }

    /// Appends an event, unless it is one that every run would find again, and is recorded already.
    pub fn record(&mut self, event: Event) {
        if matches!(event.kind, Kind::Blocked | Kind::NeedsConsent | Kind::Untrusted) && !event.version.is_empty() {
            self.postpone(&event.version, event.time);
        }
        let since = match event.kind {
            Kind::Upgraded | Kind::Failed | Kind::Interrupted | Kind::RollbackFailed => Timestamp::MAX,
            Kind::Unreachable => {
                let since = *self.unreachable_since.get_or_insert(event.time);
                if event.time.duration_since(since) < UNREACHABLE_GRACE {
                    return;
                }
                since
            }
            _ if event.version.is_empty() => event.time.checked_sub(REMINDER_INTERVAL).unwrap_or(Timestamp::MIN),
            _ => Timestamp::MIN,
        };
        let is_same = |old: &Event| (old.kind, &old.from, &old.version) == (event.kind, &event.from, &event.version);
        if self.events.iter().any(|old| is_same(old) && old.time >= since) {
            return;
        }
        let last = self.events.last().and_then(|last| last.id.split_once('-')?.0.parse::<u64>().ok());
        // The time keeps the id unique after the ConfigMap was deleted, or lost in a restore.
        let id = format!("{}-{}", last.unwrap_or(0).saturating_add(1), event.time.as_second());
        self.events.push(Event { id, ..event });
        self.events.drain(..self.events.len().saturating_sub(HISTORY));
    }

    /// Keeps unattended runs from trying this version again.
    pub fn mark_failed(&mut self, version: &str) {
        self.failed.retain(|failed| failed != version);
        self.failed.push(version.to_owned());
        self.failed.drain(..self.failed.len().saturating_sub(HISTORY));
    }

    fn postpone(&mut self, version: &str, now: Timestamp) {
        let until = now.checked_add(POSTPONEMENT).unwrap_or(now);
        self.postponed = Some(Postponed { version: version.to_owned(), until });
    }

    /// Whether unattended runs leave this version alone for now.
    pub fn is_postponed(&self, version: &str, now: Timestamp) -> bool {
        self.postponed.as_ref().is_some_and(|postponed| postponed.version == version && now < postponed.until)
    }

    /// The latest event that is more than the news of a release.
    pub fn last_result(&self) -> Option<&Event> {
        self.events.iter().rfind(|event| event.kind != Kind::Available)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(day: i64) -> Timestamp {
        Timestamp::from_second(day * 86_400).unwrap()
    }

    fn event(kind: Kind, version: &str, day: i64) -> Event {
        Event::new(kind, "0.3.0", version, "it happened", at(day))
    }

    #[test]
    fn the_first_format_opens_with_fields_and_kinds_of_later_versions() {
        let text = r#"{"format": 1, "later": true, "failed": ["0.3.1"],
            "running": {"from": "0.3.0", "to": "0.3.2", "sha256": "ab", "revision": 4, "step": "check",
                "started": "2026-01-01T02:00:00Z", "resumes": 1, "working": ["sign-in"]},
            "events": [{"id": "1-5", "kind": "later", "time": "2026-01-01T02:00:00Z", "from": "0.3.0", "message": "m"}]}"#;
        let state = State::parse(text).unwrap();
        assert_eq!((state.running.as_ref().unwrap().step, state.events[0].kind), (Step::Check, Kind::Unknown));
        assert_eq!(State::parse(&serde_json::to_string(&state).unwrap()).unwrap(), state);
        assert!(matches!(State::parse(r#"{"format": 2, "events": 7}"#), Err(ParseError::Newer(2))));
        assert!(matches!(State::parse("[]"), Err(ParseError::Malformed(_))));
    }

    #[test]
    fn events_are_bounded_and_no_id_repeats() {
        let (mut state, mut ids) = (State::default(), std::collections::BTreeSet::new());
        for _ in 0..50 {
            state.record(event(Kind::Failed, "0.3.1", 0));
            ids.insert(state.events.last().unwrap().id.clone());
        }
        assert_eq!((ids.len(), state.events.len()), (50, HISTORY));
    }

    #[test]
    fn what_every_run_finds_is_recorded_once() {
        for (kind, version, recorded) in [
            (Kind::Available, "0.3.1", vec![0]),
            (Kind::NeedsConsent, "0.3.1", vec![0]),
            (Kind::Untrusted, "", vec![0, 31]),
            (Kind::Unreachable, "", vec![3]),
        ] {
            let mut state = State::default();
            (0..40).for_each(|day| state.record(event(kind, version, day)));
            assert_eq!(
                Vec::from_iter(state.events.iter().map(|it| it.time)),
                Vec::from_iter(recorded.into_iter().map(at))
            );
            assert_eq!(state.last_result().is_some(), kind != Kind::Available);
            assert_eq!(state.is_postponed("0.3.1", at(39)), kind == Kind::NeedsConsent);
            assert!(!state.is_postponed("0.3.1", at(40)) && !state.is_postponed("0.3.2", at(39)));
        }
    }

    #[test]
    fn a_message_is_one_bounded_line_without_a_password() {
        let line = one_line(&format!("cannot open postgres://app:canary@db/app\n  {}", "x ".repeat(5000)));
        assert!(!line.contains("canary") && !line.contains('\n') && line.chars().count() <= MAX_MESSAGE, "{line}");
    }
}
