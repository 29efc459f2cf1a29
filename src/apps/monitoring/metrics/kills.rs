//! Places out-of-memory kills on the time axis. The samples miss them, since memory can fill between two scrapes. Pure.

use bko_apps_core::api::InstanceExit;

use crate::series::Window;
use crate::wire::OutOfMemoryMark;

/// `exits` has the newest first, and the marks have the oldest first.
pub(crate) fn marks(exits: &[InstanceExit], window: &Window) -> Vec<OutOfMemoryMark> {
    let mark = |exit: &InstanceExit| {
        let point = window.index_of(exit.at.0.as_millisecond())?;
        Some(OutOfMemoryMark { process: exit.process.clone(), instance: exit.pod.clone(), time: exit.at.0, point })
    };
    exits.iter().rev().filter(|exit| exit.is_out_of_memory()).filter_map(mark).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::series::tests::QUARTER;

    #[test]
    fn only_kills_for_memory_within_the_range_are_marked() {
        let exits = [("20:00", "OOMKilled"), ("09:30", "OOMKilled"), ("05:00", "Error"), ("00:30", "OOMKilled")];
        let exits = exits.map(|(time, reason)| {
            let at = format!("1970-01-01T00:{time}Z");
            let exit =
                json!({"process": "web", "pod": "a", "at": at, "reason": reason, "exitCode": 137, "message": ""});
            bko_base::json::from_value::<InstanceExit>(&exit).unwrap()
        });
        assert_eq!(Vec::from_iter(marks(&exits, &QUARTER).iter().map(|mark| mark.point)), [0, 9]);
    }
}
