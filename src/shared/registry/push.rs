//! Writes blobs, manifests and tags. IO: HTTP, and the file that a blob comes from.
#![expect(clippy::disallowed_methods, reason = "shell: measures how long a write took")]

use std::fs::File;
use std::io::{Seek as _, SeekFrom};
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{StreamExt as _, stream};
use reqwest::Method;
use tokio::io::AsyncReadExt as _;
use tokio::time::{Instant, sleep};
use tokio_util::io::ReaderStream;

use crate::error::optional;
use crate::pull::file_error;
use crate::transport::{Answer, Request, Source, header};
use crate::{Client, Descriptor, Digest, Error, Fetched, Reference, Repository};

/// The content of a blob.
#[derive(Clone, Debug)]
pub enum Blob {
    /// In memory.
    Bytes(Bytes),
    /// In a file, which is streamed.
    File(PathBuf),
}

/// What [`Client::publish`] did.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Published {
    /// The tag is new.
    Created,
    /// The tag had this digest already.
    Unchanged,
}

/// What [`Client::store_manifest`] wrote.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stored {
    /// The manifest's digest.
    pub digest: Digest,
    /// Whether the registry said, by `OCI-Subject`, that it lists the manifest as a referrer.
    pub is_referrer: bool,
}

impl Client {
    /// Uploads a blob, unless the repository has it.
    pub fn put_blob<'a>(
        &'a self,
        to: &'a Repository,
        blob: &'a Descriptor,
        content: Blob,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let source = || match &content {
                Blob::Bytes(bytes) => Ok(stream::iter([Ok(bytes.clone())]).boxed()),
                Blob::File(path) => {
                    let file = tokio::fs::File::from_std(File::open(path).map_err(file_error(blob))?);
                    Ok(ReaderStream::with_capacity(file, 256 << 10).boxed())
                }
            };
            self.put_missing(to, blob, &source).await
        })
    }

    /// Uploads a blob that begins at `offset` of a larger file, unless the repository has it.
    pub fn put_blob_from<'a>(
        &'a self,
        to: &'a Repository,
        blob: &'a Descriptor,
        path: &'a Path,
        offset: u64,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let source = || {
                let mut file = File::open(path).map_err(file_error(blob))?;
                file.seek(SeekFrom::Start(offset)).map_err(file_error(blob))?;
                let content = tokio::fs::File::from_std(file).take(blob.size);
                Ok(ReaderStream::with_capacity(content, 256 << 10).boxed())
            };
            self.put_missing(to, blob, &source).await
        })
    }

    async fn put_missing(&self, to: &Repository, blob: &Descriptor, source: Source<'_>) -> Result<(), Error> {
        let mut backoff = self.backoff();
        while !self.has_blob(to, blob).await? {
            let Err(error) = self.upload(to, blob, source).await else { break };
            backoff.after(error).await?;
        }
        Ok(())
    }

    pub(crate) async fn has_blob(&self, to: &Repository, blob: &Descriptor) -> Result<bool, Error> {
        let mut request = Request::new(Method::HEAD, to, format!("blobs/{}", blob.digest));
        request.push = true;
        match self.call(&request).await {
            Err(error) if matches!(error.status(), Some(400 | 403..=406 | 501)) => Ok(false),
            other => other.map(|_| true),
        }
    }

    /// One attempt, in an upload session of its own.
    pub(crate) async fn upload(&self, to: &Repository, blob: &Descriptor, source: Source<'_>) -> Result<(), Error> {
        let mut begin = Request::new(Method::POST, to, "blobs/uploads/".into());
        begin.header = Some(("content-length", "0".into()));
        let begun = self.call_once(&begin).await?;
        let location = header(&begun.headers, "location").and_then(|location| begun.url.join(location).ok());
        let mut location = location.ok_or_else(|| begin.protocol("the registry returned no upload location"))?;
        location.query_pairs_mut().append_pair("digest", blob.digest.as_str());
        let mut finish = Request::new(Method::PUT, to, "blobs/uploads/".into());
        finish.header = Some(("content-type", "application/octet-stream".into()));
        (finish.location, finish.body) = (Some(location), Some((source, blob.size)));
        self.call_once(&finish).await.map(drop)
    }

    /// Writes a manifest by its digest, or under a tag, which is overwritten. A manifest with a subject becomes
    /// one of its referrers, on registries without that API too.
    pub fn put_manifest<'a>(
        &'a self,
        to: &'a Repository,
        tag: Option<&'a str>,
        media_type: &'a str,
        bytes: Bytes,
    ) -> BoxFuture<'a, Result<Digest, Error>> {
        Box::pin(async move { Ok(self.store_manifest(to, tag, media_type, bytes).await?.digest) })
    }

    /// Like [`put_manifest`](Self::put_manifest), and tells what the registry answered.
    pub fn store_manifest<'a>(
        &'a self,
        to: &'a Repository,
        tag: Option<&'a str>,
        media_type: &'a str,
        bytes: Bytes,
    ) -> BoxFuture<'a, Result<Stored, Error>> {
        Box::pin(async move {
            let parsed = Fetched::parse(bytes).map_err(|error| Error::invalid(to, &error))?;
            let reference = tag.map_or_else(|| Ok(to.at(&parsed.descriptor.digest)), |tag| to.tagged(tag))?;
            let mut backoff = self.backoff();
            let answer = loop {
                match self.write(&reference, media_type, &parsed.bytes).await {
                    Ok(answer) => break answer,
                    Err(error) => backoff.after(error).await?,
                }
            };
            let is_referrer = answer.headers.contains_key("oci-subject");
            if let (Some(subject), false) = (&parsed.manifest.subject, is_referrer) {
                self.list_referrer(to, &subject.digest, parsed.as_referrer()).await?;
            }
            Ok(Stored { digest: parsed.descriptor.digest, is_referrer })
        })
    }

    /// Writes a manifest by its digest, then gives it a tag that is free. The blobs must be there.
    ///
    /// Registries cannot create a tag on a condition. Of writers that all found it free, the last one keeps it,
    /// and the others learn that unless it comes after they have read the tag back.
    ///
    /// # Errors
    /// [`Error::Taken`] if the tag has another digest. The manifest can still be fetched by its own.
    pub fn publish<'a>(
        &'a self,
        to: &'a Repository,
        tag: &'a str,
        media_type: &'a str,
        bytes: Bytes,
    ) -> BoxFuture<'a, Result<Published, Error>> {
        Box::pin(async move {
            let (reference, wanted) = (to.tagged(tag)?, Digest::of(&bytes));
            if self.writer().find(&to.at(&wanted)).await?.is_none() {
                self.put_manifest(to, None, media_type, bytes.clone()).await?;
            }
            let (mut backoff, mut outcome) = (self.backoff(), Published::Unchanged);
            loop {
                let begin = Instant::now();
                if self.holds(&reference, &wanted).await? {
                    return Ok(outcome);
                }
                outcome = Published::Created;
                let written = self.write(&reference, media_type, &bytes).await;
                settle(begin).await;
                // Also after a refusal: that is how a registry with immutable tags tells of a lost race.
                if self.holds(&reference, &wanted).await? {
                    return Ok(outcome);
                }
                let lost = || Error::unreachable(to.host(), "a tag that the registry accepted does not exist");
                backoff.after(written.err().unwrap_or_else(lost)).await?;
            }
        })
    }

    /// Whether a tag has this digest (true) or is free (false).
    pub(crate) async fn holds(&self, tag: &Reference, wanted: &Digest) -> Result<bool, Error> {
        match optional(self.writer().manifest(tag).await)?.map(|found| found.descriptor.digest) {
            Some(existing) if existing != *wanted => {
                Err(Error::Taken { reference: tag.to_string(), existing, wanted: wanted.clone() })
            }
            found => Ok(found.is_some()),
        }
    }

    async fn write(&self, reference: &Reference, media_type: &str, bytes: &Bytes) -> Result<Answer, Error> {
        let source = || Ok(stream::iter([Ok(bytes.clone())]).boxed());
        let mut request = Request::new(Method::PUT, &reference.repository, reference.path()?);
        request.header = Some(("content-type", media_type.to_owned()));
        request.body = Some((&source, bytes.len() as u64));
        self.call_once(&request).await
    }
}

/// Waits before a tag is read back. A rival that read it before our write needs about as long as we did to write.
pub(crate) async fn settle(begin: Instant) {
    sleep((begin.elapsed() * 2).min(Duration::from_secs(5))).await;
}
