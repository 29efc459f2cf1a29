//! Reads tags, manifests and blobs. Mirrors are asked first, but only the registry itself can say "not found".
//! IO: HTTP, and the file that a blob goes to.

use std::fs::File;
use std::io::{self, Read, Write as _};
use std::path::Path;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream, StreamExt as _};
use reqwest::{Method, StatusCode};
use ring::digest::{Context, SHA256};
use serde::Deserialize;

use crate::error::optional;
use crate::transport::{Open, Request, header};
use crate::{Client, Descriptor, Digest, Error, Fetched, Reference, Repository};

/// Takes the next bytes of a blob, and how many there are with them.
type Sink<'a> = &'a mut (dyn FnMut(&[u8], u64) -> io::Result<()> + Send);

type BlobStream = BoxStream<'static, Result<Bytes, Error>>;

/// A blob on its way.
struct Download<'a> {
    blob: &'a Descriptor,
    hash: Context,
    have: u64,
    sink: Sink<'a>,
}

#[derive(Deserialize)]
struct Tags {
    tags: Option<Vec<String>>,
}

impl Client {
    /// The digest that a reference names now. A reference with a digest is checked to exist.
    pub fn resolve<'a>(&'a self, reference: &'a Reference) -> BoxFuture<'a, Result<Digest, Error>> {
        Box::pin(async move {
            for mirror in self.mirrors(&reference.repository) {
                match self.resolve_at(&mirror, reference).await {
                    Ok(digest) => return Ok(digest),
                    Err(error) => skip_mirror(&error),
                }
            }
            self.resolve_at(&reference.repository, reference).await
        })
    }

    /// Like [`resolve`](Self::resolve), with `None` for a 404 and for nothing else.
    pub async fn find(&self, reference: &Reference) -> Result<Option<Digest>, Error> {
        optional(self.resolve(reference).await)
    }

    async fn resolve_at(&self, at: &Repository, reference: &Reference) -> Result<Digest, Error> {
        let told = match self.call(&Request::new(Method::HEAD, at, reference.path()?)).await {
            Ok(answer) => header(&answer.headers, "docker-content-digest").and_then(|text| text.parse().ok()),
            Err(error) if matches!(error.status(), Some(400 | 403 | 405 | 406 | 501)) => None,
            Err(error) => return Err(error),
        };
        match told.filter(|told| reference.digest.as_ref().is_none_or(|wanted| wanted == told)) {
            Some(digest) => Ok(digest),
            None => Ok(self.manifest_at(at, reference).await?.descriptor.digest),
        }
    }

    /// A manifest of at most 4 MiB. Its digest is computed from its bytes.
    pub fn manifest<'a>(&'a self, reference: &'a Reference) -> BoxFuture<'a, Result<Fetched, Error>> {
        Box::pin(async move {
            for mirror in self.mirrors(&reference.repository) {
                match self.manifest_at(&mirror, reference).await {
                    Ok(fetched) => return Ok(fetched),
                    Err(error) => skip_mirror(&error),
                }
            }
            self.manifest_at(&reference.repository, reference).await
        })
    }

    async fn manifest_at(&self, at: &Repository, reference: &Reference) -> Result<Fetched, Error> {
        let request = Request::new(Method::GET, at, reference.path()?);
        let answer = self.call(&request).await?;
        // A page about maintenance is an outage, not a verdict on the content.
        if header(&answer.headers, "content-type").is_some_and(|kind| kind.starts_with("text/html")) {
            return Err(request.protocol("the response is a web page"));
        }
        reference.digest.iter().try_for_each(|wanted| expect(wanted, Digest::of(&answer.body)))?;
        Fetched::parse(answer.body).map_err(|error| Error::invalid(reference, &error))
    }

    /// All tags of a repository. A mirror has only some, so none is asked.
    pub fn tags<'a>(&'a self, repository: &'a Repository) -> BoxFuture<'a, Result<Vec<String>, Error>> {
        Box::pin(async move {
            let (mut request, mut tags) = (Request::new(Method::GET, repository, "tags/list".into()), Vec::new());
            for page in self.pages(&mut request).await? {
                let page: Tags =
                    bko_base::json::from_slice(&page).map_err(|_| request.protocol("the response is not a list"))?;
                tags.extend(page.tags.into_iter().flatten().filter(|tag| repository.tagged(tag).is_ok()));
            }
            Ok(tags)
        })
    }

    /// A blob of at most `limit` bytes.
    pub async fn blob(&self, repository: &Repository, blob: &Descriptor, limit: u64) -> Result<Bytes, Error> {
        if blob.size > limit {
            let why = format!("it has {} bytes; expected {limit} at most", blob.size);
            return Err(Error::invalid(&repository.at(&blob.digest), &why));
        }
        let mut bytes = Vec::new();
        let sink = &mut |chunk: &[u8], _| bytes.write_all(chunk);
        self.download(repository, Download { blob, hash: Context::new(&SHA256), have: 0, sink }).await?;
        Ok(bytes.into())
    }

    /// A blob's length, if the registry reports it, and its bytes as they arrive. No mirror is asked, nothing is
    /// retried, and the receiver must verify the digest.
    pub async fn stream_blob(
        &self,
        repository: &Repository,
        digest: &Digest,
    ) -> Result<(Option<u64>, BlobStream), Error> {
        let request = Request::new(Method::GET, repository, format!("blobs/{digest}"));
        // The download gives its slot back here, so that a slow receiver holds up nobody else.
        let response = self.open(&request).await?.response;
        let length = response.content_length();
        let chunks = stream::try_unfold(Open::new(response, None), |mut open| async move {
            let chunk = open.chunk().await?;
            Ok::<_, Error>(chunk.map(|chunk| (chunk, open)))
        });
        Ok((length, chunks.boxed()))
    }

    /// Writes a blob to a file. After an error the file's content is not to be used.
    pub async fn blob_to_file(&self, repository: &Repository, blob: &Descriptor, path: &Path) -> Result<(), Error> {
        let file = File::options().read(true).write(true).create(true).truncate(true).open(path);
        self.resume_blob(repository, blob, file.map_err(file_error(blob))?, &|_| {}).await
    }

    /// Completes a file that holds the beginning of a blob. It must be open to read and write, at its start.
    /// `progress` is called with the file's length.
    pub async fn resume_blob(
        &self,
        repository: &Repository,
        blob: &Descriptor,
        mut file: File,
        progress: &(dyn Fn(u64) + Sync),
    ) -> Result<(), Error> {
        let (hash, have) = hash_file(&mut file).map_err(file_error(blob))?;
        let sink = &mut |chunk: &[u8], have| file.write_all(chunk).map(|()| progress(have));
        self.download(repository, Download { blob, hash, have, sink }).await
    }

    /// Downloads the rest of a blob after its `beginning`, and verifies the digest of both together. `sink` gets each
    /// new chunk, and the blob's length with that chunk.
    pub fn continue_blob<'a>(
        &'a self,
        repository: &'a Repository,
        blob: &'a Descriptor,
        mut beginning: impl Read + Send + 'a,
        mut sink: impl FnMut(&[u8], u64) -> io::Result<()> + Send + 'a,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let (hash, have) = hash_file(&mut beginning).map_err(file_error(blob))?;
            self.download(repository, Download { blob, hash, have, sink: &mut sink }).await
        })
    }

    fn download<'a>(
        &'a self,
        repository: &'a Repository,
        mut download: Download<'a>,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            for mirror in self.mirrors(repository) {
                match self.complete(&mirror, &mut download).await {
                    Ok(()) => break,
                    Err(error @ Error::File { .. }) => return Err(error),
                    Err(error) => skip_mirror(&error),
                }
            }
            self.complete(repository, &mut download).await?;
            expect(&download.blob.digest, Digest::from_hash(download.hash.finish().as_ref()))
        })
    }

    /// Fetches what is missing. Only attempts that bring nothing count.
    async fn complete(&self, at: &Repository, download: &mut Download<'_>) -> Result<(), Error> {
        let mut backoff = self.backoff();
        while download.have < download.blob.size {
            let before = download.have;
            match self.rest(at, download).await {
                Ok(()) => {}
                Err(error) if error.is_brief() && download.have > before => backoff = self.backoff(),
                Err(error @ Error::Unreachable { .. }) => {
                    let (digest, attempts) = (download.blob.digest.clone(), self.settings().attempts);
                    backoff.after(error).await.map_err(|last| Error::Cut { digest, attempts, last: last.into() })?;
                }
                Err(error) => backoff.after(error).await?,
            }
        }
        Ok(())
    }

    async fn rest(&self, at: &Repository, download: &mut Download<'_>) -> Result<(), Error> {
        let blob = download.blob;
        let mut request = Request::new(Method::GET, at, format!("blobs/{}", blob.digest));
        request.header = (download.have > 0).then(|| ("range", format!("bytes={}-{}", download.have, blob.size - 1)));
        let mut open = self.open(&request).await?;
        // A registry that knows no ranges begins again.
        let mut position = if open.response.status() == StatusCode::PARTIAL_CONTENT { download.have } else { 0 };
        let wrong_size = || Error::invalid(&at.at(&blob.digest), &format!("its size is not {} bytes", blob.size));
        while let Some(chunk) = open.chunk().await? {
            let known = usize::try_from(download.have - position).unwrap_or(usize::MAX).min(chunk.len());
            position += chunk.len() as u64;
            if position > blob.size {
                return Err(wrong_size());
            }
            download.have = download.have.max(position);
            download.hash.update(&chunk[known..]);
            (download.sink)(&chunk[known..], download.have).map_err(file_error(blob))?;
        }
        match position == blob.size {
            true => Ok(()),
            false if Digest::from_hash(download.hash.clone().finish().as_ref()) == blob.digest => Err(wrong_size()),
            false => Err(Error::unreachable(at.host(), "the response is truncated")),
        }
    }
}

pub(crate) fn skip_mirror(error: &Error) {
    tracing::debug!(%error, "skipping a mirror");
}

pub(crate) fn file_error(blob: &Descriptor) -> impl Fn(io::Error) -> Error {
    |source| Error::File { digest: blob.digest.clone(), source }
}

fn expect(wanted: &Digest, found: Digest) -> Result<(), Error> {
    if *wanted == found { Ok(()) } else { Err(Error::Mismatch { wanted: wanted.clone(), found }) }
}

fn hash_file(file: &mut impl Read) -> io::Result<(Context, u64)> {
    let (mut hash, mut length, mut buffer) = (Context::new(&SHA256), 0, vec![0; 1 << 16]);
    loop {
        let count = file.read(&mut buffer)?;
        if count == 0 {
            return Ok((hash, length));
        }
        hash.update(&buffer[..count]);
        length += count as u64;
    }
}
