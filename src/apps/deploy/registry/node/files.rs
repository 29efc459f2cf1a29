//! Files of ours among those of others. A first line marks them, and says how many folders were made for them,
//! so that a successor can remove what a killed agent left.
//!
//! In: paths and contents. Out: nothing. IO: the node's files.
#![expect(clippy::disallowed_methods, reason = "shell: writes the node's files")]

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use crate::error::{Error, optional};

/// A comment in TOML, and text that readers of PEM skip. A number follows.
const MARK: &str = "# Written by bko-apps, which removes it when it ends. Folders made for it: ";

/// What this agent answers for.
#[derive(Debug, Default)]
pub(super) struct Owned {
    files: BTreeSet<PathBuf>,
    folders: BTreeSet<PathBuf>,
}

enum Found {
    Nothing,
    Ours(String),
    Theirs,
}

fn look(path: &Path) -> Result<Found, Error> {
    match optional(fs::symlink_metadata(path)).map_err(Error::file("look at", path))? {
        None => Ok(Found::Nothing),
        Some(found) if found.is_file() => {
            let text = String::from_utf8(fs::read(path).map_err(Error::file("read", path))?).ok();
            Ok(text.filter(|text| text.starts_with(MARK)).map_or(Found::Theirs, Found::Ours))
        }
        Some(_) => Ok(Found::Theirs),
    }
}

/// No runtime reads a file with this ending.
fn temporary(path: &Path) -> PathBuf {
    path.with_extension("bko-apps-new")
}

impl Owned {
    /// Takes over the marked files among `places`, and the folders that were made for them.
    pub(super) fn adopt(places: Vec<PathBuf>) -> Self {
        let mut owned = Self::default();
        for path in places {
            let _ = fs::remove_file(temporary(&path));
            if let Ok(Found::Ours(text)) = look(&path) {
                let made = text[MARK.len()..].lines().next().and_then(|number| number.parse().ok());
                owned.folders.extend(path.ancestors().skip(1).take(made.unwrap_or(0)).map(Path::to_owned));
                owned.files.insert(path);
            }
        }
        owned
    }

    /// Writes files that belong together, or none of them if one is somebody else's.
    pub(super) fn write(&mut self, files: &[(PathBuf, String)]) -> Result<(), Error> {
        let found = files.iter().map(|(path, _)| match look(path)? {
            Found::Theirs => Err(Error::ReplaceFile(path.clone())),
            Found::Ours(text) => Ok(Some(text)),
            Found::Nothing => Ok(None),
        });
        for (found, (path, content)) in found.collect::<Result<Vec<_>, _>>()?.into_iter().zip(files) {
            let missing: Vec<_> = path.ancestors().skip(1).take_while(|folder| !folder.exists()).collect();
            for folder in missing.into_iter().rev().filter(|folder| !folder.as_os_str().is_empty()) {
                fs::create_dir(folder).map_err(Error::file("create", folder))?;
                self.folders.insert(folder.to_owned());
            }
            let made = path.ancestors().skip(1).take_while(|folder| self.folders.contains(*folder)).count();
            let text = format!("{MARK}{made}\n{content}");
            self.files.insert(path.clone());
            if found.as_ref() != Some(&text) {
                put(path, &text, found.is_some()).map_err(Error::file("write", path))?;
            }
        }
        Ok(())
    }

    /// Removes our other files, unless somebody has replaced them, and the folders that we made if they are empty.
    pub(super) fn remove_all_but(&mut self, kept: &[PathBuf]) -> Result<(), Error> {
        let mut outcome = Ok(());
        for path in self.files.iter().rev().filter(|path| !kept.contains(path)) {
            if let Ok(Found::Ours(_)) = look(path) {
                outcome = outcome.and(fs::remove_file(path).map_err(Error::file("remove", path)));
            }
        }
        let removed: Vec<_> =
            self.folders.iter().rev().filter(|folder| fs::remove_dir(folder).is_ok()).cloned().collect();
        self.folders.retain(|folder| !removed.contains(folder));
        outcome.inspect(|()| self.files.retain(|path| kept.contains(path)))
    }
}

/// A reader sees the whole file or none. A new one is linked, which fails if somebody else was faster.
fn put(path: &Path, text: &str, replace: bool) -> io::Result<()> {
    let temporary = temporary(path);
    let written = File::create_new(&temporary).and_then(|mut file| {
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        if replace { fs::rename(&temporary, path) } else { fs::hard_link(&temporary, path) }
    });
    let _ = fs::remove_file(&temporary);
    written
}
