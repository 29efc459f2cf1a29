//! Keeps backups on the server's own disk within their [share](bko_backup::local) of it. IO: that folder.
//!
//! In any other location nothing is short of space, so nothing here deletes or refuses anything.

use std::io::{self, Write};

use bko_apps_data_core::dump::About;
use bko_apps_data_core::dump::log::{BASES, Base};
use bko_apps_data_core::restic;
use bko_backup::local::Space;
use bko_backup::{Backup, Place, Record};
use bko_base::error::Problem;
use jiff::Timestamp;
use serde_json::Value;

use crate::job::Job;
use crate::location;
use crate::log::{base, survey};

/// The field of a record's `about` with the UID of the data's object. The records of earlier releases lack it.
const DATA_UID: &str = "dataUid";

/// Notes in the `about` of a new dump or snapshot whose it is.
pub(crate) fn with_uid(mut about: Value, uid: Option<&str>) -> Value {
    if let Some(uid) = uid {
        about[DATA_UID] = uid.into();
    }
    about
}

/// What decides whether one backup replaces another. Data that is deleted and created again under its name shares the
/// folder with its predecessor, whose last backup must stay.
#[derive(Clone, Copy)]
pub(crate) struct Facts {
    is_verified: bool,
    /// The system identifier and the timeline of a base.
    history: Option<(u64, u32)>,
    /// The size of a dump or a snapshot.
    bytes: u64,
}

impl Facts {
    fn of_dump(record: &Record) -> Option<Self> {
        Some(Self {
            is_verified: About::parse(&record.about).ok()?.is_proved,
            history: None,
            bytes: record.digest.size,
        })
    }

    fn of_base(record: &Record) -> Option<Self> {
        let Base { is_proved, chain, .. } = Base::parse(&record.about).ok()?;
        Some(Self { is_verified: is_proved, history: Some((chain.system, chain.timeline)), bytes: 0 })
    }

    pub(crate) fn of_snapshot(record: &Record) -> Option<Self> {
        let restic::About { proved, saved, .. } = restic::About::parse(&record.about).ok()?;
        let bytes = saved.contents.bytes.saturating_add(saved.sqlite.map_or(0, |copies| copies.contents.bytes));
        Some(Self { is_verified: proved, history: None, bytes })
    }

    /// Data that has shrunk by more than a quarter counts as deleted.
    fn replaces(self, older: Self) -> bool {
        self.history == older.history && self.bytes >= older.bytes - older.bytes / 4
    }
}

/// The oldest backup that the next verified one replaces, given all with the newest first. Pure.
pub(crate) fn oldest_spare(backups: &[Backup], read: fn(&Record) -> Option<Facts>, now: Timestamp) -> Option<&Backup> {
    let (mut next_verified, mut spare) = (None::<(Facts, &Value)>, None);
    // What a wrong clock has dated ahead replaces no other.
    for backup in backups.iter().filter(|backup| backup.created <= now) {
        let Some(record) = backup.record() else { continue };
        let Some(facts) = read(record) else { continue };
        let uid = &record.about[DATA_UID];
        if next_verified.is_some_and(|(newer, newer_uid)| newer_uid == uid && newer.replaces(facts)) {
            spare = Some(backup);
        }
        if facts.is_verified {
            next_verified = Some((facts, uid));
        }
    }
    spare
}

async fn delete_oldest(place: &Place, read: fn(&Record) -> Option<Facts>) -> anyhow::Result<bool> {
    let backups = place.backups().await?;
    let Some(oldest) = oldest_spare(&backups, read, Timestamp::now()) else { return Ok(false) };
    place.remove(oldest).await.map(|()| true)
}

/// Deletes the oldest dump of a database, and never the newest verified one. Returns whether there was one to delete.
///
/// # Errors
/// When the folder cannot be read or changed.
pub async fn oldest_dump(dumps: &Place) -> anyhow::Result<bool> {
    delete_oldest(dumps, Facts::of_dump).await
}

/// Frees space by deleting an old base of a database, with the log that only that base needs.
///
/// # Errors
/// When the folder cannot be read or changed.
pub async fn oldest_base(log: &Place) -> anyhow::Result<bool> {
    if !delete_oldest(&log.below(BASES)?, Facts::of_base).await? {
        return Ok(false);
    }
    let stored = survey(log).await?;
    if let Some(newest) = stored.bases.iter().filter(|base| base.is_proved).max_by_key(|base| base.at) {
        base::delete_unneeded_log(log, &stored, &newest.chain).await?;
    }
    Ok(true)
}

/// Repeats `delete` while the disk is too full for `bytes` more, and there is something to delete.
pub(crate) async fn make_space(
    job: &Job<'_>,
    bytes: u64,
    delete: impl AsyncFn() -> anyhow::Result<bool>,
) -> anyhow::Result<()> {
    let root = location::open(&job.order.place)?;
    while root.is_short(bytes) {
        location::require_ownership(&root).await?;
        if !delete().await? {
            break;
        }
    }
    Ok(())
}

/// Watches a backup that another program writes, by the free space that the disk has lost since it began.
pub(crate) struct Meter {
    place: Place,
    start: Option<Space>,
}

impl Meter {
    pub(crate) fn start(place: Place) -> Self {
        Self { start: place.own_disk(), place }
    }

    /// Fails once the backup has to wait for space.
    pub(crate) fn check(&self) -> Result<(), Problem> {
        let Some((start, now)) = self.start.zip(self.place.own_disk()) else { return Ok(()) };
        now.admit(start.free.saturating_sub(now.free), 0)
    }
}

/// The input of such a program.
pub(crate) struct Metered<'a>(pub(crate) &'a mut dyn Write, pub(crate) &'a Meter);

impl Write for Metered<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.1.check().map_err(|problem| io::Error::new(io::ErrorKind::StorageFull, problem.line()))?;
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

#[cfg(test)]
mod tests {
    use bko_apps_data_core::dump::log::{BASE, Chain, FORMAT, Piece, SEGMENT};
    use bko_backup::Upload;
    use jiff::SignedDuration;
    use serde_json::json;

    use super::*;

    fn time(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    async fn store(place: &Place, second: i64, bytes: usize, about: Value) {
        let mut upload = Upload::begin_encrypted(place, &format!("{second}{BASE}"), time(second)).await.unwrap();
        upload.write(&vec![0; bytes]).await.unwrap();
        upload.finish(about).await.unwrap();
    }

    async fn seconds(place: &Place) -> Vec<i64> {
        place.backups().await.unwrap().iter().map(|backup| backup.created.as_second()).collect()
    }

    #[tokio::test]
    async fn the_last_verified_dump_and_snapshot_before_data_was_deleted_stay() {
        let root = tempfile::tempdir().unwrap();
        let [dumps, snapshots] = ["dumps", "snapshots"].map(|name| Place::folder(root.path().join(name)));
        let all = [(900, true), (900, true), (20, true), (15, true), (15, false)];
        for (second, (bytes, is_proved)) in (1..).zip(all) {
            store(&dumps, second, bytes, About { is_proved, ..About::default() }.to_value()).await;
            let mut about = restic::About { proved: is_proved, ..restic::About::default() };
            (about.saved.snapshot, about.saved.contents.bytes) = ("a".repeat(64), bytes as u64);
            store(&snapshots, second, 1, json!(about)).await;
        }
        while oldest_dump(&dumps).await.unwrap() {}
        while delete_oldest(&snapshots, Facts::of_snapshot).await.unwrap() {}
        assert_eq!([seconds(&dumps).await, seconds(&snapshots).await], [[5, 4, 2]; 2]);
    }

    #[tokio::test]
    async fn data_of_the_same_name_and_size_does_not_replace_the_last_dump_of_its_predecessor() {
        let root = tempfile::tempdir().unwrap();
        let dumps = Place::folder(root.path());
        for (second, uid) in (1..).zip([None, None, Some("deleted"), Some("deleted"), Some("new"), Some("new")]) {
            store(&dumps, second, 900, with_uid(About { is_proved: true, ..About::default() }.to_value(), uid)).await;
        }
        while oldest_dump(&dumps).await.unwrap() {}
        assert_eq!(seconds(&dumps).await, [6, 4, 2]);
    }

    #[tokio::test]
    async fn each_server_keeps_its_newest_verified_base_and_the_log_after_it() {
        let root = tempfile::tempdir().unwrap();
        let log = Place::folder(root.path());
        let bases = log.below(BASES).unwrap();
        // The first server was deleted. Each base begins in a segment of its own.
        for (second, (begun, is_proved)) in (1..).zip([(1, true), (1, true), (3, true), (3, true), (3, false)]) {
            let chain = Chain { begun: time(begun), system: begun.unsigned_abs(), timeline: 1 };
            let (at, start) = (time(second), SEGMENT * second.unsigned_abs());
            let piece = Piece { from: start, to: start + SEGMENT, until: at };
            log.below(&chain.name()).unwrap().put(&piece.name(1), b"log").await.unwrap();
            let about = json!({
                "format": FORMAT, "name": "", "version": 17, "chain": chain, "start": start + 40, "end": piece.to,
                "at": at, "bytes": 1, "isProved": is_proved, "key": "", "recipients": [],
            });
            store(&bases, second, 1, about).await;
        }
        while oldest_base(&log).await.unwrap() {}
        assert_eq!(seconds(&bases).await, [5, 4, 2]);
        let stored = survey(&log).await.unwrap();
        assert_eq!(Vec::from_iter(stored.chains.values().flatten().map(|piece| piece.from / SEGMENT)), [2, 4, 5]);
        assert!(stored.bases.iter().all(|base| stored.follow(base, |_| false).is_some()));
    }

    #[tokio::test]
    async fn the_oldest_dumps_go_first_and_the_newest_verified_one_stays() {
        let (root, now) = (tempfile::tempdir().unwrap(), Timestamp::now());
        let place = Place::folder(root.path());
        // The first is dated ahead.
        for (hours, is_proved) in [(-5, true), (1, false), (2, true), (3, false), (4, true)] {
            let created = now - SignedDuration::from_hours(hours);
            let mut upload = Upload::begin_encrypted(&place, &format!("at{hours}.age"), created).await.unwrap();
            upload.write(b"rows").await.unwrap();
            upload.finish(About { is_proved, ..About::default() }.to_value()).await.unwrap();
        }
        for (is_deleted, oldest) in [(true, "at3.age"), (true, "at2.age"), (false, "at2.age")] {
            assert_eq!(oldest_dump(&place).await.unwrap(), is_deleted);
            assert_eq!(place.backups().await.unwrap().last().unwrap().name, oldest);
        }
        assert_eq!(place.backups().await.unwrap().len(), 3);
    }
}
