//! A place on a file system.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail};
use futures::{StreamExt as _, TryStreamExt as _};
use tempfile::TempPath;
use tokio::fs::{self, File};
use tokio::io::AsyncWriteExt as _;
use tokio_util::io::ReaderStream;

use super::mount::Mount;
use super::{Listing, Object, name_taken};
use crate::download::{CHUNK, Chunks};

pub(super) async fn list(folder: &Path) -> anyhow::Result<Listing> {
    let mut listing = Listing::default();
    let Some(mut entries) = present(fs::read_dir(folder).await)? else { return Ok(listing) };
    while let Some(entry) = entries.next_entry().await? {
        let Ok(name) = entry.file_name().into_string() else { continue };
        let Some(found) = present(fs::metadata(entry.path()).await)? else { continue };
        if found.is_dir() {
            listing.places.push(name);
        } else if found.is_file() {
            listing.objects.push(Object { name, size: found.len(), modified: found.modified()?.try_into()? });
        }
    }
    Ok(listing)
}

pub(super) async fn read(file: &Path) -> anyhow::Result<Chunks> {
    Ok(ReaderStream::with_capacity(File::open(file).await?, CHUNK).err_into().boxed())
}

pub(super) async fn overwrite(folder: &Path, name: &str, bytes: &[u8], mount: Option<&Mount>) -> anyhow::Result<()> {
    let mut draft = Draft::create(folder, name, mount).await?;
    draft.write(bytes).await?;
    Ok(draft.sync().await?.persist(folder.join(name)).map_err(|failed| failed.error)?)
}

pub(super) async fn delete(file: &Path) -> anyhow::Result<()> {
    present(fs::remove_file(file).await)?;
    Ok(())
}

pub(super) async fn make(folder: &Path, mount: Option<&Mount>) -> anyhow::Result<()> {
    match mount {
        Some(mount) => mount.make(folder),
        None => Ok(fs::create_dir_all(folder).await?),
    }
}

fn present<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}

fn draft_prefix(name: &str) -> String {
    format!(".{name}.draft-")
}

pub(super) async fn discard_drafts(folder: &Path, name: &str) -> anyhow::Result<()> {
    for draft in list(folder).await?.objects.iter().filter(|file| file.name.starts_with(&draft_prefix(name))) {
        delete(&folder.join(&draft.name)).await?;
    }
    Ok(())
}

/// A file under a temporary name, which only its owner may read unless the folder is shared.
pub(crate) struct Draft {
    file: File,
    temporary: Option<TempPath>,
    folder: PathBuf,
    name: String,
}

impl Draft {
    pub(super) async fn create(folder: &Path, name: &str, mount: Option<&Mount>) -> anyhow::Result<Self> {
        make(folder, mount).await?;
        let (file, path) = tempfile::Builder::new().prefix(&draft_prefix(name)).tempfile_in(folder)?.into_parts();
        if let Some(mount) = mount {
            mount.share(&path);
        }
        Ok(Self { file: file.into(), temporary: Some(path), folder: folder.to_owned(), name: name.to_owned() })
    }

    pub(super) async fn write(&mut self, bytes: &[u8]) -> anyhow::Result<()> {
        Ok(self.file.write_all(bytes).await?)
    }

    async fn sync(&mut self) -> anyhow::Result<TempPath> {
        // Only `flush` reports a failure of the last write.
        self.file.flush().await?;
        self.file.sync_all().await?;
        self.temporary.take().context("it was committed before")
    }

    pub(super) async fn commit(&mut self) -> anyhow::Result<()> {
        let temporary = self.sync().await?;
        match temporary.persist_noclobber(self.folder.join(&self.name)) {
            Err(failed) if failed.error.kind() == ErrorKind::AlreadyExists => bail!(name_taken()),
            other => other.map_err(|failed| failed.error)?,
        }
        #[cfg(unix)]
        File::open(&self.folder).await?.sync_all().await?;
        Ok(())
    }
}
