//! Copies a manifest with all that it names and all that is attached to it. IO: HTTP, temporary files.

use std::collections::BTreeSet;
use std::io;
use std::sync::Mutex;

use bko_runtime::lock;
use futures::future::BoxFuture;
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use reqwest::Method;

use crate::error::optional;
use crate::pull::file_error;
use crate::transport::Request;
use crate::{Blob, Client, Descriptor, Digest, Error, Fetched, Reference, Repository, referrers};

/// Limits on what a registry can make us follow.
const MANIFESTS: usize = 1000;
const DEPTH: usize = 8;

/// What was copied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Copied {
    /// The digest, which is the same on both sides.
    pub digest: Digest,
    /// How many signatures and other referrers are with it.
    pub attachments: usize,
}

struct Copying<'a> {
    client: &'a Client,
    from: &'a Repository,
    to: &'a Repository,
    seen: BTreeSet<Digest>,
    attachments: usize,
}

impl Client {
    /// Copies the same bytes, with referrers and cosign's tags. The source's tag is read once. The target's tag is
    /// written last, so that it never names a copy without its signatures.
    ///
    /// # Errors
    /// [`Error::Taken`] if the target's tag has another digest.
    pub fn copy<'a>(&'a self, from: &'a Reference, to: &'a Reference) -> BoxFuture<'a, Result<Copied, Error>> {
        Box::pin(async move {
            let root = self.manifest(from).await?;
            let digest = root.descriptor.digest.clone();
            if let Some(wanted) = to.digest.clone().filter(|wanted| *wanted != digest) {
                return Err(Error::Mismatch { wanted, found: digest });
            }
            let (tag, from, to) = (to.tag.as_deref(), &from.repository, &to.repository);
            if let Some(tag) = tag {
                self.holds(&to.tagged(tag)?, &digest).await?;
            }
            let mut copying = Copying { client: self, from, to, seen: BTreeSet::new(), attachments: 0 };
            copying.tree(&root, 0).await?;
            if let Some(tag) = tag {
                self.publish(to, tag, &root.descriptor.media_type, root.bytes.clone()).await?;
            }
            Ok(Copied { digest, attachments: copying.attachments })
        })
    }
}

impl Copying<'_> {
    fn tree<'a>(&'a mut self, node: &'a Fetched, depth: usize) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let (client, digest) = (self.client, &node.descriptor.digest);
            if depth > DEPTH || self.seen.len() > MANIFESTS {
                return Err(Error::invalid(self.from, &"the artifact nests or attaches too many manifests"));
            }
            if !self.seen.insert(digest.clone()) {
                return Ok(());
            }
            for child in &node.manifest.manifests {
                self.tree(&client.manifest(&self.from.at(&child.digest)).await?, depth + 1).await?;
            }
            self.manifest(node).await?;
            // A mirror may know only some of the signatures.
            for referrer in client.origin().referrers(self.from, digest).await? {
                // A referrers tag goes on listing what was deleted.
                if let Some(referrer) = optional(client.manifest(&self.from.at(&referrer.digest)).await)? {
                    self.tree(&referrer, depth + 1).await?;
                    self.attachments += 1;
                }
            }
            for suffix in ["sig", "att"] {
                self.cosign_tag(&format!("{}.{suffix}", referrers::tag(digest))).await?;
            }
            Ok(())
        })
    }

    async fn manifest(&self, node: &Fetched) -> Result<(), Error> {
        self.blobs(node).await?;
        if self.client.writer().find(&self.to.at(&node.descriptor.digest)).await?.is_none() {
            self.client.put_manifest(self.to, None, &node.descriptor.media_type, node.bytes.clone()).await?;
        } else if let Some(subject) = &node.manifest.subject {
            // An earlier copy may have ended between the two writes.
            self.client.writer().list_referrer(self.to, &subject.digest, node.as_referrer()).await?;
        }
        Ok(())
    }

    /// Each layer under such a tag is a signature. Those that only the target has are kept.
    async fn cosign_tag(&mut self, tag: &str) -> Result<(), Error> {
        let Some(source) = optional(self.client.origin().manifest(&self.from.tagged(tag)?).await)? else {
            return Ok(());
        };
        let target = optional(self.client.writer().manifest(&self.to.tagged(tag)?).await)?;
        let mut theirs = target.map(|target| target.manifest.layers).unwrap_or_default();
        self.attachments += source.manifest.layers.len();
        if source.manifest.layers.iter().all(|layer| theirs.contains(layer)) {
            return Ok(());
        }
        self.blobs(&source).await?;
        let Fetched { descriptor, mut bytes, mut manifest } = source;
        theirs.retain(|layer| !manifest.layers.contains(layer));
        if !theirs.is_empty() {
            manifest.layers.extend(theirs);
            bytes = manifest.to_bytes().into();
        }
        self.client.put_manifest(self.to, Some(tag), &descriptor.media_type, bytes).await.map(drop)
    }

    async fn blobs(&self, node: &Fetched) -> Result<(), Error> {
        let mut seen = BTreeSet::new();
        let blobs = node.manifest.config.iter().chain(&node.manifest.layers);
        let copies: Vec<_> =
            blobs.filter(|blob| seen.insert(&blob.digest)).map(|blob| self.blob(blob).boxed()).collect();
        all(copies, self.client.settings().concurrency).await
    }

    async fn blob(&self, blob: &Descriptor) -> Result<(), Error> {
        if self.client.has_blob(self.to, blob).await? || self.relay(blob).await.is_ok() {
            return Ok(());
        }
        // By way of a file, each side can be retried alone, and an error names the side that failed.
        let file = tempfile::NamedTempFile::new().map_err(file_error(blob))?;
        self.client.blob_to_file(self.from, blob, file.path()).await?;
        self.client.put_blob(self.to, blob, Blob::File(file.path().to_owned())).await
    }

    /// Streams a blob from one registry into the other, which checks the digest.
    async fn relay(&self, blob: &Descriptor) -> Result<(), Error> {
        let mirrors = self.client.mirrors(self.from);
        let request = Request::new(Method::GET, mirrors.first().unwrap_or(self.from), format!("blobs/{}", blob.digest));
        // The download gives its slot back here: on one host, the upload would wait for it for ever.
        let response = Mutex::new(Some(self.client.open(&request).await?.response));
        let source = || match lock(&response).take() {
            Some(response) => Ok(response.bytes_stream().map_err(io::Error::other).boxed()),
            None => Err(request.protocol("a stream cannot be sent twice")),
        };
        self.client.upload(self.to, blob, &source).await
    }
}

fn all(work: Vec<BoxFuture<'_, Result<(), Error>>>, at_once: usize) -> BoxFuture<'_, Result<(), Error>> {
    stream::iter(work).buffer_unordered(at_once.max(1)).try_collect().boxed()
}
