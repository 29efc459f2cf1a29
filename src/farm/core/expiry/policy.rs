//! The values `expiry.*` in the form that decisions use, and the parsers of their flags. Pure.

use std::time::Duration;

use crate::build::room;
use crate::config::Expiry;
use crate::identity::allowlist::{Allowlist, ParsePattern, Pattern};
use crate::key::Repo;

/// The size of the smallest volume. A lower limit is a slip, such as `500Mi` for `500Gi`, and would delete every cache.
const SMALLEST_TOTAL: u64 = 1 << 30;

/// When caches expire. By default none does.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Policy {
    /// For how long a cache may be unused.
    pub unused_for: Option<Duration>,
    /// The bytes that the volumes of all caches may have together.
    pub max_total: Option<u64>,
    /// Patterns of repositories, and keys of projects, whose caches never expire.
    pub exempt: Vec<String>,
    /// For how long a cache must be due before it is deleted.
    pub grace: Duration,
}

impl Policy {
    /// Whether a limit is set.
    pub fn is_on(&self) -> bool {
        self.unused_for.is_some() || self.max_total.is_some()
    }

    /// The time between two checks of the leader.
    pub fn interval(&self) -> Duration {
        (self.grace / 4).clamp(Duration::from_secs(1), Duration::from_secs(60))
    }
}

impl From<&Expiry> for Policy {
    fn from(values: &Expiry) -> Self {
        Self {
            unused_for: Some(values.unused_for).filter(|age| !age.is_zero()),
            max_total: room::quantity(&values.max_total).filter(|bytes| *bytes > 0),
            exempt: values.exempt.clone(),
            grace: values.grace,
        }
    }
}

/// Checks a text for `expiry.maxTotal`.
///
/// # Errors
/// It is no size, or a size into which no cache fits.
pub fn max_total(text: &str) -> Result<String, String> {
    let has_number = text.starts_with(|first: char| first.is_ascii_digit() || matches!(first, '.' | '+'));
    let bytes = room::quantity(text).filter(|_| has_number);
    if text.is_empty() || bytes.is_some_and(|bytes| bytes == 0 || bytes >= SMALLEST_TOTAL) {
        return Ok(text.to_owned());
    }
    Err(format!("expected a size of at least 1Gi, such as 500Gi or 2Ti, or 0 for no limit, found {text:?}"))
}

/// Checks an entry of `expiry.exempt`. The key of a project reads as a repository with a bare name.
///
/// # Errors
/// It is no pattern.
pub fn exemption(text: &str) -> Result<String, ParsePattern> {
    text.parse::<Pattern>().map(|_| text.to_owned())
}

pub(super) fn matches_repo(entry: &str, repo: &str) -> bool {
    match (entry.parse::<Pattern>(), Repo::normalize(repo)) {
        // A project that was made by hand need not name a repository.
        (Ok(Pattern::Any), _) => true,
        (Ok(pattern), Ok(repo)) => Allowlist::new(vec![pattern]).allows(&repo),
        _ => false,
    }
}
