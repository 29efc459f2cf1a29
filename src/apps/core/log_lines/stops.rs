//! Lines about an app that is stopped because its data fills the server's disk.

use super::PLATFORM;
use crate::claims;
use crate::disk::Stop;

/// The line that an app was stopped, with the commands that bring it back.
pub fn stopped(app: &str, stop: &Stop) -> String {
    format!("{PLATFORM}Stopped: {}; {}", claims::stop_message(stop), claims::stop_hint(app, stop))
}

/// The line that the stop has ended.
pub fn resumed() -> String {
    format!("{PLATFORM}Starting again after the stop for the server's disk")
}
