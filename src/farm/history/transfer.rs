//! The history on its way out of the role `insight` and back in, for backups. This is the role's end.
//!
//! It travels in pieces, so that no request outlasts the listener's timeouts. Only the pod's own loopback is
//! answered, which is where a forwarded port arrives: the console has the same token, and must not replace a history.

mod client;

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, Query, Request, State};
use axum::http::StatusCode;
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse as _, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use bko_backup::{Digest, Hasher};
use bko_base::error::{hinted, one_line};
use bko_farm_history_core::answer::StoreState;
use bko_farm_history_core::question::Question;
use bko_runtime::http::Arrival;
use bko_runtime::lock;
use serde::Deserialize;
use tokio_util::task::AbortOnDropHandle;

pub use client::{Connect, Insight, Tunnel};

use crate::collector::Collector;
use crate::store;

/// How long it may take to copy or to check a history.
pub const LONGEST_WORK: Duration = Duration::from_secs(1800);
/// A copy that nobody has fetched to its end is dropped after this long.
const KEPT: Duration = Duration::from_secs(6 * 3600);

const COPY: &str = "/v1/copy";
const RESTORE: &str = "/v1/restore";
const PIECE: usize = 4 << 20;
/// Beside the store's file, so that it takes that one's place at once.
const INCOMING: &str = "incoming.db";

struct Transfer {
    collector: Arc<Collector>,
    copy: Mutex<Option<Offered>>,
}

/// The newest copy. Its file has no name.
struct Offered {
    file: Arc<File>,
    digest: Digest,
    _expiry: AbortOnDropHandle<()>,
}

#[derive(Deserialize)]
struct Piece {
    at: u64,
    #[serde(default)]
    of: String,
}

type Shared = State<Arc<Transfer>>;
type Answer<T> = Result<T, (StatusCode, String)>;

/// The routes. The caller guards them with the token.
pub fn router(collector: Arc<Collector>) -> Router {
    Router::new()
        .route(COPY, post(copy).get(give))
        .route(RESTORE, get(builds).put(take).post(restore))
        .route_layer(from_fn(from_loopback))
        .layer(DefaultBodyLimit::max(PIECE))
        .with_state(Arc::new(Transfer { collector, copy: Mutex::default() }))
}

async fn from_loopback(request: Request, next: Next) -> Response {
    match request.extensions().get::<Arrival>().map(|arrival| arrival.peer.ip().to_canonical()) {
        Some(peer) if peer.is_loopback() => next.run(request).await,
        _ => (StatusCode::FORBIDDEN, "the history can only be transferred through a forwarded port").into_response(),
    }
}

fn failed(why: impl std::fmt::Display) -> (StatusCode, String) {
    (StatusCode::SERVICE_UNAVAILABLE, format!("{why:#}"))
}

async fn blocking<T: Send + 'static>(work: impl FnOnce() -> anyhow::Result<T> + Send + 'static) -> Answer<T> {
    tokio::task::spawn_blocking(work).await.map_err(failed)?.map_err(|error| failed(one_line(&error)))
}

fn digest(mut file: &File) -> io::Result<Digest> {
    let (mut hasher, mut buffer) = (Hasher::default(), vec![0; 256 << 10]);
    while let count @ 1.. = file.read(&mut buffer)? {
        hasher.update(&buffer[..count]);
    }
    Ok(hasher.digest())
}

impl Transfer {
    fn incoming(&self) -> PathBuf {
        self.collector.folder().join(INCOMING)
    }
}

/// The copy is not made on the history's volume: a full one would cost the history its oldest logs.
async fn copy(State(transfer): Shared) -> Answer<Json<Digest>> {
    lock(&transfer.copy).take();
    let folder = transfer.collector.folder().to_owned();
    let (file, digest) = blocking(move || {
        let copy = tempfile::NamedTempFile::new().context("cannot create a temporary file")?;
        store::copy(&folder, copy.path())?;
        let file = copy.into_file();
        let digest = digest(&file)?;
        Ok((Arc::new(file), digest))
    })
    .await?;
    let owner = transfer.clone();
    let expiry = AbortOnDropHandle::new(tokio::spawn(async move {
        tokio::time::sleep(KEPT).await;
        lock(&owner.copy).take();
    }));
    *lock(&transfer.copy) = Some(Offered { file, digest: digest.clone(), _expiry: expiry });
    Ok(Json(digest))
}

/// The piece after the last one is empty, and drops the copy.
async fn give(State(transfer): Shared, Query(Piece { at, of }): Query<Piece>) -> Answer<Vec<u8>> {
    let (file, left) = {
        let mut copy = lock(&transfer.copy);
        let offered = copy.as_ref().filter(|copy| copy.digest.sha256 == of);
        let offered = offered
            .ok_or_else(|| failed("the temporary copy is gone; another backup may have started in the meantime"))?;
        let found = (offered.file.clone(), offered.digest.size.saturating_sub(at));
        copy.take_if(|_| found.1 == 0);
        found
    };
    blocking(move || {
        let mut piece = vec![0; left.min(PIECE as u64) as usize];
        file.read_exact_at(&mut piece, at)?;
        Ok(piece)
    })
    .await
}

async fn builds(State(transfer): Shared) -> Answer<Json<u64>> {
    let state = transfer.collector.ask::<StoreState>(Question::State).await;
    Ok(Json(state.map_err(|problem| failed(problem.error))?.builds))
}

async fn take(State(transfer): Shared, Query(Piece { at, .. }): Query<Piece>, piece: Bytes) -> Answer<()> {
    let incoming = transfer.incoming();
    blocking(move || {
        let file = File::options().write(true).create(true).truncate(at == 0).mode(0o600).open(&incoming)?;
        let written = file.write_all_at(&piece, at).inspect_err(|_| drop(fs::remove_file(&incoming)));
        let hint = "make insight.size large enough for the archive's history";
        written.map_err(|error| hinted(format!("cannot write to the history's volume: {error}"), hint).into())
    })
    .await
}

async fn restore(State(transfer): Shared, Json(wanted): Json<Digest>) -> Answer<()> {
    let incoming = transfer.incoming();
    let arrived = blocking(move || {
        let file = File::open(incoming)?;
        ensure!(digest(&file)? == wanted, hinted("the history was corrupted in transfer", "run the command again"));
        Ok(file.sync_all()?)
    });
    let restored = match arrived.await {
        Ok(()) => transfer.collector.replace(transfer.incoming()).await.map_err(failed),
        refused => refused,
    };
    restored.inspect_err(|_| drop(fs::remove_file(transfer.incoming())))
}
