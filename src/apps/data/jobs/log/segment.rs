//! The bytes of pieces: compressed and encrypted for the place, and joined into a segment again.

use std::io::{Read as _, Write as _};
use std::path::PathBuf;

use anyhow::{Context as _, ensure};
use bko_apps_data_core::dump::log::{Piece, SEGMENT, segment_position};
use bko_backup::{Identity, Recipient};

use crate::job::Job;

/// The most bytes of a piece in the place.
pub(super) const LONGEST_PIECE: usize = 2 * SEGMENT as usize;
/// Of zstd. The database may share its processors with us.
const LEVEL: i32 = 1;

pub(super) fn seal(recipients: &[Recipient], bytes: &[u8]) -> anyhow::Result<Vec<u8>> {
    let mut cipher = bko_backup::encrypt(recipients, Vec::new())?;
    zstd::stream::copy_encode(bytes, &mut cipher, LEVEL)?;
    Ok(cipher.finish()?)
}

pub(super) fn open(key: &Identity, sealed: &[u8], piece: &Piece) -> anyhow::Result<Vec<u8>> {
    let (plain, mut bytes) = (bko_backup::decrypt(std::slice::from_ref(key), sealed)?, Vec::new());
    zstd::stream::read::Decoder::new(plain)?.take(piece.bytes() + 1).read_to_end(&mut bytes)?;
    ensure!(bytes.len() as u64 == piece.bytes(), "its size differs from the {} bytes in its name", piece.bytes());
    Ok(bytes)
}

/// It has a folder for each segment, with the pieces that were downloaded.
pub(super) fn downloads(job: &Job<'_>) -> PathBuf {
    job.work.join("log")
}

/// The segment of this name, with zeros after its last piece.
pub(super) fn join(job: &Job<'_>, name: &str) -> anyhow::Result<Vec<u8>> {
    let start = segment_position(name).context("invalid segment name")?;
    let (timeline, key) = (u32::from_str_radix(&name[..8], 16)?, job.identity()?);
    let mut segment = vec![0; SEGMENT as usize];
    for entry in std::fs::read_dir(downloads(job).join(name))
        .with_context(|| format!("the write-ahead log is missing {name}"))?
    {
        let entry = entry?;
        let file = entry.file_name().to_string_lossy().into_owned();
        let piece = Piece::parse(&file, timeline)
            .filter(|_| file.starts_with(name))
            .context("a file is not a piece of the write-ahead log")?;
        let bytes = open(&key, &std::fs::read(entry.path())?, &piece);
        let bytes = bytes.with_context(|| format!("the piece {file} of the log cannot be used"))?;
        segment[(piece.from - start) as usize..][..bytes.len()].copy_from_slice(&bytes);
    }
    Ok(segment)
}

/// The step that a scratch server runs as its `restore_command`, so that the log is on the disk only compressed.
pub(crate) fn print(job: &Job<'_>, name: &str) -> anyhow::Result<()> {
    let (segment, mut output) = (join(job, name)?, std::io::stdout().lock());
    output.write_all(&segment).and_then(|()| output.flush()).context("cannot write to the Job's disk")
}
