//! Decides when the next backup is due, and parses the other settings in `spec.backups`.
//!
//! In: a spec, and the backups that a status lists. Out: times and amounts, or what is wrong with a field. IO: none.

use bko_apps_core::api::{Backups, DataBackups, DatabaseBackup};
use bko_apps_core::backup_source::BackupSource;
use bko_base::quantity::Quantity;
use bko_workload::cron;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};
use sha2::{Digest as _, Sha256};

use super::history::BackupPhase;
use crate::restic;

/// Time for the first deploy to create its tables and files, which a restore of the cluster would not create again.
pub(super) const FIRST_BACKUP_DELAY: SignedDuration = SignedDuration::from_mins(3);
const DEFAULT_SCHEDULE: &str = "0 2 * * *";
const DEFAULT_RETENTION: &str = "14d";
const LONGEST_RETENTION_HOURS: u32 = 3650 * 24;

/// The times at which a database, a volume, a bucket or a Redis is backed up.
pub(super) struct Schedule {
    /// A cron expression in UTC.
    pub(super) cron: String,
    /// An offset that spreads all backups with the default schedule over an hour.
    delay: SignedDuration,
}

impl Schedule {
    /// Parses the schedule of a source.
    pub(super) fn of_source(source: &BackupSource) -> Result<Self, String> {
        let kind = restic::Kind::of(source.kind).map(|kind| format!("{}/", kind.word())).unwrap_or_default();
        Self::of(&source.backups, &format!("{}/{kind}{}", source.namespace(), source.name()))
    }

    /// Parses the schedule of a spec. `identity` names the data uniquely, and decides the offset.
    fn of(backups: &DataBackups, identity: &str) -> Result<Self, String> {
        let Some(cron) = backups.schedule.clone() else {
            let delay = SignedDuration::from_mins(i64::from(Sha256::digest(identity)[0]) * 60 / 256);
            return Ok(Self { cron: DEFAULT_SCHEDULE.into(), delay });
        };
        cron::check(&cron).map_err(|why| format!("backups.schedule: {cron:?} is not valid: {why}"))?;
        Ok(Self { cron, delay: SignedDuration::ZERO })
    }

    /// When the next backup or retry is due. A time in the past was missed, and one backup makes up for all such times.
    pub(super) fn due(&self, created: Timestamp, backups: &[DatabaseBackup]) -> Option<Timestamp> {
        let last = backups.first().and_then(|last| last.started_at.as_ref()).map_or(created, |time| time.0);
        let start = cron::next(&self.cron, &TimeZone::UTC, last.checked_sub(self.delay).ok()?)?;
        let start = start.checked_add(self.delay).ok()?;
        Some(retry(backups, SignedDuration::from_mins(10)).map_or(start, |retry| retry.min(start)))
    }
}

/// Validates the schedule and the retention in `spec.backups`.
///
/// # Errors
/// A message that names the invalid field and the expected value.
pub fn check(backups: &DataBackups) -> Result<(), String> {
    Schedule::of(backups, "")?;
    retention_hours(backups).map(drop)
}

/// Validates the schedule, the retention and the disk space in a database's `spec.backups`.
///
/// # Errors
/// A message that names the invalid field and the expected value.
pub fn check_database(backups: &Backups) -> Result<(), String> {
    check(&backups.into())?;
    disk_gibibytes(backups.disk_space.as_deref()).map(drop)
}

/// What a change of `spec.backups` does that weakens the backups, such as "switch backups off". An invalid value does
/// nothing, since [`check`] refuses it.
pub fn weakening(old: &DataBackups, new: &DataBackups) -> Option<&'static str> {
    if new.enabled == Some(false) && old.enabled != Some(false) {
        Some("switch backups off")
    } else if matches!((retention_hours(old), retention_hours(new)), (Ok(before), Ok(after)) if after < before) {
        Some("shorten the retention of backups")
    } else if new.schedule != old.schedule && new.schedule.as_deref().is_some_and(skips_a_week) {
        Some("schedule backups less often than weekly")
    } else {
        None
    }
}

/// Whether a valid cron expression has no start in some seven days of a year.
fn skips_a_week(cron: &str) -> bool {
    let is_skipped = |from: Timestamp| {
        let start = cron::next(cron, &TimeZone::UTC, from);
        start.is_none_or(|start| start.duration_since(from) > SignedDuration::from_hours(7 * 24))
    };
    let mut days = (0..365).filter_map(|day: i64| Timestamp::from_second(day * 24 * 3600).ok());
    cron::check(cron).is_ok() && days.any(is_skipped)
}

/// When to retry, if the newest backup has failed. The delay doubles with each consecutive failure, up to five times.
pub(super) fn retry(backups: &[DatabaseBackup], first: SignedDuration) -> Option<Timestamp> {
    let failures = backups.iter().take_while(|backup| BackupPhase::of(backup) == BackupPhase::Failed).count();
    let pause = first * (1 << failures.checked_sub(1)?.min(5));
    backups.first()?.ended_at.as_ref()?.0.checked_add(pause).ok()
}

/// How long backups are kept.
pub(super) fn retention_hours(backups: &DataBackups) -> Result<u32, String> {
    let text = backups.retention.as_deref().unwrap_or(DEFAULT_RETENTION);
    let hours = [('h', 1), ('d', 24), ('w', 7 * 24)]
        .into_iter()
        .find_map(|(unit, hours)| text.strip_suffix(unit)?.parse::<u32>().ok()?.checked_mul(hours));
    hours.filter(|hours| (1..=LONGEST_RETENTION_HOURS).contains(hours)).ok_or_else(|| {
        format!("backups.retention: expected hours, days or weeks from 1h to 3650d, such as \"14d\", found {text:?}")
    })
}

/// The disk space that the spec gives a Job, rounded up.
pub(super) fn disk_gibibytes(disk_space: Option<&str>) -> Result<Option<u128>, String> {
    let Some(text) = disk_space else { return Ok(None) };
    let bytes = Quantity::parse(text).map(Quantity::units).filter(|bytes| (1 << 30..=1 << 46).contains(bytes));
    let want = || format!("backups.diskSpace: expected 1Gi to 64Ti, with the unit Gi or Ti, found {text:?}");
    bytes.map(|bytes| Some(bytes.div_ceil(1 << 30))).ok_or_else(want)
}

#[cfg(test)]
mod tests {
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

    use super::*;
    use crate::dump::{PROVED, UNPROVED};

    fn at(text: &str) -> Timestamp {
        format!("2026-03-{text}Z").parse().unwrap()
    }

    fn backup(phase: &str, time: Timestamp) -> DatabaseBackup {
        let (started_at, ended_at) = (Some(Time(time)), Some(Time(time)));
        DatabaseBackup { phase: phase.into(), started_at, ended_at, ..DatabaseBackup::default() }
    }

    #[test]
    fn the_default_spreads_databases_over_an_hour_and_starts_each_once_a_day() {
        let mut starts = std::collections::BTreeMap::<_, u32>::new();
        for number in 0..100 {
            let schedule = Schedule::of(&DataBackups::default(), &format!("app-{number}/db")).unwrap();
            let first = schedule.due(at("01T12:00"), &[]).unwrap();
            assert!((at("02T02:00")..at("02T03:00")).contains(&first), "{first}");
            let second = schedule.due(at("01T12:00"), &[backup(PROVED, first)]).unwrap();
            assert_eq!(second.duration_since(first), SignedDuration::from_hours(24));
            *starts.entry(first).or_default() += 1;
        }
        assert!(starts.values().all(|count| *count < 10), "{starts:?}");
    }

    #[test]
    fn a_missed_start_stays_due_and_a_failure_is_tried_again_ever_later() {
        let schedule =
            Schedule::of(&DataBackups { schedule: Some("0 4 * * *".into()), ..DataBackups::default() }, "").unwrap();
        let due = |backups: &[DatabaseBackup]| schedule.due(at("01T00:00"), backups).unwrap();
        assert_eq!(due(&[backup(PROVED, at("03T04:00"))]), at("04T04:00"));
        assert_eq!(due(&[backup(PROVED, at("09T11:00"))]), at("10T04:00"));
        assert_eq!(due(&[backup(UNPROVED, at("03T04:00"))]), at("04T04:00"), "each try would store a dump");
        let failed = backup("Failed", at("03T04:00"));
        assert_eq!(due(&vec![failed.clone(); 1]), at("03T04:10"));
        assert_eq!(due(&vec![failed.clone(); 3]), at("03T04:40"));
        assert_eq!(due(&vec![failed; 30]), at("03T09:20"));
        assert_eq!(due(&[backup("Failed", at("03T03:55"))]), at("03T04:00"));
    }

    #[test]
    fn disk_space_has_a_unit_and_bounds() {
        let size = |text: &str| disk_gibibytes(Some(text)).ok();
        assert_eq!(["100Gi", "1500Mi"].map(size), [Some(Some(100)), Some(Some(2))]);
        assert_eq!(["100", "5m", "-1Gi", "65Ti", "much"].map(size), [None; 5]);
    }

    #[test]
    fn a_retention_has_a_unit_and_bounds() {
        let hours =
            |text: &str| retention_hours(&DataBackups { retention: Some(text.into()), ..DataBackups::default() }).ok();
        assert_eq!(["36h", "14d", "2w"].map(hours), [Some(36), Some(336), Some(336)]);
        // To CloudNativePG, `m` means months.
        for odd in ["", "14", "0d", "-1d", "3m", "1.5d", "3651d", "4294967295w", "é"] {
            assert_eq!(hours(odd), None, "{odd}");
        }
    }
}
