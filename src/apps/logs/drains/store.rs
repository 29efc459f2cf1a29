//! The log store: a stock VictoriaLogs, which only the forwarder talks to. IO: its HTTP API.
//!
//! Every app is read as if it had a drain, and `feed` writes the result to the store. `search` answers for one app at a
//! time. `docs/apps/logs.md` describes the stored format.
//!
//! | | |
//! |---|---|
//! | `feeds`, `feed` | one task for each app, and that task's writes |
//! | `record`, `budget` | the stored format, and how many bytes an app may store. Pure |
//! | [`wire`], `query` | a search and its answer, and the search in LogsQL. Pure |
//! | `report` | tells the notifier when writes fail |
//! | `search`, `context` | the HTTP server for searches, and the lines around their matches |
#![expect(clippy::disallowed_methods, reason = "shell: the password is read from a file")]

mod budget;
mod context;
mod feed;
pub(crate) mod feeds;
mod query;
mod record;
mod report;
pub(crate) mod search;
pub mod wire;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::Context as _;
use bko_base::printable;
use bko_runtime::http_client::{self, Proxy};
use bko_runtime::listen::ListenAddress;
use clap::Args;
use http::Method;
use http::header::CONTENT_TYPE;
use reqwest::{RequestBuilder, Response};
use rustls::ClientConfig;
use url::Url;

use self::record::Record;

const USER: &str = "bko";
/// It must stay below a minute: the store answers 200 to an insert that it gives up on after queueing for that long.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Debug, Args)]
pub(crate) struct StoreArgs {
    /// URL of the VictoriaLogs that stores the logs of all apps
    #[arg(long, value_name = "URL", requires = "store_password_file")]
    store: Option<Url>,
    /// File with the store's password
    #[arg(long, value_name = "FILE", requires = "store")]
    store_password_file: Option<PathBuf>,
    /// Bytes that one app may store in a day
    #[arg(long, value_name = "BYTES", default_value_t = 64 << 20)]
    store_app_bytes: u64,
    /// Bytes that the store may keep on its disk
    #[arg(long, value_name = "BYTES", default_value_t = 1536 << 20)]
    store_disk_bytes: u64,
    /// Also store the failed and slow requests that the edge logs
    #[arg(long, requires = "store")]
    store_requests: bool,
    /// Address on which searches of the store are answered
    #[arg(long, value_name = "ADDRESS", default_value_t = ListenAddress::Any(8082))]
    pub(crate) search_addr: ListenAddress,
}

impl StoreArgs {
    /// The store, if the flags name one.
    pub(crate) fn open(&self, tls: &ClientConfig) -> anyhow::Result<Option<Arc<Store>>> {
        let (Some(url), Some(file)) = (&self.store, &self.store_password_file) else { return Ok(None) };
        let password = bko_runtime::file::read(file).and_then(bko_base::text::of_file);
        let password = password.with_context(|| format!("--store-password-file {}", file.display()))?;
        Ok(Some(Arc::new(Store {
            http: http_client::builder(tls.clone(), Proxy::Never).timeout(REQUEST_TIMEOUT).build()?,
            url: url.clone(),
            password: password.trim().to_owned(),
            app_bytes: self.store_app_bytes,
            disk_bytes: self.store_disk_bytes,
            has_edge: self.store_requests,
            apps: AtomicU64::new(1),
        })))
    }
}

pub(crate) struct Store {
    http: reqwest::Client,
    url: Url,
    password: String,
    app_bytes: u64,
    disk_bytes: u64,
    /// Whether the edge's access log is read.
    has_edge: bool,
    /// How many apps share the disk.
    apps: AtomicU64,
}

impl Store {
    /// The bytes that each app may currently store in a day.
    fn daily_bytes(&self) -> u64 {
        budget::daily_bytes(self.app_bytes, self.disk_bytes, self.apps.load(Ordering::Relaxed))
    }

    /// Inserts records, which are lines of JSON.
    async fn insert(&self, records: Vec<u8>) -> anyhow::Result<()> {
        let request = self.request(Method::POST, "/insert/jsonline").query(&record::INSERT_PARAMETERS);
        send(request.header(CONTENT_TYPE, "application/x-ndjson").body(records)).await.map(drop)
    }

    /// The newest `limit` records that a query finds, newest first, and whether `max_bytes` cut the list short.
    async fn select(&self, query: &str, limit: u32, max_bytes: usize) -> anyhow::Result<(Vec<Record>, bool)> {
        let parameters = [("query", query.to_owned()), ("limit", limit.to_string())];
        let mut answer = send(self.request(Method::GET, "/select/logsql/query").query(&parameters)).await?;
        let body = http_client::read_bounded(&mut answer, max_bytes).await.map_err(reqwest::Error::without_url)?;
        let whole_lines = body.split_inclusive(|byte| *byte == b'\n').filter(|line| line.ends_with(b"\n"));
        let records: Result<Vec<Record>, _> = whole_lines.map(bko_base::json::from_slice).collect();
        Ok((records.context("the store's answer is not valid")?, body.len() > max_bytes))
    }

    fn request(&self, method: Method, path: &str) -> RequestBuilder {
        let mut url = self.url.clone();
        url.set_path(path);
        self.http.request(method, url).basic_auth(USER, Some(&self.password))
    }
}

async fn send(request: RequestBuilder) -> anyhow::Result<Response> {
    // The URL of a search contains the user's text.
    let mut answer = request.send().await.map_err(reqwest::Error::without_url)?;
    let status = answer.status();
    if status.is_success() {
        return Ok(answer);
    }
    let body = http_client::read_bounded(&mut answer, 1024).await.unwrap_or_default();
    anyhow::bail!("the store answers {status}: {}", printable::line(&String::from_utf8_lossy(&body), 300))
}
