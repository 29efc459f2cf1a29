//! The collection (AP-28): removes the images and sources that nothing in the cluster names.
//!
//! In: a timer, and `POST /collect`, `/trim` or `/remove`. Out: one line that says what went. IO: the API server, the volume, Distribution.
//! One task collects, so there is one collection at a time, and a caller who leaves does not cut it short.
#![expect(clippy::disallowed_methods, reason = "shell: ages are measured by the clock")]

pub mod keep;
mod named;
mod removal;
mod trim;
mod volume;

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use axum::Router;
use axum::http::{HeaderMap, StatusCode, Uri};
use axum::routing::post;
use bko_apps_core::api::MANAGER;
use bko_apps_core::project::User;
use bko_base::quantity::size;
use bko_engine::cli::Global;
use bko_engine::cli::connect::connect_as;
use kube::Client;
use tokio::sync::{Mutex, mpsc, oneshot};
use tokio::task::block_in_place;
use tokio::time::sleep;

use crate::distribution::{Distribution, Mode};
use crate::error::{Error, RemovalError};
use crate::token::caller;
pub use named::Named;
pub use volume::ImagePart;
pub(crate) use volume::{blob, enter, link, parts, set_tag};

/// The first collection comes this early, or a server that restarts daily would never collect.
const FIRST: Duration = Duration::from_secs(3600);
/// How long and how often the timer waits for builds, whose pushes a collection would refuse.
const PATIENCE: (Duration, u32) = (Duration::from_secs(300), 12);

/// The path that collects, and then trims old releases.
const TRIM_PATH: &str = "/trim";
/// The path that collects, and removes the image under `farm/` that the query's field `image` names.
const REMOVE_PATH: &str = "/remove";

/// A request for a collection.
pub(crate) struct Request {
    trims: bool,
    removes: Option<String>,
    reply: oneshot::Sender<Result<String, (StatusCode, String)>>,
}

/// `POST /collect`, `/trim` and `/remove`, and the requests that come of them.
pub(crate) fn routes(key: Arc<[u8]>) -> (Router, mpsc::Receiver<Request>) {
    let (sender, requests) = mpsc::channel(1);
    let ask = move |uri: Uri, headers: HeaderMap| async move {
        if caller(&key, &headers) != Some(User::Admin) {
            return (StatusCode::UNAUTHORIZED, "expected the header X-Shpyrd-Token of the user admin\n".to_owned());
        }
        let (reply, answer) = oneshot::channel();
        let query = url::form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes());
        let image = query.into_owned().find(|(name, _)| name == "image").map(|(_, image)| image);
        let removes = (uri.path() == REMOVE_PATH).then(|| image.unwrap_or_default());
        let _ = sender.send(Request { trims: uri.path() == TRIM_PATH, removes, reply }).await;
        match answer.await {
            Ok(Ok(line)) => (StatusCode::OK, line + "\n"),
            Ok(Err((status, line))) => (status, line + "\n"),
            Err(_) => (StatusCode::SERVICE_UNAVAILABLE, "the server is shutting down; try again\n".to_owned()),
        }
    };
    let paths = ["/collect", TRIM_PATH, REMOVE_PATH];
    (paths.into_iter().fold(Router::new(), |routes, path| routes.route(path, post(ask.clone()))), requests)
}

fn refusal(error: Error) -> (StatusCode, String) {
    let is_callers = matches!(error, Error::Remove(_));
    (if is_callers { StatusCode::BAD_REQUEST } else { StatusCode::INTERNAL_SERVER_ERROR }, error.line())
}

/// What a collection works on.
pub(crate) struct Collector<'a> {
    pub(crate) data: &'a Path,
    pub(crate) distribution: Option<&'a Distribution>,
    /// While it is held, no image comes back from a backup.
    pub(crate) sweeping: &'a Mutex<()>,
    pub(crate) global: &'a Global,
}

/// What has gone.
#[derive(Default)]
struct Removed {
    manifests: usize,
    sources: usize,
    bytes: u64,
}

impl Collector<'_> {
    /// Collects on request, and `every` so long unless that is zero.
    pub(crate) async fn run(&self, every: Duration, mut requests: mpsc::Receiver<Request>) {
        let (mut pause, mut postponed) = (every.min(FIRST), 0);
        loop {
            let request = tokio::select! {
                request = requests.recv() => match request {
                    Some(request) => Some(request),
                    None => return,
                },
                () = sleep(pause), if !every.is_zero() => None,
            };
            let polite = request.is_none() && postponed < PATIENCE.1;
            let removes = request.as_ref().and_then(|request| request.removes.as_deref());
            let Some(outcome) = self.collect(polite, removes).await.map_err(refusal).transpose() else {
                (pause, postponed) = (every.min(PATIENCE.0), postponed + 1);
                continue;
            };
            match &outcome {
                Ok(line) => tracing::info!(outcome = line, "collected"),
                Err((status, _)) if status.is_client_error() => {}
                Err((_, error)) => tracing::error!(error, "garbage collection failed"),
            }
            (pause, postponed) = (if outcome.is_ok() { every } else { every.min(FIRST) }, 0);
            if let Some(Request { trims, reply, .. }) = request {
                let _ = reply.send(match outcome {
                    Ok(line) if trims => self.trim().await.map(|more| format!("{line}; {more}")).map_err(refusal),
                    outcome => outcome,
                });
            }
        }
    }

    /// Connects only when needed, so that images are served while the API server is away.
    async fn connect(&self) -> Result<Client, Error> {
        connect_as(MANAGER, self.global).await.map_err(|failure| Error::Connect(failure.into_problem().line()))
    }

    /// Says what went. If it is `polite` and builds are under way, it leaves the images for later and says nothing.
    async fn collect(&self, polite: bool, removes: Option<&str>) -> Result<Option<String>, Error> {
        let client = self.connect().await?;
        let (named, now) = (Named::list(&client).await?, SystemTime::now());
        let (mut removed, mut farm_bytes) = (Removed::default(), 0);
        block_in_place(|| {
            volume::mark_alive(self.data, &named.projects, now)?;
            trim::files::remember_previews(self.data, &named.previews)?;
            for project in volume::sources(self.data)? {
                let unkept = keep::unkept_sources(&named, &project, now);
                let (count, bytes) = volume::remove_sources(self.data, &project, &unkept)?;
                (removed.sources, removed.bytes) = (removed.sources + count, removed.bytes + bytes);
            }
            Ok::<_, Error>(())
        })?;
        if let (Some(name), None) = (removes, self.distribution) {
            return Err(Error::Remove(RemovalError::Missing(name.to_owned())));
        }
        if let Some(distribution) = self.distribution {
            let images = block_in_place(|| volume::images(self.data))?;
            // A refusal restarts nothing.
            removes.map(|name| removal::unkept(name, &named, &images)).transpose().map_err(Error::Remove)?;
            farm_bytes = if removes.is_some() { 0 } else { keep::farm_bytes(&images) };
            if removes.is_some()
                || !keep::unkept_images(&named, &images, now).is_empty()
                || keep::has_loose_blobs(&images, now)
            {
                if polite && !named.building.is_empty() {
                    return Ok(None);
                }
                let swept = self.sweep(&client, distribution, removes, &mut removed).await;
                swept.and(distribution.restart(Mode::Writable).await)?;
            }
        }
        let Removed { manifests, sources, bytes } = removed;
        let mebibytes = bytes as f64 / f64::from(1 << 20);
        let mut line = format!("removed {manifests} manifests and {sources} sources, freed {mebibytes:.1} MiB");
        if farm_bytes >= 1 << 20 {
            line += &format!("; the images under farm/ take {} until `app registry rm` deletes them", size(farm_bytes));
        }
        Ok(Some(line))
    }

    /// Leaves Distribution read-only.
    async fn sweep(
        &self,
        client: &Client,
        distribution: &Distribution,
        removes: Option<&str>,
        removed: &mut Removed,
    ) -> Result<(), Error> {
        let _sweeping = self.sweeping.lock().await;
        distribution.restart(Mode::ReadOnly).await?;
        // Only now nothing more is pushed, so only these lists name all that is in use.
        let named = Named::list(client).await?;
        let images = block_in_place(|| volume::images(self.data))?;
        let asked = removes.map(|name| removal::unkept(name, &named, &images)).transpose().map_err(Error::Remove)?;
        for unkept in keep::unkept_images(&named, &images, SystemTime::now()).into_iter().chain(asked) {
            block_in_place(|| volume::unlink(self.data, &unkept))?;
            removed.manifests += unkept.revisions.len();
        }
        distribution.sweep().await?;
        for repository in &images.repositories {
            block_in_place(|| trim::files::remove_dangling_links(self.data, &repository.path))?;
        }
        let left = block_in_place(|| volume::blobs(self.data))?;
        let gone = images.blobs.iter().filter(|(hash, _)| !left.contains_key(*hash));
        removed.bytes += gone.map(|(_, blob)| blob.size).sum::<u64>();
        Ok(())
    }
}
