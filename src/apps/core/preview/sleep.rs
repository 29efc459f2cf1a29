//! How a preview, its add-ons and the commands that use them agree on sleep.
//!
//! The App has the condition [`IDLE`] while nothing needs its servers. An add-on then reports the reason [`SLEEPING`],
//! and stops its server only in a later pass that still finds the condition. Whoever needs the servers waits first
//! until the condition is gone, and then until no add-on sleeps or starts. So no server stops under a new client.

use bko_base::condition;
use jiff::Timestamp;
use kube_core::ResourceExt as _;

use crate::api::{AddonStatus, App, READY};

/// The type and reason of the App's condition.
pub const IDLE: &str = "AddonsIdle";
/// The reason of a sleeping add-on's condition `Ready`. Its phase stays `Ready`, since it starts on demand.
pub const SLEEPING: &str = "Sleeping";
/// The annotation of the App with the time at which a command last needed its add-ons.
pub const USED_AT: &str = "shpyrd.io/addons-used-at";
/// How long add-ons stay awake after a command has begun, in seconds.
const AWAKE_AFTER_USE: u64 = 3600;

/// Whether the App's stored status lets its add-ons sleep.
pub fn is_idle(app: &App) -> bool {
    app.status.as_ref().is_some_and(|status| condition::is_true(&status.conditions, IDLE))
}

/// Whether an add-on has stopped its server, or is about to.
pub fn is_sleeping(status: &AddonStatus) -> bool {
    condition::find(&status.conditions, READY).is_some_and(|ready| ready.reason == SLEEPING)
}

/// For how many more seconds a command keeps the add-ons awake. A time far in the future counts for nothing.
pub(crate) fn in_use_for(app: &App, now: Timestamp) -> Option<u64> {
    let used_at: Timestamp = app.annotations().get(USED_AT)?.parse().ok()?;
    AWAKE_AFTER_USE.checked_sub(now.as_second().abs_diff(used_at.as_second())).filter(|left| *left > 0)
}
