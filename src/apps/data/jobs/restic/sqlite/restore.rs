//! Gives the databases of a restore or a fetch the content of their copies, and leaves out their journals, which would
//! damage those copies. IO: files and restic.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Component, Path, PathBuf};

use anyhow::{Context as _, ensure};
use bko_apps_data_core::job_failure::Failure;
use bko_apps_data_core::restic::{Kind, Saved};
use rustix::process::geteuid;

use super::files::{SIDECARS, sidecar};
use super::tar_stream::TarStream;
use super::{FILES, INDEX};
use crate::restic::program::Restic;

/// The copies in one snapshot. There may be none.
pub(in crate::restic) struct Copies<'a> {
    restic: &'a Restic,
    /// restic's names for the volume and for the folder of the copies.
    data: String,
    files: String,
    /// The paths of the databases in the volume.
    paths: BTreeSet<PathBuf>,
}

impl<'a> Copies<'a> {
    pub(in crate::restic) fn of(restic: &'a Restic, saved: &Saved) -> anyhow::Result<Self> {
        let (mut index, mut files) = (Vec::new(), String::new());
        if let Some(copies) = &saved.sqlite {
            let folder = format!("{}:{}", saved.snapshot, copies.folder);
            restic.dump(&folder, INDEX, |file| Ok(file.read_to_end(&mut index)?))?;
            files = format!("{folder}/{FILES}");
        }
        let paths = index.split(|byte| *byte == 0).filter(|path| !path.is_empty());
        let paths = paths.map(|path| OsStr::from_bytes(path).into()).collect();
        Ok(Self { restic, data: format!("{}:/{}", saved.snapshot, Kind::Volume.entry()), files, paths })
    }

    /// Completes a volume that restic has restored.
    pub(in crate::restic) fn apply(&self, volume: &Path) -> anyhow::Result<()> {
        if self.paths.is_empty() {
            return Ok(());
        }
        let volume = volume.canonicalize()?;
        self.restic.dump(&self.files, "", |tar| {
            let mut copies = TarStream::new(tar);
            while let Some(entry) = copies.advance()? {
                let target = volume.join(&entry.path);
                // Between the copy and the snapshot, the app may have deleted it, or put a link in its place.
                if entry.is_file() && target.is_file() && target.canonicalize()? == target {
                    self.replace(&volume, &entry.path, &mut copies)
                        .with_context(|| format!("cannot restore the SQLite database {:?}", entry.path))?;
                }
            }
            Ok(())
        })
    }

    fn replace(&self, volume: &Path, path: &Path, copy: &mut TarStream<'_>) -> anyhow::Result<()> {
        let target = volume.join(path);
        for journal in SIDECARS.map(|suffix| sidecar(path, suffix)) {
            if self.is_journal(&journal) && volume.join(&journal).is_file() {
                keeping_metadata(target.parent().unwrap_or(volume), || Ok(fs::remove_file(volume.join(&journal))?))?;
            }
        }
        // With `O_CREAT`, even root may not open another user's file in a sticky folder.
        keeping_metadata(&target, || copy.copy_to(&mut File::options().write(true).truncate(true).open(&target)?))
    }

    /// Prints a file of the volume, or a folder as a tar.
    pub(in crate::restic) fn print(&self, path: &str, output: &mut dyn Write) -> anyhow::Result<()> {
        let parts = Path::new(path).components().filter(|part| !matches!(part, Component::RootDir | Component::CurDir));
        let path = PathBuf::from_iter(parts);
        let needless = Failure::other(format!("{path:?} belongs to a SQLite database that is complete without it"));
        ensure!(!self.is_journal(&path), needless.hint("fetch only the database"));
        let is_database = self.paths.contains(&path);
        if is_database || !self.paths.iter().any(|database| database.starts_with(&path)) {
            let source = if is_database { &self.files } else { &self.data };
            return self.restic.dump(source, &path, |file| Ok(io::copy(file, output).map(drop)?));
        }
        self.restic.dump(&self.data, &path, |data| {
            self.restic
                .dump(&self.files, &path, |copies| self.merge(TarStream::new(data), TarStream::new(copies), output))
        })
    }

    /// restic sorts each folder by name, so both tars have the databases in the same order.
    fn merge(&self, mut data: TarStream<'_>, mut copies: TarStream<'_>, output: &mut dyn Write) -> anyhow::Result<()> {
        let mut output = tar::Builder::new(output);
        while let Some(entry) = data.advance()? {
            if entry.is_file() && self.paths.contains(&entry.path) {
                while copies.advance()?.context("the backup is missing the copy of a SQLite database")?.path
                    != entry.path
                {}
                copies.append_as(entry, &mut output)?;
            } else if !entry.is_file() || !self.is_journal(&entry.path) {
                data.append_as(entry, &mut output)?;
            }
        }
        Ok(output.finish()?)
    }

    fn is_journal(&self, path: &Path) -> bool {
        let name = path.as_os_str().as_bytes();
        let mut databases = SIDECARS.iter().filter_map(|suffix| name.strip_suffix(suffix.as_bytes()));
        !self.paths.contains(path) && databases.any(|it| self.paths.contains(Path::new(OsStr::from_bytes(it))))
    }
}

/// Changes a file or folder whose mode may forbid it, and gives it back its mode and its time.
fn keeping_metadata(path: &Path, change: impl FnOnce() -> anyhow::Result<()>) -> anyhow::Result<()> {
    let before = fs::metadata(path)?;
    // The top of a volume usually belongs to root, and is writable through its group.
    if ![0, before.uid()].contains(&geteuid().as_raw()) {
        return change();
    }
    fs::set_permissions(path, Permissions::from_mode(before.mode() | 0o600))?;
    change()?;
    File::open(path)?.set_modified(before.modified()?)?;
    Ok(fs::set_permissions(path, before.permissions())?)
}
