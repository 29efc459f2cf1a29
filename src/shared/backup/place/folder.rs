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
use crate::local::Space;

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

type Measure = fn(&Path) -> std::io::Result<Space>;

/// A file under a temporary name, which only its owner may read unless the folder is shared.
pub(crate) struct Draft {
    file: File,
    temporary: Option<TempPath>,
    folder: PathBuf,
    name: String,
    /// Present on the server's own disk, which it must not fill.
    measure: Option<Measure>,
    written: u64,
}

impl Draft {
    pub(super) async fn create(folder: &Path, name: &str, mount: Option<&Mount>) -> anyhow::Result<Self> {
        make(folder, mount).await?;
        let (file, path) = tempfile::Builder::new().prefix(&draft_prefix(name)).tempfile_in(folder)?.into_parts();
        if let Some(mount) = mount {
            mount.share(&path);
        }
        let measure = mount.and_then(Mount::own_disk).map(|_| Space::of as Measure);
        let (folder, name) = (folder.to_owned(), name.to_owned());
        Ok(Self { file: file.into(), temporary: Some(path), folder, name, measure, written: 0 })
    }

    pub(super) async fn write(&mut self, bytes: &[u8]) -> anyhow::Result<()> {
        if let Some(measure) = self.measure {
            measure(&self.folder)?.admit(self.written, bytes.len() as u64)?;
        }
        self.written += bytes.len() as u64;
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::local::FOLDER;

    #[tokio::test]
    async fn only_a_draft_on_the_servers_own_disk_waits_for_space_and_it_leaves_no_file() {
        let root = tempfile::tempdir().unwrap();
        File::create(root.path().join(crate::MARKER)).await.unwrap();
        let folder = root.path().join("dumps");
        let draft = async |name: &str| {
            let mount = Mount::new(root.path().into(), name);
            Draft::create(&folder, "one.age", Some(&mount)).await.unwrap()
        };
        assert!(draft("/mnt/nas").await.measure.is_none());
        let mut own = draft(FOLDER).await;
        assert!(own.measure.is_some());
        own.measure = Some(|_| Ok(Space { total: 100 << 30, free: 10 << 30 }));
        own.write(&vec![0; 64 << 10]).await.unwrap();
        assert!(own.write(b"x").await.unwrap_err().to_string().contains("waits for disk space"));
        drop(own);
        assert!(list(&folder).await.unwrap().objects.is_empty());
    }
}
