//! Reads the plain-text termination messages of releases up to d646bee, whose Jobs may still run after an upgrade.
//!
//! In: an English sentence. Out: a typed [`Failure`]. IO: none.
//!
//! The phrases here are copies of what those releases wrote. They must not follow changes to today's messages.

use super::{Failure, Reason};
use crate::dump;

/// Recovers the reason, the hint and the backup's name from the sentence that a failed container has left.
pub(super) fn read_plain_text(text: &str) -> Failure {
    let (message, hint) = text.split_once("; hint: ").map_or((text, None), |(message, hint)| (message, Some(hint)));
    let mut names = message.split("the backup ").skip(1).filter_map(|rest| rest.split([' ', ':', ';']).next());
    let backup = names.find(|name| dump::begun(name).is_some());
    Failure { hint: hint.map(Into::into), backup: backup.map(Into::into), ..Failure::new(reason(message), message) }
}

fn reason(message: &str) -> Reason {
    let has_no_dump = message.contains("this project has no proved backup of a database of that name");
    // "There is no backup of that name" meant that a database has other dumps than the one that was asked for.
    let has_no_files = message.strip_prefix("there is no backup").is_some_and(|rest| !rest.starts_with(" of that"));
    if has_no_dump || has_no_files {
        Reason::NoBackup
    } else if message.starts_with("its pod is not isolated") {
        Reason::NotIsolated
    } else if message.contains("extension \"") {
        Reason::MissingExtension
    } else {
        Reason::Other
    }
}
