//! A package in an OCI image layout. Builds, pushes and pulls all pass through one. IO: files, registries.

use std::fs::{self, File, OpenOptions, Permissions};
use std::io::{self, BufWriter, Read, Write};
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};
use bko_delivery_core::package::layer::{self, Entry};
use bko_delivery_core::package::{Blob, Config, Envelope, MAX_MANIFEST, Package, Sealed, Unpacker};
use bko_registry::{
    Bytes, Client, Descriptor, IMAGE_INDEX, IMAGE_MANIFEST, Manifest, Published, Reference, Repository,
};
use futures::future::try_join_all;
use tempfile::NamedTempFile;

use super::{Error, descriptor};

const MARKER: &str = "oci-layout";
const INDEX: &str = "index.json";
const BLOBS: &str = "blobs/sha256";

/// A package whose blobs lie in a folder and match their digests.
#[derive(Debug)]
pub struct Layout {
    /// Its OCI manifest.
    pub envelope: Envelope,
    manifest: Bytes,
    folder: PathBuf,
}

/// Whether a folder is an OCI layout.
pub(crate) fn is_layout(folder: &Path) -> bool {
    folder.join(MARKER).is_file()
}

/// Whether nothing is at a path, or an empty folder.
pub(crate) fn is_vacant(folder: &Path) -> bool {
    fs::read_dir(folder).map_or_else(|error| error.kind() == io::ErrorKind::NotFound, |mut all| all.next().is_none())
}

/// Makes a folder ready for blobs.
///
/// # Errors
/// It cannot be written.
pub fn prepare(folder: &Path) -> anyhow::Result<()> {
    fs::create_dir_all(folder.join(BLOBS)).with_context(|| format!("cannot create {folder:?}"))?;
    write(folder, &folder.join(MARKER), br#"{"imageLayoutVersion":"1.0.0"}"#)
}

/// The blobs of the package that a build in this folder replaces.
///
/// # Errors
/// The folder holds anything but one package or an interrupted build.
pub fn replaced(folder: &Path) -> anyhow::Result<Vec<PathBuf>> {
    if is_vacant(folder) || (is_layout(folder) && !folder.join(INDEX).exists()) {
        return Ok(Vec::new());
    }
    let layout = index(folder).ok().filter(|all| all.len() == 1).and_then(|all| Layout::listed(folder, &all[0]).ok());
    Ok(layout.with_context(|| format!("{folder:?} is neither empty nor the layout of one package"))?.paths())
}

impl Layout {
    /// Completes a prepared folder that has the layers. The index comes last, so an earlier package stays valid.
    ///
    /// # Errors
    /// It cannot be written.
    pub fn create(folder: &Path, Sealed { manifest, config, envelope }: Sealed, tag: &str) -> anyhow::Result<Self> {
        write(folder, &blob_path(folder, &envelope.config.digest), &config)?;
        write(folder, &blob_path(folder, &envelope.digest), &manifest)?;
        let mut listed = Descriptor::of(IMAGE_MANIFEST, &manifest);
        listed.artifact_type = envelope.artifact_type().map(str::to_owned);
        listed.annotations.insert("org.opencontainers.image.ref.name".to_owned(), tag.to_owned());
        let index =
            Manifest { media_type: Some(IMAGE_INDEX.to_owned()), manifests: vec![listed], ..Manifest::default() };
        write(folder, &folder.join(INDEX), &index.to_bytes())?;
        Ok(Self { envelope, manifest: manifest.into(), folder: folder.to_owned() })
    }

    /// Opens the only package of a layout, which may also hold signatures and images.
    ///
    /// # Errors
    /// There is not exactly one package, or a blob is missing or damaged.
    pub fn open(folder: &Path) -> anyhow::Result<Self> {
        let mut all: Vec<_> = index(folder)?.iter().map(|listed| Self::listed(folder, listed)).collect();
        all.sort_by_key(Result::is_ok);
        let layout = all.pop().with_context(|| format!("the layout {folder:?} is empty"))??;
        if all.iter().flatten().any(|other| other.envelope != layout.envelope) {
            bail!("the layout {folder:?} contains several packages, expected one");
        }
        for blob in layout.envelope.blobs() {
            ensure!(layer::verify(blob, &mut layout.file(blob)?)?, "{:?} does not match its digest", layout.path(blob));
        }
        Ok(layout)
    }

    fn listed(folder: &Path, listed: &Descriptor) -> anyhow::Result<Self> {
        let path = blob_path(folder, listed.digest.as_str());
        let manifest = head(&path, MAX_MANIFEST + 1).with_context(|| format!("cannot read {path:?}"))?;
        let envelope = Envelope::parse(&manifest)?;
        ensure!(envelope.digest == listed.digest.as_str(), "{path:?} does not match its digest");
        Ok(Self { envelope, manifest: manifest.into(), folder: folder.to_owned() })
    }

    /// Downloads the blobs of a package into a prepared folder.
    ///
    /// # Errors
    /// The registry fails, or has something else there.
    pub async fn download(client: &Client, reference: &Reference, folder: &Path) -> Result<Self, Error> {
        let manifest = client.manifest(reference).await?.bytes;
        let layout = Self { envelope: Envelope::parse(&manifest)?, manifest, folder: folder.to_owned() };
        for blob in layout.envelope.blobs() {
            client.blob_to_file(&reference.repository, &descriptor(blob)?, &layout.path(blob)).await?;
        }
        Ok(layout)
    }

    /// Uploads the package, and tags it unless another has the tag.
    ///
    /// # Errors
    /// The registry fails, or the tag is taken.
    pub async fn upload(&self, client: &Client, repository: &Repository, tag: &str) -> Result<Published, Error> {
        try_join_all(self.envelope.blobs().map(async |blob| -> Result<(), Error> {
            Ok(client.put_blob(repository, &descriptor(blob)?, bko_registry::Blob::File(self.path(blob))).await?)
        }))
        .await?;
        Ok(client.publish(repository, tag, IMAGE_MANIFEST, self.manifest.clone()).await?)
    }

    /// Reads the metadata as the controller would.
    ///
    /// # Errors
    /// The package is invalid.
    pub fn package(&self) -> anyhow::Result<Package> {
        let config = Config::parse(&self.bytes(&self.envelope.config)?)?;
        let searched = self.envelope.searched(&config)?.map(|content| self.bytes(content)).transpose()?;
        Ok(Package::read(&self.envelope.digest, config, &self.bytes(&self.envelope.manifests)?, searched.as_deref())?)
    }

    /// Unpacks both layers into an empty folder.
    ///
    /// # Errors
    /// The package is invalid, or a file cannot be written. The caller must then discard the folder.
    pub fn unpack(&self, target: &Path) -> anyhow::Result<Package> {
        let mut unpacker = Unpacker::new(Config::parse(&self.bytes(&self.envelope.config)?)?);
        for (blob, kind) in self.envelope.blobs().skip(1).zip([&layer::MANIFESTS, &layer::CONTENT]) {
            let mut written = Ok(());
            let read = unpacker.layer(kind, &mut self.file(blob)?, &mut |entry, content| {
                if written.is_ok() {
                    written =
                        extract(target, entry, content).with_context(|| format!("cannot unpack {:?}", entry.path));
                }
                Ok(())
            });
            written?;
            read?;
        }
        Ok(unpacker.finish(&self.envelope.digest)?)
    }

    /// The files of the OCI manifest and its blobs.
    pub fn paths(&self) -> Vec<PathBuf> {
        self.envelope
            .blobs()
            .map(|blob| self.path(blob))
            .chain([blob_path(&self.folder, &self.envelope.digest)])
            .collect()
    }

    fn path(&self, blob: &Blob) -> PathBuf {
        blob_path(&self.folder, &blob.digest)
    }

    fn file(&self, blob: &Blob) -> anyhow::Result<File> {
        File::open(self.path(blob)).with_context(|| format!("cannot read {:?}", self.path(blob)))
    }

    fn bytes(&self, blob: &Blob) -> anyhow::Result<Vec<u8>> {
        head(&self.path(blob), blob.size).with_context(|| format!("cannot read {:?}", self.path(blob)))
    }
}

fn index(folder: &Path) -> anyhow::Result<Vec<Descriptor>> {
    let path = folder.join(INDEX);
    let bytes = head(&path, MAX_MANIFEST).with_context(|| format!("cannot read {path:?}"))?;
    Ok(bko_base::json::from_slice::<Manifest>(&bytes).with_context(|| format!("{path:?} is malformed"))?.manifests)
}

fn extract(target: &Path, entry: &Entry, content: &mut dyn Read) -> io::Result<()> {
    let path = target.join(&entry.path);
    fs::create_dir_all(path.parent().unwrap_or(target))?;
    let mode = if entry.executable { 0o755 } else { 0o644 };
    let mut file =
        BufWriter::with_capacity(128 << 10, OpenOptions::new().write(true).create_new(true).mode(mode).open(path)?);
    io::copy(content, &mut file)?;
    file.flush()
}

pub(super) fn blob_path(folder: &Path, digest: &str) -> PathBuf {
    folder.join(BLOBS).join(digest.trim_start_matches("sha256:"))
}

/// The first bytes of a file.
pub(super) fn head(path: &Path, most: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::with_capacity(16 << 10);
    File::open(path)?.take(most).read_to_end(&mut bytes)?;
    bytes.shrink_to_fit();
    Ok(bytes)
}

pub(super) fn temporary(folder: &Path) -> anyhow::Result<NamedTempFile> {
    let file = tempfile::Builder::new().permissions(Permissions::from_mode(0o644)).tempfile_in(folder);
    file.with_context(|| format!("cannot write in {folder:?}"))
}

fn write(folder: &Path, path: &Path, bytes: &[u8]) -> anyhow::Result<()> {
    let mut file = temporary(folder)?;
    file.write_all(bytes)?;
    file.persist(path).map(drop).with_context(|| format!("cannot write {path:?}"))
}
