//! Gives a project an image that another project has, for `app promote`. No byte of it is stored twice.
//!
//! In: `PUT /images/ID/SHA256`, with the tokens of both projects. Out: refusals as plain text. IO: the volume.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use axum::Router;
use axum::extract::{self, State};
use axum::http::{HeaderMap, StatusCode};
use axum::routing::put;
use bko_apps_core::project::User;
use tokio::task::block_in_place;

use crate::collect::link;
use crate::error::Error;
use crate::sources::{is_hash, is_id};
use crate::token::{caller, user_of};

pub(crate) fn routes(data: &Path, key: Arc<[u8]>) -> Router {
    Router::new().route("/images/{id}/{sha256}", put(copy)).with_state((data.to_owned(), key))
}

async fn copy(
    State((data, key)): State<(PathBuf, Arc<[u8]>)>,
    extract::Path((id, sha256)): extract::Path<(String, String)>,
    headers: HeaderMap,
) -> (StatusCode, &'static str) {
    if !is_id(&id) || !is_hash(&sha256) {
        let want = "expected /images/ID/SHA256, with a project's id and 64 digits of lower-case hex\n";
        return (StatusCode::BAD_REQUEST, want);
    }
    let from = match (caller(&key, &headers), user_of(&key, &headers, "x-shpyrd-source-token")) {
        (Some(User::Push(to)), Some(User::Push(from))) if to == id && is_id(&from) => from,
        _ => {
            let want = "expected the key \"token\" of the Secret bko-push of this project in the header X-Shpyrd-Token, \
                 and that of the project with the image in X-Shpyrd-Source-Token\n";
            return (StatusCode::UNAUTHORIZED, want);
        }
    };
    match block_in_place(|| link(&data, &from, &id, &sha256)).map_err(Error::line) {
        Ok(true) => (StatusCode::CREATED, ""),
        // A server without this route answers 404.
        Ok(false) => (StatusCode::GONE, "the other project has no such image\n"),
        Err(error) => {
            tracing::error!(error, "cannot copy an image to a project");
            (StatusCode::INTERNAL_SERVER_ERROR, "the registry cannot use its volume, which may be full; see its log\n")
        }
    }
}
