//! Prepares the copies of a volume's databases for a snapshot, and says which database the backup cannot vouch for.
//! IO: files and restic.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use bko_apps_data_core::job_failure::Failure;
use bko_apps_data_core::restic::{Contents, Kind, SqliteCopies};
use bko_base::{printable, quantity};

use super::files::{self, JOURNAL, Stamp, WAL, sidecar};
use super::{FILES, INDEX, check, copy};
use crate::restic::program::Restic;
use crate::space::{Disk, Priority};

/// Why a database is not proved. The backup has its files as restic read them.
enum Fault {
    Damaged(anyhow::Error),
    KeptChanging,
    /// With the bytes that a copy needs.
    NoSpace(u64),
    Unreadable(io::Error),
    /// It was created or renamed while restic ran, and what restic read of it is not usable.
    Appeared,
}

/// The databases of one backup, by their paths in the volume.
pub(in crate::restic) struct Databases {
    volume: PathBuf,
    /// What goes into the snapshot.
    folder: PathBuf,
    /// Where a copy lies until it has passed its check. SQLite opens only short paths.
    draft: PathBuf,
    /// The bytes that further copies may take.
    space: u64,
    copied: BTreeSet<PathBuf>,
    /// The databases for whose copy there was no space, as they were before restic ran.
    too_large: BTreeMap<PathBuf, [Option<Stamp>; 3]>,
    faults: BTreeMap<PathBuf, Fault>,
}

impl Databases {
    /// Copies and checks every database of the volume.
    pub(in crate::restic) fn copy(volume: &Path, scratch: &Path) -> io::Result<Self> {
        let mut this = Self {
            volume: volume.into(),
            folder: scratch.canonicalize()?.join("sqlite"),
            draft: scratch.join("draft.sqlite"),
            space: Disk::of(scratch)?.usable(Priority::Optional),
            copied: BTreeSet::new(),
            too_large: BTreeMap::new(),
            faults: BTreeMap::new(),
        };
        let mut found = files::find(volume);
        // Those in use need the space most. Of several hard links, the one with the journal has the true state.
        found.sort_by_cached_key(|path| ![WAL, JOURNAL].iter().any(|it| sidecar(&volume.join(path), it).exists()));
        let mut by_inode = BTreeMap::new();
        for path in found {
            this.add(path, &mut by_inode)?;
            copy::discard(&this.draft)?;
        }
        Ok(this)
    }

    fn add(&mut self, path: PathBuf, by_inode: &mut BTreeMap<u64, PathBuf>) -> io::Result<()> {
        let source = self.volume.join(&path);
        let stamps = Stamp::of_database(&source);
        let Some(Stamp { inode, .. }) = stamps[0] else { return Ok(()) };
        // The number of a deleted file's inode is used again.
        let is_same_file = |other: &&PathBuf| Stamp::of(&self.volume.join(other)).is_some_and(|it| it.inode == inode);
        let made = match by_inode.get(&inode).filter(is_same_file) {
            Some(link) => Ok(fs::hard_link(self.folder.join(FILES).join(link), &self.draft)?),
            None => self.make_draft(&source, needed_space(&stamps)),
        };
        match made {
            Ok(()) => {
                let target = self.folder.join(FILES).join(&path);
                target.parent().map_or(Ok(()), fs::create_dir_all)?;
                fs::rename(&self.draft, target)?;
                by_inode.insert(inode, path.clone());
                self.copied.insert(path);
            }
            Err(_) if !source.exists() => {}
            Err(Fault::NoSpace(_)) => _ = self.too_large.insert(path, stamps),
            Err(fault) => _ = self.faults.insert(path, fault),
        }
        Ok(())
    }

    fn make_draft(&mut self, source: &Path, needed: u64) -> Result<(), Fault> {
        if needed > self.space {
            return Err(Fault::NoSpace(needed));
        }
        match copy::consistently(source, &self.draft) {
            Ok(true) => check::recover(&self.draft).map_err(Fault::Damaged)?,
            Ok(false) => return Err(Fault::KeptChanging),
            Err(error) if error.kind() == ErrorKind::StorageFull => return Err(Fault::NoSpace(needed)),
            Err(error) => return Err(Fault::Unreadable(error)),
        }
        self.space = self.space.saturating_sub(Stamp::of(&self.draft).map_or(needed, |draft| draft.size));
        Ok(())
    }

    /// Completes the folder for the snapshot. `None` if there are no copies.
    pub(in crate::restic) fn write_index(&self) -> io::Result<Option<SqliteCopies>> {
        if self.copied.is_empty() {
            return Ok(None);
        }
        let (mut index, mut bytes) = (Vec::new(), 0);
        for path in &self.copied {
            index.extend(path.as_os_str().as_bytes());
            index.push(0);
            bytes += fs::metadata(self.folder.join(FILES).join(path))?.len();
        }
        fs::write(self.folder.join(INDEX), &index)?;
        let contents = Contents { count: self.copied.len() as u64 + 1, bytes: bytes + index.len() as u64 };
        Ok(Some(SqliteCopies { folder: self.folder.display().to_string(), contents }))
    }

    /// Once restic has ended, checks the databases that have no copy. Returns why the backup is not proved.
    pub(in crate::restic) fn verdict(mut self, restic: &Restic, snapshot: &str) -> Option<Failure> {
        for path in files::find(&self.volume) {
            let is_known =
                self.copied.contains(&path) || self.too_large.contains_key(&path) || self.faults.contains_key(&path);
            if !is_known && self.check_stored(restic, snapshot, &path).is_err() {
                self.faults.insert(path, Fault::Appeared);
            }
        }
        for (path, before) in self.too_large {
            if let Err(fault) = check_uncopied(&self.volume.join(&path), before) {
                self.faults.insert(path, fault);
            }
        }
        let (path, fault) = self.faults.first_key_value()?;
        Some(fault.describe(path, self.faults.len() - 1))
    }

    /// Checks what the snapshot has of a database, if it has anything.
    fn check_stored(&self, restic: &Restic, snapshot: &str, path: &Path) -> anyhow::Result<()> {
        anyhow::ensure!(needed_space(&Stamp::of_database(&self.volume.join(path))) <= self.space, "no disk space");
        copy::discard(&self.draft)?;
        let data = format!("{snapshot}:/{}", Kind::Volume.entry());
        let download = |suffix: &str| {
            let mut file = File::create(sidecar(&self.draft, suffix))?;
            match restic.dump(&data, sidecar(path, suffix), |stored| Ok(io::copy(stored, &mut file)?)) {
                Err(error) if error.to_string().contains("not found in snapshot") => Ok(0),
                bytes => bytes,
            }
        };
        if download("")? == 0 {
            return Ok(());
        }
        download(WAL)?;
        download(JOURNAL)?;
        check::recover(&self.draft)
    }
}

/// restic has read a database consistently if nothing wrote to it, as in the snapshot of a disk.
fn check_uncopied(database: &Path, before: [Option<Stamp>; 3]) -> Result<(), Fault> {
    let no_space = Fault::NoSpace(needed_space(&before));
    let journal = files::head::<1>(&sidecar(database, JOURNAL)).map_err(Fault::Unreadable)?;
    let needs_rollback = journal.is_some_and(|first| first != [0]);
    let needs_recovery = before[1].is_some_and(|wal| wal.size > 0) && !sidecar(database, files::SHM).exists();
    if needs_rollback || needs_recovery || Stamp::of_database(database) != before {
        return Err(no_space);
    }
    check::in_place(database)
        .map_err(|error| if Stamp::of_database(database) == before { Fault::Damaged(error) } else { no_space })
}

/// A journal counts twice, since the database can grow by as much when it is applied.
fn needed_space(stamps: &[Option<Stamp>; 3]) -> u64 {
    let [database, wal, journal] = stamps.map(|stamp| stamp.map_or(0, |stamp| stamp.size));
    database.saturating_add(wal.saturating_add(journal).saturating_mul(2))
}

impl Fault {
    fn describe(&self, path: &Path, others: usize) -> Failure {
        let (what, hint) = match self {
            Self::Damaged(error) => (
                format!("fails its integrity check: {}", printable::line(&error.to_string(), 100)),
                "repair it with `.recover` of sqlite3, fetch it from a verified backup, or delete it",
            ),
            Self::KeptChanging => (
                "kept changing, and could not be locked for a copy".into(),
                "use journal_mode=WAL without locking_mode=EXCLUSIVE, or back up while the app is idle",
            ),
            Self::NoSpace(bytes) => (
                format!("is in use, and the node cannot spare {} for a copy", quantity::size(*bytes)),
                "free disk space on the node, or back up while the app is stopped",
            ),
            Self::Unreadable(error) => {
                (format!("cannot be copied: {error}"), "make it and its journal readable by the app's user")
            }
            Self::Appeared => ("appeared during the backup, and could not be verified".into(), "back up again"),
        };
        let others = if others > 0 { format!(" ({others} more cannot be verified either)") } else { String::new() };
        let path = printable::line(&path.to_string_lossy(), 100);
        let message = format!("the SQLite database \"{path}\" {what}{others}");
        Failure::other(message).hint(hint)
    }
}
