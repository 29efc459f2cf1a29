//! How far the log of each pod has come, and how that is stored. Pure.

use std::collections::BTreeMap;
use std::sync::Arc;

use bko_apps_core::project::FORWARDER;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

const VERSION: u32 = 1;

/// A place in the log of one container. Lines may share a time, and those of stdout and stderr overtake each other.
#[derive(Clone, Copy, Debug, PartialEq, Deserialize, Serialize)]
pub(crate) struct Mark {
    /// The latest time of a line.
    pub(crate) time: Timestamp,
    /// The lines from the first with that time on.
    pub(crate) count: u64,
}

/// Whose lines they are.
#[derive(Debug, Default, PartialEq, Deserialize, Serialize)]
pub(crate) struct Origin {
    pub(crate) pod: String,
    pub(crate) process: String,
    /// Such as `web.1`.
    pub(crate) instance: String,
}

impl Origin {
    /// Of a gap that belongs to no pod.
    pub(crate) fn forwarder() -> Self {
        Self { pod: FORWARDER.into(), process: FORWARDER.into(), instance: FORWARDER.into() }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Position {
    pub(crate) origin: Arc<Origin>,
    /// The id of the container that is read, and the restarts before it. Earlier ones are done with.
    pub(crate) container: Option<(Arc<str>, i32)>,
    pub(crate) mark: Option<Mark>,
    /// Whether this container is done with too.
    pub(crate) is_done: bool,
    /// Whether the mark was the end of the log while the pod was being deleted. If the pod is gone, nothing is missing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_at_end: bool,
}

/// By the UID of a pod.
pub(crate) type Positions = BTreeMap<Arc<str>, Position>;

pub(crate) fn write(positions: &Positions) -> String {
    serde_json::json!({"version": VERSION, "pods": positions}).to_string()
}

pub(crate) fn read(text: &str) -> Result<Positions, String> {
    let cure = "or remove the drain and add it again";
    let broken = |_| format!("status.positions cannot be read; remove that field, {cure}");
    let mut stored: BTreeMap<String, serde_json::Value> = serde_json::from_str(text).map_err(broken)?;
    match stored.get("version").and_then(serde_json::Value::as_u64) {
        Some(version) if version > VERSION.into() => {
            Err(format!("a later release has stored positions of version {version}; install that release, {cure}"))
        }
        _ => bko_base::json::from_value(&stored.remove("pods").unwrap_or_default()).map_err(broken),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_format_opens_and_a_later_one_is_refused() {
        let text = concat!(
            r#"{"version":1,"pods":{"u":{"origin":{"pod":"shop-web-a","process":"web","instance":"web.1"},"#,
            r#""container":["containerd://c",2],"mark":{"time":"2026-01-01T00:00:01.000000005Z","count":3},"#,
            r#""isDone":false}}}"#,
        );
        let positions = read(text).unwrap();
        assert_eq!(positions["u"].mark.map(|mark| (mark.time.subsec_nanosecond(), mark.count)), Some((5, 3)));
        assert_eq!(write(&positions), text);
        assert!(read(r#"{"version":2,"pods":[]}"#).unwrap_err().contains("version 2"));
        assert!(read("{}").is_err() && read("").is_err());
    }

    #[test]
    fn the_end_of_a_deleted_pods_log_is_stored() {
        for is_at_end in [false, true] {
            let positions = Positions::from([("u".into(), Position { is_at_end, ..Position::default() })]);
            assert_eq!(read(&write(&positions)).unwrap()["u"].is_at_end, is_at_end);
        }
    }
}
