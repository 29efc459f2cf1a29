//! The name of the scratch app of `cluster verify`. Pure.
//!
//! In the backup location, only this name tells that a folder holds the data of such an app.

/// The number of random bytes in the id of a run.
pub const ID_BYTES: usize = 5;
const PREFIX: &str = "verify-";

/// The app of the run with this hexadecimal id.
pub fn name(id: &str) -> String {
    format!("{PREFIX}{id}")
}

/// Whether `cluster verify` creates apps with such a name.
pub fn is_name(app: &str) -> bool {
    app.strip_prefix(PREFIX)
        .is_some_and(|id| id.len() == 2 * ID_BYTES && id.bytes().all(|byte| byte.is_ascii_hexdigit()))
}
