//! What each repository has used in each month: the question and its answer. Pure.

use std::fmt;
use std::str::FromStr;

use jiff::civil::{Date, date};
use jiff::tz::Offset;
use jiff::{Span, Timestamp};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The most rows in one answer.
pub const MAX_ROWS: usize = 10_000;

/// A calendar month in UTC, written as `2026-03`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Month(Date);

impl Month {
    /// The month that contains a time.
    pub fn of(time: Timestamp) -> Self {
        Self(Offset::UTC.to_datetime(time).date().first_of_month())
    }

    /// A later month, or with a negative number an earlier one.
    #[must_use]
    pub fn plus(self, months: i8) -> Self {
        Self(self.0.saturating_add(Span::new().months(i64::from(months))))
    }

    /// When it begins, in milliseconds since 1970.
    pub fn start_ms(self) -> i64 {
        self.0.duration_since(date(1970, 1, 1)).as_secs() * 1000
    }
}

impl FromStr for Month {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let first_day = format!("{text}-01").parse().ok().map(Self);
        // The parser of dates accepts further forms, such as a signed year or a time of day.
        let month = first_day.filter(|month| month.to_string() == text && month.0.year() >= 1970);
        month.ok_or("expected a month from 1970 on as YYYY-MM, such as 2026-03")
    }
}

impl fmt::Display for Month {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:04}-{:02}", self.0.year(), self.0.month())
    }
}

impl TryFrom<String> for Month {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl From<Month> for String {
    fn from(month: Month) -> Self {
        month.to_string()
    }
}

/// Which months and repositories.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct UsageQuery {
    /// The first month, as `YYYY-MM`. The default is eleven months before `until`.
    #[schemars(with = "Option<String>")]
    pub since: Option<Month>,
    /// The last month, as `YYYY-MM`. The default is the current month.
    #[schemars(with = "Option<String>")]
    pub until: Option<Month>,
    /// Only this repository, by its name or its URL.
    pub repo: Option<String>,
}

/// What each repository has used in each month.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "FarmUsage")]
pub struct Usage {
    /// The first month that was asked for, as `YYYY-MM` in UTC.
    #[schemars(with = "String")]
    pub since: Month,
    /// The last month that was asked for.
    #[schemars(with = "String")]
    pub until: Month,
    /// The first day of which the history has totals. Nothing is known of earlier days.
    #[schemars(with = "Option<String>")]
    pub history_begins: Option<Date>,
    /// By month, the oldest first, and then by repository. At most 10,000.
    pub rows: Vec<UsageRow>,
}

/// One repository in one month, with all its projects, forks and clones.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "FarmUsageRow")]
pub struct UsageRow {
    /// The month in which the builds began, as `YYYY-MM` in UTC.
    #[schemars(with = "String")]
    pub month: Month,
    /// The repository, or empty if the history does not know it any more.
    pub repo: String,
    /// The key of the project, only where `repo` is empty.
    pub project: Option<String>,
    /// The builds that have ended, in whatever way.
    pub builds: i64,
    /// The builds that failed, or that were lost because their daemon stopped.
    pub failed: i64,
    /// The sum of the known durations of all these builds.
    pub build_ms: i64,
    /// The part of `buildMs` that successful builds took. It stays the same when retention drops builds.
    pub succeeded_ms: i64,
    /// The builds that `buildMs` lacks: lost ones, and failed or canceled ones that retention has dropped.
    pub untimed_builds: i64,
    /// The time that the cache saved the successful builds. It can be negative.
    pub saved_ms: i64,
    /// The size of the caches, as BuildKit last counted them. Only the current month has it.
    pub cache_bytes: Option<u64>,
    /// The number of caches that `cacheBytes` lacks, because their size is unknown.
    pub unmeasured_caches: i64,
    /// Whether the history begins after the first day of this month, so that builds may be missing.
    pub is_partial: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_month_has_one_spelling() {
        let month: Month = "2024-12".parse().unwrap();
        assert_eq!([month.plus(1), month.plus(-12)].map(String::from), ["2025-01", "2023-12"]);
        assert_eq!(month.start_ms(), 1_733_011_200_000);
        for text in ["", "2024", "2024-1", "2024-13", "2024-00", "2024-12-01", "202412", "+002024-12", "1969-12"] {
            assert!(text.parse::<Month>().is_err(), "{text}");
        }
    }
}
