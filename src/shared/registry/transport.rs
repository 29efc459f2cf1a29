//! One request to a registry: budget, login, redirects, time limits, retries. IO: HTTP.
//!
//! Credentials go to the registry and to the token service that it names. A host that is reached by a redirect, an
//! upload's location or a link gets none, and its challenges are not answered.

use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bko_base::printable;
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::{BoxStream, StreamExt as _};
use reqwest::header::{AUTHORIZATION, CONTENT_LENGTH, HeaderMap};
use reqwest::{Body, Method, Response};
use serde_json::Value;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::timeout;
use url::Url;

use crate::auth::{Attempt, Challenge};
use crate::reference::DOCKER_HUB;
use crate::{Client, Error, Repository, budget};

/// A connection that moves nothing for so long is given up.
pub(crate) const STALLED: Duration = Duration::from_secs(30);

/// The same for an upload, which a registry hashes and stores before it answers.
const UPLOAD_STALLED: Duration = Duration::from_secs(120);

/// The largest manifest, and the largest list of tags or referrers.
const DOCUMENT: usize = 4 << 20;

const REDIRECTS: usize = 10;
const PAGES: usize = 1000;

const ACCEPT: &str = "application/vnd.oci.image.manifest.v1+json, application/vnd.oci.image.index.v1+json, \
    application/vnd.docker.distribution.manifest.v2+json, application/vnd.docker.distribution.manifest.list.v2+json, */*";

/// Opens the body of a request, once for each time that it is sent.
pub(crate) type Source<'a> = &'a (dyn Fn() -> Result<BoxStream<'static, io::Result<Bytes>>, Error> + Sync);

#[derive(Clone)]
pub(crate) struct Request<'a> {
    method: Method,
    pub(crate) repository: &'a Repository,
    /// Below the repository.
    path: String,
    /// An address that the registry gave, in place of the path.
    pub(crate) location: Option<Url>,
    pub(crate) header: Option<(&'static str, String)>,
    pub(crate) body: Option<(Source<'a>, u64)>,
    /// Whether to ask for the right to push.
    pub(crate) push: bool,
}

impl<'a> Request<'a> {
    pub(crate) fn new(method: Method, repository: &'a Repository, path: String) -> Self {
        Self { push: !method.is_safe(), method, repository, path, location: None, header: None, body: None }
    }

    pub(crate) fn protocol(&self, why: &str) -> Error {
        Error::Protocol { action: self.action(), why: printable::line(why, 300) }
    }

    fn action(&self) -> String {
        let (verb, repository) = (if self.push { "push" } else { "pull" }, self.repository);
        match self.path.split_once('/').unwrap_or_default() {
            ("tags", _) => format!("list the tags of \"{repository}\""),
            ("referrers", digest) => format!("list the referrers of \"{repository}@{digest}\""),
            ("blobs", _) if self.push => format!("push to \"{repository}\""),
            (_, name) => format!("{verb} \"{repository}{}{name}\"", if name.contains(':') { '@' } else { ':' }),
        }
    }

    fn url(&self, plain: bool) -> Result<Url, Error> {
        let host = if self.repository.host() == DOCKER_HUB { "registry-1.docker.io" } else { self.repository.host() };
        let url = format!("http{}://{host}/v2/{}/{}", if plain { "" } else { "s" }, self.repository.path(), self.path);
        Url::parse(&url).map_err(|error| Error::invalid(self.repository, &error))
    }
}

/// An answer whose body is still to come.
pub(crate) struct Open {
    pub(crate) response: Response,
    _permit: Option<OwnedSemaphorePermit>,
}

impl Open {
    pub(crate) fn new(response: Response, permit: Option<OwnedSemaphorePermit>) -> Self {
        Self { response, _permit: permit }
    }

    pub(crate) async fn chunk(&mut self) -> Result<Option<Bytes>, Error> {
        let chunk = timeout(STALLED, self.response.chunk()).await;
        let host = self.response.url().authority();
        chunk
            .map_err(|_| Error::unreachable(host, "the response stalled"))?
            .map_err(|error| Error::network(host, error))
    }

    /// The body, unless it is longer than `limit`.
    pub(crate) async fn body(mut self, limit: usize) -> Result<Option<Bytes>, Error> {
        let mut body = Vec::new();
        while let Some(chunk) = self.chunk().await? {
            if body.len() + chunk.len() > limit {
                return Ok(None);
            }
            body.extend_from_slice(&chunk);
        }
        Ok(Some(body.into()))
    }
}

/// A whole answer.
pub(crate) struct Answer {
    pub(crate) url: Url,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
}

impl Client {
    /// Asks until there is a whole answer or the attempts are used up.
    pub(crate) async fn call(&self, request: &Request<'_>) -> Result<Answer, Error> {
        let mut backoff = self.backoff();
        loop {
            match self.call_once(request).await {
                Ok(answer) => return Ok(answer),
                Err(error) => backoff.after(error).await?,
            }
        }
    }

    pub(crate) fn call_once<'a>(&'a self, request: &'a Request<'a>) -> BoxFuture<'a, Result<Answer, Error>> {
        Box::pin(async move {
            let open = self.open(request).await?;
            let (url, headers) = (open.response.url().clone(), open.response.headers().clone());
            let large =
                || Error::invalid(&format!("{}/{}", request.repository, request.path), &"the response is over 4 MiB");
            Ok(Answer { url, headers, body: open.body(DOCUMENT).await?.ok_or_else(large)? })
        })
    }

    /// The pages of a list. Only the first can say that there is no such list.
    pub(crate) async fn pages(&self, request: &mut Request<'_>) -> Result<Vec<Bytes>, Error> {
        let (mut pages, mut size) = (Vec::new(), 0);
        while pages.len() < PAGES && size <= DOCUMENT {
            let answer = match self.call(request).await {
                Err(error) if error.is_unknown_list() && !pages.is_empty() => {
                    Err(request.protocol("a page is missing"))
                }
                other => other,
            }?;
            size += answer.body.len();
            pages.push(answer.body);
            let Some(next) = header(&answer.headers, "link").and_then(next_link) else { return Ok(pages) };
            request.location = Some(answer.url.join(next).map_err(|_| request.protocol("a link is not valid"))?);
        }
        Err(request.protocol("the list is too long"))
    }

    /// One attempt, up to the head of a successful answer.
    pub(crate) fn open<'a>(&'a self, request: &'a Request<'a>) -> BoxFuture<'a, Result<Open, Error>> {
        Box::pin(async move {
            if !self.writing || request.push {
                return self.authorized(request).await;
            }
            let widened = Request { push: true, ..request.clone() };
            match self.authorized(&widened).await {
                // Who may only read can still learn that there is nothing to write.
                Err(error) if matches!(error.status(), Some(401 | 403)) => self.authorized(request).await,
                other => other,
            }
        })
    }

    fn authorized<'a>(&'a self, request: &'a Request<'a>) -> BoxFuture<'a, Result<Open, Error>> {
        Box::pin(async move {
            let mut grant = self.session.granted(request);
            let (mut attempt, mut renewed) = (Attempt::default(), false);
            loop {
                let (open, own) = self.follow(request, grant.as_deref()).await?;
                let status = open.response.status();
                if status.is_success() {
                    return Ok(open);
                }
                let challenge = Challenge::of(status.as_u16(), open.response.headers()).filter(|_| own);
                let refusal = self.refusal(request, open).await;
                let Some(challenge) = challenge else { return Err(refusal) };
                if !renewed {
                    attempt = self.log_in(request, &challenge, grant.as_deref()).await?;
                }
                let next = self.session.granted(request);
                if renewed || next == grant {
                    return Err(attempt.broken.unwrap_or(refusal));
                }
                (renewed, grant) = (grant.is_some(), next);
            }
        })
    }

    /// Follows redirects. Also tells whether the answer is the registry's own.
    async fn follow(&self, request: &Request<'_>, grant: Option<&str>) -> Result<(Open, bool), Error> {
        let host = self.host(request.repository.host());
        let permit = host.budget.admit().await;
        let (mut plain, mut location) = (host.plain.load(Relaxed), request.location.clone());
        for _ in 0..REDIRECTS {
            location.iter().try_for_each(|url| self.may_follow(request, url))?;
            let home = request.url(plain)?;
            let url = location.as_ref().unwrap_or(&home);
            let own = url.origin() == home.origin();
            let response = match self.send(request, url, grant.filter(|_| own)).await {
                Err(error) if !plain && location.is_none() && request.repository.is_local() && lacks_tls(&error) => {
                    plain = true;
                    continue;
                }
                other => other?,
            };
            // A server with TLS answers plain HTTP with 400.
            host.plain.fetch_or(plain && response.status() != 400, Relaxed);
            let target = header(response.headers(), "location").filter(|_| response.status().is_redirection());
            let Some(target) = target else { return Ok((Open::new(response, permit), own)) };
            location = Some(url.join(target).map_err(|_| request.protocol("a redirect is not valid"))?);
        }
        Err(request.protocol("there are too many redirects"))
    }

    /// A registry with TLS cannot send us on to plain HTTP, where a cloud's metadata service listens too.
    pub(crate) fn may_follow(&self, request: &Request<'_>, url: &Url) -> Result<(), Error> {
        if url.authority().contains('@') {
            return Err(request.protocol("the registry points to an address with credentials in it"));
        }
        let plain = self.host(request.repository.host()).plain.load(Relaxed) || self.is_declared_plain(url.authority());
        match url.scheme() {
            "https" => Ok(()),
            "http" if plain => Ok(()),
            _ => Err(request.protocol(&format!("the registry points to \"{}\" without TLS", url.authority()))),
        }
    }

    async fn send(&self, request: &Request<'_>, url: &Url, grant: Option<&str>) -> Result<Response, Error> {
        let mut builder = self.http(url).await?.request(request.method.clone(), url.clone()).header("accept", ACCEPT);
        if let Some((name, value)) = &request.header {
            builder = builder.header(*name, value);
        }
        if let Some(grant) = grant {
            builder = builder.header(AUTHORIZATION, grant);
        }
        let moved = Arc::new(AtomicBool::new(false));
        if let Some((source, size)) = request.body {
            let moved = moved.clone();
            let body = Body::wrap_stream(source()?.inspect(move |_| moved.store(true, Relaxed)));
            builder = builder.header(CONTENT_LENGTH, size).body(body);
        }
        let mut sent = pin!(builder.send());
        loop {
            match timeout(if request.body.is_some() { UPLOAD_STALLED } else { STALLED }, &mut sent).await {
                Ok(answer) => return answer.map_err(|error| Error::network(url.authority(), error)),
                Err(_) if moved.swap(false, Relaxed) => {}
                Err(_) => return Err(Error::unreachable(url.authority(), "no answer in time")),
            }
        }
    }

    /// The error of an answer. Of the body, only a registry's own code, message and detail are shown.
    pub(crate) async fn refusal(&self, request: &Request<'_>, open: Open) -> Error {
        let status = open.response.status();
        let retry_after = header(open.response.headers(), "retry-after").and_then(budget::retry_after);
        let body = open.body(64 << 10).await.ok().flatten().unwrap_or_default();
        let body: Value = bko_base::json::from_slice(&body).unwrap_or_default();
        let first = &body["errors"][0];
        let parts = [&first["code"], &first["message"], &first["detail"], &first["detail"]["message"]];
        let mut parts: Vec<_> = parts.into_iter().filter_map(Value::as_str).filter(|part| !part.is_empty()).collect();
        parts.dedup();
        let said = without_queries(&self.session.scrub(parts.join(": ")));
        let detail = if said.is_empty() { said } else { format!(" ({})", printable::line(&said, 300)) };
        Error::Status { action: request.action(), status, detail, retry_after }
    }
}

pub(crate) fn header<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers.get(name)?.to_str().ok()
}

/// A registry may quote a signed address of its storage.
fn without_queries(text: &str) -> String {
    let words = text.split(' ').map(|word| match word.split_once('?') {
        Some((address, _)) if address.contains("://") => address,
        _ => word,
    });
    words.collect::<Vec<_>>().join(" ")
}

fn next_link(links: &str) -> Option<&str> {
    links.split('<').filter_map(|link| link.split_once('>')).find(|(_, rel)| rel.contains("next")).map(|(url, _)| url)
}

/// A bad certificate is no reason to go on without TLS.
fn lacks_tls(error: &Error) -> bool {
    match error {
        Error::Tls { why, .. } => matches!(**why, rustls::Error::InvalidMessage(_)),
        other => matches!(other, Error::Unreachable { .. }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Credentials, Settings};

    #[test]
    fn tls_is_left_only_for_a_declared_host() {
        let settings = Settings { plain_http: vec!["store:9000".into()], ..Settings::default() };
        let (client, repository) = (Client::new(settings, Credentials::default()).unwrap(), "r.io/a".parse().unwrap());
        let request = Request::new(Method::GET, &repository, "tags/list".into());
        let follows = |url: &str| client.may_follow(&request, &url.parse().unwrap()).is_ok();
        assert!(follows("https://cdn.io/x") && follows("http://store:9000/x"));
        for url in ["http://r.io/x", "http://169.254.169.254/", "http://127.0.0.1/", "file:///x", "https://a:b@c.io"] {
            assert!(!follows(url), "{url}");
        }
    }
}
