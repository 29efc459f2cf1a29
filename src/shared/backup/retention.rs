//! Which backups may go. IO: none.

use std::collections::BTreeSet;
use std::str::FromStr;

use anyhow::{Context as _, ensure};
use bko_base::error::hinted;
use bko_base::printable;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};

use crate::record::{Backup, Record, State, newest_good};

/// A run that began longer ago than this is taken for dead.
const LONGEST_RUN: SignedDuration = SignedDuration::from_hours(24);

/// What is kept: whatever one of these rules names. Only good backups count, and only periods (in UTC) that have one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Keep {
    /// So many of the newest.
    pub last: usize,
    /// All that are at most so much older than the newest.
    pub within: SignedDuration,
    /// The last one of so many days.
    pub days: usize,
    /// The last one of so many weeks.
    pub weeks: usize,
    /// The last one of so many months.
    pub months: usize,
}

impl Keep {
    /// The newest, and nothing else.
    pub const NEWEST: Self = Self { last: 1, within: SignedDuration::ZERO, days: 0, weeks: 0, months: 0 };
}

impl Default for Keep {
    fn default() -> Self {
        Self { days: 7, weeks: 4, months: 6, ..Self::NEWEST }
    }
}

impl FromStr for Keep {
    type Err = anyhow::Error;

    /// Reads `10`, `7d,4w,6m` or `3,48h,7d`.
    fn from_str(text: &str) -> anyhow::Result<Self> {
        // The parser of flags prints only an error's text.
        let wrong = || {
            let hint = "write a count such as 10, or hours, days, weeks and months such as 48h,7d,4w,6m, \
                        each once and from 1 to 65535";
            hinted(format!("{:?} is not a valid backup retention", printable::line(text, 80)), hint).line()
        };
        let (mut keep, mut seen) = (Self::NEWEST, BTreeSet::new());
        for rule in text.split(',').map(str::trim) {
            let digits = rule.strip_suffix(['h', 'd', 'w', 'm']).unwrap_or(rule);
            let count = digits.parse::<u16>().ok().filter(|count| *count > 0).with_context(wrong)?;
            let unit = &rule[digits.len()..];
            ensure!(seen.insert(unit), wrong());
            match unit {
                "h" => keep.within = SignedDuration::from_hours(count.into()),
                "d" => keep.days = count.into(),
                "w" => keep.weeks = count.into(),
                "m" => keep.months = count.into(),
                _ => keep.last = count.into(),
            }
        }
        Ok(keep)
    }
}

/// The backups to delete. There are none while the newest does not count, and the newest good one is never among them.
pub fn expired<'a>(backups: &'a [Backup], keep: &Keep, now: Timestamp) -> Vec<&'a Backup> {
    let Some(newest) = newest_good(backups).map(|record| record.created) else { return Vec::new() };
    let is_doubt = |backup: &Backup| !matches!(backup.state, State::Good(_) | State::Unrecorded);
    if backups.iter().any(|backup| is_doubt(backup) && backup.created >= newest) {
        return Vec::new();
    }
    // What a wrong clock dated ahead is kept, and takes the place of no other.
    let mut good: Vec<_> = backups.iter().filter_map(Backup::record).filter(|record| record.created <= now).collect();
    good.sort_by(|a, b| (b.created, &b.name).cmp(&(a.created, &a.name)));
    let kept = kept(&good, keep);
    let goes = |backup: &&Backup| match backup.state {
        State::Good(_) => backup.created <= now && !kept.contains(backup.name.as_str()),
        State::Unfinished => now.duration_since(backup.created) > LONGEST_RUN,
        State::Damaged => backup.size.is_none(),
        State::Unrecorded | State::Newer => false,
    };
    backups.iter().filter(goes).collect()
}

/// `good` has the newest first.
fn kept<'a>(good: &[&'a Record], keep: &Keep) -> BTreeSet<&'a str> {
    let mut kept: Vec<_> = good.iter().take(keep.last.max(1)).collect();
    kept.extend(good.iter().filter(|record| good[0].created.duration_since(record.created) <= keep.within));
    for (count, period) in [(keep.days, "%F"), (keep.weeks, "%G-%V"), (keep.months, "%Y-%m")] {
        let mut seen = BTreeSet::new();
        let period_of = |record: &Record| record.created.to_zoned(TimeZone::UTC).strftime(period).to_string();
        kept.extend(good.iter().filter(|record| seen.insert(period_of(record))).take(count));
    }
    kept.into_iter().map(|record| record.name.as_str()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::digest::Hasher;

    fn now() -> Timestamp {
        "2026-03-31T03:00:00Z".parse().unwrap()
    }

    fn other(days: i64, state: State) -> Backup {
        let created = now() - SignedDuration::from_hours(24 * days);
        Backup { name: created.strftime("%F").to_string(), created, size: Some(0), state }
    }

    fn good(days: i64) -> Backup {
        let Backup { name, created, .. } = other(days, State::Damaged);
        let (digest, about) = (Hasher::default().digest(), serde_json::Value::Null);
        other(days, State::Good(Record { format: 1, name, created, verified: created, digest, about }))
    }

    fn left(backups: &[Backup], keep: &str) -> Vec<String> {
        let gone = expired(backups, &keep.parse().unwrap(), now());
        backups.iter().filter(|backup| !gone.contains(backup)).map(|backup| backup.name[5..].to_owned()).collect()
    }

    #[test]
    fn the_last_of_each_day_week_and_month_stays() {
        let year: Vec<_> = (0..365).map(good).collect();
        assert_eq!(left(&year, "2d,3w,3m"), ["03-31", "03-30", "03-29", "03-22", "02-28", "01-31"]);
        assert_eq!(left(&year, "48h"), ["03-31", "03-30", "03-29"]);
        assert_eq!(left(&year, "2"), ["03-31", "03-30"]);
    }

    #[test]
    fn nothing_goes_while_the_newest_does_not_count() {
        for state in [State::Unfinished, State::Damaged, State::Newer] {
            assert_eq!(left(&[other(2, state), good(3), good(4)], "1").len(), 3);
        }
    }

    #[test]
    fn age_and_wrong_clocks_never_take_the_newest() {
        assert_eq!(left(&[good(100), good(101)], "1h"), ["12-21"]);
        assert_eq!(left(&[good(-30), good(0), good(1)], "1"), ["04-30", "03-31"]);
    }

    #[test]
    fn only_our_own_dead_leftovers_are_swept() {
        let states = [State::Unfinished, State::Unfinished, State::Unrecorded, State::Newer, State::Damaged];
        let backups: Vec<_> =
            [good(0)].into_iter().chain((1..).zip(states).map(|(n, state)| other(n, state))).collect();
        assert_eq!(left(&backups, "1"), ["03-31", "03-30", "03-28", "03-27", "03-26"]);
    }

    #[test]
    fn a_rule_is_never_guessed() {
        assert_eq!("7d, 4w,6m".parse::<Keep>().unwrap(), Keep::default());
        for text in ["", "0", "7d,", "7d,8d", "1y", "-1", "d", "7dd", "99999"] {
            assert!(text.parse::<Keep>().is_err(), "{text}");
        }
    }
}
