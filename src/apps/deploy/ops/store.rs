//! The source store and the registry, through the API server's proxy. Shell.

pub(crate) mod bundle;
pub(crate) mod images;
pub(crate) mod streams;

use std::pin::Pin;
use std::time::Duration;

use bko_apps_core::api::App;
use bko_apps_core::config::{KEY_SECRET, NAMESPACE, REGISTRY, STORE_PROXY};
use bko_apps_core::project::{self, User};
use bko_apps_core::validate;
use bko_base::printable;
use bko_engine::cluster::client::plain;
use bytes::Bytes;
use futures::AsyncReadExt;
use http::{Method, StatusCode};
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Status;
use kube::client::Body;
use kube::{Api, Client};
use sha2::{Digest as _, Sha256};
use tokio::io::AsyncRead;
use tokio_util::io::StreamReader;

use crate::ops::context::{Context, Outcome, Reason, SILENCE_TIMEOUT, ask, because, not_installed, until, usage};

/// Bytes of the largest archive that the store takes.
pub(crate) const LARGEST_SOURCE: u64 = 512 << 20;
/// How long an upload or a collection may take.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(3600);

/// A Docker configuration that may push to and pull from `farm/NAME`.
pub(crate) async fn login(client: &Client, name: &str) -> Outcome<String> {
    validate::name(name).map_err(usage)?;
    Ok(User::Farm(name.into()).docker_config(&key(client).await?))
}

/// Deletes the images and sources that nothing uses any more. Returns the registry's summary.
pub(crate) async fn collect(client: &Client) -> Outcome<String> {
    let token = User::Admin.token(&key(client).await?);
    accepted("collect", send(client, Method::POST, "/collect", &token, None).await?)
}

/// Collects, and then deletes as many old releases' images and sources as the disk's use requires.
pub(crate) async fn trim(client: &Client) -> Outcome<String> {
    let token = User::Admin.token(&key(client).await?);
    let answer = send(client, Method::POST, "/trim", &token, None).await?;
    if answer.0 == StatusCode::NOT_FOUND && answer.1.is_empty() {
        return Err(because(Reason::Unavailable, "the registry is too old to trim releases")
            .hint("upgrade the installation with `bko-install cluster init`"));
    }
    accepted("trim releases", answer)
}

/// Deletes a repository under `farm/`, or one tag of it, and collects.
pub(crate) async fn remove(client: &Client, image: &str) -> Outcome<String> {
    let token = User::Admin.token(&key(client).await?);
    let name = image.strip_prefix(REGISTRY).map_or(image, |path| path.trim_start_matches('/'));
    let query = url::form_urlencoded::Serializer::new(String::new()).append_pair("image", name).finish();
    let answer = send(client, Method::POST, &format!("/remove?{query}"), &token, None).await?;
    if answer.0 == StatusCode::NOT_FOUND && answer.1.is_empty() {
        return Err(because(Reason::Unavailable, "the registry is too old to remove images")
            .hint("upgrade the installation with `bko-install cluster init`"));
    }
    accepted("remove the image", answer)
}

pub(crate) async fn key(client: &Client) -> Outcome<Vec<u8>> {
    let secrets = Api::<Secret>::namespaced(client.clone(), NAMESPACE);
    let secret = ask(format!("read Secret {NAMESPACE}/{KEY_SECRET}"), secrets.get_opt(KEY_SECRET)).await?;
    Ok(secret.and_then(|secret| secret.data?.remove("key")).ok_or_else(not_installed)?.0)
}

/// The archives of one app, each under its SHA-256 in hex.
pub(crate) struct Sources {
    client: Client,
    id: String,
    token: String,
}

impl Sources {
    /// Waits until the controller has given the app its token.
    pub(crate) async fn of(ctx: &Context, app: &App) -> Outcome<Self> {
        until(|| async { Ok(Self::opened_by(ctx, app, ctx.get::<Secret>(project::PUSH_SECRET).await?)) }).await
    }

    /// The same for the App as it is now, which is read together with its token.
    pub(crate) async fn read(ctx: &Context) -> Outcome<Self> {
        let (app, secret) = tokio::join!(ctx.app(), ctx.get::<Secret>(project::PUSH_SECRET));
        let app = app?;
        match Self::opened_by(ctx, &app, secret.ok().flatten()) {
            Some(sources) => Ok(sources),
            None => Self::of(ctx, &app).await,
        }
    }

    /// The Secret of an earlier app of this name opens nothing of this one.
    fn opened_by(ctx: &Context, app: &App, secret: Option<Secret>) -> Option<Self> {
        let (id, token) = (project::id(app), String::from_utf8(secret?.data?.remove("token")?.0).ok()?);
        let user = format!("{}:", User::Push(id.clone()).name());
        token.starts_with(&user).then(|| Self { client: ctx.client.clone(), id, token })
    }

    /// For whoever has the installation's key. It needs no controller.
    pub(crate) fn with_key(client: &Client, id: &str, key: &[u8]) -> Self {
        Self { client: client.clone(), id: id.into(), token: User::Push(id.into()).token(key) }
    }

    /// Whether the archive is there. A store that cannot tell is a failure.
    pub(crate) async fn holds(&self, sha256: &str) -> Outcome<bool> {
        let answer = send(&self.client, Method::HEAD, &self.path(sha256)?, &self.token, None).await?;
        if answer.0 == StatusCode::NOT_FOUND {
            return Ok(false);
        }
        accepted("look for the source", answer).map(|_| true)
    }

    /// Downloads an archive as it is read. The last read fails unless the bytes have this hash.
    pub(crate) async fn get(&self, sha256: &str) -> Outcome<impl AsyncRead + Send + use<>> {
        let damaged = format!("the source {sha256} is damaged in the source store");
        download(&self.client, (&self.path(sha256)?, &self.token), "a source", sha256, damaged).await
    }

    /// Whether the archive is there already.
    pub(crate) async fn has(&self, sha256: &str) -> Outcome<bool> {
        Ok(send(&self.client, Method::HEAD, &self.path(sha256)?, &self.token, None).await?.0.is_success())
    }

    /// Fails unless the archive is there.
    pub(crate) async fn require(&self, sha256: &str) -> Outcome {
        if !self.holds(sha256).await? {
            return Err(because(Reason::Refused, format!("the project has no source {sha256}")).hint("upload it first"));
        }
        Ok(())
    }

    /// Uploads an archive as it is read. It has so many bytes, if that is known.
    pub(crate) async fn put(&self, sha256: &str, bytes: impl Into<Option<u64>>, archive: Body) -> Outcome {
        let path = self.path(sha256)?;
        let answer = send(&self.client, Method::PUT, &path, &self.token, Some((bytes.into(), archive))).await?;
        accepted("upload the source", answer).map(drop)
    }

    /// Enters an image of the other app into this one's repository. Returns whether the other has it.
    pub(crate) async fn copy_image(&self, other: &Self, sha256: &str) -> Outcome<bool> {
        hex::decode_to_slice(sha256, &mut [0; 32]).map_err(|_| usage("expected a SHA-256 in hex"))?;
        let request = request(Method::PUT, &format!("/images/{}/{sha256}", self.id), &self.token)?;
        let request = request.header("X-Shpyrd-Source-Token", sensitive(&other.token)?).body(Body::empty())?;
        let answer = exchange(&self.client, request, SILENCE_TIMEOUT).await?;
        match answer.0 {
            StatusCode::GONE => Ok(false),
            StatusCode::NOT_FOUND if answer.1.is_empty() => {
                Err(because(Reason::Unavailable, "the registry cannot copy an image to another project")
                    .hint("upgrade the installation with `bko-install cluster init`"))
            }
            _ => accepted("copy the image", answer).map(|_| true),
        }
    }

    fn path(&self, sha256: &str) -> Outcome<String> {
        hex::decode_to_slice(sha256, &mut [0; 32]).map_err(|_| usage("expected a SHA-256 in hex"))?;
        Ok(project::source_path(&self.id, sha256))
    }
}

/// What a path gives to a token, as it is read. The last read fails with `damaged` unless the bytes have this hash.
async fn download(
    client: &Client,
    (path, token): (&str, &str),
    what: &str,
    sha256: &str,
    damaged: String,
) -> Outcome<Pin<Box<dyn AsyncRead + Send>>> {
    let request = request(Method::GET, path, token)?.body(Vec::new())?;
    let body = Box::pin(ask(format!("download {what}"), client.request_stream(request)).await?);
    let next = |(mut body, mut hash, [wanted, damaged]): (Pin<Box<_>>, Sha256, [String; 2])| async move {
        let mut chunk = vec![0; 256 << 10];
        let count = tokio::time::timeout(SILENCE_TIMEOUT, AsyncReadExt::read(&mut body, &mut chunk)).await??;
        chunk.truncate(count);
        hash.update(&chunk);
        match count {
            0 if hex::encode(hash.clone().finalize()) == wanted => Ok(None),
            0 => Err(std::io::Error::other(damaged)),
            _ => Ok(Some((Bytes::from(chunk), (body, hash, [wanted, damaged])))),
        }
    };
    let chunks = futures::stream::try_unfold((body, Sha256::new(), [sha256.to_owned(), damaged]), next);
    Ok(Box::pin(StreamReader::new(chunks)))
}

fn sensitive(token: &str) -> Outcome<http::HeaderValue> {
    let mut token = http::HeaderValue::from_str(token)?;
    token.set_sensitive(true);
    Ok(token)
}

fn request(method: Method, path: &str, token: &str) -> Outcome<http::request::Builder> {
    let token = sensitive(token)?;
    Ok(http::Request::builder().method(method).uri(format!("{STORE_PROXY}{path}")).header("X-Shpyrd-Token", token))
}

async fn send(
    client: &Client,
    method: Method,
    path: &str,
    token: &str,
    body: Option<(Option<u64>, Body)>,
) -> Outcome<(StatusCode, String)> {
    let limit = if method == Method::HEAD { SILENCE_TIMEOUT } else { TRANSFER_TIMEOUT };
    let request = request(method, path, token)?;
    let request = match body {
        Some((Some(bytes), body)) => request.header(http::header::CONTENT_LENGTH, bytes).body(body)?,
        Some((None, body)) => request.body(body)?,
        None => request.body(Body::empty())?,
    };
    exchange(client, request, limit).await
}

async fn exchange(client: &Client, request: http::Request<Body>, limit: Duration) -> Outcome<(StatusCode, String)> {
    let answer = async {
        let (head, body) = client.send(request).await?.into_parts();
        Ok((head.status, String::from_utf8_lossy(&body.collect_bytes().await?).into_owned()))
    };
    let late = |_| because(Reason::Unavailable, "the registry is not responding");
    let answer = tokio::time::timeout(limit, answer).await.map_err(late)?;
    answer.map_err(|error| because(Reason::Unavailable, format!("cannot reach the registry: {}", plain(&error))))
}

fn accepted(what: &str, (status, text): (StatusCode, String)) -> Outcome<String> {
    // The store answers in plain text, the API server with a Status.
    let message = serde_json::from_str(&text).ok().and_then(|status: Status| status.message);
    let said = printable::line(&message.unwrap_or(text), 500);
    let reason = match status.as_u16() {
        400 => Reason::Invalid,
        413 => Reason::TooLarge,
        _ => Reason::Unavailable,
    };
    let failure = because(reason, format!("cannot {what}: {status}: {said}"));
    match status.as_u16() {
        200..300 => Ok(said),
        403 => {
            Err(failure
                .hint(format!("you need permissions on services/proxy of \"https:registry:5001\" in {NAMESPACE}")))
        }
        507 => Err(failure.hint("free up disk space with `bko-install app registry collect`")),
        404 | 500.. => Err(failure.hint("check that the registry is running: `bko-install cluster check`")),
        _ => Err(failure),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use bko_apps_core::api::AppSpec;
    use bko_runtime::lock;
    use http::Uri;
    use k8s_openapi::ByteString;
    use serde_json::json;
    use tokio::time::{sleep, timeout};

    use super::*;

    fn app() -> App {
        App::new("shop", AppSpec::default())
    }

    /// Each answer takes a second, and the Secret holds these tokens in turn.
    fn cluster(tokens: Vec<String>) -> Context {
        let tokens = Arc::new(Mutex::new(tokens.into_iter()));
        let answer = move |uri: Uri| {
            let object = if uri.path().ends_with(project::PUSH_SECRET) {
                json!({"metadata": {}, "data": {"token": ByteString(lock(&tokens).next().unwrap().into_bytes())}})
            } else {
                json!(app())
            };
            async move {
                sleep(Duration::from_secs(1)).await;
                object.to_string()
            }
        };
        Context::new(Client::new(axum::Router::<()>::new().fallback(answer), ""), "shop", drop).unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn the_token_is_read_beside_the_app_and_that_of_an_earlier_app_is_not_taken() {
        let [own, earlier] = [project::id(&app()), "earlier".to_owned()].map(|id| User::Push(id).token(b"key"));
        let ctx = cluster(vec![own.clone()]);
        assert_eq!(timeout(Duration::from_millis(1500), Sources::read(&ctx)).await.unwrap().unwrap().token, own);
        let ctx = cluster(vec![earlier.clone(), earlier, own.clone()]);
        assert_eq!(Sources::read(&ctx).await.unwrap().token, own);
    }
}
