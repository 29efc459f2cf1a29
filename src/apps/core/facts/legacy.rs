//! Reads facts out of the messages of earlier releases, which wrote no condition or field for them. IO: none.

/// The backup that a `Restored` message names, if it was verified.
pub(super) fn verified_origin(message: &str) -> Option<&str> {
    let (name, rest) = message.strip_prefix("it began from the backup ")?.split_once(' ')?;
    (!says_unverified(rest)).then_some(name)
}

/// Whether the warning of a restore's Job says that the backup was not verified.
pub fn says_unverified(warning: &str) -> bool {
    warning.contains("that backup was not proved")
}
