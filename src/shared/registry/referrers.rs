//! The manifests that refer to another one: by the referrers API, or by the index under the tag `sha256-<hex>`
//! where a registry lacks it. IO: HTTP.
#![expect(clippy::disallowed_methods, reason = "shell: measures how long a write took")]

use futures::future::BoxFuture;
use reqwest::Method;
use serde_json::Value;
use tokio::time::Instant;

use crate::error::optional;
use crate::pull::skip_mirror;
use crate::push::settle;
use crate::transport::Request;
use crate::{Client, Descriptor, Digest, EMPTY_JSON, Error, IMAGE_INDEX, Manifest, Repository};

/// How many referrers are fetched to learn a type that the list does not tell.
const UNTYPED: usize = 100;

/// How often an entry is added again that another writer has overwritten.
const RACES: usize = 10;

impl Client {
    /// The referrers of a digest. The list is empty only if the registry says that there are none.
    pub fn referrers<'a>(
        &'a self,
        repository: &'a Repository,
        subject: &'a Digest,
    ) -> BoxFuture<'a, Result<Vec<Descriptor>, Error>> {
        Box::pin(async move {
            for mirror in self.mirrors(repository) {
                match self.referrers_at(&mirror, subject).await {
                    Ok(found) if found.is_empty() => {}
                    Ok(found) => return Ok(found),
                    Err(error) => skip_mirror(&error),
                }
            }
            self.referrers_at(repository, subject).await
        })
    }

    async fn referrers_at(&self, at: &Repository, subject: &Digest) -> Result<Vec<Descriptor>, Error> {
        let mut found = match self.by_api(at, subject).await? {
            Some(found) => found,
            None => self.by_tag(at, subject).await?,
        };
        // Some writers list the type of the configuration in place of the artifact's.
        let untyped = |entry: &Descriptor| entry.artifact_type.as_deref().is_none_or(|kind| kind == EMPTY_JSON);
        let entries: Vec<_> = found.iter_mut().filter(|entry| untyped(entry)).take(UNTYPED).collect();
        for entry in entries {
            if let Some(fetched) = optional(self.origin().manifest(&at.at(&entry.digest)).await)? {
                *entry = fetched.as_referrer();
            }
        }
        Ok(found)
    }

    /// `None` if the registry lacks the API.
    async fn by_api(&self, at: &Repository, subject: &Digest) -> Result<Option<Vec<Descriptor>>, Error> {
        let mut request = Request::new(Method::GET, at, format!("referrers/{subject}"));
        let pages = match self.pages(&mut request).await {
            Err(error) if error.is_unknown_list() => return Ok(None),
            other => other?,
        };
        let mut found = Vec::new();
        for (number, page) in pages.iter().enumerate() {
            match entries(page) {
                Some(entries) => found.extend(entries),
                // Some registries answer every path. An outage would spoil the read of the tag too.
                None if number == 0 => return Ok(None),
                None => return Err(request.protocol("the response is not an index")),
            }
        }
        Ok(Some(found))
    }

    async fn by_tag(&self, at: &Repository, subject: &Digest) -> Result<Vec<Descriptor>, Error> {
        let reference = at.tagged(&tag(subject))?;
        match optional(self.origin().manifest(&reference).await)? {
            Some(found) if found.descriptor.media_type == IMAGE_INDEX => Ok(found.manifest.manifests),
            Some(_) => Err(Error::invalid(&reference, &"the manifest is not an index of referrers")),
            None => Ok(Vec::new()),
        }
    }

    /// Adds an entry to the referrers tag, unless the registry has the API.
    pub(crate) async fn list_referrer(
        &self,
        to: &Repository,
        subject: &Digest,
        entry: Descriptor,
    ) -> Result<(), Error> {
        if self.by_api(to, subject).await?.is_some() {
            return Ok(());
        }
        for _ in 0..RACES {
            let begin = Instant::now();
            let mut manifests = self.by_tag(to, subject).await?;
            if manifests.iter().any(|listed| listed.digest == entry.digest) {
                return Ok(());
            }
            manifests = self.existing(to, manifests).await?;
            manifests.push(entry.clone());
            let index = Manifest { media_type: Some(IMAGE_INDEX.into()), manifests, ..Manifest::default() };
            self.put_manifest(to, Some(&tag(subject)), IMAGE_INDEX, index.to_bytes().into()).await?;
            settle(begin).await;
        }
        let action = format!("attach {} to \"{}\"", entry.digest, to.at(subject));
        Err(Error::Protocol { action, why: "other writers keep replacing its referrers tag".into() })
    }

    /// A registry refuses an index that lists a deleted manifest.
    async fn existing(&self, at: &Repository, entries: Vec<Descriptor>) -> Result<Vec<Descriptor>, Error> {
        let mut kept = Vec::new();
        for entry in entries {
            if self.origin().find(&at.at(&entry.digest)).await?.is_some() {
                kept.push(entry);
            }
        }
        Ok(kept)
    }
}

/// The entries of a page, if it is an index.
fn entries(page: &[u8]) -> Option<Vec<Descriptor>> {
    let document: Value = bko_base::json::from_slice(page).ok()?;
    let is_index = document["mediaType"] == IMAGE_INDEX || document.get("manifests").is_some();
    bko_base::json::from_value::<Manifest>(&document).ok().filter(|_| is_index).map(|index| index.manifests)
}

pub(crate) fn tag(subject: &Digest) -> String {
    format!("sha256-{}", subject.hex())
}
