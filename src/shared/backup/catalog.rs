//! The backups of a place: listed, opened and pruned. IO: the place.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, bail};
use bko_base::error::{hinted, one_line};
use futures::{StreamExt as _, TryStreamExt as _};
use jiff::Timestamp;

use crate::download::Download;
use crate::place::{Object, Place};
use crate::record::{self, BEGUN, Backup, LONGEST_RECORD, RECORD, Record, State};
use crate::retention::{Keep, expired};

impl Place {
    /// The backups directly in this place, the newest first.
    pub async fn backups(&self) -> anyhow::Result<Vec<Backup>> {
        let objects: BTreeMap<_, _> = self.list().await?.into_iter().map(|found| (found.name.clone(), found)).collect();
        let stems = objects.keys().map(|name| name.strip_suffix(RECORD).or(name.strip_suffix(BEGUN)).unwrap_or(name));
        let names: BTreeSet<_> = stems.filter(|name| name.ends_with(".age")).collect();
        let judged: Vec<_> = names.into_iter().map(|name| self.judge(name, &objects)).collect();
        let mut backups: Vec<_> = futures::stream::iter(judged).buffered(8).try_collect().await?;
        backups.sort_by(|a, b| (b.created, &b.name).cmp(&(a.created, &a.name)));
        Ok(backups)
    }

    /// The good backup whose name sorts last. Unlike [`backups`](Self::backups), it usually reads only one record.
    pub async fn last_good(&self) -> anyhow::Result<Option<Record>> {
        let objects: BTreeMap<_, _> = self.list().await?.into_iter().map(|found| (found.name.clone(), found)).collect();
        // A copy that somebody has renamed would sort after all the names that begin with a time.
        let is_dated = |name: &&String| name.ends_with(".age") && name.starts_with(|c: char| c.is_ascii_digit());
        for name in objects.keys().rev().filter(is_dated) {
            if let State::Good(record) = self.judge(name, &objects).await?.state {
                return Ok(Some(record));
            }
        }
        Ok(None)
    }

    async fn judge(&self, name: &str, objects: &BTreeMap<String, Object>) -> anyhow::Result<Backup> {
        let [object, record, mark] = ["", RECORD, BEGUN].map(|suffix| objects.get(&format!("{name}{suffix}")));
        let mut created = mark.or(object).or(record).map_or(Timestamp::UNIX_EPOCH, |found| found.modified);
        let size = object.map(|object| object.size);
        let state = match record {
            None if mark.is_some() => State::Unfinished,
            None => State::Unrecorded,
            Some(file) if file.size > LONGEST_RECORD as u64 => State::Damaged,
            Some(file) => match record::parse(&self.read(&file.name).await?.bytes(LONGEST_RECORD).await?) {
                Ok(mut record) => {
                    // Both files may have been renamed.
                    (created, record.name) = (record.created, name.to_owned());
                    if size == Some(record.digest.size) { State::Good(record) } else { State::Damaged }
                }
                Err(state) => *state,
            },
        };
        Ok(Backup { name: name.to_owned(), created, size, state })
    }

    /// Reads a backup, and holds it against its record if it has one. Without one, age still finds any damage.
    pub async fn open(&self, name: &str) -> anyhow::Result<Download> {
        let file = format!("{name}{RECORD}");
        if !self.has(&file).await? {
            return self.read(name).await;
        }
        let location = self.locate(&file);
        let bytes = self.read(&file).await?.bytes(LONGEST_RECORD).await;
        match record::parse(&bytes.with_context(|| format!("cannot read {location}"))?).map_err(|state| *state) {
            Ok(record) => Ok(self.read(name).await?.expecting(record.digest)),
            Err(State::Newer) => {
                bail!(hinted(format!("{location} was written by a later release"), "use that release, or a later one"))
            }
            Err(_) => {
                bail!(hinted(
                    format!("the record {location} is damaged"),
                    "move the record away to read the backup without it"
                ))
            }
        }
    }

    /// Deletes what [`expired`] names, and returns those names.
    pub async fn prune(&self, keep: &Keep, now: Timestamp) -> anyhow::Result<Vec<String>> {
        let (backups, mut deleted) = (self.backups().await?, Vec::new());
        for backup in expired(&backups, keep, now) {
            self.remove(backup).await?;
            deleted.push(backup.name.clone());
        }
        Ok(deleted)
    }

    /// Deletes a backup with all that lies beside it.
    pub async fn remove(&self, backup: &Backup) -> anyhow::Result<()> {
        if backup.state == State::Unfinished
            && let Err(error) = self.discard_drafts(&backup.name).await
        {
            tracing::warn!("cannot remove the parts of {}: {}", self.locate(&backup.name), one_line(&error));
        }
        // In this order, a run that is killed here leaves what the next one knows as ours.
        for suffix in ["", BEGUN, RECORD] {
            self.delete(&format!("{}{suffix}", backup.name)).await?;
        }
        Ok(())
    }
}
