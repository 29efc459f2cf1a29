//! Writes an archive as a stream.

use std::collections::BTreeSet;
use std::io::Write as _;

use anyhow::{Context as _, ensure};
use jiff::Timestamp;
use serde::Serialize;
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncReadExt as _};

use super::{Entry, FORMAT, FORMAT_FILE, INDEX_FILE, Index, LONGEST_INDEX, MOST_ENTRIES, check_path, part_path};
use crate::digest::{Digest, Hasher};
use crate::download::CHUNK;
use crate::keys::Recipient;
use crate::place::Place;
use crate::record::Record;
use crate::spill::Spill;
use crate::upload::Upload;

/// How much of a stream of unknown size is held at a time.
const PART: usize = 8 << 20;
const BLOCK: u64 = 512;

/// An archive that counts once [`finish`](Self::finish) succeeds. After an error call [`abort`](Self::abort).
pub struct ArchiveWriter {
    upload: Upload,
    zstd: zstd::Encoder<'static, Spill>,
    compressed: Spill,
    created: Timestamp,
    entries: Vec<Entry>,
    /// Of every entry that was begun, so one more than `entries` after a failure.
    paths: BTreeSet<String>,
}

impl ArchiveWriter {
    /// Begins the archive `name`, which [`name_at`](crate::name_at) and [`SUFFIX`](crate::SUFFIX) make.
    pub async fn begin(place: &Place, name: &str, recipients: &[Recipient], now: Timestamp) -> anyhow::Result<Self> {
        let compressed = Spill::default();
        let zstd = zstd::Encoder::new(compressed.clone(), 3)?;
        let upload = Upload::begin(place, name, recipients, now).await?;
        let mut writer = Self { upload, zstd, compressed, created: now, entries: Vec::new(), paths: BTreeSet::new() };
        writer.file(FORMAT_FILE, format!("{FORMAT}\n").as_bytes()).await?;
        Ok(writer)
    }

    /// As [`Upload::reserve`].
    pub fn reserve(&mut self, bytes: u64) -> anyhow::Result<()> {
        self.upload.reserve(bytes)
    }

    /// Adds bytes that hold `count` things.
    pub async fn add(&mut self, path: &str, count: u64, bytes: &[u8]) -> anyhow::Result<Digest> {
        self.add_sized(path, count, bytes.len() as u64, bytes).await
    }

    /// Adds a value as JSON.
    pub async fn add_json(&mut self, path: &str, count: u64, value: &impl Serialize) -> anyhow::Result<Digest> {
        self.add(path, count, &serde_json::to_vec_pretty(value)?).await
    }

    /// Adds a stream that must have exactly `size` bytes.
    pub async fn add_sized(
        &mut self,
        path: &str,
        count: u64,
        size: u64,
        mut input: impl AsyncRead + Unpin,
    ) -> anyhow::Result<Digest> {
        self.claim(path)?;
        self.header(path, size)?;
        let (mut buffer, mut hasher, mut seen) = (Vec::new(), Hasher::default(), 0);
        while fill(&mut buffer, &mut input, CHUNK, path).await? > 0 {
            seen += buffer.len() as u64;
            ensure!(seen <= size, "{path:?} has more than the {size} bytes that were expected");
            hasher.update(&buffer);
            self.write(&buffer).await?;
        }
        ensure!(seen == size, "{path:?} ended after {seen} of {size} bytes");
        self.pad(size).await?;
        Ok(self.enter(path, count, &hasher))
    }

    /// Adds a stream of unknown size. The caller must know that its end is not its writer's death.
    pub async fn add_stream(
        &mut self,
        path: &str,
        count: u64,
        mut input: impl AsyncRead + Unpin,
    ) -> anyhow::Result<Digest> {
        self.claim(path)?;
        let (mut buffer, mut hasher) = (Vec::new(), Hasher::default());
        for number in 0.. {
            let is_last = fill(&mut buffer, &mut input, PART, path).await? < PART;
            hasher.update(&buffer);
            let name = if is_last && number == 0 { path.to_owned() } else { part_path(path, number) };
            self.file(&name, &buffer).await?;
            if is_last {
                break;
            }
        }
        Ok(self.enter(path, count, &hasher))
    }

    /// The entries so far.
    pub fn entries(&self) -> &[Entry] {
        &self.entries
    }

    /// Ends the archive and reads it back. `about` goes into the index, and `public` into the record, in the clear.
    pub async fn finish(mut self, about: Value, public: Value) -> anyhow::Result<Record> {
        match self.end(about).await {
            Ok(()) => self.upload.finish(public).await,
            Err(error) => {
                self.abort().await;
                Err(error)
            }
        }
    }

    /// Takes back what was written, as far as the place can be reached.
    pub async fn abort(self) {
        self.upload.abort().await;
    }

    async fn end(&mut self, about: Value) -> anyhow::Result<()> {
        ensure!(self.paths.len() == self.entries.len(), "an entry failed, so the archive is incomplete");
        let (version, entries) = (bko_base::VERSION.to_owned(), std::mem::take(&mut self.entries));
        let index =
            serde_json::to_vec_pretty(&Index { format: FORMAT, version, created: self.created, about, entries })?;
        ensure!(index.len() as u64 <= LONGEST_INDEX, "the archive's index is longer than 128 MiB");
        self.file(INDEX_FILE, &index).await?;
        self.write(&[0; 2 * BLOCK as usize]).await?;
        self.zstd.do_finish()?;
        self.upload.write(&self.compressed.take()).await
    }

    fn claim(&mut self, path: &str) -> anyhow::Result<()> {
        check_path(path)?;
        ensure!(self.paths.len() < MOST_ENTRIES, "an archive can contain at most {MOST_ENTRIES} entries");
        ensure!(self.paths.insert(path.to_owned()), "the archive already contains {path:?}");
        Ok(())
    }

    fn enter(&mut self, path: &str, count: u64, hasher: &Hasher) -> Digest {
        self.entries.push(Entry { path: path.to_owned(), count, digest: hasher.digest() });
        hasher.digest()
    }

    async fn file(&mut self, path: &str, bytes: &[u8]) -> anyhow::Result<()> {
        self.header(path, bytes.len() as u64)?;
        self.write(bytes).await?;
        self.pad(bytes.len() as u64).await
    }

    fn header(&mut self, path: &str, size: u64) -> anyhow::Result<()> {
        let mut header = tar::Header::new_gnu();
        header.set_entry_type(tar::EntryType::Regular);
        header.set_size(size);
        header.set_mode(0o600);
        header.set_uid(0);
        header.set_gid(0);
        header.set_mtime(self.created.as_second().try_into().unwrap_or_default());
        // Given no bytes, the builder writes only the header, and before it the extension for a long path.
        let mut builder = tar::Builder::new(Vec::new());
        builder.append_data(&mut header, path, std::io::empty())?;
        Ok(self.zstd.write_all(builder.get_ref())?)
    }

    async fn pad(&mut self, size: u64) -> anyhow::Result<()> {
        self.write(&[0; BLOCK as usize][..(size.next_multiple_of(BLOCK) - size) as usize]).await
    }

    async fn write(&mut self, bytes: &[u8]) -> anyhow::Result<()> {
        for chunk in bytes.chunks(CHUNK) {
            self.zstd.write_all(chunk)?;
            self.upload.write(&self.compressed.take()).await?;
        }
        Ok(())
    }
}

/// Replaces `buffer` with the next `most` bytes, or with the last ones.
async fn fill(buffer: &mut Vec<u8>, input: impl AsyncRead + Unpin, most: usize, path: &str) -> anyhow::Result<usize> {
    buffer.clear();
    input.take(most as u64).read_to_end(buffer).await.with_context(|| format!("cannot read {path:?} for the archive"))
}
