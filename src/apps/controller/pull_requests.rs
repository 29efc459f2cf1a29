//! A forge's pull requests, and their commits as archives of the source store. IO: the forge, the store, two files.
//!
//! The controller fetches a commit itself, since a preview's daemon runs the code of strangers and must see no token.

use std::fs::File;
use std::io::{self, BufReader, Read, Seek as _, Write};
use std::path::PathBuf;
use std::time::Duration;

use bko_apps_core::config::STORE;
use bko_apps_core::preview::Request;
use bko_apps_core::project::{self, User};
use bko_apps_core::reconcile::Unavailable::{self, Away, Missing};
use bko_base::printable;
use bko_base::tar_headers::Allowance;
use bko_forge::Repository;
use flate2::Compression;
use flate2::read::MultiGzDecoder;
use flate2::write::GzEncoder;
use sha2::{Digest as _, Sha256};
use tar::{EntryType, Header};

use crate::forge::unavailable;

/// What the source store takes, and what a build unpacks.
const LARGEST: u64 = 512 << 20;
const LARGEST_UNPACKED: u64 = 2 << 30;
const MOST_ENTRIES: usize = 200_000;
/// Bytes between two files. Long names are read into memory.
const LONGEST_HEADER: u64 = 1 << 20;
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(300);

pub(crate) async fn open(forge: &Repository, known: &[u32]) -> Result<Vec<Request>, Unavailable> {
    let known = Vec::from_iter(known.iter().copied().map(u64::from));
    let plain = |bko_forge::Request { number, url, title, author, branch, head, from_fork, updated, .. }| {
        Some(Request { number: number.try_into().ok()?, url, title, author, branch, head, from_fork, updated })
    };
    Ok(forge.open_requests(&known).await.map_err(unavailable)?.into_iter().filter_map(plain).collect())
}

/// Returns the SHA-256 under which the project with this id finds the archive.
pub(crate) async fn store_commit(
    forge: &Repository,
    commit: &str,
    client: &reqwest::Client,
    id: &str,
    key: &[u8],
) -> Result<String, Unavailable> {
    let mut fetched = tempfile::tempfile().map_err(|error| Away(format!("cannot create a temporary file: {error}")))?;
    forge.archive(commit, &mut fetched, LARGEST).await.map_err(unavailable)?;
    let packed = tokio::task::spawn_blocking(move || repack(fetched)).await.unwrap_or_else(|error| Err(error.into()));
    let (file, sha256) = packed.map_err(|error| {
        Missing(format!(
            "cannot use the Git host's archive of the commit: {}",
            printable::line(&error.to_string(), 200)
        ))
    })?;
    let request = client.put(format!("{STORE}{}", project::source_path(id, &sha256))).timeout(UPLOAD_TIMEOUT);
    let request = request.header("x-shpyrd-token", User::Push(id.into()).token(key));
    let answer = request.body(tokio::fs::File::from_std(file)).send().await;
    let answer = answer.map_err(|error| Away(format!("cannot reach the source store: {}", error.without_url())))?;
    if answer.status().is_success() {
        return Ok(sha256);
    }
    let (status, text) = (answer.status(), answer.text().await.unwrap_or_default());
    Err(Missing(format!("the source store responded with {status}: {}", printable::line(&text, 200))))
}

/// The new file at its start, and its SHA-256.
fn repack(mut fetched: File) -> io::Result<(File, String)> {
    let (mut file, mut hash) = (tempfile::tempfile()?, Sha256::new());
    fetched.rewind()?;
    without_top(BufReader::new(fetched), &mut file)?;
    if file.stream_position()? > LARGEST {
        return Err(io::Error::other(format!("it is larger than {} MiB", LARGEST >> 20)));
    }
    file.rewind()?;
    io::copy(&mut file, &mut hash)?;
    file.rewind()?;
    Ok((file, hex::encode(hash.finalize())))
}

/// Copies an archive without the one folder that a forge puts all into.
fn without_top(from: impl Read, to: impl Write) -> io::Result<()> {
    let allowance = Allowance::new(LONGEST_HEADER);
    let mut archive = tar::Archive::new(allowance.meter(MultiGzDecoder::new(from)));
    let mut packed = tar::Builder::new(GzEncoder::new(to, Compression::fast()));
    let (mut top, mut bytes) = (None, 0u64);
    for (count, entry) in archive.entries()?.enumerate() {
        let mut entry = entry?;
        bytes = bytes.saturating_add(entry.size());
        if bytes > LARGEST_UNPACKED || count > MOST_ENTRIES {
            let most = LARGEST_UNPACKED >> 30;
            return Err(io::Error::other(format!("it unpacks to more than {most} GiB or {MOST_ENTRIES} entries")));
        }
        allowance.renew(entry.size());
        let (kind, whole) = (entry.header().entry_type(), entry.path()?.into_owned());
        let first = PathBuf::from_iter(whole.components().take(1));
        let (path, mut header) = (PathBuf::from_iter(whole.components().skip(1)), Header::new_gnu());
        header.set_entry_type(kind);
        header.set_mode(entry.header().mode()?);
        header.set_size(if kind == EntryType::Regular { entry.size() } else { 0 });
        let is_top = path.as_os_str().is_empty();
        match kind {
            EntryType::XGlobalHeader => {}
            _ if *top.get_or_insert_with(|| first.clone()) != first || (is_top && kind != EntryType::Directory) => {
                return Err(io::Error::other("expected a single top-level folder"));
            }
            EntryType::Directory if is_top => {}
            EntryType::Directory => packed.append_data(&mut header, path, io::empty())?,
            EntryType::Regular => packed.append_data(&mut header, path, &mut entry)?,
            EntryType::Symlink => packed.append_link(&mut header, path, entry.link_name()?.unwrap_or_default())?,
            _ => return Err(io::Error::other("expected only files, folders and symbolic links")),
        }
    }
    packed.into_inner()?.finish().map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each entry is a kind, a path, and its content or its target.
    fn repacked(entries: &[(EntryType, &str, &str)]) -> io::Result<Vec<String>> {
        let (mut forged, mut bytes) = (tar::Builder::new(GzEncoder::new(Vec::new(), Compression::fast())), Vec::new());
        for (kind, path, text) in entries {
            let mut header = Header::new_ustar();
            header.set_entry_type(*kind);
            header.set_mode(0o755);
            header.set_size(if kind.is_symlink() { 0 } else { text.len() as u64 });
            match kind {
                EntryType::Symlink => forged.append_link(&mut header, path, text)?,
                _ => forged.append_data(&mut header, path, text.as_bytes())?,
            }
        }
        without_top(&forged.into_inner()?.finish()?[..], &mut bytes)?;
        let mut archive = tar::Archive::new(MultiGzDecoder::new(&bytes[..]));
        let shown = |entry: io::Result<tar::Entry<'_, _>>| {
            let (mut entry, mut text) = (entry?, String::new());
            entry.read_to_string(&mut text)?;
            let (path, target) = (entry.path()?, entry.link_name()?.unwrap_or_default());
            Ok(format!("{} {:o} {text}{}", path.display(), entry.header().mode()?, target.display()))
        };
        archive.entries()?.map(shown).collect()
    }

    #[test]
    fn the_top_folder_goes_and_modes_links_and_long_names_stay() {
        let long = format!("{}/{}", "d".repeat(90), "f".repeat(90));
        let found = repacked(&[
            (EntryType::XGlobalHeader, "pax_global_header", "16 comment=0a1b\n"),
            (EntryType::Directory, "shop-0a1b/", ""),
            (EntryType::Regular, "shop-0a1b/run", "echo"),
            (EntryType::Symlink, "shop-0a1b/bin/link", "../run"),
            (EntryType::Regular, &format!("shop-0a1b/{long}"), "deep"),
        ]);
        assert_eq!(found.unwrap(), ["run 755 echo", "bin/link 755 ../run", &format!("{long} 755 deep")]);
    }

    #[test]
    fn an_archive_of_another_shape_is_refused() {
        let file = |path| (EntryType::Regular, path, "");
        for entries in [&[file("Dockerfile")][..], &[file("a/one"), file("b/other")]] {
            assert_eq!(repacked(entries).unwrap_err().to_string(), "expected a single top-level folder");
        }
        assert!(
            repacked(&[(EntryType::Fifo, "a/pipe", "")]).unwrap_err().to_string().starts_with("expected only files")
        );
    }
}
