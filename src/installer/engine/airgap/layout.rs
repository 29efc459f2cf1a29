//! Random access to the files of a tar archive that holds an OCI layout. IO: reads that archive.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Seek as _};
use std::os::unix::fs::FileExt as _;

use anyhow::{Context as _, anyhow, ensure};
use bko_base::printable;
use bko_registry::Digest;

pub(super) const INDEX: &str = "index.json";
/// Holds the digest of `index.json`, which no other digest covers.
pub(super) const INDEX_DIGEST: &str = "index.json.digest";
pub(super) const MARKER: &str = "oci-layout";
pub(super) const MARKER_CONTENT: &[u8] = br#"{"imageLayoutVersion":"1.0.0"}"#;
pub(super) const BLOBS: &str = "blobs/sha256/";

/// The size of a tar header. Two blocks of zeros end an archive.
pub(super) const BLOCK: u64 = 512;

const MAX_FILES: usize = 100_000;
const MAX_DOCUMENT_SIZE: u64 = 4 << 20;

/// Where a file's content is in the archive.
#[derive(Clone, Copy, Debug)]
pub(super) struct Extent {
    pub(super) offset: u64,
    pub(super) size: u64,
}

/// An open archive, and the extents of its regular files by their paths.
#[derive(Debug)]
pub(super) struct Layout {
    file: File,
    pub(super) files: BTreeMap<String, Extent>,
    pub(super) size: u64,
}

impl Layout {
    /// Reads the headers only.
    pub(super) fn read(mut file: File) -> anyhow::Result<Self> {
        file.rewind()?;
        let size = file.metadata()?.len();
        let (mut files, mut end) = (BTreeMap::new(), 0);
        let mut archive = tar::Archive::new(&file);
        // Raw entries keep the library from reading an extended header of any size into memory.
        for entry in archive.entries_with_seek()?.raw(true) {
            // The library's message may quote the content of a file that is not an archive.
            let entry = entry.map_err(|_| anyhow!("there is no valid tar header at byte {end}"))?;
            let extent = Extent { offset: entry.raw_file_position(), size: entry.size() };
            let path = printable::line(String::from_utf8_lossy(&entry.path_bytes()).trim_start_matches("./"), 300);
            ensure!(extent.size <= size.saturating_sub(extent.offset), "it is truncated within \"{path}\"");
            end = extent.offset + extent.size.next_multiple_of(BLOCK);
            if entry.header().entry_type().is_file() {
                ensure!(files.len() < MAX_FILES, "it has more than {MAX_FILES} files");
                ensure!(files.insert(path.clone(), extent).is_none(), "it has \"{path}\" twice");
            }
        }
        ensure!(end + 2 * BLOCK <= size, "it is truncated after {size} bytes");
        Ok(Self { file, files, size })
    }

    pub(super) fn extent(&self, path: &str) -> anyhow::Result<Extent> {
        self.files.get(path).copied().with_context(|| format!("\"{path}\" is missing"))
    }

    pub(super) fn section(&self, extent: Extent) -> Section<'_> {
        Section { file: &self.file, rest: extent }
    }

    /// The content of a small file, such as a manifest.
    pub(super) fn document(&self, path: &str) -> anyhow::Result<Vec<u8>> {
        let extent = self.extent(path)?;
        ensure!(extent.size <= MAX_DOCUMENT_SIZE, "\"{path}\" is larger than 4 MiB");
        let mut content = Vec::new();
        self.section(extent).read_to_end(&mut content)?;
        Ok(content)
    }
}

pub(super) fn blob_path(digest: &Digest) -> String {
    format!("{BLOBS}{}", digest.hex())
}

/// Reads a part of a file without moving the file's cursor, so that threads can share the file.
pub(super) struct Section<'a> {
    pub(super) file: &'a File,
    pub(super) rest: Extent,
}

impl Read for Section<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let wanted = usize::try_from(self.rest.size).unwrap_or(usize::MAX).min(buffer.len());
        let count = self.file.read_at(&mut buffer[..wanted], self.rest.offset)?;
        self.rest.offset += count as u64;
        self.rest.size -= count as u64;
        Ok(count)
    }
}
