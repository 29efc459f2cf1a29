//! The folder of an export: which of its files are an earlier export's, and replacing only those.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;

use anyhow::Context;
use bko_base::error::refused;
use bko_core::manifest::export::{self, File, Integrity};

use crate::cli::exit::Failure;
use crate::cli::files::Replacement;
use crate::cli::{Global, report};

/// What a folder holds. All paths are relative to it.
pub(super) struct Folder<'a> {
    dir: &'a Path,
    /// The files of the earlier export.
    exported: BTreeMap<String, (String, Integrity)>,
    /// The user's own YAML files, except hidden ones.
    manifests: BTreeSet<String>,
}

impl<'a> Folder<'a> {
    /// Refuses a folder with manifests and no export: an export's kustomization would hide them from Flux, which would
    /// then delete their objects.
    pub(super) fn read(dir: &'a Path) -> Result<Self, Failure> {
        let mut folder = Self { dir, exported: BTreeMap::new(), manifests: BTreeSet::new() };
        folder.scan("")?;
        if let Some(name) = folder.manifests.first().filter(|_| folder.exported.is_empty()) {
            let hint = "choose an empty folder, a new folder, or the folder of an earlier export";
            return Err(folder.not_exported(name).hint(hint));
        }
        Ok(folder)
    }

    /// `prefix` is empty, or a subfolder's path with a slash at its end. Symbolic links are not followed.
    fn scan(&mut self, prefix: &str) -> Result<(), Failure> {
        let path = self.dir.join(prefix);
        let context = || format!("cannot read folder \"{}\"", path.display());
        let is_written_to = export::is_export_folder(prefix.trim_end_matches('/'));
        let entries = match std::fs::read_dir(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound || !is_written_to => return Ok(()),
            entries => entries.with_context(context)?,
        };
        for entry in entries {
            let entry = entry.with_context(context)?;
            let (own_name, kind) = (entry.file_name(), entry.file_type().with_context(context)?);
            let name = format!("{prefix}{}", own_name.to_string_lossy());
            if own_name.to_string_lossy().starts_with('.') {
                continue;
            }
            let is_yaml = name.ends_with(".yaml") || name.ends_with(".yml");
            let may_be_exported = is_written_to && kind.is_file() && (is_yaml || name == export::NOTE);
            if kind.is_dir() {
                self.scan(&format!("{name}/"))?;
            } else if may_be_exported && let Some(file) = read_exported(&entry.path(), &name)? {
                self.exported.insert(name, file);
            } else if is_yaml {
                self.manifests.insert(name);
            }
        }
        Ok(())
    }

    /// The text of a file of the earlier export.
    pub(super) fn text(&self, name: &str) -> Option<String> {
        self.exported.get(name).map(|(text, _)| text.clone())
    }

    /// The texts of all files of the earlier export.
    pub(super) fn texts(&self) -> impl Iterator<Item = String> {
        self.exported.values().map(|(text, _)| text.clone())
    }

    /// Refuses to replace the user's own files, and edited ones unless that is allowed.
    pub(super) fn guard(&self, files: &[File], overwrite_edits: bool, global: &Global) -> Result<(), Failure> {
        if let Some(name) = files.iter().find_map(|(name, _)| self.obstacle(name)) {
            let hint = "nothing was written; the export needs this name, so move the file or choose another --dir";
            return Err(self.not_exported(name).hint(hint));
        }
        let edited = self.with(Integrity::Edited).join(", ");
        if !edited.is_empty() {
            let problem = format!("these files in {:?} were edited since they were exported: {edited}", self.dir);
            if !overwrite_edits {
                return Err(refused(problem).hint(
                    "nothing was written; move the edits into the profile's patches (docs/operate/patches.md) or an \
                     overlay, then run again with --overwrite-edits",
                ));
            }
            report::message(global, &format!("warning: {problem}; the edits are discarded"));
        }
        if !self.with(Integrity::Unknown).is_empty() {
            let advice = "if you have edited its files, review the changes before you commit";
            report::message(global, &format!("warning: the earlier export has no checksums: {advice}"));
        }
        Ok(())
    }

    fn with(&self, integrity: Integrity) -> Vec<&str> {
        let files = self.exported.iter().filter(|(_, (_, found))| *found == integrity);
        files.map(|(name, _)| name.as_str()).collect()
    }

    /// The user's file or link that is in the way of a new file.
    fn obstacle<'n>(&self, name: &'n str) -> Option<&'n str> {
        let metadata = |name: &str| self.dir.join(name).symlink_metadata();
        if let Some((parent, _)) = name.split_once('/')
            && metadata(parent).is_ok_and(|found| !found.is_dir())
        {
            return Some(parent);
        }
        (!self.exported.contains_key(name) && metadata(name).is_ok()).then_some(name)
    }

    fn not_exported(&self, name: &str) -> Failure {
        let path = self.dir.join(name);
        refused(format!("\"{}\" contains \"{}\", which is not part of an export", self.dir.display(), path.display()))
    }

    /// Writes the files that differ, and removes those of the earlier export that are no longer needed.
    pub(super) fn write(&self, files: &[File]) -> Result<(), Failure> {
        for (name, text) in files {
            if self.exported.get(name).is_none_or(|(earlier, _)| earlier != text) {
                let path = self.dir.join(name);
                write_whole(&path, text).with_context(|| format!("cannot write \"{}\"", path.display()))?;
            }
        }
        // A component that is gone must not be applied from a stale file.
        let written: BTreeSet<&String> = files.iter().map(|(name, _)| name).collect();
        for name in self.exported.keys().filter(|name| !written.contains(name)) {
            let path = self.dir.join(name);
            std::fs::remove_file(&path).with_context(|| format!("cannot remove \"{}\"", path.display()))?;
            if let Some((level, _)) = name.split_once('/') {
                // This fails while the folder still holds something.
                let _ = std::fs::remove_dir(self.dir.join(level));
            }
        }
        Ok(())
    }
}

/// The text and state of a file, if an export has written it.
#[expect(clippy::disallowed_methods, reason = "export looks at what it replaces")]
fn read_exported(path: &Path, name: &str) -> Result<Option<(String, Integrity)>, Failure> {
    let bytes = std::fs::read(path).with_context(|| format!("cannot read \"{}\"", path.display()))?;
    let text = String::from_utf8_lossy(&bytes).into_owned();
    Ok(export::integrity(name, &text).map(|integrity| (text, integrity)))
}

/// An interrupted export must leave no partial file, which the next one would take for an edit.
fn write_whole(path: &Path, text: &str) -> io::Result<()> {
    if let Some(parent) = path.parent() {
        std::fs::create_dir_all(parent)?;
    }
    let mut file = Replacement::new(path, 0o666)?;
    file.writer().write_all(text.as_bytes())?;
    file.commit()
}
