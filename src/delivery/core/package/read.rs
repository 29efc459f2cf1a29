//! Reads the layers of a package and holds them against its config. The caller verifies the blobs' digests.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;

use bko_base::dns;
use bko_base::fault::Fault;

use super::layer::{self, Entry, Kind, Visit};
use super::{Config, Error, File, Image, Package, source};
use crate::manifest::{Contents, Files, ROOT};

impl Package {
    /// Reads a package's metadata. `searched` is the layer that [`searched`](super::Envelope::searched) names.
    ///
    /// # Errors
    /// The package is malformed or too large.
    pub fn read(digest: &str, config: Config, mut manifests: &[u8], searched: Option<&[u8]>) -> Result<Self, Error> {
        let mut unpacker = Unpacker::new(config);
        unpacker.layer(&layer::MANIFESTS, &mut manifests, &mut |_, _| Ok(()))?;
        if let Some(mut content) = searched {
            unpacker.layer(&layer::SEARCHED, &mut content, &mut |_, _| Ok(()))?;
        }
        unpacker.finish(digest)
    }
}

/// Reads the layers of one package, one after the other.
#[derive(Debug, Default)]
pub struct Unpacker {
    config: Config,
    paths: BTreeSet<String>,
    files: Vec<File>,
    manifests: Files,
    manifest_bytes: u64,
}

impl Unpacker {
    /// Begins with a package's config.
    pub fn new(config: Config) -> Self {
        Self { config, ..Self::default() }
    }

    /// Reads a layer. `visit` gets only relative paths that stay inside the package, each once.
    ///
    /// # Errors
    /// The layer is refused. The caller must discard what `visit` got.
    pub fn layer(&mut self, kind: &Kind, packed: &mut dyn Read, visit: &mut Visit<'_>) -> Result<(), Error> {
        let files = layer::read(kind, packed, &mut |entry, content| {
            self.claim(&entry.path)?;
            if source::is_manifest(&entry.path) {
                visit(entry, &mut self.keep(kind, entry, content)?)
            } else {
                visit(entry, content)
            }
        })?;
        self.compare(kind, &files)?;
        self.files.extend(files);
        Ok(())
    }

    fn claim(&mut self, path: &str) -> Result<(), Error> {
        let folder = format!("{path}/");
        let is_folder = self.paths.range(folder.clone()..).next().is_some_and(|next| next.starts_with(&folder));
        if is_folder || path.match_indices('/').any(|(end, _)| self.paths.contains(&path[..end])) {
            return Err(Error::entry(path, "one name is both a file and a folder"));
        }
        if self.paths.insert(path.to_owned()) { Ok(()) } else { Err(Error::entry(path, "it is a duplicate")) }
    }

    fn keep(&mut self, kind: &Kind, entry: &Entry, content: &mut dyn Read) -> Result<&[u8], Error> {
        self.manifest_bytes += entry.size;
        layer::MANIFESTS.admit(self.manifests.len() + 1, self.manifest_bytes)?;
        let bytes = self.manifests.entry(entry.path.clone()).or_default();
        content.read_to_end(bytes).map_err(|error| Error::malformed(kind.name, &error))?;
        Ok(bytes)
    }

    /// Makes sure that what is listed, what is unpacked and what the controller reads are the same.
    fn compare(&self, kind: &Kind, found: &[File]) -> Result<(), Error> {
        if self.config.files.is_empty() {
            return Ok(());
        }
        let is_first = kind.media_type == layer::MANIFESTS.media_type;
        let mut found: BTreeMap<_, _> = found.iter().map(|file| (&file.path, file)).collect();
        let mut listed = self.config.files.iter().filter(|file| source::is_manifest(&file.path) == is_first);
        let differing = listed.find(|file| found.remove(&file.path) != Some(*file));
        match differing.or_else(|| found.into_values().next()) {
            Some(file) => Err(Error::entry(&file.path, "its entries in the config and the layer do not match")),
            None => Ok(()),
        }
    }

    /// Parses the manifests that the layers held.
    ///
    /// # Errors
    /// A manifest is missing or malformed.
    pub fn finish(self, digest: &str) -> Result<Package, Error> {
        let Self { config, mut manifests, files, .. } = self;
        let Contents { mut transform, datasets, connectors, mut migrations } =
            Contents::read(&manifests).map_err(Error::Manifest)?;
        // These become parts of repositories and of paths.
        let metadata = &mut transform.metadata;
        if !metadata.namespace.iter().chain([&metadata.name]).all(|name| dns::is_name(name)) {
            return Err(Error::Manifest(Fault::of(ROOT, "metadata: name and namespace must be DNS names")));
        }
        if let Some(version) = config.manifest["metadata"]["version"].as_str() {
            metadata.version = Some(version.to_owned());
        }
        let engines: BTreeMap<_, _> =
            config.migrations.into_iter().filter_map(|it| Some((it.path, it.engine?))).collect();
        for migration in &mut migrations {
            migration.engine = engines.get(&migration.path).cloned();
        }
        let below = |(path, bytes): (String, _)| Some((path.strip_prefix("semantic/")?.to_owned(), bytes));
        Ok(Package {
            digest: digest.to_owned(),
            image: config.image.or_else(|| Image::parse(config.manifest["spec"]["image"].as_str()?)),
            sql: migrations.iter().filter_map(|migration| manifests.remove_entry(&migration.path)).collect(),
            semantic: manifests.into_iter().filter_map(below).collect(),
            files: if config.files.is_empty() { files } else { config.files },
            build_info: config.build_info,
            transform,
            datasets,
            connectors,
            migrations,
        })
    }
}
