//! The lines that the platform adds to an app's log, and the sources of that log beside the app's own output.
//!
//! In: pods, Events, Releases and lines of the edge's access log. Out: text. IO: none.

pub mod addons;
pub mod exits;
pub mod releases;
pub mod router;
pub mod stops;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Pod;

use crate::api::label;

/// The start of each line about an instance, a cron run or a release.
pub const PLATFORM: &str = "[platform] ";
/// The ConfigMap in which the forwarder reports the state of the log store to the notifier.
pub const STORE_REPORT: &str = "bko-notify-logs";
/// The key that this ConfigMap has while lines wait, because the store does not take them.
pub const STORE_REFUSES: &str = "refusesLines";

/// The name under which a pod's lines appear: its process type, or the name of its add-on.
pub fn process(pod: &Pod) -> Option<&str> {
    let labels = pod.metadata.labels.as_ref()?;
    let process = labels.get(label::PROCESS).filter(|_| labels.contains_key(label::APP));
    process.map(String::as_str).or_else(|| addons::name(pod))
}

/// Kubernetes records whole seconds. An end is logged late in its second, so that it follows the last output.
fn end_of_second(time: Timestamp) -> Timestamp {
    time.checked_add(SignedDuration::from_millis(999)).unwrap_or(time)
}
