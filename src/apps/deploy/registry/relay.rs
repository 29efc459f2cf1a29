//! Serves the platform's private images to the pods of projects, which must not hold the login of their registry.
//!
//! In: anonymous pulls. Out: manifests and blobs of the listed images. IO: their registries, and the files of pull
//! Secrets. Nothing is stored, and nothing can be pushed or listed.
#![expect(clippy::disallowed_methods, reason = "shell: mounted Secrets change while the server runs")]

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context as _;
use axum::body::Body;
use axum::extract::{self, State};
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use axum::{Json, Router};
use bko_apps_install::relayed::RelayedImage;
use bko_registry::{Client, Credentials, Digest, Error, Reference, Repository, Settings};
use serde::Deserialize;
use serde_json::json;
use tokio::sync::Mutex;

/// The file that the installer renders.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Config {
    images: Vec<String>,
    /// Docker configurations, in the order in which they are tried.
    logins: Vec<PathBuf>,
    ca_bundle: String,
    http_registries: Vec<String>,
}

/// The content that a request names. Other tags than the image's are refused, since the repository may hold unrelated
/// images. [`Relay::serve`] checks digests.
fn requested_content(image: &RelayedImage, kind: &str, version: &str) -> Option<Content> {
    match (kind, version.parse::<Digest>()) {
        ("blobs", Ok(digest)) => Some(Content::Blob(digest)),
        ("manifests", Ok(digest)) => Some(Content::Manifest(image.source.repository.at(&digest))),
        ("manifests", Err(_)) if version == image.tag() => Some(Content::Manifest(image.source.clone())),
        _ => None,
    }
}

enum Content {
    Manifest(Reference),
    Blob(Digest),
}

struct Relay {
    images: Vec<RelayedImage>,
    logins: Vec<PathBuf>,
    client: Client,
    /// The manifests and blobs that are known to belong to a listed image.
    parts: Mutex<BTreeSet<(Repository, Digest)>>,
}

impl Relay {
    /// Tries each login for the repository, as the kubelet does. The files are read each time, so a new one counts.
    async fn fetch(&self, repository: &Repository, content: &Content) -> Result<Response, Error> {
        let mut failure = None;
        for path in &self.logins {
            let login = bko_runtime::file::read(path).ok().and_then(|json| Credentials::from_pull_secret(&json));
            let Some(login) = login.filter(|login| login.covers(repository)) else { continue };
            match self.serve(&self.client.with_credentials(login), repository, content).await {
                Ok(response) => return Ok(response),
                Err(error) => failure = Some(error),
            }
        }
        match failure {
            Some(error) => Err(error),
            None => self.serve(&self.client, repository, content).await,
        }
    }

    /// Refuses a digest that is no part of a listed image.
    async fn serve(&self, client: &Client, repository: &Repository, content: &Content) -> Result<Response, Error> {
        let digest = match content {
            Content::Manifest(reference) => reference.digest.as_ref(),
            Content::Blob(digest) => Some(digest),
        };
        if let Some(digest) = digest
            && !self.is_listed(client, repository, digest).await?
        {
            return Ok(not_listed());
        }
        download(client, repository, content).await
    }

    /// Reads the listed images again for an unknown digest, since a tag may have moved.
    async fn is_listed(&self, client: &Client, repository: &Repository, digest: &Digest) -> Result<bool, Error> {
        let wanted = (repository.clone(), digest.clone());
        let mut pending = Vec::from_iter(self.images.iter().map(|image| image.source.clone()));
        pending.retain(|source| source.repository == *repository);
        while !self.parts.lock().await.contains(&wanted) {
            let Some(reference) = pending.pop() else { return Ok(false) };
            let fetched = match client.manifest(&reference).await {
                Ok(fetched) => fetched,
                // A mirror may lack some versions or architectures.
                Err(error) if error.is_not_found() => continue,
                Err(error) => return Err(error),
            };
            let manifest = fetched.manifest;
            pending.extend(manifest.manifests.iter().rev().map(|entry| repository.at(&entry.digest)));
            let found = [vec![fetched.descriptor], manifest.manifests, manifest.layers].concat();
            let mut parts = self.parts.lock().await;
            parts.extend(found.into_iter().chain(manifest.config).map(|part| (repository.clone(), part.digest)));
        }
        Ok(true)
    }
}

/// The read-only part of the registry API, for the images that the file lists, or for `only` some of them.
pub(crate) fn routes(file: &Path, only: Option<&[String]>) -> anyhow::Result<Router> {
    let mut config: Config = bko_base::json::from_slice(&bko_runtime::file::read(file)?)?;
    config.images.retain(|image| only.is_none_or(|only| only.contains(image)));
    let images: anyhow::Result<Vec<_>> = config.images.iter().map(|image| RelayedImage::parse(image)).collect();
    let authorities = config.ca_bundle.into_bytes();
    // The kubelet repeats a failed pull, so the client need not insist.
    let settings = Settings { authorities, plain_http: config.http_registries, attempts: 2, ..Settings::default() };
    let client = Client::new(settings, Credentials::default()).context("caBundle")?;
    let relay = Relay { images: images.context("images")?, logins: config.logins, client, parts: Mutex::default() };
    let routes = Router::new().route("/v2/", get(|| async { Json(json!({})) }));
    Ok(routes.route("/v2/{hash}/{name}/{kind}/{version}", get(pull)).with_state(Arc::new(relay)))
}

async fn pull(
    State(relay): State<Arc<Relay>>,
    extract::Path((hash, name, kind, version)): extract::Path<(String, String, String, String)>,
) -> Response {
    let Some((repository, content)) = find(&relay.images, &format!("{hash}/{name}"), &kind, &version) else {
        return not_listed();
    };
    match relay.fetch(&repository, &content).await {
        Ok(response) => response,
        Err(error) if error.is_not_found() => refuse(StatusCode::NOT_FOUND, "MANIFEST_UNKNOWN", &error.to_string()),
        Err(error) => {
            tracing::error!(%error, "cannot relay an image; check imagePullSecrets and registries.caBundle");
            refuse(StatusCode::BAD_GATEWAY, "UNAVAILABLE", &error.to_string())
        }
    }
}

fn find(images: &[RelayedImage], path: &str, kind: &str, version: &str) -> Option<(Repository, Content)> {
    let mut candidates = images.iter().filter(|image| image.path == path);
    candidates.find_map(|image| Some((image.source.repository.clone(), requested_content(image, kind, version)?)))
}

async fn download(client: &Client, repository: &Repository, content: &Content) -> Result<Response, Error> {
    let (media_type, digest, length, body) = match content {
        Content::Manifest(reference) => {
            let fetched = client.manifest(reference).await?;
            let about = fetched.descriptor;
            (about.media_type, about.digest, Some(about.size), Body::from(fetched.bytes))
        }
        Content::Blob(digest) => {
            let (length, chunks) = client.stream_blob(repository, digest).await?;
            ("application/octet-stream".to_owned(), digest.clone(), length, Body::from_stream(chunks))
        }
    };
    let headers = [("content-type", media_type), ("docker-content-digest", digest.to_string())];
    let mut response = (headers, body).into_response();
    if let Some(length) = length {
        response.headers_mut().insert(header::CONTENT_LENGTH, HeaderValue::from(length));
    }
    Ok(response)
}

fn not_listed() -> Response {
    refuse(StatusCode::NOT_FOUND, "NAME_UNKNOWN", "this image is not in the value apps.privateImages.list")
}

/// `cluster check` reads the outer `message`, through the API server's proxy.
fn refuse(status: StatusCode, code: &str, message: &str) -> Response {
    let body = json!({"errors": [{"code": code, "message": message}], "code": status.as_u16(), "message": message});
    (status, Json(body)).into_response()
}
