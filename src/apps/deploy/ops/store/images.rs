//! Images of the bundled registry as their parts, for backups and bundles. Shell.

use bko_apps_core::project::User;
use bko_apps_registry::ImagePart;
use http::{Method, StatusCode};
use kube::Client;
use tokio::io::AsyncRead;

use super::{accepted, download, send, streams};
use crate::ops::context::Outcome;

/// For whoever has the installation's key. It needs no controller.
#[derive(Clone)]
pub(crate) struct Images {
    client: Client,
    token: String,
}

fn image_path(repository: &str, sha256: &str) -> String {
    format!("/backup/images/{sha256}/{repository}")
}

fn part_path(sha256: &str) -> String {
    format!("/backup/blobs/{sha256}")
}

impl Images {
    pub(crate) fn new(client: &Client, key: &[u8]) -> Self {
        Self { client: client.clone(), token: User::Admin.token(key) }
    }

    /// The parts of an image, unless the registry lacks any.
    pub(crate) async fn parts(&self, repository: &str, sha256: &str) -> Outcome<Option<Vec<ImagePart>>> {
        match send(&self.client, Method::GET, &image_path(repository, sha256), &self.token, None).await? {
            (StatusCode::OK, list) => Ok(Some(serde_json::from_str(&list)?)),
            (StatusCode::GONE, _) => Ok(None),
            answer => accepted("look for an image", answer).map(|_| None),
        }
    }

    /// Downloads a part as it is read. The last read fails unless the bytes have this hash.
    pub(crate) async fn get(&self, sha256: &str) -> Outcome<impl AsyncRead + Send + use<>> {
        let damaged = "the image is damaged in the registry".to_owned();
        download(&self.client, (&part_path(sha256), &self.token), "a part of an image", sha256, damaged).await
    }

    /// Uploads a part as it is read. The registry checks its hash.
    pub(crate) async fn put(&self, sha256: &str, part: impl AsyncRead + Unpin) -> Outcome {
        let answer = streams::upload(&self.client, &part_path(sha256), &self.token, part, u64::MAX).await?;
        accepted("upload a part of an image", answer).map(drop)
    }

    /// Enters an image into a repository, or else returns the hashes of the parts that the registry lacks.
    pub(crate) async fn enter(&self, repository: &str, sha256: &str, parts: &[ImagePart]) -> Outcome<Vec<String>> {
        let list = serde_json::to_vec(parts)?;
        let body = Some((Some(list.len() as u64), list.into()));
        match send(&self.client, Method::PUT, &image_path(repository, sha256), &self.token, body).await? {
            (StatusCode::CONFLICT, lacking) => Ok(serde_json::from_str(&lacking)?),
            answer => accepted("restore an image", answer).map(|_| Vec::new()),
        }
    }

    /// Points a tag at an image that has been entered.
    pub(crate) async fn tag(&self, repository: &str, sha256: &str, tag: &str) -> Outcome {
        let path = format!("/backup/tags/{tag}/{sha256}/{repository}");
        accepted("tag an image", send(&self.client, Method::PUT, &path, &self.token, None).await?).map(drop)
    }
}
