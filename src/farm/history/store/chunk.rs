//! A piece of a log. Its steps and trigrams tell whether it is worth decompressing. Pure.

use std::collections::BTreeSet;

use bko_farm_history_core::report::Line;

use super::error::{Error, Result};

/// A chunk ends with the line that reaches this size.
pub(super) const BYTES: usize = 128 << 10;
pub(super) const LONGEST_LINE: usize = 1 << 20;
/// A line's step, time and length.
const HEAD: usize = 16;
/// A smaller chunk has no trigrams, and is always searched.
const INDEXED_BYTES: usize = 8 << 10;
/// The bytes of text for each byte of trigrams.
const TEXT_PER_BYTE: usize = 32;

pub(super) struct Chunk {
    /// The numbers of its steps.
    pub(super) steps: Vec<u8>,
    /// A Bloom filter of every three bytes of its [`plain`] lines.
    pub(super) trigrams: Vec<u8>,
    pub(super) data: Vec<u8>,
}

pub(super) fn bytes(line: &Line) -> usize {
    HEAD + line.text.len()
}

/// Lines that follow one another, in pieces for [`pack`].
pub(super) fn split(lines: &[Line]) -> impl Iterator<Item = &[Line]> {
    let mut size = 0;
    lines.split_inclusive(move |line| {
        size = if size >= BYTES { 0 } else { size } + bytes(line);
        size >= BYTES
    })
}

pub(super) fn pack(lines: &[Line]) -> Result<Chunk> {
    let mut data = Vec::new();
    for line in lines {
        data.extend_from_slice(&line.step.to_le_bytes());
        data.extend_from_slice(&line.at_ms.to_le_bytes());
        data.extend_from_slice(&u32::try_from(line.text.len()).unwrap_or(u32::MAX).to_le_bytes());
        data.extend_from_slice(line.text.as_bytes());
    }
    let size = if data.len() < INDEXED_BYTES { 0 } else { data.len().min(BYTES) / TEXT_PER_BYTE };
    let mut trigrams = vec![0; size];
    for line in lines.iter().filter(|_| size > 0) {
        bits(&plain(&line.text), size).for_each(|(byte, bit)| trigrams[byte] |= bit);
    }
    let steps = BTreeSet::from_iter(lines.iter().map(|line| line.step));
    let data = zstd::bulk::compress(&data, zstd::DEFAULT_COMPRESSION_LEVEL)?;
    Ok(Chunk { steps: steps.into_iter().flat_map(u32::to_le_bytes).collect(), trigrams, data })
}

/// The lines, of which the first has this number.
pub(super) fn unpack(data: &[u8], first: u32) -> Result<Vec<Line>> {
    let data = zstd::bulk::decompress(data, BYTES + HEAD + LONGEST_LINE)?;
    let (mut rest, mut lines) = (&data[..], Vec::new());
    for number in first..u32::MAX {
        if rest.is_empty() {
            break;
        }
        lines.push(
            line(&mut rest, number).ok_or_else(|| Error::Failed("a stored part of the log is truncated".into()))?,
        );
    }
    Ok(lines)
}

fn line(data: &mut &[u8], number: u32) -> Option<Line> {
    let (step, rest) = data.split_first_chunk()?;
    let (at_ms, rest) = rest.split_first_chunk()?;
    let (length, rest) = rest.split_first_chunk()?;
    let (text, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
    *data = rest;
    let text = String::from_utf8(text.to_vec()).ok()?;
    Some(Line { number, step: u32::from_le_bytes(*step), at_ms: i64::from_le_bytes(*at_ms), text })
}

pub(super) fn has_step(steps: &[u8], step: u32) -> bool {
    steps.as_chunks().0.contains(&step.to_le_bytes())
}

/// False only if no line has this text, which is in lower case.
pub(super) fn may_have(trigrams: &[u8], text: &str) -> bool {
    trigrams.is_empty() || bits(text, trigrams.len()).all(|(byte, bit)| trigrams[byte] & bit != 0)
}

/// Stored filters depend on this, so it is part of the file's format.
fn bits(text: &str, size: usize) -> impl Iterator<Item = (usize, u8)> {
    let hashes = text.bytes().scan(0_u32, |last, byte| {
        *last = (*last << 8 | u32::from(byte)) & 0xff_ffff;
        Some((last.wrapping_mul(0x9e37_79b1) >> 12) as usize)
    });
    hashes.skip(2).map(move |hash| (hash / 8 % size, 1 << (hash % 8)))
}

/// A line as it is searched: in lower case, and without its colours.
pub(super) fn plain(text: &str) -> String {
    let mut parts = text.split('\x1b');
    let mut plain = parts.next().unwrap_or_default().to_lowercase();
    for part in parts {
        let is_parameter = |c: char| c.is_ascii_digit() || c == ';' || c == ':';
        let after = part.strip_prefix('[').and_then(|rest| rest.trim_start_matches(is_parameter).strip_prefix('m'));
        plain += &after.unwrap_or(part).to_lowercase();
    }
    plain
}
