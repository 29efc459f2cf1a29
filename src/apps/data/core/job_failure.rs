//! Why a Job of a backup, a restore or a rehearsal has failed, and how its containers report that to the controller.
//!
//! In: an error, or a container's termination message. Out: the other of the two. IO: none.
//!
//! ```json
//! {"version": 1, "reason": "Other", "message": "the backup 20260301-020000 is damaged",
//!  "hint": "the newest proved ones are 20260228-020000", "backup": "20260301-020000"}
//! ```
//!
//! Code decides by `reason` and `backup`. The message and the hint are only for people.

mod legacy;

use std::error::Error;
use std::fmt::{self, Display};

use bko_base::error::Problem;
use bko_base::{json, printable};
use serde::{Deserialize, Serialize};

/// The version of the termination message. New fields and reasons need no new version, because readers ignore them.
const VERSION: u32 = 1;
/// The kubelet keeps at most 4096 bytes of a termination message, and 12 KiB of all the containers of a pod together.
const MAX_ENCODED_BYTES: usize = 2048;
const MAX_TEXT_CHARS: usize = 700;

/// The cause of a Job's failure, as far as any decision depends on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub enum Reason {
    /// The backup location was read, and has no backup of this data at all.
    NoBackup,
    /// A dump needs an extension that the database lacks.
    MissingExtension,
    /// A volume has the files of a database server, which may be running.
    RunningDatabase,
    /// A step needs more disk space than its Job has.
    DiskSpace,
    /// A pod of a rehearsal can reach something outside the rehearsal.
    NotIsolated,
    /// The Job got no pod in time.
    NoPod,
    /// No node took the pod in time.
    Unschedulable,
    /// An image of the pod cannot be pulled.
    ImageUnavailable,
    /// The node has not started a container in time, or cannot create it.
    CannotStart,
    /// The kubelet has evicted the pod, usually for lack of disk space.
    Evicted,
    /// The pod was preempted, deleted, or lost with its node.
    Disrupted,
    /// The Job has reached its deadline.
    DeadlineExceeded,
    /// Any other cause, including those that only a later release knows.
    #[serde(other)]
    Other,
}

/// The failure of a Job. It is displayed as its message, followed by its hint.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Failure {
    version: u32,
    /// The cause, for code.
    pub reason: Reason,
    /// What went wrong, for people.
    pub message: String,
    /// How to fix the failure.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hint: Option<String>,
    /// The name of the backup that could not be restored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup: Option<String>,
    /// The container whose termination message this failure was read from.
    #[serde(skip)]
    pub(crate) step: Option<String>,
}

impl Failure {
    /// A failure without a hint.
    pub fn new(reason: Reason, message: impl Into<String>) -> Self {
        Self { version: VERSION, reason, message: message.into(), hint: None, backup: None, step: None }
    }

    /// A failure whose cause no decision depends on.
    pub fn other(message: impl Into<String>) -> Self {
        Self::new(Reason::Other, message)
    }

    /// The failure of a request that the API server has refused in the namespace of backups.
    pub fn refused(error: &str) -> Self {
        Self::other(error).hint("run `bko-install cluster init` to restore the roles and the namespace")
    }

    /// The failure of any backup or restore in an installation without a backup location.
    pub(crate) fn no_location() -> Self {
        Self::other("the installation has no backup location").hint(crate::location::NO_LOCATION_HINT)
    }

    /// Joins the messages of an error and its causes. The reason, hint and backup of the root cause are kept.
    pub fn from_error(error: &(dyn Error + 'static)) -> Self {
        match (error.downcast_ref::<Self>(), error.source()) {
            (Some(failure), _) => failure.clone(),
            (None, Some(cause)) => Self::from_error(cause).context(&error.to_string()),
            (None, None) => {
                let hint = error.downcast_ref::<Problem>().and_then(|problem| problem.hint.clone());
                Self { hint, ..Self::other(error.to_string()) }
            }
        }
    }

    /// Sets the hint.
    #[must_use]
    pub fn hint(self, hint: impl Into<String>) -> Self {
        Self { hint: Some(hint.into()), ..self }
    }

    /// Names the backup that could not be restored.
    #[must_use]
    pub fn of_backup(self, name: &str) -> Self {
        Self { backup: Some(name.into()), ..self }
    }

    /// Puts `context` and a colon before the message.
    #[must_use]
    pub fn context(self, context: &str) -> Self {
        Self { message: format!("{context}: {}", self.message), ..self }
    }

    /// Puts the name of the step that has reported the failure before the message.
    pub(crate) fn with_step_name(mut self) -> Self {
        let Some(step) = self.step.take() else { return self };
        self.context(&step)
    }

    /// Makes each text of the failure one printable line of at most `max_chars` characters.
    #[must_use]
    pub fn truncate(mut self, max_chars: usize) -> Self {
        for text in [&mut self.message].into_iter().chain(&mut self.hint).chain(&mut self.backup) {
            *text = printable::line(text, max_chars);
        }
        self
    }

    /// Encodes the failure as a termination message. Long texts are shortened, since truncated JSON is unreadable.
    pub fn encode(&self) -> String {
        let mut max_chars = MAX_TEXT_CHARS;
        loop {
            let encoded = json::to_value(&self.clone().truncate(max_chars)).to_string();
            if encoded.len() <= MAX_ENCODED_BYTES {
                return encoded;
            }
            max_chars = max_chars * 3 / 4;
        }
    }

    /// Decodes the termination message of a failed container, which is plain text if an older release wrote it.
    pub fn decode(message: &str) -> Self {
        let failure = match json::from_slice::<Self>(message.as_bytes()) {
            Ok(failure) if failure.version == VERSION => failure,
            // Its reason may mean something else, and `NoBackup` lets data begin empty.
            Ok(later) => Self { hint: later.hint, ..Self::other(later.message) },
            Err(_) => legacy::read_plain_text(message),
        };
        failure.truncate(MAX_TEXT_CHARS)
    }
}

impl Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)?;
        self.hint.iter().try_for_each(|hint| write!(f, "; hint: {hint}"))
    }
}

impl Error for Failure {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_failure_fits_a_termination_message_and_keeps_its_fields() {
        for text in ["a", "\"", "\u{1}", "🦀"] {
            let failure = Failure::new(Reason::DiskSpace, text.repeat(5000)).hint("free some").of_backup("b");
            let encoded = failure.encode();
            assert!(encoded.len() <= MAX_ENCODED_BYTES);
            let decoded = Failure::decode(&encoded);
            assert_eq!((decoded.reason, decoded.hint, decoded.backup), (failure.reason, failure.hint, failure.backup));
        }
    }

    #[test]
    fn only_a_known_reason_of_a_known_version_counts_and_never_the_wording() {
        for (message, reason) in [
            (r#"{"version": 1, "reason": "NoBackup", "message": "rien", "new": 1}"#, Reason::NoBackup),
            (r#"{"version": 1, "reason": "New", "message": "there is no backup"}"#, Reason::Other),
            (r#"{"version": 2, "reason": "NoBackup", "message": "there is no backup"}"#, Reason::Other),
        ] {
            assert_eq!(Failure::decode(message).reason, reason, "{message}");
        }
    }

    #[test]
    fn the_plain_text_of_older_jobs_is_understood() {
        for (message, reason) in [
            ("there is no backup of a volume of that name in this project", Reason::NoBackup),
            ("this project has no proved backup of a database of that name", Reason::NoBackup),
            ("no backup has that name, or is that old; hint: none is proved", Reason::Other),
            ("it holds a part of a backup: there is no backup of a volume", Reason::Other),
            ("permission denied to create extension \"vector\"", Reason::MissingExtension),
            ("its pod is not isolated: it reaches the real database db", Reason::NotIsolated),
        ] {
            let failure = Failure::decode(message);
            assert_eq!((failure.reason, failure.to_string().as_str()), (reason, message));
        }
        let damaged = Failure::decode("cannot download the backup 20260301-020000: gone; hint: try again");
        assert_eq!((damaged.backup.as_deref(), damaged.hint.as_deref()), (Some("20260301-020000"), Some("try again")));
    }
}
