//! The catalogue: the templates of Coolify or Dokploy in the Git repository that an administrator has named.
//!
//! In: the installation's settings. Out: the templates, with their files as text. IO: the forge's API.
//!
//! The repository's archive is read as it arrives, and never stored: a console has no disk to write to.

mod archive;
mod template;

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bko_api::{Problem, Reason};
use bko_apps_core::config::{CatalogueSource, Config};
use bko_base::printable;
use bko_base::value::did_you_mean;
use bko_forge::address::Address;
use bko_forge::{Download, Kind, Repository, Trouble};
use bytes::{Buf as _, Bytes};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::sync::{Mutex, mpsc};

pub(crate) use self::template::{About, Template, check_name};
use crate::ops::{Outcome, because, failed, instant, refused};
use crate::repositories::ops::credentials::{Asker, for_forge};

/// GitHub allows an address 60 requests in an hour without a token, and a refresh makes two.
const REFRESH_INTERVAL: Duration = Duration::from_secs(3600);
const RETRY_INTERVAL: Duration = Duration::from_secs(60);
const MAX_ARCHIVE_BYTES: usize = 256 << 20;
/// How many chunks may wait for the thread that unpacks them.
const QUEUED_CHUNKS: usize = 8;
const CHECK_VALUES: &str = "an administrator must check the values apps.templates.repository, .revision and .forge; \
     the repository must be public";
/// What to do about an installation without a catalogue.
pub(crate) const HOW_TO_SET: &str = "an administrator can name a Git repository in the value apps.templates.repository";

/// The templates of one repository.
#[derive(Debug, Default)]
pub(crate) struct Catalogue {
    templates: BTreeMap<String, Template>,
    /// One for each template that was left out.
    warnings: Vec<String>,
}

/// What the catalogue offers.
#[derive(Default, Deserialize, Serialize, JsonSchema)]
pub(crate) struct TemplateList {
    /// The Git repository. None if the installation has no catalogue.
    pub(crate) repository: Option<String>,
    /// Sorted by name.
    pub(crate) templates: Vec<About>,
    /// Which templates are left out, and whether the list is out of date.
    pub(crate) warnings: Vec<String>,
}

/// The last download, which all callers of a process share.
#[derive(Default)]
pub(crate) struct CatalogueCache(Arc<Mutex<Option<Cached>>>);

struct Cached {
    source: CatalogueSource,
    tried_at: Instant,
    /// The catalogue from the last download that succeeded.
    catalogue: Option<Arc<Catalogue>>,
    /// Why the last download failed.
    problem: Option<Problem>,
}

impl CatalogueCache {
    pub(crate) async fn list(&self, config: &Config, asker: Asker) -> Outcome<TemplateList> {
        let Some(source) = &config.catalogue else { return Ok(TemplateList::default()) };
        let (catalogue, problem) = self.get(source, config, asker).await?;
        let stale = problem.map(|problem| format!("the list may be out of date: {}", problem.error));
        Ok(TemplateList {
            repository: Some(source.repository.clone()),
            templates: catalogue.templates.values().map(|template| template.about.clone()).collect(),
            warnings: stale.into_iter().chain(catalogue.warnings.iter().cloned()).collect(),
        })
    }

    pub(crate) async fn template(&self, name: &str, config: &Config, asker: Asker) -> Outcome<Template> {
        let Some(source) = &config.catalogue else {
            return Err(because(Reason::NotFound, "this installation has no catalogue of templates").hint(HOW_TO_SET));
        };
        let (catalogue, _) = self.get(source, config, asker).await?;
        catalogue.templates.get(name).cloned().ok_or_else(|| {
            let name = printable::line(name, 64);
            let nearest = did_you_mean(&name, catalogue.templates.keys().map(String::as_str));
            because(Reason::NotFound, format!("the catalogue has no template \"{name}\"{nearest}"))
                .hint("list the templates with `bko-install app templates`")
        })
    }

    /// The catalogue, and why it could not be refreshed.
    async fn get(
        &self,
        source: &CatalogueSource,
        config: &Config,
        asker: Asker,
    ) -> Outcome<(Arc<Catalogue>, Option<Problem>)> {
        let mut slot = Arc::clone(&self.0).lock_owned().await;
        if let Some(cached) = slot.as_ref().filter(|cached| cached.source == *source && cached.is_fresh()) {
            return cached.answer();
        }
        let (source, config) = (source.clone(), config.clone());
        // The task outlives a caller who gives up, so a slow download is not begun again and again.
        let refresh = tokio::spawn(async move {
            let earlier = slot.take().filter(|cached| cached.source == source).and_then(|cached| cached.catalogue);
            let (catalogue, problem) = match download(&source, &config, asker).await {
                Ok(catalogue) => (Some(Arc::new(catalogue)), None),
                Err(failure) => (earlier, Some(failure.into_problem())),
            };
            slot.insert(Cached { source, tried_at: instant(), catalogue, problem }).answer()
        });
        refresh.await.map_err(|error| failed(format!("cannot read the catalogue: {error}")))?
    }
}

impl Cached {
    fn is_fresh(&self) -> bool {
        self.tried_at.elapsed() < if self.problem.is_some() { RETRY_INTERVAL } else { REFRESH_INTERVAL }
    }

    fn answer(&self) -> Outcome<(Arc<Catalogue>, Option<Problem>)> {
        match (&self.catalogue, self.problem.clone()) {
            (None, Some(problem)) => Err(problem.into()),
            (catalogue, problem) => Ok((catalogue.clone().unwrap_or_default(), problem)),
        }
    }
}

async fn download(source: &CatalogueSource, config: &Config, asker: Asker) -> Outcome<Catalogue> {
    let (kind, guard) = (forge(source)?, for_forge(config, asker)?);
    let begun = async {
        let repository = Repository::open(kind, &source.repository, "", config.ca_bundle.as_bytes(), &guard).await?;
        let revision =
            if source.revision.is_empty() { repository.default_branch().await? } else { source.revision.clone() };
        repository.download(&revision).await
    };
    let download = begun.await.map_err(explain)?;
    let (sender, receiver) = mpsc::channel(QUEUED_CHUNKS);
    let unpacking = tokio::task::spawn_blocking(move || archive::read(Chunks { receiver, current: Bytes::new() }));
    // A download that fails also cuts the archive short, so its error comes first.
    forward(download, sender).await?;
    let unpacked = unpacking.await.map_err(|error| failed(format!("cannot read the catalogue: {error}")))?;
    unpacked.map_err(|error| unreadable(&error.to_string()).into())
}

async fn forward(mut download: Download, sender: mpsc::Sender<Bytes>) -> Outcome {
    let mut size = 0;
    while let Some(chunk) = download.chunk().await.map_err(explain)? {
        size += chunk.len();
        if size > MAX_ARCHIVE_BYTES {
            return Err(unreadable(&format!("its archive is larger than {} MiB", MAX_ARCHIVE_BYTES >> 20)).into());
        }
        if sender.send(chunk.into()).await.is_err() {
            break;
        }
    }
    Ok(())
}

fn forge(source: &CatalogueSource) -> Outcome<Kind> {
    let kind = match source.forge.as_str() {
        "github" => Some(Kind::GitHub),
        "gitlab" => Some(Kind::GitLab),
        "gitea" | "forgejo" => Some(Kind::Gitea),
        _ => Address::of_remote(&source.repository).and_then(|address| address.kind()),
    };
    let hint = "an administrator must set the value apps.templates.forge to github, gitlab, gitea or forgejo";
    kind.ok_or_else(|| refused("cannot tell which kind of server has the catalogue").hint(hint))
}

fn unreadable(why: &str) -> Problem {
    Problem::new(Reason::Refused, format!("cannot read the catalogue: {}", printable::line(why, 300)))
        .hint(CHECK_VALUES)
}

fn explain(trouble: Trouble) -> Problem {
    let problem = unreadable(&trouble.message);
    if trouble.is_temporary {
        return Problem { reason: Reason::Unavailable, ..problem.hint("try again later") };
    }
    // The forge's client advises on tokens, and a catalogue is read without one.
    if trouble.hint.contains("token") { problem } else { problem.hint(trouble.hint) }
}

/// A download, for a reader that blocks.
struct Chunks {
    receiver: mpsc::Receiver<Bytes>,
    current: Bytes,
}

impl Read for Chunks {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.current.is_empty() {
            let Some(next) = self.receiver.blocking_recv() else { return Ok(0) };
            self.current = next;
        }
        let length = buffer.len().min(self.current.len());
        self.current.copy_to_slice(&mut buffer[..length]);
        Ok(length)
    }
}

#[cfg(test)]
mod tests;
