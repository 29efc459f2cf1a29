//! Requests to a bucket, signed and repeated. IO: HTTP, the clock.
#![expect(clippy::disallowed_methods, reason = "a signature holds the time")]

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use anyhow::{Context as _, anyhow, bail, ensure};
use bko_base::error::{Problem, hinted};
use bko_runtime::backoff::Backoff;
use bko_runtime::http_client::{self, Proxy};
use bko_runtime::s3::{self, Method};
use bytes::Bytes;
use futures::StreamExt as _;
use http::{HeaderMap, StatusCode, header};
use jiff::{SignedDuration, Timestamp};
use reqwest::Response;
use roxmltree::Document;
use tokio::time::{Instant, sleep, timeout};

use super::endpoint::{self, Guard, S3Settings};
use super::refusal::{Refusal, elements, text};
use super::{Listing, Object};
use crate::download::Chunks;

const ATTEMPTS: u32 = 6;
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(250), Duration::from_secs(4));
/// How long a server may be silent.
const SILENCE: Duration = Duration::from_secs(60);
/// A slower upload, in bytes a second, counts as silence.
const SLOWEST: usize = 32 << 10;
/// The longest answer that is no object.
const LONGEST: usize = 8 << 20;

fn not_s3(cause: impl std::fmt::Display) -> Problem {
    hinted(
        format!("the response is not a valid S3 response: {cause:#}"),
        "check that the endpoint is the server's API, not its console",
    )
}

pub(super) struct Bucket {
    site: rusty_s3::Bucket,
    client: Arc<s3::Client>,
    /// For how long a request is repeated, if that is longer than its `ATTEMPTS` take.
    patience: Duration,
    pub(super) learned: Arc<Learned>,
}

/// What answers have shown of the server.
#[derive(Default)]
pub(super) struct Learned {
    pub(super) lacks_conditions: AtomicBool,
    keeps_versions: AtomicBool,
    /// The last request was given up, so those that clean up after it do not wait as long again.
    is_away: AtomicBool,
}

/// A request that got no answer.
#[derive(Debug)]
struct Lost {
    origin: String,
    reason: String,
    is_tls: bool,
}

impl fmt::Display for Lost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let hint = match self.is_tls {
            true => {
                "pass the certificate authority of the server's certificate as the CA bundle, or use http:// if the \
                 server has no TLS"
            }
            false => "check the endpoint, and that the network lets this machine reach it",
        };
        write!(f, "the connection to {} failed: {}; hint: {hint}", self.origin, self.reason)
    }
}

impl std::error::Error for Lost {}

pub(super) struct Request<'a> {
    pub(super) method: Method,
    pub(super) key: &'a str,
    /// Sorted by name.
    pub(super) query: Vec<(&'a str, &'a str)>,
    pub(super) headers: Vec<(&'a str, &'a str)>,
    pub(super) body: Bytes,
}

impl<'a> Request<'a> {
    pub(super) fn new(method: Method, key: &'a str, query: &[(&'a str, &'a str)]) -> Self {
        Self { method, key, query: query.to_vec(), headers: Vec::new(), body: Bytes::new() }
    }
}

impl Bucket {
    pub(super) fn new(name: &str, settings: S3Settings, guard: Guard) -> anyhow::Result<Self> {
        let site = endpoint::locate(name, &settings)?;
        guard.check_url(site.base_url())?;
        let tls = http_client::tls::config(&settings.ca_bundle)
            .context("cannot use the S3 server's certificate authorities")?;
        let is_local = endpoint::address(site.base_url()).is_some_and(|address| address.is_loopback());
        // A proxy would resolve the name itself, past the guard.
        let is_direct = is_local || matches!(guard, Guard::PublicOnly(_));
        let builder = http_client::builder(tls, if is_direct { Proxy::Never } else { Proxy::FromEnvironment });
        let client = builder.dns_resolver(Arc::new(guard)).connect_timeout(Duration::from_secs(10)).build()?;
        let client = Arc::new(s3::Client::new(client, &settings.credentials, site.region()));
        Ok(Self { site, client, patience: Duration::ZERO, learned: Arc::default() })
    }

    pub(super) fn with_patience(&self, patience: Duration) -> Self {
        Self { site: self.site.clone(), client: self.client.clone(), patience, learned: self.learned.clone() }
    }

    pub(super) fn keeps_versions(&self) -> bool {
        self.learned.keeps_versions.load(Relaxed)
    }

    pub(super) fn name(&self) -> &str {
        self.site.name()
    }

    /// One attempt, up to the head of a successful answer.
    async fn send(&self, request: &Request<'_>) -> anyhow::Result<Response> {
        let Request { method, key, query, headers, body } = request;
        let signed =
            s3::Request { method: *method, url: self.site.object_url(key), query, headers, body: body.clone() };
        let builder = self.client.sign(signed, Timestamp::now());
        let patience = SILENCE + Duration::from_secs((request.body.len() / SLOWEST) as u64);
        let mut response = self.within(patience, builder.send()).await?;
        if response.status().is_success() {
            return Ok(response);
        }
        let body = self.within(SILENCE, http_client::read_bounded(&mut response, LONGEST)).await?;
        let refusal = Refusal::of(response.status(), &String::from_utf8_lossy(&body), skew(response.headers()));
        Err(refusal.ok_or_else(|| not_s3(response.status()))?.into())
    }

    async fn within<T>(&self, patience: Duration, step: impl Future<Output = reqwest::Result<T>>) -> anyhow::Result<T> {
        let (reason, is_tls) = match timeout(patience, step).await {
            Ok(Ok(value)) => return Ok(value),
            Ok(Err(error)) => {
                let is_tls = http_client::of_tls(&error).is_some();
                (s3::cause(error), is_tls)
            }
            Err(_) => (format!("no response for {} s", patience.as_secs()), false),
        };
        Err(Lost { origin: self.site.base_url().origin().ascii_serialization(), reason, is_tls }.into())
    }

    async fn repeat<T, F: Future<Output = anyhow::Result<T>>>(&self, attempt: impl Fn() -> F) -> anyhow::Result<T> {
        let (mut made, began, is_away) = (0, Instant::now(), &self.learned.is_away);
        let patience = if is_away.load(Relaxed) { Duration::ZERO } else { self.patience };
        loop {
            made += 1;
            let mut error = match attempt().await {
                Ok(value) => {
                    is_away.store(false, Relaxed);
                    return Ok(value);
                }
                Err(error) => error,
            };
            let is_final = error.downcast_mut::<Refusal>().is_some_and(|refusal| {
                refusal.repeated = made > 1;
                !refusal.is_temporary()
            });
            // No wait mends a certificate.
            let is_tls = error.downcast_ref::<Lost>().is_some_and(|lost| lost.is_tls);
            if is_final || (made >= ATTEMPTS && (is_tls || began.elapsed() >= patience)) {
                is_away.store(!is_final, Relaxed);
                return Err(error);
            }
            sleep(BACKOFF.pause(made - 1)).await;
        }
    }

    /// Sends a request whose answer is small.
    pub(super) async fn ask(&self, request: &Request<'_>) -> anyhow::Result<(HeaderMap, String)> {
        self.repeat(|| async {
            let mut response = self.send(request).await?;
            // Joining the parts of a large object takes minutes.
            let body = self.within(SILENCE * 10, http_client::read_bounded(&mut response, LONGEST)).await?;
            let body = String::from_utf8_lossy(&body).trim_start().to_owned();
            match Refusal::of(response.status(), &body, SignedDuration::ZERO) {
                Some(refusal) => Err(refusal.into()),
                None => Ok((response.headers().clone(), body)),
            }
        })
        .await
    }

    /// What lies directly below `prefix` and begins with `start`.
    pub(super) async fn list(&self, prefix: &str, start: &str) -> anyhow::Result<Listing> {
        let (mut listing, mut token, wanted) = (Listing::default(), None::<String>, format!("{prefix}{start}"));
        loop {
            let mut query: Vec<_> = token.iter().map(|token| ("continuation-token", token.as_str())).collect();
            query.extend([("delimiter", "/"), ("list-type", "2"), ("prefix", &wanted)]);
            let (_, page) = self.ask(&Request::new(Method::Get, "", &query)).await?;
            match add_page(&mut listing, &page, prefix).map_err(not_s3)? {
                None => return Ok(listing),
                next if next == token => bail!("the server keeps sending the same page of the list"),
                next => token = next,
            }
        }
    }

    pub(super) async fn delete(&self, key: &str) -> anyhow::Result<()> {
        match self.ask(&Request::new(Method::Delete, key, &[])).await {
            Err(error) if error.downcast_ref::<Refusal>().is_some_and(|refusal| refusal.code == "NoSuchKey") => Ok(()),
            Err(error) => Err(error),
            Ok((headers, _)) => {
                let is_marked = headers.get("x-amz-delete-marker").is_some_and(|value| value == "true");
                self.learned.keeps_versions.fetch_or(is_marked, Relaxed);
                Ok(())
            }
        }
    }

    /// A connection that breaks is taken up where it broke.
    pub(super) async fn read(self: Arc<Self>, key: String) -> anyhow::Result<Chunks> {
        let request = Request::new(Method::Get, &key, &[]);
        let response = self.repeat(|| self.send(&request)).await?;
        let reading = Reading { bucket: self, key, response, at: 0 };
        let next = |mut reading: Reading| async { Ok(reading.next().await?.map(|chunk| (chunk, reading))) };
        Ok(futures::stream::try_unfold(reading, next).boxed())
    }
}

struct Reading {
    bucket: Arc<Bucket>,
    key: String,
    response: Response,
    at: u64,
}

impl Reading {
    async fn next(&mut self) -> anyhow::Result<Option<Bytes>> {
        let mut attempt = 0;
        loop {
            attempt += 1;
            match self.bucket.within(SILENCE, self.response.chunk()).await {
                Ok(chunk) => return Ok(chunk.inspect(|chunk| self.at += chunk.len() as u64)),
                Err(error) if attempt == ATTEMPTS => return Err(error.context("the download is truncated")),
                Err(_) => {}
            }
            let range = format!("bytes={}-", self.at);
            let request = Request { headers: vec![("range", &range)], ..Request::new(Method::Get, &self.key, &[]) };
            let rest = self.bucket.repeat(|| self.bucket.send(&request)).await?;
            let is_same = rest.headers().get(header::ETAG) == self.response.headers().get(header::ETAG);
            ensure!(
                is_same && rest.status() == StatusCode::PARTIAL_CONTENT,
                hinted(
                    format!("the download is truncated after {} bytes, and the server does not resume it", self.at),
                    "try again"
                )
            );
            self.response = rest;
        }
    }
}

fn skew(headers: &HeaderMap) -> SignedDuration {
    let date = headers.get(header::DATE).and_then(|date| jiff::fmt::rfc2822::parse(date.to_str().ok()?).ok());
    date.map_or(SignedDuration::ZERO, |date| date.timestamp().duration_since(Timestamp::now()))
}

/// Returns the token of the next page.
fn add_page(listing: &mut Listing, page: &str, prefix: &str) -> anyhow::Result<Option<String>> {
    let document = Document::parse(page)?;
    let root = document.root_element();
    ensure!(root.has_tag_name("ListBucketResult"), "the response is not a list of objects");
    for object in elements(&document, "Contents") {
        let field = |name| text(object, name).ok_or_else(|| anyhow!("an object has no {name}"));
        let name = field("Key")?.strip_prefix(prefix).context("an object is outside the prefix")?.to_owned();
        listing.objects.push(Object { name, size: field("Size")?.parse()?, modified: field("LastModified")?.parse()? });
    }
    let places = elements(&document, "CommonPrefixes").filter_map(|place| text(place, "Prefix")?.strip_prefix(prefix));
    listing.places.extend(places.map(|name| name.trim_end_matches('/').to_owned()));
    match text(root, "IsTruncated") {
        Some("true") => {
            Ok(Some(text(root, "NextContinuationToken").context("the list of objects is incomplete")?.to_owned()))
        }
        _ => Ok(None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_is_followed_and_a_list_never_ends_early() {
        let page = |rest: &str| {
            format!(
                "<ListBucketResult xmlns='http://s3.amazonaws.com/doc/2006-03-01/'><Contents><Key>p/a&amp;b</Key>\
                 <Size>7</Size><LastModified>2026-01-02T03:04:05.000Z</LastModified></Contents>\
                 <CommonPrefixes><Prefix>p/db/</Prefix></CommonPrefixes>{rest}</ListBucketResult>"
            )
        };
        let (mut listing, more) = (Listing::default(), "<IsTruncated>true</IsTruncated>");
        let first = page(&format!("{more}<NextContinuationToken>t</NextContinuationToken>"));
        assert_eq!(add_page(&mut listing, &first, "p/").unwrap().as_deref(), Some("t"));
        assert_eq!((listing.objects[0].name.as_str(), listing.places[0].as_str()), ("a&b", "db"));
        assert_eq!(add_page(&mut listing, &page(""), "p/").unwrap(), None);
        assert!(add_page(&mut listing, &page(more), "p/").is_err());
        assert!(add_page(&mut listing, "<html/>", "p/").is_err());
    }
}
