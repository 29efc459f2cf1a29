//! Images on their way into a backup, and back. The API server's proxy passes on no token of Distribution.
//!
//! In: `GET` and `PUT` of `/backup/blobs/SHA256` and of `/backup/images/SHA256/REPOSITORY`, and `PUT` of
//! `/backup/tags/TAG/SHA256/REPOSITORY` for the images of a bundle, from whoever has the installation's key.
//! Out: bytes, lists in JSON, and refusals as plain text. IO: the volume.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use axum::body::{Body, Bytes};
use axum::extract::{self, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse as _, Response};
use axum::routing::{get, put};
use axum::{Json, Router};
use bko_apps_core::project::User;
use bko_base::value::syntax::is_tag;
use tokio::fs::File;
use tokio::sync::Mutex;
use tokio::task::block_in_place;

use crate::collect::{ImagePart, blob, enter, parts, set_tag};
use crate::error::{Error, optional};
use crate::sources::{Refusal, UPLOADS, disk, is_hash, refuse, serve, spool};
use crate::token::{caller, is_repository};

struct Volume {
    data: PathBuf,
    key: Arc<[u8]>,
    /// A collection holds it while it removes the blobs that no manifest names.
    sweeping: Arc<Mutex<()>>,
}

type Image = extract::Path<(String, String)>;
type TaggedImage = extract::Path<(String, String, String)>;
/// The SHA-256 of a blob.
type Blob = extract::Path<String>;
type Shared = State<Arc<Volume>>;

pub(crate) fn routes(data: &Path, key: Arc<[u8]>, sweeping: Arc<Mutex<()>>) -> Router {
    Router::new()
        .route("/backup/blobs/{sha256}", get(download).put(upload))
        .route("/backup/images/{sha256}/{*repository}", get(list).put(put_back))
        .route("/backup/tags/{tag}/{sha256}/{*repository}", put(tag_image))
        .with_state(Arc::new(Volume { data: data.to_owned(), key, sweeping }))
}

impl Volume {
    fn allow(&self, headers: &HeaderMap, is_well_formed: bool) -> Result<(), Refusal> {
        if caller(&self.key, headers) != Some(User::Admin) {
            return Err((StatusCode::UNAUTHORIZED, "expected the header X-Shpyrd-Token of the user admin\n".into()));
        }
        if !is_well_formed {
            let want = "expected 64 digits of lower-case hex, and for an image a repository and a list of its parts\n";
            return Err((StatusCode::BAD_REQUEST, want.into()));
        }
        Ok(())
    }
}

fn failed(error: Error) -> Refusal {
    let error = error.line();
    tracing::error!(error, "cannot transfer an image");
    (StatusCode::INTERNAL_SERVER_ERROR, format!("the registry cannot use its volume: {error}\n"))
}

/// A server without these routes answers 404.
fn gone() -> Refusal {
    (StatusCode::GONE, "not found in the registry\n".into())
}

async fn list(State(volume): Shared, image: Image, headers: HeaderMap) -> Result<Response, Refusal> {
    let (sha256, repository) = &*image;
    volume.allow(&headers, is_hash(sha256) && is_repository(repository))?;
    let parts = block_in_place(|| parts(&volume.data, repository, sha256)).map_err(failed)?;
    Ok(Json(parts.ok_or_else(gone)?).into_response())
}

/// Answers 409 with the hashes of the parts that have to be uploaded first.
async fn put_back(State(volume): Shared, image: Image, headers: HeaderMap, body: Bytes) -> Result<Response, Refusal> {
    let ((sha256, repository), parts) =
        (&*image, bko_base::json::from_slice::<Vec<ImagePart>>(&body).unwrap_or_default());
    let is_image = parts.last().is_some_and(|last| last.is_manifest && last.sha256 == *sha256);
    volume.allow(&headers, is_image && is_repository(repository) && parts.iter().all(|it| is_hash(&it.sha256)))?;
    let _sweeping = volume.sweeping.lock().await;
    block_in_place(|| {
        let is_there =
            |it: &&ImagePart| blob(&volume.data, &it.sha256).metadata().is_ok_and(|has| has.len() == it.size);
        let lacking: Vec<_> = parts.iter().filter(|it| !is_there(it)).map(|it| &it.sha256).collect();
        if !lacking.is_empty() {
            return Ok((StatusCode::CONFLICT, Json(lacking)).into_response());
        }
        enter(&volume.data, repository, &parts).map_err(failed)?;
        Ok(StatusCode::CREATED.into_response())
    })
}

async fn tag_image(State(volume): Shared, image: TaggedImage, headers: HeaderMap) -> Result<StatusCode, Refusal> {
    let (tag, sha256, repository) = &*image;
    volume.allow(&headers, is_tag(tag) && is_hash(sha256) && is_repository(repository))?;
    block_in_place(|| {
        parts(&volume.data, repository, sha256).map_err(failed)?.ok_or_else(gone)?;
        set_tag(&volume.data, repository, tag, sha256).map_err(failed)?;
        Ok(StatusCode::CREATED)
    })
}

async fn download(State(volume): Shared, sha256: Blob, headers: HeaderMap) -> Result<Response, Refusal> {
    volume.allow(&headers, is_hash(&sha256))?;
    let file = optional(File::open(blob(&volume.data, &sha256)).await).map_err(disk)?.ok_or_else(gone)?;
    serve(file.into_std().await)
}

async fn upload(State(volume): Shared, sha256: Blob, headers: HeaderMap, body: Body) -> Response {
    let (sha256, mut body) = (sha256.as_str(), body.into_data_stream());
    let stored = async {
        volume.allow(&headers, is_hash(sha256))?;
        let (temporary, _) = spool(&volume.data.join(UPLOADS), &mut body, Some(sha256), |_| Ok(())).await?;
        let file = blob(&volume.data, sha256);
        let folder = file.parent().unwrap_or(&volume.data);
        tokio::fs::create_dir_all(folder).await.map_err(disk)?;
        temporary.persist(&file).map_err(|error| disk(error.error))?;
        File::open(folder).await.map_err(disk)?.sync_all().await.map_err(disk)
    };
    match stored.await {
        Ok(()) => StatusCode::CREATED.into_response(),
        Err(refusal) => refuse(refusal, body).await,
    }
}
