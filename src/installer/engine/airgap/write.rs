//! Writes a bundle as `FILE.partial`, and renames it when it is complete. IO: that file, and registries.
//!
//! The draft fixes each blob's offset, so downloads run side by side and need no second copy. While a blob is
//! incomplete, the block of its tar header says how much of it is there. A later run hashes those bytes and continues,
//! and downloads a blob again if its digest turns out wrong. So nothing depends on what a crash has left.

use std::fs::{File, TryLockError};
use std::io::{self, BufReader, Seek as _, SeekFrom};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context as _;
use bko_base::error::{Failure, failed, refused};
use bko_base::quantity;
use bko_registry::{Client, Descriptor, Digest, Error, Repository};
use futures::{StreamExt as _, stream};
use tar::EntryType;

use super::draft::{Draft, Source};
use super::layout::{BLOBS, BLOCK, Extent, INDEX, INDEX_DIGEST, MARKER, MARKER_CONTENT, Section, blob_path};
use super::{Progress, registry_failure};
use crate::image::{header, padding};

const CONCURRENT_DOWNLOADS: usize = 4;

/// The place of one blob in the file.
struct Slot {
    digest: Digest,
    content: Extent,
}

/// Writes the bundle, and returns the digest of its index and its size.
pub(crate) async fn write(draft: &Draft, path: &Path, progress: Progress<'_>) -> Result<(Digest, u64), Failure> {
    let index = draft.contents.to_index();
    let head = head(&index);
    let (slots, size) = slots(draft, head.len() as u64).context("the images' manifests state impossible sizes")?;
    let mut partial = path.as_os_str().to_owned();
    partial.push(".partial");
    let partial = PathBuf::from(partial);
    let cannot_write = || format!("cannot write \"{}\"", partial.display());

    let file = Arc::new(open(&partial, size)?);
    file.set_len(size).and_then(|()| file.write_all_at(&head, 0)).with_context(cannot_write)?;
    let mut downloads = Vec::new();
    for (slot, source) in slots.into_iter().zip(draft.blobs.values()) {
        match source {
            Source::Registry(repository, _) => downloads.push((slot, repository.clone())),
            local => slot.copy(&file, draft, local).with_context(cannot_write)?,
        }
    }
    download_all(&draft.client, &file, downloads, progress).await?;
    file.write_all_at(&[0; 2 * BLOCK as usize], size - 2 * BLOCK).with_context(cannot_write)?;
    file.sync_all().with_context(cannot_write)?;
    std::fs::rename(&partial, path).with_context(|| format!("cannot write \"{}\"", path.display()))?;
    Ok((Digest::of(&index), size))
}

/// Whether writing a bundle to this path loses nothing but an earlier bundle, which begins with the layout's marker.
pub(crate) fn may_replace(path: &Path) -> bool {
    let mut start = [0; MARKER.len()];
    match File::open(path).and_then(|file| file.read_at(&mut start, 0)) {
        Ok(length) => length == 0 || start == MARKER.as_bytes(),
        Err(error) => error.kind() == std::io::ErrorKind::NotFound,
    }
}

/// Everything before the first blob.
fn head(index: &[u8]) -> Vec<u8> {
    let (mut head, digest) = (Vec::new(), Digest::of(index));
    for (path, content) in [(MARKER, MARKER_CONTENT), (INDEX, index), (INDEX_DIGEST, digest.as_str().as_bytes())] {
        let size = content.len() as u64;
        head.extend_from_slice(header(path, EntryType::Regular, 0o644, size).as_bytes());
        head.extend_from_slice(content);
        head.resize(head.len() + padding(size), 0);
    }
    for folder in ["blobs/", BLOBS] {
        head.extend_from_slice(header(folder, EntryType::Directory, 0o755, 0).as_bytes());
    }
    head
}

/// A slot for each blob, in the order of their digests, and the size of the whole file.
fn slots(draft: &Draft, mut end: u64) -> Option<(Vec<Slot>, u64)> {
    let mut slots = Vec::new();
    for (digest, source) in &draft.blobs {
        let content = Extent { offset: end.checked_add(BLOCK)?, size: source.size() };
        end = content.offset.checked_add(content.size.checked_next_multiple_of(BLOCK)?)?;
        slots.push(Slot { digest: digest.clone(), content });
    }
    Some((slots, end.checked_add(2 * BLOCK)?))
}

/// Opens and locks the partial file, if the disk has space for the rest of it.
fn open(partial: &Path, size: u64) -> Result<File, Failure> {
    let shown = partial.display();
    let file = File::options().read(true).write(true).create(true).truncate(false).open(partial);
    let file = file.with_context(|| format!("cannot write \"{shown}\""))?;
    // A file system without locks is no reason to fail.
    if matches!(file.try_lock(), Err(TryLockError::WouldBlock)) {
        return Err(refused(format!("another process is writing \"{shown}\"")).hint("wait until it has finished"));
    }
    let (metadata, disk) = (file.metadata()?, rustix::fs::fstatvfs(&file).map_err(io::Error::from)?);
    let (needed, free) = (size.saturating_sub(metadata.blocks() * 512), disk.f_bavail.saturating_mul(disk.f_frsize));
    // Some network file systems report no size at all.
    if needed <= free || disk.f_blocks == 0 {
        return Ok(file);
    }
    if metadata.len() == 0 {
        std::fs::remove_file(partial)?;
    }
    let (needed, free) = (quantity::size(needed), quantity::size(free));
    Err(failed(format!("\"{shown}\" needs {needed} more disk space, but only {free} is free"))
        .hint("free up disk space, choose another file, or leave images out with --skip-image"))
}

async fn download_all(
    client: &Client,
    file: &Arc<File>,
    mut downloads: Vec<(Slot, Repository)>,
    progress: Progress<'_>,
) -> Result<(), Failure> {
    // With the largest first, no download runs alone for long at the end.
    downloads.sort_by_key(|(slot, _)| std::cmp::Reverse(slot.content.size));
    let tasks = downloads.into_iter().map(|(slot, repository)| {
        let (client, file, have) = (client.clone(), Arc::clone(file), slot.written(file));
        if slot.content.size - have >= 1 << 20 {
            progress(&repository.to_string(), &format!("downloading {}", quantity::size(slot.content.size - have)));
        }
        // A task of its own lets each download hash on another core.
        tokio::spawn(async move {
            let mut result = slot.download(&client, &repository, &file, have).await;
            if have > 0 && matches!(result, Err(Error::Mismatch { .. })) {
                result = slot.download(&client, &repository, &file, 0).await;
            }
            let message = format!("cannot download a layer of \"{repository}\"");
            result.map_err(|error| registry_failure(message, repository.host(), error))
        })
    });
    let mut finished = stream::iter(tasks).buffer_unordered(CONCURRENT_DOWNLOADS);
    while let Some(result) = finished.next().await {
        result??;
    }
    Ok(())
}

impl Slot {
    fn header(&self) -> tar::Header {
        header(&blob_path(&self.digest), EntryType::Regular, 0o644, self.content.size)
    }

    /// How many bytes of the blob an earlier run has written.
    fn written(&self, file: &File) -> u64 {
        let mut block = [0; BLOCK as usize];
        if file.read_exact_at(&mut block, self.content.offset - BLOCK).is_err() {
            return 0;
        }
        if block == *self.header().as_bytes() {
            return self.content.size;
        }
        let count = block.strip_prefix(self.digest.as_str().as_bytes()).and_then(|rest| rest.first_chunk::<8>());
        count.map_or(0, |count| u64::from_le_bytes(*count)).min(self.content.size)
    }

    /// Writes a chunk that ends at byte `have` of the blob, and notes that count.
    fn append(&self, file: &File, chunk: &[u8], have: u64) -> io::Result<()> {
        file.write_all_at(chunk, self.content.offset + have - chunk.len() as u64)?;
        let note = [self.digest.as_str().as_bytes(), have.to_le_bytes().as_slice()].concat();
        file.write_all_at(&note, self.content.offset - BLOCK)
    }

    fn finish(&self, file: &File) -> io::Result<()> {
        let Extent { offset, size } = self.content;
        file.write_all_at(&vec![0; padding(size)], offset + size)?;
        file.write_all_at(self.header().as_bytes(), offset - BLOCK)
    }

    async fn download(&self, client: &Client, from: &Repository, file: &File, have: u64) -> Result<(), Error> {
        let blob = Descriptor::new("application/octet-stream", self.digest.clone(), self.content.size);
        let beginning = Section { file, rest: Extent { size: have, ..self.content } };
        client.continue_blob(from, &blob, beginning, |chunk, have| self.append(file, chunk, have)).await?;
        self.finish(file).map_err(|source| Error::File { digest: self.digest.clone(), source })
    }

    /// Writes a blob that needs no download.
    fn copy(&self, mut file: &File, draft: &Draft, source: &Source) -> io::Result<()> {
        match (source, &draft.own) {
            (Source::Memory(bytes), _) => file.write_all_at(bytes, self.content.offset)?,
            (Source::Own(extent), Some(own)) => {
                file.seek(SeekFrom::Start(self.content.offset))?;
                io::copy(&mut BufReader::with_capacity(256 << 10, own.section(*extent)), &mut file)?;
            }
            _ => return Err(io::Error::other(format!("blob {} has no source", self.digest))),
        }
        self.finish(file)
    }
}
