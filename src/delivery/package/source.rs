//! A source folder: walks it, lints it and packs its layers. IO: files.

use std::fs::{self, DirEntry, File};
use std::io::{self, BufWriter, Read};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use bko_core::fault::Fault;
use bko_delivery_core::manifest::{self, Files, ROOT, Report};
use bko_delivery_core::package::layer::{self, Entry, Kind, Packed};
use bko_delivery_core::package::{Stamp, source};
use ignore::gitignore::{Gitignore, GitignoreBuilder};

use super::layout;

/// The file that lists what to leave out, in the syntax of `.gitignore`.
pub const IGNORE: &str = ".dkignore";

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
}

impl Source {
    /// Reads a folder. Whatever goes wrong is a fault in the report.
    pub fn read(root: &Path) -> Self {
        let mut source = Self { root: root.to_owned(), ..Self::default() };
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
            None => source.lint(),
        }
        source.report.faults.sort();
        source.report.warnings.sort();
        source
    }

    fn fault(&mut self, path: &str, message: &str) {
        self.report.faults.push(Fault::of(path, message));
    }

    fn ignored(&mut self) -> Gitignore {
        let (mut builder, path) = (GitignoreBuilder::new("."), self.root.join(IGNORE));
        let error = path.symlink_metadata().is_ok_and(|file| file.is_file()).then(|| builder.add(&path)).flatten();
        error.map_or_else(|| builder.build(), Err).unwrap_or_else(|error| {
            self.fault(IGNORE, &error.to_string());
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
                let message = format!("left out, because it may hold secrets; list it in {IGNORE}");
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
        anyhow::ensure!(!metadata.is_symlink(), "a package cannot hold a symbolic link");
        anyhow::ensure!(metadata.is_file(), "a package holds only files and folders");
        let executable = metadata.permissions().mode() & 0o100 != 0;
        let entry = Entry { path: path.to_owned(), size: metadata.len(), executable };
        if source::is_store(path) {
            self.stores.push(entry);
            return Ok(());
        }
        let head = layout::head(&found.path(), source::HEAD)?;
        anyhow::ensure!(!source::looks_secret(path, &head), "the file looks like a key or credentials");
        if source::is_manifest(path) { &mut self.manifests } else { &mut self.content }.push(entry);
        Ok(())
    }

    fn lint(&mut self) {
        for entry in self.manifests.iter().chain(&self.stores) {
            match layout::head(&self.root.join(&entry.path), entry.size + 1) {
                Ok(bytes) => drop(self.linted.insert(entry.path.clone(), bytes)),
                Err(error) => self.report.faults.push(Fault::of(&entry.path, error.to_string())),
            }
        }
        let Report { faults, warnings, notes, linted } = manifest::lint(&self.linted, &is_zone);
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

    /// The paths of the files that enter a layer.
    pub fn packed(&self) -> impl Iterator<Item = &str> {
        self.manifests.iter().chain(&self.content).map(|entry| entry.path.as_str())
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

/// Kubernetes minds the case. On a host without a time zone database, the cluster judges alone.
fn is_zone(name: &str) -> bool {
    let zones = jiff::tz::db();
    zones.is_definitively_empty() || zones.get(name).is_ok_and(|zone| zone.iana_name() == Some(name))
}
