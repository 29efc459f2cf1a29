//! Where backups lie: a folder, or a prefix in a bucket. A backup appears whole or not at all, and never changes.

mod endpoint;
mod folder;
mod mount;
mod multipart;
mod refusal;
mod s3;
#[cfg(test)]
mod tests;
mod versions;

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use bko_base::error::{Problem, hinted};
use bko_base::network::Networks;
use bko_base::printable;
use jiff::Timestamp;

pub use endpoint::{Addressing, S3Settings};
pub use mount::{MARKER, is_unmounted};
pub use rusty_s3::Credentials;

use self::endpoint::Guard;
use self::mount::Mount;
use crate::download::Download;
use crate::local::{Space, used_bytes};
use crate::warning::Warning;

/// A folder or a prefix. Clones share their connections.
#[derive(Clone)]
pub struct Place(Kind);

#[derive(Clone)]
enum Kind {
    Folder(PathBuf, Option<Arc<Mount>>),
    /// The prefix is empty, or ends with a slash.
    Bucket(Arc<s3::Bucket>, String),
}

/// What a listing says of an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Object {
    /// Its name in the place.
    pub name: String,
    /// In bytes.
    pub size: u64,
    /// When it was written, by the clock of the place.
    pub modified: Timestamp,
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Kind::Folder(path, mount) => write!(f, "{}", shown(path, mount.as_deref()).display()),
            Kind::Bucket(bucket, prefix) => write!(f, "s3://{}/{prefix}", bucket.name()),
        }
    }
}

impl fmt::Debug for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Place {
    /// A folder, which the first write makes.
    pub fn folder(path: impl Into<PathBuf>) -> Self {
        Self(Kind::Folder(path.into(), None))
    }

    /// A folder that several users share, and that counts only while it holds the file [`MARKER`]. People know it as
    /// `name`. What is written there gets the folder's own group and permissions.
    pub fn mounted(path: impl Into<PathBuf>, name: &str) -> Self {
        let path = path.into();
        Self(Kind::Folder(path.clone(), Some(Arc::new(Mount::new(path, name)))))
    }

    /// The prefix `s3://BUCKET/PREFIX`. Nothing is sent yet.
    pub fn s3(url: &str, settings: S3Settings) -> anyhow::Result<Self> {
        Self::guarded(url, settings, Guard::NoMetadata)
    }

    /// As [`Self::s3`], for an endpoint that a visitor has typed. It connects only with TLS, without a proxy, and to
    /// public addresses outside `closed`.
    pub fn public_s3(url: &str, settings: S3Settings, closed: Networks) -> anyhow::Result<Self> {
        Self::guarded(url, settings, Guard::PublicOnly(closed))
    }

    fn guarded(url: &str, settings: S3Settings, guard: Guard) -> anyhow::Result<Self> {
        let rest = url.strip_prefix("s3://").ok_or_else(|| {
            hinted(
                format!("{:?} is not a valid backup location", printable::line(url, 200)),
                "write s3://BUCKET/PREFIX",
            )
        })?;
        let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
        Self(Kind::Bucket(Arc::new(s3::Bucket::new(bucket, settings, guard)?), String::new())).below(prefix)
    }

    /// Repeats a request to a bucket for so long while the server is away or unwell, and not only for eight seconds.
    #[must_use]
    pub fn with_patience(self, patience: Duration) -> Self {
        match self.0 {
            Kind::Bucket(bucket, prefix) => Self(Kind::Bucket(Arc::new(bucket.with_patience(patience)), prefix)),
            folder => Self(folder),
        }
    }

    /// A place inside this one, such as `databases/shop/db`.
    pub fn below(&self, path: &str) -> anyhow::Result<Self> {
        let mut place = self.clone();
        for name in path.split('/').filter(|name| !name.is_empty()) {
            match &mut place.0 {
                Kind::Folder(folder, _) => folder.push(checked(name)?),
                Kind::Bucket(_, prefix) => prefix.extend([checked(name)?, "/"]),
            }
        }
        Ok(place)
    }

    /// The place that contains this one.
    #[must_use]
    pub fn parent(&self) -> Self {
        let mut place = self.clone();
        match &mut place.0 {
            Kind::Folder(folder, _) if folder.file_name().is_some() && folder.components().count() > 1 => {
                folder.pop();
            }
            Kind::Folder(folder, _) => folder.push(".."),
            Kind::Bucket(_, prefix) => prefix.truncate(prefix.trim_end_matches('/').rfind('/').map_or(0, |at| at + 1)),
        }
        place
    }

    /// The path or the URL of an object, for people.
    pub fn locate(&self, name: &str) -> String {
        match &self.0 {
            Kind::Folder(path, mount) => shown(path, mount.as_deref()).join(name).display().to_string(),
            Kind::Bucket(..) => format!("{self}{name}"),
        }
    }

    /// The present figures of the server's own disk, if this place is in the [folder](crate::local::FOLDER) on it.
    pub fn own_disk(&self) -> Option<Space> {
        let Kind::Folder(_, Some(mount)) = &self.0 else { return None };
        Space::of(mount.own_disk()?).ok()
    }

    /// Whether this place is on the server's own disk, and older backups should go before `more` bytes are written.
    pub fn is_short(&self, more: u64) -> bool {
        let Kind::Folder(_, Some(mount)) = &self.0 else { return false };
        let all = || mount.own_disk().map_or(0, used_bytes);
        self.own_disk().is_some_and(|space| space.is_short(more, all))
    }

    /// The objects directly in this place, by name.
    pub async fn list(&self) -> anyhow::Result<Vec<Object>> {
        Ok(self.listing().await?.objects)
    }

    /// The names of the places directly in this one, sorted.
    pub async fn places(&self) -> anyhow::Result<Vec<String>> {
        Ok(self.listing().await?.places)
    }

    /// What this is. A folder that is not mounted would look empty, and take backups onto the wrong disk.
    async fn reach(&self) -> anyhow::Result<&Kind> {
        if let Kind::Folder(_, Some(mount)) = &self.0 {
            mount.check().await?;
        }
        Ok(&self.0)
    }

    async fn listing(&self) -> anyhow::Result<Listing> {
        let listing = match self.reach().await? {
            Kind::Folder(path, _) => folder::list(path).await,
            Kind::Bucket(bucket, prefix) => bucket.list(prefix, "").await,
        };
        let mut listing = listing.with_context(|| format!("cannot list {self}"))?;
        listing.objects.retain(|object| checked(&object.name).is_ok());
        listing.objects.sort_by(|a, b| a.name.cmp(&b.name));
        listing.places.retain(|name| checked(name).is_ok());
        listing.places.sort();
        // Some servers repeat entries on a later page.
        listing.objects.dedup_by(|a, b| a.name == b.name);
        listing.places.dedup();
        Ok(listing)
    }

    /// Whether there is such an object.
    pub async fn has(&self, name: &str) -> anyhow::Result<bool> {
        let name = checked(name)?;
        let found = match self.reach().await? {
            Kind::Folder(path, _) => tokio::fs::try_exists(path.join(name)).await.map_err(Into::into),
            Kind::Bucket(bucket, prefix) => {
                bucket.list(prefix, name).await.map(|found| found.objects.iter().any(|object| object.name == name))
            }
        };
        found.with_context(|| format!("cannot read the contents of {self}"))
    }

    /// Reads an object as it is.
    pub async fn read(&self, name: &str) -> anyhow::Result<Download> {
        let name = checked(name)?;
        let chunks = match self.reach().await? {
            Kind::Folder(path, _) => folder::read(&path.join(name)).await,
            Kind::Bucket(bucket, prefix) => bucket.clone().read(format!("{prefix}{name}")).await,
        };
        Ok(Download::new(chunks.with_context(|| format!("cannot read {}", self.locate(name)))?))
    }

    /// Writes a small object that does not exist yet.
    pub async fn put(&self, name: &str, bytes: &[u8]) -> anyhow::Result<()> {
        let put = async {
            let mut sink = self.create(name).await?;
            if let Sink::Parts(parts) = &mut sink {
                parts.at_once(bytes.len());
            }
            sink.write(bytes).await?;
            sink.commit().await
        };
        put.await.with_context(|| format!("cannot write {}", self.locate(name)))
    }

    /// Writes a small object that is not a backup, in place of any earlier one.
    pub(crate) async fn overwrite(&self, name: &str, bytes: &[u8]) -> anyhow::Result<()> {
        let name = checked(name)?;
        let written = match self.reach().await? {
            Kind::Folder(path, mount) => folder::overwrite(path, name, bytes, mount.as_deref()).await,
            Kind::Bucket(bucket, prefix) => {
                let key = format!("{prefix}{name}");
                let request = s3::Request::new(rusty_s3::Method::Put, &key, &[]);
                bucket.ask(&s3::Request { body: bytes.to_vec().into(), ..request }).await.map(drop)
            }
        };
        written.with_context(|| format!("cannot write {}", self.locate(name)))
    }

    /// Deletes an object. One that is not there is no error.
    pub async fn delete(&self, name: &str) -> anyhow::Result<()> {
        let name = checked(name)?;
        let deleted = match self.reach().await? {
            Kind::Folder(path, _) => folder::delete(&path.join(name)).await,
            Kind::Bucket(bucket, prefix) => bucket.delete(&format!("{prefix}{name}")).await,
        };
        deleted.with_context(|| format!("cannot delete {}", self.locate(name)))
    }

    /// Makes this folder for another program, and returns its path. A prefix of a bucket has none.
    pub async fn make(&self) -> anyhow::Result<Option<&Path>> {
        let Kind::Folder(path, mount) = self.reach().await? else { return Ok(None) };
        folder::make(path, mount.as_deref()).await.with_context(|| format!("cannot create {self}"))?;
        Ok(Some(path))
    }

    /// A warning, if a deletion has shown that the bucket keeps versions, and no rule is known that lets them expire.
    pub async fn versions_warning(&self) -> Option<Warning> {
        match &self.0 {
            Kind::Folder(..) => None,
            Kind::Bucket(bucket, prefix) => versions::warning(bucket, prefix).await,
        }
    }

    pub(crate) async fn create(&self, name: &str) -> anyhow::Result<Sink> {
        // Not every S3 server honours the condition on the write itself.
        ensure!(!self.has(name).await?, name_taken());
        Ok(match &self.0 {
            Kind::Folder(path, mount) => Sink::File(folder::Draft::create(path, name, mount.as_deref()).await?),
            Kind::Bucket(bucket, prefix) => {
                Sink::Parts(multipart::Parts::new(bucket.clone(), format!("{prefix}{name}")))
            }
        })
    }

    /// Removes what writes of this name left behind that were never committed.
    pub(crate) async fn discard_drafts(&self, name: &str) -> anyhow::Result<()> {
        match &self.0 {
            Kind::Folder(path, _) => folder::discard_drafts(path, name).await,
            Kind::Bucket(bucket, prefix) => multipart::abort_all(bucket, &format!("{prefix}{name}")).await,
        }
    }
}

fn shown(path: &Path, mount: Option<&Mount>) -> PathBuf {
    mount.map_or_else(|| path.to_owned(), |mount| mount.shown(path))
}

fn name_taken() -> Problem {
    hinted("the file already exists, and a backup is never overwritten", "choose another name")
}

#[derive(Default)]
struct Listing {
    objects: Vec<Object>,
    places: Vec<String>,
}

/// An object that nobody sees before it is committed.
pub(crate) enum Sink {
    File(folder::Draft),
    Parts(multipart::Parts),
}

impl Sink {
    pub(crate) fn reserve(&mut self, bytes: u64) -> anyhow::Result<()> {
        match self {
            Self::File(_) => Ok(()),
            Self::Parts(parts) => parts.reserve(bytes),
        }
    }

    pub(crate) async fn write(&mut self, bytes: &[u8]) -> anyhow::Result<()> {
        match self {
            Self::File(draft) => draft.write(bytes).await,
            Self::Parts(parts) => parts.write(bytes).await,
        }
    }

    pub(crate) async fn commit(&mut self) -> anyhow::Result<()> {
        match self {
            Self::File(draft) => draft.commit().await,
            Self::Parts(parts) => parts.commit().await,
        }
    }

    pub(crate) async fn abort(self) -> anyhow::Result<()> {
        match self {
            Self::File(_) => Ok(()),
            Self::Parts(parts) => parts.abort().await,
        }
    }
}

/// A name that stays inside its place, and that a terminal may see.
fn checked(name: &str) -> anyhow::Result<&str> {
    let plain = !name.contains(['/', '\\']) && printable::line(name, 255) == name;
    ensure!(
        plain && (1..=255).contains(&name.len()) && !matches!(name, "." | ".."),
        hinted(
            format!("{:?} is not a valid name in a backup location", printable::line(name, 80)),
            "use up to 200 printable characters, and no slash"
        )
    );
    Ok(name)
}
