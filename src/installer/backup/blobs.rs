//! Blobs: bytes that never change and that many archives share, such as the layers of images. IO: the place.
//!
//! They lie in `blobs/` beside the archives, each as a backup named `SHA256-KEYS-TIME.age`. `KEYS` stands for the
//! recipients, so that what opens an archive opens its blobs. A cluster cannot read its archives, so `ARCHIVE.list` says
//! in the clear which blobs one needs. An archive that is one file has its blobs inside. Saves of changes share
//! the blobs, and have their lists in their own folder.

mod list;

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, Result, ensure};
use bko_backup::{
    Archive, ArchiveWriter, Backup, Digest, Hasher, Identity, Keep, Place, Recipient, Record, State, Upload, expired,
    name_at, newest_good,
};
use bko_base::printable;
use jiff::Timestamp;
use serde::Serialize;
use tokio::io::AsyncReadExt as _;

use self::list::LIST;
pub(crate) use self::list::prune_lists_of_saves;
use crate::contract::{Blobs, Reader};
use crate::failpoint::Countdown;
use crate::shelf::SAVES;

const FOLDER: &str = "blobs";
/// The field of an archive's record that is true if it has a list.
pub(crate) const IS_LISTED: &str = "blobs";
/// A stored blob is read again on one of so many days, since all later archives would share its damage.
const CHECK_DAYS: i64 = 7;

/// What came of the blobs of one backup.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Tally {
    /// What is whole.
    pub(crate) held: Vec<String>,
    /// What is not, and why.
    #[serde(skip)]
    pub(crate) missed: Vec<String>,
    /// The project of each phrase in `missed`.
    #[serde(skip)]
    pub(crate) projects: Vec<String>,
    pub(crate) count: usize,
    pub(crate) bytes: u64,
    /// Those that no earlier backup had stored.
    pub(crate) new: usize,
    pub(crate) new_bytes: u64,
    /// Those that no archive needs any more.
    pub(crate) deleted: usize,
}

/// Stands for a set of recipients.
pub(crate) fn tag(recipients: &[Recipient]) -> String {
    let mut hasher = Hasher::default();
    BTreeSet::from_iter(recipients.iter().map(Recipient::to_string)).iter().for_each(|it| hasher.update(it.as_bytes()));
    hasher.digest().sha256.chars().take(8).collect()
}

fn key(blob: &Digest, tag: &str) -> String {
    format!("{}-{tag}", blob.sha256)
}

fn entry(blob: &Digest) -> String {
    format!("{FOLDER}/data/{}", blob.sha256)
}

/// The files of each blob. A run never writes a name twice, so it has to delete nothing that another has left.
async fn files(place: &Place) -> Result<BTreeMap<String, Vec<Backup>>> {
    let mut files = BTreeMap::<_, Vec<_>>::new();
    for file in place.backups().await? {
        if let Some((key, _)) = file.name.rsplit_once('-').filter(|(key, _)| key.find('-') == Some(64)) {
            files.entry(key.to_owned()).or_default().push(file);
        }
    }
    Ok(files)
}

/// Where the blobs of an archive go.
pub(crate) enum Store<'a> {
    Inside(&'a mut ArchiveWriter),
    Beside(Beside<'a>),
}

/// The blobs beside the archives of one installation.
pub(crate) struct Beside<'a> {
    place: Place,
    recipients: &'a [Recipient],
    files: BTreeMap<String, Vec<Backup>>,
    now: Timestamp,
    /// Whether stored blobs are read again when that is due.
    verifies: bool,
}

/// What became of one blob. A fault of the place is none of these, and fails the backup.
enum Stored {
    Before,
    Now,
    /// Why its source did not give it.
    Not(String),
}

impl<'a> Store<'a> {
    /// Lists all that the archive needs before it looks at what is there, so that no other run deletes that meanwhile.
    pub(crate) async fn beside(
        (shelf, archive): (&Place, &str),
        recipients: &'a [Recipient],
        all: &[Blobs],
        now: Timestamp,
    ) -> Result<Self> {
        let place = shelf.below(FOLDER)?;
        list::write(&place, archive, recipients, all).await?;
        Ok(Self::Beside(Beside { files: files(&place).await?, place, recipients, now, verifies: true }))
    }

    /// The blob store of a save, which leaves the verification of stored blobs to the archives.
    pub(crate) async fn of_save(
        (saves, save): (&Place, &str),
        recipients: &'a [Recipient],
        all: &[Blobs],
        now: Timestamp,
    ) -> Result<Self> {
        let place = saves.parent().below(FOLDER)?;
        list::write(saves, save, recipients, all).await?;
        Ok(Self::Beside(Beside { files: files(&place).await?, place, recipients, now, verifies: false }))
    }

    /// Stores each blob once.
    pub(crate) async fn save(mut self, all: &[Blobs], countdown: &Countdown) -> Result<Tally> {
        let (mut tally, mut stored) = (Tally::default(), BTreeSet::new());
        'all: for blobs in all {
            for blob in &blobs.digests {
                if stored.contains(&blob.sha256) {
                    continue;
                }
                let outcome = match &mut self {
                    Self::Inside(archive) => add(archive, blobs, blob).await,
                    Self::Beside(beside) => beside.keep(blobs, blob, countdown).await,
                };
                match outcome.with_context(|| format!("cannot save {}", blobs.what))? {
                    Stored::Before => {}
                    Stored::Now => (tally.new, tally.new_bytes) = (tally.new + 1, tally.new_bytes + blob.size),
                    Stored::Not(why) => {
                        tally
                            .missed
                            .push(format!("{}, since its part {} cannot be read: {why}", blobs.what, blob.sha256));
                        tally.projects.push(blobs.project.clone());
                        continue 'all;
                    }
                }
                stored.insert(&blob.sha256);
                (tally.count, tally.bytes) = (tally.count + 1, tally.bytes + blob.size);
            }
            tally.held.push(blobs.what.clone());
        }
        Ok(tally)
    }
}

/// It is read twice, since one that fails in the middle of the archive would take the archive along.
async fn add(archive: &mut ArchiveWriter, blobs: &Blobs, blob: &Digest) -> Result<Stored> {
    let checked = pour(blobs, blob, None).await?;
    if matches!(checked, Stored::Now) {
        let added = archive.add_sized(&entry(blob), 1, blob.size, (blobs.open)(blob).await?).await?;
        ensure!(added == *blob, "expected {blob}, found {added}");
    }
    Ok(checked)
}

/// Reads a blob to its end, and holds it against its digest.
async fn pour(blobs: &Blobs, blob: &Digest, mut into: Option<&mut Upload>) -> Result<Stored> {
    let not = |why: String| Ok(Stored::Not(printable::line(&why, 300)));
    let mut source = match (blobs.open)(blob).await {
        Ok(source) => source,
        Err(error) => return not(format!("{error:#}")),
    };
    let (mut buffer, mut hasher) = (vec![0; 256 << 10], Hasher::default());
    loop {
        let bytes = match source.read(&mut buffer).await {
            Ok(0) if hasher.digest() == *blob => return Ok(Stored::Now),
            Ok(0) => return not(format!("it has {}", hasher.digest())),
            Ok(count) => &buffer[..count],
            Err(error) => return not(error.to_string()),
        };
        hasher.update(bytes);
        if let Some(upload) = &mut into {
            upload.write(bytes).await?;
        }
    }
}

impl Beside<'_> {
    async fn keep(&self, blobs: &Blobs, blob: &Digest, countdown: &Countdown) -> Result<Stored> {
        let key = key(blob, &tag(self.recipients));
        if let Some(record) = self.files.get(&key).and_then(|files| newest_good(files))
            && (!self.verifies || !is_due(blob, self.now) || self.check(record).await.is_ok())
        {
            return Ok(Stored::Before);
        }
        let name = format!("{key}-{}", name_at(self.now, ".age"));
        let mut upload = Upload::begin(&self.place, &name, self.recipients, self.now).await?;
        let poured = pour(blobs, blob, Some(&mut upload)).await;
        countdown.tick();
        match poured {
            Ok(Stored::Now) => {
                if let Err(error) = upload.finish(serde_json::Value::Null).await {
                    // A save is retried every minute, and each attempt would leave a copy.
                    let _ = self
                        .place
                        .remove(&Backup { name, created: self.now, size: None, state: State::Unfinished })
                        .await;
                    return Err(error);
                }
            }
            _ => upload.abort().await,
        }
        poured
    }

    async fn check(&self, record: &Record) -> Result<Digest> {
        self.place.read(&record.name).await?.expecting(record.digest.clone()).copy_to(&mut tokio::io::sink()).await
    }
}

fn is_due(blob: &Digest, now: Timestamp) -> bool {
    let sum: i64 = blob.sha256.bytes().map(i64::from).sum();
    (sum + now.as_second() / 86_400) % CHECK_DAYS == 0
}

/// Deletes the blobs that no archive or save of the shelf needs, and says how many. In doubt it deletes none.
pub(crate) async fn prune(shelf: &Place, now: Timestamp) -> Result<usize> {
    let place = shelf.below(FOLDER)?;
    // An archive is begun before its list. So in this order, a list without an archive is that of one that is gone.
    let lists: Vec<_> = place.list().await?.into_iter().map(|file| file.name).collect();
    if lists.is_empty() {
        return Ok(0);
    }
    let (files, archives) = (files(&place).await?, shelf.backups().await?);
    let mut lists: BTreeSet<_> = lists.into_iter().filter(|name| name.ends_with(LIST)).collect();
    let mut needed = BTreeSet::new();
    for archive in archives {
        let name = format!("{}{LIST}", archive.name);
        match (lists.remove(&name), archive.state) {
            (true, _) => needed.extend(list::read(&place, &name).await?),
            (false, State::Unfinished | State::Newer) => return Ok(0),
            (false, State::Good(record)) => ensure!(
                record.about[IS_LISTED] != true,
                "{} no longer exists, so it is unknown which blobs its archive needs",
                place.locate(&name)
            ),
            (false, _) => {}
        }
    }
    let (saves, mut known_saves, mut deleted) = (shelf.below(SAVES)?, BTreeSet::new(), 0);
    for (key, files) in &files {
        if !needed.contains(key) {
            // Before each deletion, since a save can begin at any time, and after a rollback it needs an old image.
            needed.extend(list::read_new(&saves, &mut known_saves).await?);
        }
        let is_ours = |file: &&Backup| !matches!(file.state, State::Unrecorded | State::Newer);
        let spare = match needed.contains(key) {
            true => expired(files, &Keep::NEWEST, now),
            false => files.iter().filter(is_ours).collect(),
        };
        for file in spare {
            place.remove(file).await?;
            deleted += 1;
        }
    }
    for name in lists {
        place.delete(&name).await?;
    }
    Ok(deleted)
}

/// The blobs of an archive that is restored.
pub(crate) struct Found {
    place: Place,
    identities: Vec<Identity>,
    /// By their hashes, those that lie beside it.
    records: BTreeMap<String, Record>,
}

impl Found {
    /// `tag` is that of the archive's recipients, if it has blobs beside it.
    pub(crate) async fn new(shelf: &Place, tag: Option<&str>, identities: Vec<Identity>) -> Result<Self> {
        let (place, mut records) = (shelf.below(FOLDER)?, BTreeMap::new());
        if let Some(tag) = tag {
            for (key, files) in files(&place).await? {
                let sha256 = key.strip_suffix(tag).and_then(|rest| rest.strip_suffix('-')).map(str::to_owned);
                records.extend(sha256.zip(newest_good(&files).cloned()));
            }
        }
        Ok(Self { place, identities, records })
    }

    pub(crate) fn has(&self, archive: &Archive, blob: &Digest) -> bool {
        archive.has(&entry(blob)) || self.records.contains_key(&blob.sha256)
    }

    pub(crate) async fn read(&self, archive: &Archive, blob: &Digest) -> Result<Reader> {
        let Some(record) = self.records.get(&blob.sha256) else { return Ok(Box::pin(archive.reader(&entry(blob))?)) };
        let stored = self.place.read(&record.name).await?.expecting(record.digest.clone());
        Ok(Box::pin(stored.decrypted(&self.identities).expecting(blob.clone()).into_reader()))
    }
}

#[cfg(test)]
mod tests;
