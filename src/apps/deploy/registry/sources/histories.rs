//! Stores the packs that several pushed Git histories have in common only once. IO: a project's folder, blocking.
//!
//! A history is one line and then its packs, and a push appends a pack to an earlier history. The newest history is the
//! plain file `SHA256`, as every release of the platform reads it. An older one becomes two files:
//!
//! | | |
//! |---|---|
//! | `SHA256.base` | a hard link to a newer history, so the file system frees the packs with their last user |
//! | `SHA256.rest` | the line `shared-packs 1 N`, the history's own line, and what follows the N shared bytes |
//!
//! The store serves the same bytes from either form, so builds, backups and restores see no difference.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, Metadata};
use std::io::{self, BufRead as _, BufReader, Cursor, Read as _, Seek as _, SeekFrom, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::Mutex;
use std::time::SystemTime;

use bko_runtime::lock;
use tokio::io::{AsyncRead, AsyncReadExt};

use super::{CHUNK, is_hash};
use crate::error::optional;

const BASE: &str = "base";
const REST: &str = "rest";
const HISTORY_MARK: &[u8] = b"git-packs ";
const REST_MARK: &str = "shared-packs 1 ";
const LONGEST_LINE: u64 = 4096;

/// Held while a source changes its form or is removed. Readers need no lock.
static CHANGING: Mutex<()> = Mutex::new(());

/// The bytes of a source, and their number.
pub(super) type Opened = (Box<dyn AsyncRead + Send + Unpin>, u64);

/// The hashes of a project's sources, in either form.
pub(crate) fn list(folder: &Path) -> io::Result<BTreeSet<String>> {
    let mut hashes = BTreeSet::new();
    for entry in optional(fs::read_dir(folder))?.into_iter().flatten() {
        let name = entry?.file_name().to_string_lossy().into_owned();
        let hash = name.strip_suffix(".rest").unwrap_or(&name);
        hashes.extend(is_hash(hash).then(|| hash.to_owned()));
    }
    Ok(hashes)
}

/// A source's share of the disk in bytes, and the time of its last use.
pub(crate) fn usage(path: &Path) -> io::Result<Option<(u64, SystemTime)>> {
    let share = |file: &Metadata| file.len() / file.nlink().max(1);
    if let Some(whole) = optional(fs::metadata(path))? {
        return Ok(Some((share(&whole), whole.modified()?)));
    }
    let Some(rest) = optional(fs::metadata(path.with_extension(REST)))? else { return Ok(None) };
    let base = optional(fs::metadata(path.with_extension(BASE)))?;
    Ok(Some((rest.len() + base.as_ref().map_or(0, share), rest.modified()?)))
}

/// Removes a source unless it was used after `last_used`. Returns whether it did.
pub(crate) fn remove(path: &Path, last_used: SystemTime) -> io::Result<bool> {
    let _changing = lock(&CHANGING);
    if usage(path)?.is_none_or(|(_, used)| used != last_used) {
        return Ok(false);
    }
    // The link goes first, because `list` would not find one that a crash has left alone.
    for file in [path.with_extension(BASE), path.with_extension(REST), path.to_owned()] {
        optional(fs::remove_file(file))?;
    }
    Ok(true)
}

/// Opens a source in either form, and records `now` as its last use.
pub(super) fn open(path: &Path, now: SystemTime) -> io::Result<Option<Opened>> {
    if let Some(whole) = optional(File::open(path))? {
        let _ = whole.set_modified(now);
        let length = whole.metadata()?.len();
        return Ok(Some((Box::new(tokio::fs::File::from_std(whole)), length)));
    }
    let Some(mut rest) = optional(File::open(path.with_extension(REST)))? else { return Ok(None) };
    let Some((base, _)) = open_history(&path.with_extension(BASE))? else { return Ok(None) };
    let _ = rest.set_modified(now);
    let shared = shared_length(&mut rest)?;
    let length = shared + remaining(&mut rest)?;
    let line = Cursor::new(read_line(&mut rest)?);
    let packs = tokio::fs::File::from_std(base).take(shared).chain(tokio::fs::File::from_std(rest));
    Ok(Some((Box::new(AsyncReadExt::chain(line, packs)), length)))
}

/// Makes the `older` sources beside `newest` use its copy of their packs. Temporary files go to `scratch`.
///
/// Every source can be read after each step, so a crash or a full disk only leaves some packs stored twice.
pub(super) fn share(newest: &Path, older: &BTreeSet<String>, scratch: &Path) -> io::Result<()> {
    let _changing = lock(&CHANGING);
    let Some((mut new, new_line)) = open_history(newest)? else { return Ok(()) };
    // Most older histories link to the same file, which is compared only once.
    let (new_inode, mut common_by_inode) = (new.metadata()?.ino(), BTreeMap::new());
    for path in older.iter().map(|hash| newest.with_file_name(hash)) {
        let (is_whole, base, rest) = (path.try_exists()?, path.with_extension(BASE), path.with_extension(REST));
        let Some((mut old, line)) = open_history(if is_whole { &path } else { &base })? else { continue };
        let (metadata, length) = (old.metadata()?, remaining(&mut old)?);
        if metadata.ino() == new_inode {
            continue;
        }
        let common = match common_by_inode.entry(metadata.ino()) {
            Entry::Occupied(known) => *known.get(),
            Entry::Vacant(unknown) => {
                new.seek(SeekFrom::Start(new_line.len() as u64))?;
                *unknown.insert(common_length(&old, &new)?)
            }
        };
        // Unrelated packs begin with the same few bytes, which are no reason to keep a whole file alive.
        let required = if is_whole { length / 2 + 1 } else { shared_length(&mut File::open(&rest)?)? };
        if common < required {
            continue;
        }
        tempfile::Builder::new().make_in(scratch, |link| fs::hard_link(newest, link))?.persist(&base)?;
        if is_whole {
            let mut file = tempfile::NamedTempFile::new_in(scratch)?;
            writeln!(file, "{REST_MARK}{common}")?;
            file.write_all(&line)?;
            old.seek(SeekFrom::Start(line.len() as u64 + common))?;
            io::copy(&mut old, &mut file)?;
            file.as_file().set_modified(old.metadata()?.modified()?)?;
            file.as_file().sync_all()?;
            file.persist(&rest)?;
            File::open(path.with_file_name(""))?.sync_all()?;
            fs::remove_file(&path)?;
        }
    }
    Ok(())
}

/// The file at its first pack, and its first line. `None` if the file is missing or is an ordinary archive.
fn open_history(path: &Path) -> io::Result<Option<(File, Vec<u8>)>> {
    let Some(mut file) = optional(File::open(path))? else { return Ok(None) };
    let line = read_line(&mut file)?;
    Ok((line.starts_with(HISTORY_MARK) && line.ends_with(b"\n")).then_some((file, line)))
}

/// Reads one line with its line break, and leaves the file's position just behind it.
fn read_line(file: &mut File) -> io::Result<Vec<u8>> {
    let (start, mut line) = (file.stream_position()?, Vec::new());
    BufReader::new(&*file).take(LONGEST_LINE).read_until(b'\n', &mut line)?;
    file.seek(SeekFrom::Start(start + line.len() as u64))?;
    Ok(line)
}

fn shared_length(rest: &mut File) -> io::Result<u64> {
    let line = read_line(rest)?;
    let length = str::from_utf8(&line).ok().and_then(|line| line.strip_prefix(REST_MARK)?.trim_end().parse().ok());
    length.ok_or_else(|| io::Error::other("a pushed history is damaged, or was stored by a newer version"))
}

fn remaining(file: &mut File) -> io::Result<u64> {
    Ok(file.metadata()?.len().saturating_sub(file.stream_position()?))
}

/// The number of equal bytes from the present positions of two files.
fn common_length(left: &File, right: &File) -> io::Result<u64> {
    let [mut left, mut right] = [left, right].map(|file| BufReader::with_capacity(CHUNK, file));
    let mut length = 0;
    loop {
        let equal = left.fill_buf()?.iter().zip(right.fill_buf()?).take_while(|(one, other)| one == other).count();
        if equal == 0 {
            return Ok(length);
        }
        left.consume(equal);
        right.consume(equal);
        length += equal as u64;
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use sha2::{Digest as _, Sha256};

    use super::*;

    fn history(packs: &[(u8, usize)]) -> Vec<u8> {
        let lengths = Vec::from_iter(packs[..packs.len() - 1].iter().map(|(_, length)| format!(" {length}")));
        let line = format!("git-packs whole{}\n", lengths.concat());
        line.bytes().chain(packs.iter().flat_map(|(byte, length)| vec![*byte; *length])).collect()
    }

    fn upload(folder: &Path, bytes: &[u8]) -> PathBuf {
        let path = folder.join(hex::encode(Sha256::digest(bytes)));
        fs::write(&path, bytes).unwrap();
        share(&path, &list(folder).unwrap(), folder).unwrap();
        path
    }

    async fn download(path: &Path) -> Vec<u8> {
        let ((mut reader, length), mut bytes) = (open(path, SystemTime::UNIX_EPOCH).unwrap().unwrap(), Vec::new());
        assert_eq!(reader.read_to_end(&mut bytes).await.unwrap() as u64, length);
        bytes
    }

    fn kilobytes_on_disk(folder: &Path) -> u64 {
        let files = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().metadata().unwrap());
        BTreeMap::from_iter(files.map(|file| (file.ino(), file.len()))).values().sum::<u64>() / 1000
    }

    #[tokio::test]
    async fn each_pack_is_stored_once_until_its_last_history_is_removed() {
        let folder = tempfile::tempdir().unwrap();
        let [first, rejected, second, third] = [(1, 300_000), (2, 1000), (3, 2000), (4, 4000)];
        let pushes = [&[first][..], &[first, rejected], &[first, second], &[first, second, third]].map(history);
        let paths = pushes.each_ref().map(|bytes| upload(folder.path(), bytes));
        assert_eq!((kilobytes_on_disk(folder.path()), list(folder.path()).unwrap().len()), (307, 4));
        assert!(fs::read(&paths[3]).unwrap() == pushes[3], "earlier releases can read the newest history");
        for (path, bytes) in paths.iter().zip(&pushes).rev() {
            assert!(!remove(path, SystemTime::UNIX_EPOCH).unwrap(), "it was used since");
            assert!(download(path).await == *bytes);
            assert!(remove(path, SystemTime::UNIX_EPOCH).unwrap());
        }
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);
    }

    #[tokio::test]
    async fn a_push_after_a_rollback_and_unrelated_sources_change_no_content() {
        let (folder, [a, b, c, d]) = (tempfile::tempdir().unwrap(), [(1, 900), (2, 10), (3, 10), (4, 10)]);
        let mut sources = [&[a][..], &[a, b], &[a, b, c], &[a, d], &[d]].map(history).to_vec();
        sources.extend([b"an archive\n1".to_vec(), b"an archive\n12".to_vec()]);
        let paths = Vec::from_iter(sources.iter().map(|bytes| upload(folder.path(), bytes)));
        for (index, (path, bytes)) in paths.iter().zip(&sources).enumerate() {
            assert_eq!((&download(path).await, path.exists()), (bytes, index >= 3), "{index}");
        }
    }

    #[tokio::test]
    async fn a_released_history_opens_before_and_after_the_next_push() {
        let stored: &[u8] = include_bytes!("../../../../../tests/released/d646bee/pushed.packs");
        let folder = tempfile::tempdir().unwrap();
        let path = upload(folder.path(), stored);
        assert_eq!(download(&path).await, stored);
        upload(folder.path(), &[stored, &b"PACK"[..]].concat());
        assert!(!path.exists());
        assert_eq!(download(&path).await, stored);
    }
}
