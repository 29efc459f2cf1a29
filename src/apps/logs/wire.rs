//! What streams are asked for, and their lines. Pure.

use bko_api::Problem;
use k8s_openapi::jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::ops::logs::Entry;
use crate::deploy::ops::follow::Report;
use crate::ops::Event;

/// Which lines of instances are wanted.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct LogsQuery {
    /// Only those of this process type.
    pub process: Option<String>,
    /// Also those to come, from new instances too.
    #[serde(default)]
    pub follow: bool,
    /// Begin with so many of each instance. Default: 200, unless `total` or `since` is given.
    pub tail: Option<u32>,
    /// Begin with so many of all instances together.
    pub total: Option<u32>,
    /// Only those after this time, such as the `t` of a line.
    #[schemars(with = "Option<String>", extend("format" = "date-time"))]
    pub since: Option<Timestamp>,
    /// Also the lines about the stream itself.
    #[serde(default)]
    pub events: bool,
    /// There is only one.
    pub format: Option<LogFormat>,
}

/// The format of a log.
#[derive(Clone, Copy, Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum LogFormat {
    /// A line of JSON for each line.
    Json,
}

/// Which lines of a build are wanted.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct BuildLogQuery {
    /// Also those to come, until the build ends.
    #[serde(default)]
    pub follow: bool,
    /// Begin with the last so many. Default: all.
    pub tail: Option<u32>,
    /// Also the lines about the stream itself.
    #[serde(default)]
    pub events: bool,
}

/// Which lines of instances a window shows.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct LogSearch {
    /// Only those of a process type, such as `web`, or of one of its pods, such as `web/shop-web-5d8f7-x2k4p`.
    pub of: Option<String>,
    /// Only those with all of these words, in any case.
    pub q: Option<String>,
    /// Also those to come.
    #[serde(default)]
    pub follow: bool,
    /// With `follow`, only those after the line of this `id`.
    pub after: Option<String>,
}

/// Which lines of the log store are wanted.
#[derive(Debug, Default, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct StoredLogSearch {
    /// Only those of a process type or add-on, such as `web`, or of one of its pods, such as `web/shop-web-5d8f7-x2k4p`.
    pub of: Option<String>,
    /// Only those with all of these words, in any case.
    pub q: Option<String>,
    /// Only those that contain this literal text, in any case. With `q`, it may have 256 characters.
    pub text: Option<String>,
    /// Only those from this time on: a duration before now such as `2h`, or a time in RFC 3339.
    pub since: Option<String>,
    /// Only those up to this time, in the same forms.
    pub until: Option<String>,
    /// How many of the newest matching lines are returned, from 1 to 5000. Default: 500.
    pub limit: Option<u32>,
}

/// Which lines of a build a window shows.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct BuildLinesQuery {
    /// Also those to come, until the build ends.
    #[serde(default)]
    pub follow: bool,
    /// Only those after the line of this `id`.
    #[serde(default)]
    pub after: u64,
}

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
