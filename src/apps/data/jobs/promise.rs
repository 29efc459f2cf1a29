//! A shorter retention waits for the backups that were taken under a longer one. Otherwise a project could delete all
//! of its backups within a minute, by a retention of one hour and three backups of nothing.

use bko_backup::{Backup, Place};
use jiff::{SignedDuration, Timestamp};
use serde::Deserialize as _;
use serde_json::Value;

/// The field of `about` in the record of a dump or a base that has the retention of its day.
pub(crate) const FIELD: &str = "retentionHours";
/// How long a backup keeps the retention of its day at most, so that one that was set far too long can be taken back.
const LONGEST_HOURS: u32 = 14 * 24;

/// The hours that hold where `hours` are asked for. `taken` has the time and the retention of each backup.
pub(crate) fn in_force(hours: u32, taken: impl Iterator<Item = (Timestamp, Option<u32>)>, now: Timestamp) -> u32 {
    let promises = taken.filter_map(|(created, own)| {
        let promise = own.unwrap_or(u32::MAX).min(LONGEST_HOURS);
        (now.duration_since(created) <= SignedDuration::from_hours(promise.into())).then_some(promise)
    });
    promises.fold(hours, Ord::max)
}

/// The same for the dumps or the bases of a folder.
pub(crate) async fn in_force_at(place: &Place, hours: u32) -> anyhow::Result<u32> {
    let backups = place.backups().await?;
    let taken = backups.iter().filter_map(Backup::record).map(|record| (record.created, noted(&record.about)));
    Ok(in_force(hours, taken, Timestamp::now()))
}

/// A record of an earlier release holds nothing back, or an upgrade would lengthen every short retention.
fn noted(about: &Value) -> Option<u32> {
    about.get(FIELD).map_or(Some(0), |hours| u32::deserialize(hours).ok())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_record_of_an_earlier_release_holds_nothing_back() {
        let abouts = [json!({"format": 1}), json!({FIELD: 48}), json!({FIELD: null})];
        assert_eq!(abouts.each_ref().map(noted), [Some(0), Some(48), None]);
    }

    #[test]
    fn a_shorter_retention_deletes_no_backup_before_its_own_has_passed() {
        let hour = |hour: i64| Timestamp::from_second(hour * 3600).unwrap();
        for (then, asked, age, want) in [
            (Some(48), 1, 48, 48),
            (Some(48), 1, 49, 1),
            (Some(48), 720, 2, 720),
            (Some(87_600), 1, 336, 336),
            (Some(87_600), 1, 337, 1),
            (None, 1, 2, 336),
        ] {
            let taken = [(hour(age), Some(asked)), (hour(0), then)];
            assert_eq!(in_force(asked, taken.into_iter(), hour(age)), want, "{then:?} {asked} {age}");
        }
    }
}
