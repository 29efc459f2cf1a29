//! A search of the log store and its answer, as they pass between a client and the forwarder. Pure.

use bko_base::dns;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// The Service in front of the forwarder's search port.
pub const SERVICE: &str = "log-search";
/// That Service, through the API server's proxy.
pub const PROXY: &str = "/api/v1/namespaces/bko-apps/services/log-search:8082/proxy";
/// The header with the project's token. The API server's proxy does not pass `Authorization` on.
pub const TOKEN_HEADER: &str = "x-bko-token";
/// The most lines in one answer.
pub const MAX_LINES: u32 = 5000;
/// The most lines on each side of a match.
pub const MAX_CONTEXT_LINES: u32 = 100;
/// The most matches in an answer with context, since each costs queries of its own.
const MAX_MATCHES_WITH_CONTEXT: u32 = 100;
/// The most characters of all texts of one search.
const MAX_TEXT_CHARS: usize = 256;
/// The start of the year 2200. The store counts nanoseconds in 64 bits.
const MAX_SECOND: i64 = 7_258_118_400;

/// How many lines of the same instance are shown around each match.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Around {
    /// Those before it.
    pub before: u32,
    /// Those after it.
    pub after: u32,
}

impl Around {
    /// As in grep, the number for one side overrides that for both.
    pub fn new(both: Option<u32>, before: Option<u32>, after: Option<u32>) -> Self {
        Self { before: before.or(both).unwrap_or(0), after: after.or(both).unwrap_or(0) }
    }

    /// Whether only the matches are shown.
    pub fn is_empty(&self) -> bool {
        self.before == 0 && self.after == 0
    }

    /// Checks the limit of each side.
    ///
    /// # Errors
    /// A message that names the limit.
    pub fn validate(self) -> Result<(), String> {
        match self.before.max(self.after) {
            0..=MAX_CONTEXT_LINES => Ok(()),
            lines => {
                Err(format!("the context is 0 to {MAX_CONTEXT_LINES} lines on each side, but {lines} were requested"))
            }
        }
    }
}

/// Which stored lines of one app are wanted.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Search {
    /// Only those of this process type or add-on.
    pub process: Option<String>,
    /// Only those of this pod.
    pub pod: Option<String>,
    /// Only those that contain all of these literal texts, ignoring case.
    pub texts: Vec<String>,
    /// Only those at or after this time.
    pub since: Option<Timestamp>,
    /// Only those at or before this time.
    pub until: Option<Timestamp>,
    /// How many of the newest matching lines are returned.
    pub limit: u32,
    /// The lines around each match.
    #[serde(skip_serializing_if = "Around::is_empty")]
    pub around: Around,
}

impl Search {
    /// Whether lines that do not match are wanted too. Without a text, every line matches.
    pub(super) fn has_context(&self) -> bool {
        !self.around.is_empty() && !self.texts.is_empty()
    }

    /// How many matches fit into the answer, with their context.
    pub(super) fn max_matches(&self) -> u32 {
        let fitting = MAX_LINES / (1 + self.around.before + self.around.after);
        if self.has_context() { self.limit.min(MAX_MATCHES_WITH_CONTEXT).min(fitting) } else { self.limit }
    }

    /// Checks the limits of a search.
    ///
    /// # Errors
    /// A message that says which limit is exceeded.
    pub fn validate(&self) -> Result<(), String> {
        if self.process.as_deref().is_some_and(|name| !dns::is_label(name)) {
            return Err("the process must be the name of a process type or add-on, such as web".into());
        }
        if self.pod.as_deref().is_some_and(|name| !dns::is_name(name)) {
            return Err("the instance must be the name of a pod, as `bko-install app ps` lists it".into());
        }
        if self.texts.iter().any(|text| text.is_empty() || text.contains('\n')) {
            return Err("the search text must not be empty or contain a line break".into());
        }
        let length: usize = self.texts.iter().map(|text| text.chars().count()).sum();
        if length > MAX_TEXT_CHARS {
            return Err(format!("the search text has {length} characters, and the limit is {MAX_TEXT_CHARS}"));
        }
        if !(1..=MAX_LINES).contains(&self.limit) {
            return Err(format!("a search returns 1 to {MAX_LINES} lines, but {} were requested", self.limit));
        }
        self.around.validate()?;
        let mut times = self.since.into_iter().chain(self.until);
        if let Some(time) = times.find(|time| !(0..MAX_SECOND).contains(&time.as_second())) {
            return Err(format!("the time {time:.0} is not between the years 1970 and 2200"));
        }
        match (self.since, self.until) {
            (Some(since), Some(until)) if since > until => {
                Err(format!("the time range is empty: since ({since:.0}) is later than until ({until:.0})"))
            }
            _ => Ok(()),
        }
    }
}

/// The result of a search.
#[derive(Debug, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Found {
    /// The matching lines and their context, oldest first.
    pub lines: Vec<StoredLine>,
    /// Whether older lines match too.
    pub has_more: bool,
    /// How many lines of the time range were never stored, because the app exceeded its budget.
    pub dropped: u64,
}

/// A line from the store.
#[derive(Debug, Deserialize, Serialize)]
pub struct StoredLine {
    /// When it was printed.
    pub time: Timestamp,
    /// Such as `web.1`.
    pub instance: String,
    /// The instance's pod.
    pub pod: String,
    /// The text, with the control sequences that the app printed.
    pub text: String,
    /// Whether it is shown only because it is near a match.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub context: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_matches_and_their_context_fit_into_an_answer() {
        let matches = |texts: &[&str], lines| {
            let texts = texts.iter().map(ToString::to_string).collect();
            Search { texts, limit: 500, around: Around::new(Some(lines), None, None), ..Search::default() }
                .max_matches()
        };
        assert_eq!(
            [matches(&["a"], 0), matches(&["a"], 2), matches(&["a"], 100), matches(&[], 2)],
            [500, 100, 24, 500]
        );
    }

    #[test]
    fn a_search_beyond_a_limit_is_refused_with_the_reason() {
        let valid = || Search { limit: 1, ..Search::default() };
        let at = |second| Timestamp::from_second(second).ok();
        assert_eq!(Search { texts: vec!["é".repeat(256)], since: at(5), until: at(5), ..valid() }.validate(), Ok(()));
        for (search, want) in [
            (Search { process: Some("a\" or *".into()), ..valid() }, "process type"),
            (Search { pod: Some("a\"".into()), ..valid() }, "name of a pod"),
            (Search { texts: vec![String::new()], ..valid() }, "empty"),
            (Search { texts: vec!["a".repeat(200), "b".repeat(57)], ..valid() }, "257 characters"),
            (Search { limit: 5001, ..valid() }, "1 to 5000"),
            (Search { around: Around::new(Some(1), None, Some(101)), ..valid() }, "0 to 100 lines"),
            (Search { since: at(-1), ..valid() }, "1970"),
            (Search { since: at(6), until: at(5), ..valid() }, "later than"),
        ] {
            assert!(search.validate().unwrap_err().contains(want), "{search:?}");
        }
    }
}
