//! An app's bucket in Garage. Objects pass as streams. IO: HTTP.

use std::io::{self, Read};
use std::time::{Duration, Instant};

use anyhow::{Context as _, anyhow, bail, ensure};
use bko_apps_data_core::bucket::REGION;
use bko_apps_data_core::restic::job::ACCESS;
use bko_base::printable;
use bko_runtime::http_client::{self, Proxy};
use bko_runtime::s3::{self, Credentials, Method, Request, Url};
use bytes::Bytes;
use jiff::Timestamp;
use reqwest::{Response, StatusCode, header};
use rusty_s3::actions::{CreateMultipartUpload, ListObjectsV2};

use super::job::{Job, MARKER};

/// What an object keeps beside its bytes, with each `x-amz-meta-…`.
const KEPT: [&str; 6] =
    ["cache-control", "content-disposition", "content-encoding", "content-language", "content-type", "expires"];
/// The least size of a part. An upload has up to [`PARTS`].
const PART: u64 = 8 << 20;
const PARTS: u64 = 10_000;
/// How long a request is repeated, and how long the server may be silent.
const PATIENCE: Duration = Duration::from_secs(60);

pub(super) struct Bucket<'a> {
    job: &'a Job<'a>,
    client: s3::Client,
}

/// An object on its way. A read fails if it ends before its size.
pub(super) struct Body<'a> {
    job: &'a Job<'a>,
    response: Response,
    rest: Bytes,
    pub(super) size: u64,
}

type Pairs<'a> = &'a [(&'a str, &'a str)];

impl<'a> Bucket<'a> {
    pub(super) fn of(job: &'a Job<'a>) -> anyhow::Result<Self> {
        let access = job.secret(ACCESS)?;
        let (id, secret) = access.split_once(':').context("the Job has no key for the bucket")?;
        let http = http_client::builder(http_client::tls::config(&[])?, Proxy::Never);
        let http = http.connect_timeout(Duration::from_secs(5)).read_timeout(PATIENCE).build()?;
        Ok(Self { job, client: s3::Client::new(http, &Credentials::new(id, secret), REGION) })
    }

    /// `query` is sorted. `None` if there is no such object.
    fn ask(
        &self,
        method: Method,
        key: &str,
        query: Pairs<'_>,
        headers: Pairs<'_>,
        body: Bytes,
    ) -> anyhow::Result<Option<Response>> {
        // With its slashes encoded too, no part of a key is taken for `..`.
        let path = String::from_iter(key.bytes().map(|byte| format!("%{byte:02X}")));
        let (url, begun) = (Url::parse(&format!("{}/{path}", self.job.order.address))?, Instant::now());
        loop {
            let request = Request { method, url: url.clone(), query, headers, body: body.clone() };
            let why = match self.job.wait(async { self.client.sign(request, Timestamp::now()).send().await }) {
                Ok(response) if response.status().is_success() => return Ok(Some(response)),
                Ok(response) if response.status().is_server_error() => {
                    format!("it responded with {}", response.status())
                }
                Ok(response) => {
                    let (status, said) = (response.status(), self.text(Some(response))?);
                    if status == StatusCode::NOT_FOUND && said.contains("<Code>NoSuchKey<") {
                        return Ok(None);
                    }
                    let message = said.split_once("<Message>").and_then(|(_, rest)| rest.split('<').next());
                    bail!("the bucket responded with {status}: {}", printable::line(message.unwrap_or_default(), 200))
                }
                Err(error) => s3::cause(error),
            };
            ensure!(begun.elapsed() < PATIENCE, "cannot reach the bucket: {why}");
            std::thread::sleep(Duration::from_secs(1));
        }
    }

    fn text(&self, response: Option<Response>) -> anyhow::Result<String> {
        let text = self.job.wait(response.context("the bucket has no such object")?.text());
        text.map_err(|error| anyhow!("the bucket's response was interrupted: {}", s3::cause(error)))
    }

    /// The keys of all objects but the [`MARKER`], in order. It ends after an error.
    pub(super) fn keys(&self) -> impl Iterator<Item = anyhow::Result<String>> {
        let mut next = Some(None);
        let pages = std::iter::from_fn(move || {
            let token: Option<String> = next.take()?;
            Some(match self.page(token.as_deref()) {
                Ok((keys, token)) => {
                    next = token.map(Some);
                    Vec::from_iter(keys.into_iter().filter(|key| key != MARKER).map(Ok))
                }
                Err(error) => vec![Err(error)],
            })
        });
        pages.flatten()
    }

    fn page(&self, token: Option<&str>) -> anyhow::Result<(Vec<String>, Option<String>)> {
        let token = token.map(|token| ("continuation-token", token));
        let query = Vec::from_iter(token.into_iter().chain([("encoding-type", "url"), ("list-type", "2")]));
        let page = self.text(self.ask(Method::Get, "", &query, &[], Bytes::new())?)?;
        let page =
            ListObjectsV2::parse_response(&page).ok().context("the bucket's response is not a list of objects")?;
        Ok((page.contents.into_iter().map(|object| object.key).collect(), page.next_continuation_token))
    }

    pub(super) fn get(&self, key: &str) -> anyhow::Result<Option<Body<'a>>> {
        let Some(response) = self.ask(Method::Get, key, &[], &[], Bytes::new())? else { return Ok(None) };
        let size = response.content_length().context("the bucket did not report the size of an object")?;
        Ok(Some(Body { job: self.job, response, rest: Bytes::new(), size }))
    }

    pub(super) fn delete(&self, key: &str) -> anyhow::Result<()> {
        self.ask(Method::Delete, key, &[], &[], Bytes::new()).map(drop)
    }

    pub(super) fn put(
        &self,
        key: &str,
        headers: &[(String, String)],
        size: u64,
        body: &mut dyn Read,
    ) -> anyhow::Result<()> {
        let headers = Vec::from_iter(headers.iter().map(|(name, value)| (name.as_str(), value.as_str())));
        let part = PART.max(size.div_ceil(PARTS));
        let mut next = |length: u64| {
            let mut bytes = vec![0; usize::try_from(length)?];
            body.read_exact(&mut bytes).context("the backup is truncated within an object")?;
            anyhow::Ok(Bytes::from(bytes))
        };
        if size <= part {
            return self.ask(Method::Put, key, &[], &headers, next(size)?).map(drop);
        }
        let begun = self.text(self.ask(Method::Post, key, &[("uploads", "")], &headers, Bytes::new())?)?;
        let begun =
            CreateMultipartUpload::parse_response(&begun).ok().context("the bucket did not start the upload")?;
        let (upload, mut parts) = (("uploadId", begun.upload_id()), String::new());
        for number in 1..=size.div_ceil(part) {
            let bytes = next(part.min(size - (number - 1) * part))?;
            let stored = self.ask(Method::Put, key, &[("partNumber", &number.to_string()), upload], &[], bytes)?;
            let tag = stored.as_ref().and_then(|stored| stored.headers().get(header::ETAG)?.to_str().ok());
            let tag = tag.context("the bucket did not accept a part of the upload")?;
            parts += &format!("<Part><PartNumber>{number}</PartNumber><ETag>{tag}</ETag></Part>");
        }
        let parts = format!("<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>");
        let ended = self.text(self.ask(Method::Post, key, &[upload], &[], parts.into())?)?;
        ensure!(
            ended.contains("<CompleteMultipartUploadResult"),
            "the bucket did not complete the multipart upload of {key:?}"
        );
        Ok(())
    }
}

impl Body<'_> {
    pub(super) fn headers(&self) -> Vec<(String, String)> {
        let all = self.response.headers().iter().map(|(name, value)| (name.as_str(), value.as_bytes()));
        let kept = all.filter(|(name, _)| KEPT.contains(name) || name.starts_with("x-amz-meta-"));
        let mut kept = Vec::from_iter(kept.map(|(name, value)| (name.into(), String::from_utf8_lossy(value).into())));
        kept.sort();
        kept
    }

    /// In seconds since 1970.
    pub(super) fn modified(&self) -> u64 {
        let text = self.response.headers().get(header::LAST_MODIFIED).and_then(|value| value.to_str().ok());
        let time = text.and_then(|text| jiff::fmt::rfc2822::parse(text).ok());
        time.and_then(|time| u64::try_from(time.timestamp().as_second()).ok()).unwrap_or_default()
    }
}

impl Read for Body<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.rest.is_empty() {
            let chunk = self.job.wait(self.response.chunk()).map_err(|error| io::Error::other(s3::cause(error)))?;
            let Some(chunk) = chunk else { return Ok(0) };
            self.rest = chunk;
        }
        let count = buffer.len().min(self.rest.len());
        buffer[..count].copy_from_slice(&self.rest.split_to(count));
        Ok(count)
    }
}
