//! ClickHouse's `SET`. A migration may resume in a new session, so its settings go with each later statement.

use std::collections::BTreeMap;

use crate::{Dialect, Query, token};

/// In a request, these names are no settings.
const RESERVED: [&str; 15] = [
    "buffer_size",
    "client_protocol_version",
    "close_session",
    "compress",
    "database",
    "decompress",
    "default_format",
    "password",
    "query",
    "query_id",
    "quota_key",
    "role",
    "stacktrace",
    "user",
    "wait_end_of_query",
];

/// The names and values of `SET a = 1, b = 'c'`. `None` for any other form.
pub(crate) fn pairs(words: &[&str]) -> Option<Vec<(String, String)>> {
    let pair = |item: &[&str]| {
        let [name, "=", words @ ..] = item else { return None };
        let is_name = name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        let is_free = !RESERVED.contains(name) && !name.starts_with("session_") || *name == "session_timezone";
        (is_name && is_free).then(|| (*name).to_owned()).zip(value(words))
    };
    words.get(1..)?.split(|word| *word == ",").map(pair).collect()
}

/// A variable is no value here: proxies log the parameters of a request.
fn value(words: &[&str]) -> Option<String> {
    let ([word] | ["-" | "+", word]) = words else { return None };
    if let Some(text) = word.strip_prefix('\'').and_then(|rest| rest.strip_suffix('\'')) {
        return (words.len() == 1 && !text.contains('\\') && !text.contains("${")).then(|| text.replace("''", "'"));
    }
    match words.concat().to_ascii_lowercase().trim_start_matches('+') {
        "true" => Some("1".to_owned()),
        "false" => Some("0".to_owned()),
        number => number.parse::<f64>().is_ok().then(|| number.to_owned()),
    }
}

impl Query {
    /// On ClickHouse, what its file has set up to and with this statement.
    pub fn parameters(&self) -> BTreeMap<String, String> {
        let read = |text: &String| pairs(&token::words(text, &token::tokens(Dialect::ClickHouse, text).ok()?));
        self.settings().iter().chain(self.changes_session.then_some(&self.text)).filter_map(read).flatten().collect()
    }
}
