//! The line types of the NDJSON streams that the apps API sends. Pure.

use bko_api::Problem;
use k8s_openapi::jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::deploy::ops::follow::Report;
use crate::logs::ops::logs::Entry;
use crate::ops::Event;

/// A line after which its log can be resumed.
#[derive(Debug, Default, Deserialize, Serialize, JsonSchema)]
#[schemars(rename = "AppLogLine")]
pub(crate) struct Line {
    /// To pass as `after`. Of the lines that the log of instances begins with, only the last has one.
    pub id: Option<String>,
    /// When an instance has printed it, in RFC 3339.
    #[schemars(with = "Option<String>")]
    pub time: Option<Timestamp>,
    /// Such as `web.1`.
    pub instance: Option<String>,
    /// The instance's pod. Unlike `instance`, it is the same in every answer.
    pub pod: Option<String>,
    /// The text, with the control sequences that were printed.
    pub text: String,
    /// Whether it does not match the search, and is shown because it is near a line that does.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub context: bool,
}

/// A line of a stream. Without `events`, a log has only its own lines, empty ones, and perhaps a last `problem`.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "StreamLine")]
pub(crate) enum Item {
    /// The first line: the console's time.
    Began(#[schemars(with = "String")] Timestamp),
    /// Progress, a notice or a warning.
    Event(Event),
    /// What somebody who stops following a request can do next.
    Advice(String),
    /// How a request has ended.
    Report(Box<Report>),
    /// A line of a log that can be resumed.
    Line(Line),
    /// Nothing has happened for a while.
    Alive {},
    /// The last line of a stream that has failed.
    Problem(Problem),
    /// The last line of a stream that is whole.
    End {},
    /// A line of an instance.
    #[serde(untagged)]
    Entry(Entry),
    /// A line of a build.
    #[serde(untagged)]
    Output {
        /// Its text.
        m: String,
    },
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_line_is_read_as_what_it_is() {
        let entry = json!({"t": "2026-01-01T00:00:00.000000001Z", "i": "web.1", "p": "shop-web-a", "m": "hello"});
        let ready = json!({"event": {"ready": {"process": "web", "ready": 1, "desired": 2, "onlyNew": true}}});
        for line in [entry, ready, json!({"m": "step"}), json!({"began": "2026-01-01T00:00:00Z"}), json!({"end": {}})] {
            assert_eq!(json!(bko_base::json::from_value::<Item>(&line).unwrap()), line);
        }
    }
}
