//! The stored format, and how a drain's JSON becomes it. Pure.
//!
//! The store keeps every field as a string, and omits the empty ones.

use bko_apps_core::log_lines::PLATFORM;
use bko_apps_core::project::FORWARDER;
use bko_base::quantity::size;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::budget::Budget;

pub(super) const VERSION: &str = "1";
/// The store removes colours from `_msg`, so that a search finds a word through them.
pub(super) const INSERT_PARAMETERS: [(&str, &str); 2] =
    [("_stream_fields", "app_uid,kind"), ("decolorize_fields", "_msg")];
/// What a line costs beside its text, so that empty lines are not free.
const LINE_OVERHEAD: usize = 32;

/// One row of the store.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub(super) struct Record {
    pub(super) version: String,
    /// A later app of the same name has another UID, and so does an app that is restored from a backup.
    pub(super) app_uid: String,
    /// `line`, `dropped` or `checkpoint`.
    pub(super) kind: String,
    #[serde(rename = "_time")]
    pub(super) time: Timestamp,
    #[serde(rename = "_msg")]
    pub(super) text: String,
    /// The text as it was printed, if it has escape sequences.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(super) raw: String,
    pub(super) project: String,
    pub(super) process: String,
    pub(super) instance: String,
    pub(super) pod: String,
    /// Orders lines that have the same time.
    pub(super) seq: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(super) dropped: String,
}

impl Record {
    /// Sorts records as they were printed.
    pub(super) fn order(&self) -> (Timestamp, u64) {
        (self.time, self.seq.parse().unwrap_or(0))
    }
}

/// What a new forwarder needs to continue an app's feed. It is the text of a record of the kind `checkpoint`.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
pub(super) struct Checkpoint {
    /// Earlier lines are not stored.
    pub(super) since: Timestamp,
    /// As in the status of a drain.
    pub(super) positions: Option<String>,
    pub(super) budget: Budget,
}

/// A record of a drain with the format `json`.
#[derive(Deserialize)]
struct DrainRecord {
    timestamp: Timestamp,
    process: String,
    instance: String,
    pod: String,
    #[serde(default)]
    gap: bool,
    msg: String,
}

/// Writes the records of one app, within its budget.
pub(super) struct Recorder {
    app_uid: String,
    project: String,
    pub(super) budget: Budget,
    seq: u64,
    /// The lines that were dropped since the last notice, and the time of the last one.
    dropped: Option<(u64, Timestamp)>,
}

impl Recorder {
    pub(super) fn new(app_uid: &str, project: &str, budget: Budget) -> Self {
        Self { app_uid: app_uid.into(), project: project.into(), budget, seq: 0, dropped: None }
    }

    /// Converts the records of a drain, and drops those that exceed the budget.
    pub(super) fn lines(&mut self, drain_records: &[u8], daily_bytes: u64, now: Timestamp) -> Vec<u8> {
        self.budget.refill(daily_bytes, now);
        let mut out = Vec::new();
        for line in drain_records.split(|byte| *byte == b'\n') {
            // Only the empty rest after the last line break is not a record.
            let Ok(line) = bko_base::json::from_slice::<DrainRecord>(line) else { continue };
            let DrainRecord { timestamp: time, process, instance, pod, gap, msg } = line;
            let text = if gap { format!("{PLATFORM}Log lines may be missing: {msg}") } else { msg };
            let raw = if text.contains('\x1b') { text.clone() } else { String::new() };
            let cost = (text.len() + raw.len() + LINE_OVERHEAD) as u64;
            if self.budget.spend(cost, daily_bytes, text.starts_with(PLATFORM)) {
                append(&mut out, &Record { raw, process, instance, pod, ..self.record("line", time, text) });
            } else {
                self.dropped = Some(self.dropped.map_or((1, time), |(count, last)| (count + 1, last.max(time))));
            }
        }
        out
    }

    /// A checkpoint, after a notice of the lines that were dropped since the last one.
    pub(super) fn checkpoint(&mut self, checkpoint: &Checkpoint, daily_bytes: u64, now: Timestamp) -> Vec<u8> {
        let mut out = Vec::new();
        if let Some((count, time)) = self.dropped.take() {
            let (lines, limit) = (if count == 1 { "line was" } else { "lines were" }, size(daily_bytes));
            let text = format!("{PLATFORM}{count} log {lines} dropped: the app exceeded its limit of {limit} a day");
            let notice = self.record("dropped", time, text);
            let (instance, pod) = ("platform".into(), FORWARDER.into());
            append(&mut out, &Record { instance, pod, dropped: count.to_string(), ..notice });
        }
        append(&mut out, &self.record("checkpoint", now, bko_base::json::to_value(checkpoint).to_string()));
        out
    }

    fn record(&mut self, kind: &str, time: Timestamp, text: String) -> Record {
        self.seq += 1;
        Record {
            version: VERSION.into(),
            app_uid: self.app_uid.clone(),
            kind: kind.into(),
            time,
            text,
            project: self.project.clone(),
            seq: self.seq.to_string(),
            ..Record::default()
        }
    }
}

fn append(out: &mut Vec<u8>, record: &Record) {
    // Writing strings to a vector cannot fail.
    let _ = serde_json::to_writer(&mut *out, record);
    out.push(b'\n');
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::format::{Encoder, Format};
    use crate::position::Origin;

    const NOW: Timestamp = Timestamp::UNIX_EPOCH;

    fn parse(records: &[u8]) -> Vec<Value> {
        str::from_utf8(records).unwrap().lines().map(|line| line.parse().unwrap()).collect()
    }

    fn store(recorder: &mut Recorder, texts: &[&str]) -> Vec<Value> {
        let origin = Origin { pod: "shop-web-a".into(), process: "web".into(), instance: "web.1".into() };
        let (encoder, mut records) = (Encoder::new(Format::Json, "shop", &origin, false), Vec::new());
        texts.iter().for_each(|text| encoder.write(&mut records, NOW, text.as_bytes(), drop));
        parse(&recorder.lines(&records, 1600, NOW))
    }

    #[test]
    fn the_first_format_is_written_and_its_checkpoint_opens() {
        let text = "\x1b[1m\",\"app_uid\":\"other\"}\n";
        let want = json!({
            "version": "1", "app_uid": "u", "kind": "line", "_time": "1970-01-01T00:00:00Z", "_msg": text, "raw": text,
            "project": "shop", "process": "web", "instance": "web.1", "pod": "shop-web-a", "seq": "1",
        });
        assert_eq!(store(&mut Recorder::new("u", "shop", Budget::default()), &[text]), [want]);
        let stored = json!({
            "since": "2026-01-01T00:00:00Z", "positions": "{\"version\":1,\"pods\":{}}",
            "budget": {"spent": 7, "refilledAt": "2026-01-02T00:00:00Z"},
        });
        assert_eq!(json!(bko_base::json::from_value::<Checkpoint>(&stored).unwrap()), stored);
    }

    #[test]
    fn dropped_lines_are_counted_once_and_a_crash_is_still_stored() {
        let (mut recorder, noise) = (Recorder::new("u", "shop", Budget::default()), "x".repeat(468));
        assert_eq!(store(&mut recorder, &[noise.as_str(); 5]).len(), 3);
        assert_eq!(store(&mut recorder, &["a", "[platform] Instance crashed"]).len(), 1);
        let records = parse(&recorder.checkpoint(&Checkpoint::default(), 1600, NOW));
        assert_eq!([&records[0]["dropped"], &records[1]["kind"]], ["3", "checkpoint"]);
        assert_eq!(parse(&recorder.checkpoint(&Checkpoint::default(), 1600, NOW)).len(), 1);
    }
}
