//! Lines as a receiver wants them. Pure.

use std::io::{self, Write as _};

use jiff::Timestamp;
use serde_json::json;

use crate::position::Origin;

/// The most bytes of a frame of syslog, with its count and header. rsyslog cuts a message of more than 8,096 bytes, and
/// syslog-ng closes the connection at one of more than its `log-msg-size`.
const LONGEST_FRAME: usize = 8096;
/// The same of a record of JSON, in which one byte of a line may take six. Loki refuses a line of more than 256 KB.
pub(crate) const LONGEST_OBJECT: usize = 250_000;
/// The most bytes of a request's body. nginx refuses more than 1 MiB.
const LONGEST_BODY: usize = 1_000_000;
/// What Loki wants around its records.
const STREAMS: [&[u8]; 2] = [br#"{"streams":["#, b"]}"];

/// What a receiver gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// One object of JSON a line.
    Json,
    /// Loki's push API.
    Loki,
    /// RFC 5424, with the octet counting of RFC 6587.
    Syslog,
    /// RFC 5424, with a line break after each message.
    SyslogLines,
    /// JSON, with the names that Better Stack has for the time and the text.
    BetterStack,
}

impl Format {
    /// The default of each scheme comes first.
    pub const ALL: [Self; 5] = [Self::Json, Self::Loki, Self::BetterStack, Self::Syslog, Self::SyslogLines];

    /// As a drain names it.
    pub fn name(self) -> &'static str {
        match self {
            Self::Json => "json",
            Self::Loki => "loki",
            Self::Syslog => "syslog",
            Self::SyslogLines => "syslog-lines",
            Self::BetterStack => "betterstack",
        }
    }

    /// The other format of syslog. Those of HTTP have none.
    pub(crate) fn other_framing(self) -> Option<Self> {
        match self {
            Self::Syslog => Some(Self::SyslogLines),
            Self::SyslogLines => Some(Self::Syslog),
            Self::Json | Self::Loki | Self::BetterStack => None,
        }
    }

    pub(crate) fn is_syslog(self) -> bool {
        matches!(self, Self::Syslog | Self::SyslogLines)
    }

    /// The type and the body of a request with these records.
    pub(crate) fn body(self, records: &[u8]) -> (&'static str, Vec<u8>) {
        let streams = records.strip_suffix(b",").unwrap_or(records);
        match self {
            Self::Loki => ("application/json", [STREAMS[0], streams, STREAMS[1]].concat()),
            _ => ("application/x-ndjson", records.to_vec()),
        }
    }

    /// How many bytes of records may be sent at once.
    pub(crate) fn most_bytes(self) -> usize {
        if self.is_syslog() { usize::MAX } else { LONGEST_BODY - STREAMS[0].len() - STREAMS[1].len() }
    }

    fn longest_record(self) -> usize {
        if self.is_syslog() { LONGEST_FRAME } else { LONGEST_OBJECT }
    }

    /// The bytes that a character takes in a record, at most.
    fn width(self, character: char) -> usize {
        match character {
            '"' | '\\' if !self.is_syslog() => 2,
            ..' ' if !self.is_syslog() => r"\u0000".len(),
            _ => character.len_utf8(),
        }
    }
}

/// Writes the records of one origin. What they share is made once.
pub(crate) struct Encoder {
    format: Format,
    priority: u8,
    shared: String,
    longest: usize,
}

impl Encoder {
    /// With `is_gap`, the records are the forwarder's own, and are marked where no app can write.
    pub(crate) fn new(format: Format, project: &str, origin: &Origin, is_gap: bool) -> Self {
        let Origin { pod, process, instance } = origin;
        let mut fields = json!({"project": project, "process": process, "instance": instance});
        if is_gap {
            fields["gap"] = if format == Format::Loki { json!("true") } else { json!(true) };
        }
        let shared = match format {
            Format::Json | Format::BetterStack => {
                fields["pod"] = json!(pod);
                fields.to_string().trim_matches(['{', '}']).to_owned()
            }
            // A label for the pod would make new streams with each release.
            Format::Loki => {
                fields["service_name"] = json!(project);
                fields.to_string()
            }
            // Names and labels of Kubernetes have no spaces.
            Format::Syslog | Format::SyslogLines => {
                format!("{pod} {project} {instance} {} -", if is_gap { "gap" } else { "-" })
            }
        };
        // The facility is `user`, and the severity `warning` or `info`.
        Self { format, priority: if is_gap { 12 } else { 14 }, shared, longest: format.longest_record() }
    }

    /// Leaves so many bytes of each record to what is added when it is sent.
    pub(crate) fn leaving(self, bytes: usize) -> Self {
        Self { longest: self.longest.saturating_sub(bytes), ..self }
    }

    /// Appends a line, and tells `ended` where each of its records ends. It has several if one would be too long.
    /// What is not UTF-8 becomes U+FFFD.
    pub(crate) fn write(&self, out: &mut Vec<u8>, time: Timestamp, text: &[u8], mut ended: impl FnMut(usize)) {
        let (mut text, start) = (String::from_utf8_lossy(text), out.len());
        // Receivers end a message at these, syslog-ng also at NUL. What followed could pass for another's message.
        if self.format == Format::SyslogLines && text.contains(['\0', '\n', '\r']) {
            text = text.replace('\0', "␀").replace('\n', "␊").replace('\r', "␍").into();
        }
        // A vector takes all.
        let _ = self.record(out, time, &text);
        if out.len() - start <= self.longest {
            return ended(out.len());
        }
        out.truncate(start);
        let (room, mut rest) = (self.room(time), &*text);
        while !rest.is_empty() {
            let (piece, after) = rest.split_at(self.fitting(rest, room));
            let _ = self.record(out, time, piece);
            ended(out.len());
            rest = after;
        }
    }

    /// The bytes that a record has for its text.
    fn room(&self, time: Timestamp) -> usize {
        let mut envelope = Vec::new();
        let _ = self.record(&mut envelope, time, "");
        // The count of a full frame has up to two digits more than that of an empty one.
        self.longest.saturating_sub(envelope.len() + 2)
    }

    /// The length of the first characters of a text that fit into `room`. There is at least one.
    fn fitting(&self, text: &str, room: usize) -> usize {
        let mut taken = 0;
        let beyond = text.char_indices().find(|(at, character)| {
            taken += self.format.width(*character);
            taken > room && *at > 0
        });
        beyond.map_or(text.len(), |(at, _)| at)
    }

    fn record(&self, out: &mut Vec<u8>, time: Timestamp, text: &str) -> io::Result<()> {
        let Self { format, priority, shared, .. } = self;
        match format {
            Format::Json | Format::BetterStack => {
                let (when, what) = if *format == Format::Json { ("timestamp", "msg") } else { ("dt", "message") };
                write!(out, r#"{{"{when}":"{time:.9}",{shared},"{what}":"#)?;
                serde_json::to_writer(&mut *out, text)?;
                out.write_all(b"}\n")
            }
            Format::Loki => {
                write!(out, r#"{{"stream":{shared},"values":[["{}","#, time.as_nanosecond())?;
                serde_json::to_writer(&mut *out, text)?;
                out.write_all(b"]]},")
            }
            // Both wait with their count, by which `frames` tells them apart.
            Format::Syslog | Format::SyslogLines => {
                let start = out.len();
                write!(out, "<{priority}>1 {time:.6} {shared} {text}")?;
                let end = out.len();
                write!(out, "{} ", end - start)?;
                let digits = out.len() - end;
                out[start..].rotate_right(digits);
                Ok(())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    fn records(format: Format, is_gap: bool, texts: &[&[u8]]) -> Vec<u8> {
        let origin = Origin { pod: "shop-web-a".into(), process: "web".into(), instance: "web.1".into() };
        let (encoder, mut out) = (Encoder::new(format, "shop", &origin, is_gap), Vec::new());
        texts.iter().for_each(|text| encoder.write(&mut out, Timestamp::new(1, 5).unwrap(), text, drop));
        out
    }

    #[test]
    fn a_frame_counts_its_bytes_whatever_they_say() {
        let frames = String::from_utf8(records(Format::Syslog, false, &[b"\xff\n9 <0>1 - a", b""])).unwrap();
        let head = "<14>1 1970-01-01T00:00:01.000000Z shop-web-a shop web.1 - - ";
        assert_eq!(frames, format!("74 {head}\u{fffd}\n9 <0>1 - a60 {head}"));
        let gap = String::from_utf8(records(Format::Syslog, true, &[b"x"])).unwrap();
        assert!(gap.contains(" <12>1 ") && gap.ends_with(" web.1 gap - x"), "{gap}");
    }

    /// The records of one line from the pod with the longest name.
    fn pieces(format: Format, text: &[u8]) -> Vec<String> {
        let origin = Origin { pod: "p".repeat(253), process: "web".into(), instance: "web.1".into() };
        let (mut out, mut ends) = (Vec::new(), vec![0]);
        Encoder::new(format, "shop", &origin, false).write(&mut out, Timestamp::MAX, text, |end| ends.push(end));
        ends.windows(2).map(|ends| String::from_utf8(out[ends[0]..ends[1]].to_vec()).unwrap()).collect()
    }

    #[test]
    fn a_whole_frame_is_within_what_rsyslog_takes_and_its_pieces_make_the_line() {
        let around_the_limit = (7770..7800).map(|length| vec![b'x'; length]);
        let long = ["a€🦀".repeat(8192).into_bytes(), vec![0xff; 64 << 10], vec![b' '; 64 << 10]];
        let mut longest = 0;
        for line in around_the_limit.chain(long) {
            let mut joined = String::new();
            for frame in pieces(Format::Syslog, &line) {
                let (count, message) = frame.split_once(' ').unwrap();
                assert_eq!(count, message.len().to_string());
                joined += message.split_once(" web.1 - - ").unwrap().1;
                longest = frame.len().max(longest);
            }
            assert!(joined == String::from_utf8_lossy(&line), "a line of {} bytes has changed", line.len());
        }
        assert_eq!(longest, 8096);
    }

    #[test]
    fn a_record_of_json_is_measured_with_its_escapes() {
        for (format, pointer) in [(Format::Json, "/msg"), (Format::Loki, "/values/0/1")] {
            for (byte, count) in [(b'x', 1), (b'"', 1), (0xff, 1), (0x1b, 2)] {
                let (line, mut joined) = (vec![byte; 64 << 10], String::new());
                let records = pieces(format, &line);
                assert!(records.len() == count && records.iter().all(|record| record.len() <= 250_000), "{byte}");
                for record in records {
                    let record: Value = serde_json::from_str(record.trim_end_matches(',')).unwrap();
                    joined += record.pointer(pointer).unwrap().as_str().unwrap();
                }
                assert!(joined == String::from_utf8_lossy(&line), "{byte}");
            }
        }
    }

    #[test]
    fn a_line_cannot_leave_its_string() {
        let text = "\",\"gap\":true}\n{";
        let (_, body) = Format::Json.body(&records(Format::Json, false, &[text.as_bytes()]));
        let want = json!({
            "timestamp": "1970-01-01T00:00:01.000000005Z", "project": "shop", "process": "web", "instance": "web.1",
            "pod": "shop-web-a", "msg": text,
        });
        assert_eq!(bko_base::json::from_slice::<Value>(&body).unwrap(), want);
        let (_, body) = Format::BetterStack.body(&records(Format::BetterStack, false, &[text.as_bytes()]));
        let body: Value = bko_base::json::from_slice(&body).unwrap();
        assert_eq!([&body["dt"], &body["message"], &body["pod"]], [&want["timestamp"], &want["msg"], &want["pod"]]);
        let (_, body) = Format::Loki.body(&records(Format::Loki, true, &[text.as_bytes(); 2]));
        let labels =
            json!({"service_name": "shop", "project": "shop", "process": "web", "instance": "web.1", "gap": "true"});
        let stream = json!({"stream": labels, "values": [["1000000005", text]]});
        assert_eq!(bko_base::json::from_slice::<Value>(&body).unwrap(), json!({"streams": [stream, stream]}));
    }
}
