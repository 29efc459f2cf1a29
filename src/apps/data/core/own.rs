//! Writes to the object that a pass reconciles. IO: none.
//!
//! They hold only what changes. The controller adds the object's name and version, since each such write changes the
//! version that the next one must name.

use bko_base::write::Write;
use serde::Serialize;
use serde_json::json;

/// Replaces the object's status.
pub fn status(status: &impl Serialize) -> Write {
    Write::Status(json!({"status": status}))
}

/// Replaces the object's finalizers.
pub(crate) fn finalizers(finalizers: Vec<String>) -> Write {
    Write::Patch(json!({"metadata": {"finalizers": finalizers}}))
}

/// Records an Event about the object. `reason` is one word for programs, and `message` is for people.
pub(crate) fn event(is_warning: bool, reason: impl Into<String>, message: impl Into<String>) -> Write {
    let (reason, message): (String, String) = (reason.into(), message.into());
    Write::Event(json!({"type": if is_warning { "Warning" } else { "Normal" }, "reason": reason, "message": message}))
}
