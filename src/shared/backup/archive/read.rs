//! Reads an archive, and checks all of it before it hands out a byte. IO: a temporary file.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Seek as _, SeekFrom, Write};
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};

use age::stream::StreamReader;
use anyhow::{Context as _, bail, ensure};
use bko_base::error::{Problem, hinted};
use bko_base::tar_headers::Allowance;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncRead, ReadBuf};

use super::{
    Entry, FORMAT, FORMAT_FILE, INDEX_FILE, Index, LONGEST_INDEX, MOST_ENTRIES, MOST_VALUES, PARTS, check_path,
    part_path,
};
use crate::digest::Hasher;
use crate::download::CHUNK;
use crate::keys::{Identity, Scratch, decrypt};
use crate::place::Place;
use crate::values;

/// The longest entry that is read into memory.
const LONGEST_IN_MEMORY: u64 = 512 << 20;
/// Bytes of tar headers before one file. Ours have at most 3 KiB.
const LONGEST_HEADERS: u64 = 64 << 10;
/// An entry of the index counts as 12.
const MOST_INDEX_VALUES: u64 = 15 * MOST_ENTRIES as u64;

fn cannot_unpack() -> Problem {
    hinted(
        "cannot unpack into the temporary folder",
        "set TMPDIR to a folder with enough free space for the whole archive",
    )
}

/// An archive that was found whole. Its entries lie in an encrypted file without a name, which even a kill removes.
pub struct Archive {
    index: Index,
    file: Arc<Mutex<StreamReader<File>>>,
    /// Where each entry lies in the file.
    spans: BTreeMap<String, (u64, u64)>,
    most_values: u64,
    /// How many values each entry has that was read as JSON.
    values: Mutex<BTreeMap<String, u64>>,
}

impl Archive {
    /// Fetches, decrypts and checks an archive.
    pub async fn open(place: &Place, name: &str, identities: &[Identity]) -> anyhow::Result<Self> {
        let scratch = Scratch::new(tempfile::tempfile().with_context(cannot_unpack)?).with_context(cannot_unpack)?;
        let (index, scratch) = fetch(place, name, identities, scratch).await?;
        let file = scratch.finish().with_context(cannot_unpack)?;
        let mut end = 0;
        let span = |entry: &Entry| {
            end += entry.digest.size;
            (entry.path.clone(), (end - entry.digest.size, end))
        };
        let spans = index.entries.iter().map(span).collect();
        Ok(Self { index, file: Arc::new(Mutex::new(file)), spans, most_values: MOST_VALUES, values: Mutex::default() })
    }

    /// With another limit than [`MOST_VALUES`] on all that [`json`](Self::json) reads.
    #[must_use]
    pub fn with_most_values(self, most_values: u64) -> Self {
        Self { most_values, ..self }
    }

    /// Checks an archive as [`open`](Self::open) does, and keeps only the index.
    pub async fn verify(place: &Place, name: &str, identities: &[Identity]) -> anyhow::Result<Index> {
        Ok(fetch(place, name, identities, io::sink()).await?.0)
    }

    /// What it holds.
    pub fn index(&self) -> &Index {
        &self.index
    }

    /// Whether it has this entry.
    pub fn has(&self, path: &str) -> bool {
        self.spans.contains_key(path)
    }

    /// The entries whose path begins with `prefix`, in the order in which they were added.
    pub fn below<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = &'a Entry> {
        self.index.entries.iter().filter(move |entry| entry.path.starts_with(prefix))
    }

    /// An entry as a stream.
    pub fn reader(&self, path: &str) -> anyhow::Result<EntryReader> {
        let (at, end) = *self.spans.get(path).with_context(|| format!("the archive has no {path:?}"))?;
        Ok(EntryReader { file: self.file.clone(), at, end })
    }

    /// An entry of up to 512 MiB.
    pub fn bytes(&self, path: &str) -> anyhow::Result<Vec<u8>> {
        let reader = self.reader(path)?;
        let size = reader.end - reader.at;
        ensure!(size <= LONGEST_IN_MEMORY, "{path:?} in the archive is larger than the limit of 512 MiB");
        small(reader, size).with_context(|| format!("cannot read {path:?} of the archive"))
    }

    /// An entry of JSON. An error quotes none of it, since it may be secret.
    pub fn json<T: DeserializeOwned>(&self, path: &str) -> anyhow::Result<T> {
        self.count_values(path)?;
        bko_base::json::from_slice(&self.bytes(path)?).or_else(|error| {
            bail!("{path:?} in the archive has an unknown format at line {}, column {}", error.line(), error.column())
        })
    }

    /// Its reader may hold all entries at once, so the limit is on their sum.
    fn count_values(&self, path: &str) -> anyhow::Result<()> {
        let (mut counted, most) = (self.values.lock().unwrap_or_else(PoisonError::into_inner), self.most_values);
        if !counted.contains_key(path) {
            let text = self.reader(path)?.take(LONGEST_IN_MEMORY);
            counted.insert(path.to_owned(), values::count(text, most)?);
        }
        ensure!(
            counted.values().sum::<u64>() <= most,
            hinted(
                format!("with {path:?} the archive has more than {most} JSON values"),
                "if you trust the archive and have enough memory, raise the limit with --max-json-values"
            )
        );
        Ok(())
    }
}

/// The bytes of one entry, for readers that block and for those that do not.
pub struct EntryReader {
    file: Arc<Mutex<StreamReader<File>>>,
    at: u64,
    end: u64,
}

impl Read for EntryReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = (self.end - self.at).min(buffer.len() as u64) as usize;
        if count == 0 {
            return Ok(0);
        }
        let mut file = self.file.lock().unwrap_or_else(PoisonError::into_inner);
        file.seek(SeekFrom::Start(self.at))?;
        file.read_exact(&mut buffer[..count])?;
        self.at += count as u64;
        Ok(count)
    }
}

impl AsyncRead for EntryReader {
    fn poll_read(mut self: Pin<&mut Self>, _: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let room = buffer.initialize_unfilled_to(buffer.remaining().min(CHUNK));
        Poll::Ready(Read::read(&mut *self, room).map(|count| buffer.advance(count)))
    }
}

async fn fetch<W>(place: &Place, name: &str, identities: &[Identity], mut output: W) -> anyhow::Result<(Index, W)>
where
    W: Write + Send + 'static,
{
    let (input, identities) = (place.open(name).await?.blocking(), identities.to_vec());
    let work = move || anyhow::Ok((unpack(zstd::Decoder::new(decrypt(&identities, input)?)?, &mut output)?, output));
    tokio::task::spawn_blocking(work).await?.with_context(|| format!("cannot use the archive {}", place.locate(name)))
}

/// An entry as it was found.
struct Found {
    path: String,
    parts: usize,
    hasher: Hasher,
}

/// Writes the bytes of all entries one after the other, and holds them against the index.
fn unpack(input: impl Read, output: &mut impl Write) -> anyhow::Result<Index> {
    let allowance = Allowance::new(LONGEST_HEADERS);
    let (mut tar, mut found, mut index) = (tar::Archive::new(allowance.meter(input)), Vec::new(), None);
    let mut buffer = vec![0; CHUNK];
    for (number, file) in tar.entries()?.enumerate() {
        let mut file = file?;
        let path = String::from_utf8_lossy(&file.path_bytes()).into_owned();
        let is_file = file.header().entry_type().is_file();
        allowance.renew(if is_file { file.size() } else { 0 });
        if number == 0 {
            check_format(&path, file)?;
            continue;
        }
        ensure!(is_file, "the archive contains a link or another entry that is not a regular file");
        ensure!(index.is_none(), "the archive has unexpected data after its index");
        if path == INDEX_FILE {
            index = Some(read_index(file)?);
            continue;
        }
        let hasher = &mut entry_of(&mut found, &path)?.hasher;
        while let count @ 1.. = file.read(&mut buffer)? {
            hasher.update(&buffer[..count]);
            output.write_all(&buffer[..count]).with_context(cannot_unpack)?;
        }
    }
    // Only the very end shows whether age's last chunk and the record's digest hold.
    io::copy(&mut tar.into_inner().into_inner(), &mut io::sink())?;
    let index = index.context(hinted("the archive is truncated: it has no index", "use another backup"))?;
    compare(&index, &found)?;
    Ok(index)
}

fn read_index(file: impl Read) -> anyhow::Result<Index> {
    let text = small(file, LONGEST_INDEX)?;
    let values = values::count(text.as_slice(), MOST_INDEX_VALUES)?;
    ensure!(values <= MOST_INDEX_VALUES, "the archive's index has more than {MOST_INDEX_VALUES} JSON values");
    bko_base::json::from_slice(&text).context("the archive's index is damaged")
}

fn check_format(path: &str, file: impl Read) -> anyhow::Result<()> {
    const FOREIGN: &str = "the file is not a bko-install archive";
    ensure!(path == FORMAT_FILE, FOREIGN);
    let format: u32 = String::from_utf8_lossy(&small(file, 16)?).trim().parse().context(FOREIGN)?;
    ensure!(
        format <= FORMAT,
        hinted(
            format!("the archive has the format {format}, but this release reads only up to {FORMAT}"),
            "use the release that created it, or a later one"
        )
    );
    Ok(())
}

/// The entry that a file of the tar continues or begins.
fn entry_of<'a>(found: &'a mut Vec<Found>, file: &str) -> anyhow::Result<&'a mut Found> {
    if !found.last().is_some_and(|last| last.parts > 0 && file == part_path(&last.path, last.parts)) {
        let stem = file.rsplit_once(PARTS).map(|(stem, _)| stem).filter(|stem| file == part_path(stem, 0));
        let path = stem.unwrap_or(file).to_owned();
        check_path(&path)?;
        ensure!(found.len() < MOST_ENTRIES, "the archive has more than {MOST_ENTRIES} entries");
        found.push(Found { path, parts: 0, hasher: Hasher::default() });
    }
    let last = found.last_mut().context("the archive has no entries")?;
    last.parts += usize::from(last.path != file);
    Ok(last)
}

fn compare(index: &Index, found: &[Found]) -> anyhow::Result<()> {
    let (listed, held) = (index.entries.len(), found.len());
    ensure!(
        listed == held,
        hinted(format!("the index lists {listed} entries, but the archive contains {held}"), "use another backup")
    );
    let mut paths = std::collections::BTreeSet::new();
    for (entry, Found { path, hasher, .. }) in index.entries.iter().zip(found) {
        ensure!(paths.insert(path), "the archive contains {path:?} twice");
        ensure!(
            entry.path == *path && entry.digest == hasher.digest(),
            hinted(format!("{path:?} does not match the index"), "use another backup")
        );
    }
    Ok(())
}

fn small(input: impl Read, most: u64) -> anyhow::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    input.take(most + 1).read_to_end(&mut bytes)?;
    ensure!(bytes.len() as u64 <= most, "an entry is larger than the limit of {most} bytes");
    Ok(bytes)
}
