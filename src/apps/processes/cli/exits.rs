//! The exits of instances, as `app ps`, `app info` and `app releases N` print them. Pure.

use bko_apps_core::api::InstanceExit;
use bko_base::{elapsed, printable};
use jiff::Timestamp;

/// How many exits `app info` prints. Its JSON has all that are kept.
pub(crate) const SHOWN_IN_INFO: usize = 5;

/// The cause and the age, such as `exited with code 3, 5m ago`.
pub(crate) fn brief(exit: &InstanceExit, now: Timestamp) -> String {
    format!("{}, {} ago", printable::line(&exit.message, 200), elapsed::one_unit(elapsed::between(exit.at.0, now)))
}

/// The text of a labelled field, with a line for each exit. The time lets a reader find the exit in the log.
pub(crate) fn field<'a>(exits: impl IntoIterator<Item = &'a InstanceExit>, now: Timestamp) -> Option<String> {
    let line = |exit: &InstanceExit| {
        let release = exit.release.map(|number| format!(" of v{number}")).unwrap_or_default();
        format!("{}  {}{release} {}", exit.at.0, printable::line(&exit.process, 63), brief(exit, now))
    };
    let lines = Vec::from_iter(exits.into_iter().map(line));
    (!lines.is_empty()).then(|| lines.join(&format!("\n{:11}", "")))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_exit_has_its_time_its_process_its_release_and_its_cause() {
        let exit = json!({
            "process": "web", "pod": "a", "release": 2, "at": "2026-01-01T12:00:00Z", "reason": "Error", "exitCode": 3,
            "message": "exited with code 3",
        });
        let exit: InstanceExit = bko_base::json::from_value(&exit).unwrap();
        let now = "2026-01-01T12:30:00Z".parse().unwrap();
        assert_eq!(field([&exit], now).unwrap(), "2026-01-01T12:00:00Z  web of v2 exited with code 3, 30m ago");
        assert_eq!(field([], now), None);
    }
}
