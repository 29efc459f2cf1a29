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
/// The most characters of all texts of one search.
const MAX_TEXT_CHARS: usize = 256;
/// The start of the year 2200. The store counts nanoseconds in 64 bits.
const MAX_SECOND: i64 = 7_258_118_400;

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
}

impl Search {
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
    /// The matching lines, oldest first.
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
}

#[cfg(test)]
mod tests {
    use super::*;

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
            (Search { since: at(-1), ..valid() }, "1970"),
            (Search { since: at(6), until: at(5), ..valid() }, "later than"),
        ] {
            assert!(search.validate().unwrap_err().contains(want), "{search:?}");
        }
    }
}
