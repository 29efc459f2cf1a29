//! All LogsQL that the forwarder sends. Pure.
//!
//! Every query begins with the stream filter of one app, and only adds conditions to it. A user's text appears only as
//! ASCII letters, digits and escapes, so it has no way to end its string.

use super::wire::Search;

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
    query + " | fields _time, _msg, raw, instance, pod, seq"
}

/// The number of lines that were dropped in a search's time range.
pub(super) fn dropped(app_uid: &str, search: &Search) -> String {
    format!("{{app_uid={},kind=\"dropped\"}}{} | stats sum(dropped) as dropped", quoted(app_uid), time_range(search))
}

/// The checkpoints of an app.
pub(super) fn checkpoints(app_uid: &str) -> String {
    format!("{{app_uid={},kind=\"checkpoint\"}}", quoted(app_uid))
}

/// With all nine digits, since the store extends a shorter time to the end of its last unit.
fn time_range(search: &Search) -> String {
    let since = search.since.map(|time| format!(" _time:>={time:.9}"));
    let until = search.until.map(|time| format!(" _time:<={time:.9}"));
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
}
