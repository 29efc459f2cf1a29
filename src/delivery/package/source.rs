//! A source folder: walks it, lints it and packs its layers. IO: files.

mod git;
mod project;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, DirEntry, File};
use std::io::{self, BufWriter, Read};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use bko_base::fault::Fault;
use bko_base::text;
use bko_delivery_core::manifest::{self, Files, ROOT, Report};
use bko_delivery_core::package::layer::{self, Entry, Kind, Packed};
use bko_delivery_core::package::{Stamp, source};
use ignore::Match;
use ignore::gitignore::{Gitignore, GitignoreBuilder};

pub(crate) use self::git::ignored as git_ignored;
use super::layout;

/// The file that lists what to leave out, in the syntax of `.gitignore`.
pub(crate) const IGNORE: &str = ".dkignore";
const SECRET: &str = "the file looks like a key or credentials";

/// A folder with a `dk.yaml`.
#[derive(Debug, Default)]
pub struct Source {
    /// What lint found.
    pub report: Report,
    root: PathBuf,
    manifests: Vec<Entry>,
    content: Vec<Entry>,
    stores: Vec<Entry>,
    /// What lint saw. These same bytes are packed.
    linted: Files,
    /// For each data set that comes from the project, its path from the package's folder.
    imported: BTreeMap<String, String>,
    /// The files that a pattern with `!` in `.dkignore` asks for.
    included: BTreeSet<String>,
    /// The patterns of `.dkignore` without those with `!`.
    exclusions: Option<Gitignore>,
}

/// The folder that a path means: itself, or that of the `dk.yaml` that it names.
pub fn folder_of(path: PathBuf) -> PathBuf {
    if path.ends_with(ROOT) && path.is_file() { path.with_file_name(".") } else { path }
}

impl Source {
    /// Reads a folder. Whatever goes wrong is a fault in the report.
    pub fn read(root: &Path) -> Self {
        let mut source = Self { root: root.to_owned(), ..Self::default() };
        if root.is_file() {
            source.fault(&root.to_string_lossy(), &format!("is a file; pass the folder that contains {ROOT}"));
            return source;
        }
        if let Err(error) = root.join(ROOT).symlink_metadata() {
            let message = format!("{error}; `bko-install pkg init` creates a package");
            source.fault(&root.join(ROOT).to_string_lossy(), &message);
            return source;
        }
        let ignored = source.ignored();
        if let Err(error) = source.walk("", &ignored) {
            source.fault(".", &error.to_string());
        }
        source.report.faults.extend(oversize(&layer::CONTENT, &source.content));
        match oversize(&layer::MANIFESTS, &source.manifests).or_else(|| oversize(&layer::MANIFESTS, &source.stores)) {
            Some(fault) => source.report.faults.push(fault),
            None => source.lint(&ignored),
        }
        for fault in source.report.faults.iter_mut().chain(&mut source.report.warnings) {
            fault.place = source.imported.get(&fault.place).unwrap_or(&fault.place).clone();
        }
        source.report.faults.sort();
        source.report.warnings.sort();
        source
    }

    fn fault(&mut self, path: &str, message: &str) {
        self.report.faults.push(Fault::of(path, message));
    }

    fn ignored(&mut self) -> Gitignore {
        let path = self.root.join(IGNORE);
        if !path.symlink_metadata().is_ok_and(|file| file.is_file()) {
            return Gitignore::empty();
        }
        self.exclusions = patterns(&path, |line| !line.starts_with('!')).ok();
        patterns(&path, |_| true).unwrap_or_else(|fault| {
            self.report.faults.push(fault);
            Gitignore::empty()
        })
    }

    /// `folder` is empty or ends with a slash.
    fn walk(&mut self, folder: &str, ignored: &Gitignore) -> io::Result<()> {
        for found in fs::read_dir(self.root.join(folder))? {
            let found = found?;
            let name = found.file_name().to_string_lossy().into_owned();
            let (path, is_folder) = (format!("{folder}{name}"), found.file_type()?.is_dir());
            // A layout is the output of an earlier build.
            if (path != ROOT && ignored.matched(&path, is_folder).is_ignore())
                || (is_folder && layout::is_layout(&found.path()))
            {
                continue;
            }
            if name.starts_with(".env") {
                let message = format!("skipped, because it may contain secrets; list it in {IGNORE}");
                self.report.warnings.push(Fault::of(&path, message));
            }
            if !source::is_excluded(&name)
                && let Err(error) = self.add(&path, &found, ignored)
            {
                self.fault(&path, &format!("{error}; remove it, or list it in {IGNORE}"));
            }
        }
        Ok(())
    }

    fn add(&mut self, path: &str, found: &DirEntry, ignored: &Gitignore) -> anyhow::Result<()> {
        anyhow::ensure!(found.file_name().to_str().is_some(), "the name is not UTF-8");
        source::check_path(path).map_err(anyhow::Error::msg)?;
        let metadata = found.metadata()?;
        if metadata.is_dir() {
            return Ok(self.walk(&format!("{path}/"), ignored)?);
        }
        anyhow::ensure!(!metadata.is_symlink(), "a package cannot contain a symbolic link");
        anyhow::ensure!(metadata.is_file(), "a package can contain only files and folders");
        let executable = metadata.permissions().mode() & 0o100 != 0;
        let entry = Entry { path: path.to_owned(), size: metadata.len(), executable };
        if source::is_store(path) {
            self.stores.push(entry);
            return Ok(());
        }
        let head = layout::head(&found.path(), source::HEAD)?;
        anyhow::ensure!(!source::looks_secret(path, &head), SECRET);
        if self.is_asked_for(path, ignored) {
            self.included.insert(path.to_owned());
        }
        if source::is_manifest(path) { &mut self.manifests } else { &mut self.content }.push(entry);
        Ok(())
    }

    /// A pattern that only takes back an exclusion, as `!src/**` does after `*`, asks for no file that it does not name.
    fn is_asked_for(&self, path: &str, ignored: &Gitignore) -> bool {
        let Match::Whitelist(pattern) = ignored.matched_path_or_any_parents(path, false) else { return false };
        let is_excluded = |all: &Gitignore| all.matched_path_or_any_parents(path, false).is_ignore();
        Path::new(path).ends_with(pattern.original().trim_start_matches(['!', '/']))
            || !self.exclusions.as_ref().is_some_and(is_excluded)
    }

    fn lint(&mut self, ignored: &Gitignore) {
        for entry in self.manifests.iter().chain(&self.stores) {
            match layout::head(&self.root.join(&entry.path), entry.size + 1) {
                Ok(bytes) => drop(self.linted.insert(entry.path.clone(), bytes)),
                Err(error) => self.report.faults.push(Fault::of(&entry.path, error.to_string())),
            }
        }
        self.import(ignored);
        let Report { faults, warnings, notes, linted } = manifest::lint(&self.linted, &manifest::is_zone);
        self.report.faults.extend(faults);
        self.report.warnings.extend(warnings);
        (self.report.notes, self.report.linted) = (notes, linted);
        let packed = self.write(&layer::MANIFESTS, &self.manifests, &Stamp::default(), &mut io::sink());
        if packed.is_ok_and(|packed| packed.blob.size > layer::MANIFESTS.packed) {
            let message = format!(
                "the manifest layer is too large: the limit is {} MiB compressed",
                layer::MANIFESTS.packed >> 20
            );
            self.report.faults.extend(at_largest(&self.manifests, &message));
        }
    }

    /// Adds the data sets that the package names and only its project defines.
    fn import(&mut self, ignored: &Gitignore) {
        for name in manifest::lacking_datasets(&self.linted) {
            let path = format!("dataset/{name}.yaml");
            let found = project::dataset(&self.root, &name, ignored).filter(|_| !self.linted.contains_key(&path));
            let Some(origin) = found else { continue };
            match layout::head(&self.root.join(&origin), manifest::MAX_FILE as u64 + 1) {
                Ok(bytes) if source::looks_secret(&origin, &bytes) => self.fault(&origin, SECRET),
                Ok(bytes) => {
                    self.manifests.push(Entry { path: path.clone(), size: bytes.len() as u64, executable: false });
                    self.linted.insert(path.clone(), bytes);
                    self.imported.insert(path, origin);
                }
                Err(error) => self.fault(&origin, &error.to_string()),
            }
        }
        self.report.faults.extend(oversize(&layer::MANIFESTS, &self.manifests));
    }

    /// The paths of the folder's files that enter a layer.
    pub fn packed(&self) -> impl Iterator<Item = &str> {
        let paths = self.manifests.iter().chain(&self.content).map(|entry| entry.path.as_str());
        paths.filter(|path| !self.imported.contains_key(*path))
    }

    /// The packed files that `.dkignore` has not asked for, without the two files that define the package.
    pub(crate) fn packed_by_default(&self) -> impl Iterator<Item = &str> {
        self.packed().filter(|path| ![ROOT, IGNORE].contains(path) && !self.included.contains(*path))
    }

    /// The data sets that come from the project, by their paths from the package's folder.
    pub fn imported(&self) -> impl Iterator<Item = &str> {
        self.imported.values().map(String::as_str)
    }

    /// The files of `store/`, each with its path.
    pub fn stores(&self) -> impl Iterator<Item = (&str, &[u8])> {
        self.linted.iter().filter(|(path, _)| source::is_store(path)).map(|(path, bytes)| (&**path, &**bytes))
    }

    /// Writes both layers as blobs of a layout.
    ///
    /// # Errors
    /// A file cannot be read or written.
    pub fn pack(&self, stamp: &Stamp, folder: &Path) -> anyhow::Result<[Packed; 2]> {
        let pack = |kind, entries| -> anyhow::Result<Packed> {
            let mut file = layout::temporary(folder)?;
            let packed = self.write(kind, entries, stamp, &mut BufWriter::with_capacity(256 << 10, &mut file))?;
            file.persist(layout::blob_path(folder, &packed.blob.digest))?;
            Ok(packed)
        };
        Ok([pack(&layer::MANIFESTS, &self.manifests)?, pack(&layer::CONTENT, &self.content)?])
    }

    fn write(
        &self,
        kind: &'static Kind,
        entries: &[Entry],
        stamp: &Stamp,
        out: &mut dyn io::Write,
    ) -> anyhow::Result<Packed> {
        let mut sorted: Vec<_> = entries.iter().collect();
        sorted.sort_by_key(|entry| &entry.path);
        let mut writer = layer::Writer::new(kind, stamp, out);
        for entry in sorted {
            match self.linted.get(&entry.path) {
                Some(bytes) => writer.add(entry, &mut bytes.as_slice()),
                None => File::open(self.root.join(&entry.path))
                    .and_then(|file| writer.add(entry, &mut file.take(entry.size + 1))),
            }
            .with_context(|| format!("cannot pack {:?}", entry.path))?;
        }
        writer.finish().with_context(|| format!("cannot write the {}", kind.name))
    }
}

fn oversize(kind: &Kind, entries: &[Entry]) -> Option<Fault> {
    let bytes = entries.iter().map(|entry| entry.size).fold(0, u64::saturating_add);
    at_largest(entries, &kind.admit(entries.len(), bytes).err()?.to_string())
}

fn at_largest(entries: &[Entry], message: &str) -> Option<Fault> {
    let largest = entries.iter().max_by_key(|entry| (entry.size, &entry.path))?;
    Some(Fault::of(&largest.path, format!("{message}, and this is its largest file; list files in {IGNORE}")))
}

fn patterns(path: &Path, is_wanted: fn(&str) -> bool) -> Result<Gitignore, Fault> {
    let bytes = layout::head(path, u64::MAX).map_err(|error| Fault::of(IGNORE, error.to_string()))?;
    let text = text::decode(&bytes).map_err(|error| Fault::at(IGNORE, error.line, error.to_string()))?;
    let mut builder = GitignoreBuilder::new(".");
    for (index, line) in text.lines().enumerate().filter(|(_, line)| is_wanted(line)) {
        builder.add_line(None, line).map_err(|error| Fault::at(IGNORE, index + 1, error.to_string()))?;
    }
    builder.build().map_err(|error| Fault::of(IGNORE, error.to_string()))
}
