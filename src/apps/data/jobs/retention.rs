//! Decides which dumps, base backups and snapshots have expired. Pure.

use anyhow::anyhow;
use bko_backup::{Backup, Keep};
use jiff::{SignedDuration, Timestamp};
use serde_json::Value;

/// So many stay whatever their age, or the first backup after a long pause would be the only one.
const ALWAYS_KEPT: usize = 3;
/// No shorter retention applies to unverified backups before a verified one follows them.
const MIN_UNVERIFIED_HOURS: u32 = 14 * 24;
/// The field of a record's `about` that lets an unverified backup expire without a verified successor. Earlier releases
/// promised to keep such backups, and their records lack it.
const EXPIRES: &str = "expiresUnverified";

/// The retention that applies after a new backup was stored.
pub struct Retention {
    /// The retention of the data.
    pub hours: u32,
    /// How much older than the new backup the others may be. `None` if the new one is not verified.
    pub window: Option<SignedDuration>,
    /// Reads from a record's `about` whether its backup is verified.
    pub is_verified: fn(&Value) -> Result<bool, String>,
}

impl Retention {
    /// The backups to delete, given all with the newest first. It fails on a record that it does not understand.
    pub fn expired<'a>(&self, backups: &'a [Backup], now: Timestamp) -> anyhow::Result<Vec<&'a Backup>> {
        let (mut verified_ranks, mut unverified, mut rank) = (Vec::new(), Vec::new(), 0);
        for backup in backups {
            let Some(record) = backup.record() else { continue };
            let is_verified = (self.is_verified)(&record.about).map_err(|why| anyhow!("{}: {why}", record.name))?;
            if record.created > now {
                continue;
            }
            rank += 1;
            if is_verified {
                verified_ranks.push(rank);
            } else if record.about[EXPIRES] == true {
                unverified.push((rank, backup));
            }
        }
        // Nothing expires while the newest backup has failed or is still being stored.
        let newest = backups.iter().find(|backup| backup.created <= now);
        if newest.and_then(Backup::record).is_none() {
            unverified.clear();
        }
        let limit = SignedDuration::from_hours(self.hours.max(MIN_UNVERIFIED_HOURS).into());
        unverified.retain(|(_, backup)| now.duration_since(backup.created) > limit);
        // The first of these has the state in which the retention begins.
        let replaced = unverified.iter().skip(1).filter(|(rank, _)| *rank > ALWAYS_KEPT);
        let mut expired = Vec::from_iter(replaced.map(|(_, backup)| *backup));

        if let Some(within) = self.window {
            // An unverified backup replaces no verified one.
            let last = verified_ranks.get(ALWAYS_KEPT - 1).copied().unwrap_or(backups.len());
            expired.extend(bko_backup::expired(backups, &Keep { last, within, ..Keep::NEWEST }, now));
        } else if !expired.is_empty() {
            // Only the remains of killed Jobs, beside which no restic repository is pruned.
            expired.extend(bko_backup::expired(backups, &Keep { last: backups.len(), ..Keep::NEWEST }, now));
        }
        Ok(backups.iter().filter(|backup| expired.iter().any(|other| other.name == backup.name)).collect())
    }
}

/// Completes the `about` of a new backup's record.
pub fn mark(mut about: Value, is_verified: bool) -> Value {
    if !is_verified {
        about[EXPIRES] = true.into();
    }
    about
}

/// How much older than the newest a base backup may be, given the times of the verified ones. The first second of the
/// retention needs the verified base before it.
pub fn base_window(verified: &[Timestamp], hours: u32) -> SignedDuration {
    let (retention, newest) = (SignedDuration::from_hours(hours.into()), verified.iter().max());
    let ages = verified.iter().filter_map(|at| Some(newest?.duration_since(*at)));
    ages.filter(|age| *age >= retention).min().unwrap_or(retention)
}

#[cfg(test)]
mod tests {
    use bko_backup::{Hasher, Record, State};
    use serde_json::json;

    use super::*;

    /// Each letter is a backup, the newest first: verified, unverified, unverified by an earlier release, or killed.
    /// Expired ones become dots.
    fn after(letters: &str, days_apart: i64, retention_days: u32) -> String {
        let backup = |(index, letter): (i64, char)| {
            let (name, created) = (index.to_string(), Timestamp::from_second(-index * days_apart * 86_400).unwrap());
            let (digest, about) = (Hasher::default().digest(), mark(json!({"ok": letter == 'V'}), letter != 'u'));
            let record = Record { format: 1, name: name.clone(), created, verified: created, digest, about };
            let state = if letter == 'k' { State::Unfinished } else { State::Good(record) };
            Backup { name, created, size: Some(0), state }
        };
        let (backups, hours) = (Vec::from_iter((0..).zip(letters.chars()).map(backup)), retention_days * 24);
        let window = letters.starts_with('V').then(|| SignedDuration::from_hours(hours.into()));
        let retention = Retention { hours, window, is_verified: |about| Ok(about["ok"] == true) };
        let expired = retention.expired(&backups, Timestamp::UNIX_EPOCH).unwrap();
        backups
            .iter()
            .zip(letters.chars())
            .map(|(it, letter)| if expired.contains(&it) { '.' } else { letter })
            .collect()
    }

    #[test]
    fn unverified_backups_expire_only_each_other() {
        assert_eq!(after("uuuuuuVVVV", 7, 14), "uuuu..VVVV");
        assert_eq!(after("uuuuuuVVVV", 7, 1), "uuuu..VVVV");
        assert_eq!(after("uuuuuuVVVV", 7, 21), "uuuuu.VVVV");
        assert_eq!(after("uuuuu", 100, 14), "uuu..");
    }

    #[test]
    fn unverified_backups_of_an_earlier_release_wait_for_three_verified_ones() {
        assert_eq!(after("uuuuueeV", 7, 14), "uuuu.eeV");
        assert_eq!(after("VuuuueVVV", 7, 14), "Vuuu.eVV.");
        assert_eq!(after("VVVueV", 7, 14), "VVV...");
    }

    #[test]
    fn a_killed_backup_expires_nothing_and_is_removed_with_unverified_ones() {
        assert_eq!(after("kuuuuuV", 7, 14), "kuuuuuV");
        assert_eq!(after("ukuV", 7, 14), "ukuV");
        assert_eq!(after("ukuuuueVVVV", 7, 14), "u.uu..eVVVV");
    }

    #[test]
    fn the_base_before_the_retention_stays() {
        let at = |hour: i64| Timestamp::from_second(hour * 3600).unwrap();
        let within = |hours| base_window(&[0, 7, 14, 21, 28].map(at), hours).as_hours();
        assert_eq!([0, 14, 20, 30].map(within), [0, 14, 21, 30]);
    }
}
