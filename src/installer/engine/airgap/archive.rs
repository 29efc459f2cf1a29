//! A bundle that has been verified. IO: reads its file.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufReader, Seek as _, SeekFrom};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::{Context as _, anyhow, ensure};
use bko_base::error::{Code, Failure, failed, usage};
use bko_registry::{Descriptor, Digest, Manifest};
use tokio::io::{AsyncReadExt as _, Take};

use super::index::{self, Contents, FORMAT, Image};
use super::layout::{BLOBS, Extent, INDEX, INDEX_DIGEST, Layout, MARKER, MARKER_CONTENT, blob_path};
use crate::sha256::Sha256;

const HASHING_THREADS: usize = 4;

/// How deeply indexes may be nested.
const MAX_DEPTH: usize = 8;

/// A bundle whose every blob matches its digest, and whose every image is complete.
#[derive(Debug)]
pub struct Archive {
    path: PathBuf,
    layout: Layout,
    pub(crate) contents: Contents,
    /// The digest of `index.json`, which identifies everything in the bundle.
    pub(crate) digest: Digest,
}

/// A manifest, a configuration or a layer of an image.
#[derive(Clone, Debug)]
pub struct Part {
    /// Its media type, digest and size.
    pub descriptor: Descriptor,
    /// Whether it is a manifest or an index.
    pub is_manifest: bool,
}

impl Archive {
    /// Opens a bundle, and reads all of it.
    ///
    /// # Errors
    /// The file cannot be read, is not a bundle, is damaged or has a newer format.
    pub fn open(path: &Path) -> Result<Self, Failure> {
        let shown = path.display();
        let unusable = |error: anyhow::Error| {
            Failure::from(error.context(format!("\"{shown}\" is damaged, or is not a bundle"))).hint(
                "copy the file again, and decompress it if you compressed it; `bko-install bundle create` writes a new one",
            )
        };
        let layout = Layout::read(open_file(path)?).map_err(unusable)?;
        let index = layout.document(INDEX).map_err(unusable)?;
        match index::format_of(&index) {
            Some(1..=FORMAT) => {}
            Some(newer) if newer > FORMAT => {
                let error = format!("bundle \"{shown}\" has format {newer}, but this version reads up to {FORMAT}");
                return Err(failed(error).hint("use the bko-install that created the bundle"));
            }
            _ => return Err(unusable(anyhow!("{INDEX} names no format version"))),
        }
        let contents = Contents::from_index(&index).map_err(unusable)?;
        let archive = Self { path: path.to_owned(), layout, contents, digest: Digest::of(&index) };
        archive.verify().map_err(unusable)?;
        Ok(archive)
    }

    fn verify(&self) -> anyhow::Result<()> {
        let recorded = self.layout.document(INDEX_DIGEST)?;
        ensure!(recorded == self.digest.as_str().as_bytes(), "{INDEX} does not match {INDEX_DIGEST}");
        ensure!(self.layout.document(MARKER)? == MARKER_CONTENT, "\"{MARKER}\" is not valid");
        verify_blobs(&self.layout)?;
        self.images().iter().try_for_each(|image| self.parts(image).map(drop))
    }

    /// Its images, sorted by name.
    pub fn images(&self) -> &[Image] {
        &self.contents.images
    }

    /// The parts of an image, each once. A manifest follows all that it names, so the image's root is the last.
    ///
    /// # Errors
    /// A part is missing, or a manifest cannot be read.
    pub fn parts(&self, image: &Image) -> anyhow::Result<Vec<Part>> {
        let mut walk = Walk { layout: &self.layout, seen: BTreeSet::new(), parts: Vec::new() };
        walk.manifest(&image.root, 0).with_context(|| format!("image \"{}\" is incomplete", image.name))?;
        Ok(walk.parts)
    }

    /// Opens a blob for streaming.
    ///
    /// # Errors
    /// The bundle lacks the blob, or its file cannot be opened.
    pub fn blob(&self, digest: &Digest) -> anyhow::Result<Take<tokio::fs::File>> {
        let extent = self.layout.extent(&blob_path(digest))?;
        let mut file = File::open(&self.path)?;
        file.seek(SeekFrom::Start(extent.offset))?;
        Ok(tokio::fs::File::from_std(file).take(extent.size))
    }

    pub(super) fn layout(&self) -> &Layout {
        &self.layout
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    pub(crate) fn size(&self) -> u64 {
        self.layout.size
    }
}

fn open_file(path: &Path) -> Result<File, Failure> {
    let message = format!("cannot read bundle \"{}\"", path.display());
    let unreadable = |error| Failure::new(Code::Usage, anyhow::Error::new::<io::Error>(error).context(message.clone()));
    // Opening a pipe would wait for its writer.
    if !path.metadata().map_err(unreadable)?.is_file() {
        return Err(usage(format!("{message}: it is not a regular file")).hint("save the bundle as a file first"));
    }
    File::open(path).map_err(unreadable)
}

fn verify_blobs(layout: &Layout) -> anyhow::Result<()> {
    let blobs = Vec::from_iter(layout.files.iter().filter_map(|(path, at)| Some((path.strip_prefix(BLOBS)?, *at))));
    let next = AtomicUsize::new(0);
    let work = || -> anyhow::Result<()> {
        while let Some((name, extent)) = blobs.get(next.fetch_add(1, Ordering::Relaxed)) {
            ensure!(sha256(layout, *extent)? == *name, "the content of blob sha256:{name} does not match its digest");
        }
        Ok(())
    };
    std::thread::scope(|scope| {
        let threads = Vec::from_iter((0..HASHING_THREADS).map(|_| scope.spawn(work)));
        threads.into_iter().try_for_each(|thread| thread.join().map_err(|_| anyhow!("a thread has panicked"))?)
    })
}

fn sha256(layout: &Layout, extent: Extent) -> io::Result<String> {
    let mut hash = Sha256::new();
    io::copy(&mut BufReader::with_capacity(256 << 10, layout.section(extent)), &mut hash)?;
    Ok(hex::encode(hash.finalize()))
}

/// Collects the parts below a manifest, and checks that the archive has each with the stated size.
struct Walk<'a> {
    layout: &'a Layout,
    seen: BTreeSet<Digest>,
    parts: Vec<Part>,
}

impl Walk<'_> {
    fn manifest(&mut self, descriptor: &Descriptor, depth: usize) -> anyhow::Result<()> {
        ensure!(depth <= MAX_DEPTH, "its indexes are nested more than {MAX_DEPTH} deep");
        if self.seen.contains(&descriptor.digest) {
            return Ok(());
        }
        let bytes = self.layout.document(&blob_path(&descriptor.digest))?;
        let manifest: Manifest = bko_base::json::from_slice(&bytes)?;
        for child in &manifest.manifests {
            self.manifest(child, depth + 1)?;
        }
        for blob in manifest.config.iter().chain(&manifest.layers) {
            self.add(blob, false)?;
        }
        self.add(descriptor, true)
    }

    fn add(&mut self, descriptor: &Descriptor, is_manifest: bool) -> anyhow::Result<()> {
        let Descriptor { media_type, digest, size, .. } = descriptor;
        let found = self.layout.extent(&blob_path(digest))?.size;
        ensure!(found == *size, "blob {digest} has {found} bytes instead of {size}");
        if self.seen.insert(digest.clone()) {
            self.parts.push(Part { descriptor: Descriptor::new(media_type, digest.clone(), *size), is_manifest });
        }
        Ok(())
    }
}
