//! All LogsQL that the forwarder sends. Pure.
//!
//! Every query begins with the stream filter of one app, and only adds conditions to it. A user's text appears only as
//! ASCII letters, digits and escapes, so it has no way to end its string.

use jiff::{SignedDuration, Timestamp};

use super::record::Record;
use super::wire::Search;

/// The end of each query for lines.
const FIELDS: &str = " | fields _time, _msg, raw, instance, pod, seq";

#[derive(Clone, Copy)]
pub(super) enum Side {
    Before,
    After,
}

/// The lines that a search asks for. Notices of dropped lines belong to every process.
pub(super) fn lines(app_uid: &str, search: &Search) -> String {
    let mut query = format!("{{app_uid={},kind!=\"checkpoint\"}}{}", quoted(app_uid), time_range(search));
    for (field, value) in [("process", &search.process), ("pod", &search.pod)] {
        if let Some(value) = value {
            query += &format!(" ({field}:={} or kind:=\"dropped\")", quoted(value));
        }
    }
    // The store's word and phrase filters match whole words only, so a substring needs a regular expression. Matching
    // a lower-case copy takes a third of the time of `(?i)`.
    if !search.texts.is_empty() {
        query += " | format \"<lc:_msg>\" as folded | filter";
    }
    for text in &search.texts {
        // One character for each, as in the store.
        let folded = String::from_iter(text.chars().filter_map(|c| c.to_lowercase().next()));
        query += &format!(" folded:~\"{}\"", escape(&folded, |code| format!("\\\\x{{{code:x}}}")));
    }
    query + FIELDS
}

/// The `count` nearest lines of a match's pod on one side of it, within `span` and the search's time range.
pub(super) fn neighbours(
    app_uid: &str,
    search: &Search,
    found: &Record,
    (side, count): (Side, u32),
    span: SignedDuration,
) -> String {
    let (time, seq) = found.order();
    let (range, beyond, order) = match side {
        Side::Before => (bounds(time.checked_sub(span).ok(), Some(time)), '<', " desc"),
        Side::After => (bounds(Some(time), time.checked_add(span).ok()), '>', ""),
    };
    let lines = format!("{{app_uid={},kind=\"line\"}}{}{range}", quoted(app_uid), time_range(search));
    let nearest = format!("(_time:{beyond}{time:.9} or seq:{beyond}{seq}) | sort by (_time, seq){order} limit {count}");
    format!("{lines} pod:={} {nearest}{FIELDS}", quoted(&found.pod))
}

/// The number of lines that were dropped in a search's time range.
pub(super) fn dropped(app_uid: &str, search: &Search) -> String {
    format!("{{app_uid={},kind=\"dropped\"}}{} | stats sum(dropped) as dropped", quoted(app_uid), time_range(search))
}

/// The checkpoints of an app.
pub(super) fn checkpoints(app_uid: &str) -> String {
    format!("{{app_uid={},kind=\"checkpoint\"}}", quoted(app_uid))
}

fn time_range(search: &Search) -> String {
    bounds(search.since, search.until)
}

/// With all nine digits, since the store extends a shorter time to the end of its last unit.
fn bounds(since: Option<Timestamp>, until: Option<Timestamp>) -> String {
    let since = since.map(|time| format!(" _time:>={time:.9}"));
    let until = until.map(|time| format!(" _time:<={time:.9}"));
    since.into_iter().chain(until).collect()
}

fn quoted(text: &str) -> String {
    format!("\"{}\"", escape(text, |code| format!("\\U{code:08x}")))
}

fn escape(text: &str, escaped: fn(u32) -> String) -> String {
    let one = |c: char| if c.is_ascii_alphanumeric() || c == '-' { c.to_string() } else { escaped(c.into()) };
    text.chars().map(one).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_cannot_leave_its_string() {
        let search = Search {
            process: Some("web".into()),
            texts: vec!["a\" or *".into(), "É\\".into()],
            since: "2026-01-01T00:00:00Z".parse().ok(),
            ..Search::default()
        };
        let want = concat!(
            r#"{app_uid="u-1",kind!="checkpoint"} _time:>=2026-01-01T00:00:00.000000000Z"#,
            r#" (process:="web" or kind:="dropped")"#,
            r#" | format "<lc:_msg>" as folded | filter"#,
            r#" folded:~"a\\x{22}\\x{20}or\\x{20}\\x{2a}" folded:~"\\x{e9}\\x{5c}""#,
            " | fields _time, _msg, raw, instance, pod, seq",
        );
        assert_eq!(lines("u-1", &search), want);
    }

    #[test]
    fn the_neighbours_of_a_match_are_of_its_app_and_its_pod() {
        let time = "2026-01-01T00:00:05Z".parse().unwrap();
        let found = Record { time, pod: "a\"".into(), seq: "7".into(), ..Record::default() };
        let want = concat!(
            r#"{app_uid="u-1",kind="line"} _time:>=2026-01-01T00:00:00.000000000Z"#,
            r#" _time:<=2026-01-01T00:00:05.000000000Z pod:="a\U00000022""#,
            " (_time:<2026-01-01T00:00:05.000000000Z or seq:<7) | sort by (_time, seq) desc limit 3",
            " | fields _time, _msg, raw, instance, pod, seq",
        );
        assert_eq!(
            neighbours("u-1", &Search::default(), &found, (Side::Before, 3), SignedDuration::from_secs(5)),
            want
        );
    }
}
