//! Makes the bucket of the cold cache expire unused caches. IO: reads its lifecycle rules, and writes them if ours differ.
#![expect(clippy::disallowed_methods, reason = "shell: dates requests, and asks whether it runs in a pod")]

use std::time::{Duration, Instant};

use anyhow::{Context as _, anyhow};
use bko_base::error::failed;
use bko_engine::cli::exit::Failure;
use bko_farm_core::cold_cache::expiry::{Expiry, error_code};
use bko_farm_core::cold_cache::signature::Signer;
use bko_runtime::http_client::{self, Proxy};
use bko_runtime::s3::{self, Credentials, Method, Url};
use http::StatusCode;
use jiff::Timestamp;

use crate::client::{api_trust, pem};

const TIMEOUT: Duration = Duration::from_secs(30);
/// How long a pod repeats its first request.
const NEW_POD_TIMEOUT: Duration = Duration::from_secs(20);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// S3 allows a bucket 1,000 rules.
const LONGEST_ANSWER: usize = 16 << 20;

/// A bucket, and the way to it.
pub struct Request<'a> {
    /// Its name.
    pub bucket: &'a str,
    /// Its server, unless that is Amazon's.
    pub endpoint: Option<&'a str>,
    /// The server's CA, trusted besides the public ones: PEM, or a file.
    pub ca: Option<&'a str>,
    /// The access key and the region.
    pub signer: Signer<'a>,
    /// The token of temporary credentials.
    pub session_token: Option<&'a str>,
}

/// Sets our rules beside the bucket's others. Returns whether that changed them.
pub async fn apply(request: Request<'_>, expiry: Expiry) -> Result<bool, Failure> {
    let Request { bucket, endpoint, ca, signer, session_token } = request;
    let authority = ca.map(|ca| pem("CA of the S3 server", ca)).transpose()?;
    let endpoint = match endpoint {
        None => format!("https://s3.{}.amazonaws.com", signer.region),
        Some(endpoint) => endpoint.trim_end_matches('/').to_owned(),
    };
    let url = Url::parse(&format!("{endpoint}/{bucket}")).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
    let url = url.context("the S3 endpoint is not an HTTP or HTTPS URL")?;
    let (tls, host) = ((*api_trust(authority.as_deref())?).clone(), url.host_str().unwrap_or_default());
    let http = match http_client::localhost_address(host).await {
        Some(address) => http_client::builder(tls, Proxy::Never).resolve(host, (address, 0).into()),
        None => http_client::builder(tls, Proxy::FromEnvironment),
    };
    let key = Credentials::new_with_token(signer.key_id, signer.secret, session_token.unwrap_or_default());
    Bucket { client: s3::Client::new(http.timeout(TIMEOUT).build()?, &key, signer.region), url }.apply(expiry).await
}

struct Bucket {
    client: s3::Client,
    url: Url,
}

impl Bucket {
    async fn apply(&self, expiry: Expiry) -> Result<bool, Failure> {
        let (status, text) = self.read().await?;
        let live = match error_code(&text).as_deref() {
            _ if status.is_success() => Some(&*text),
            Some("NoSuchLifecycleConfiguration") => None,
            _ => return Err(self.refused("read", status, &text)),
        };
        let merged = expiry.merge(live).with_context(|| format!("cannot read {}?lifecycle", self.url))?;
        let Some(merged) = merged else { return Ok(false) };
        let (status, text) = self.send(Method::Put, merged).await?;
        if status.is_success() { Ok(true) } else { Err(self.refused("write", status, &text)) }
    }

    /// Some networks refuse a new pod's connections at first, and the Job's next attempt would be a new pod too.
    async fn read(&self) -> anyhow::Result<(StatusCode, String)> {
        let is_in_pod = std::env::var_os("KUBERNETES_SERVICE_HOST").is_some();
        let started = Instant::now();
        loop {
            let answer = self.send(Method::Get, String::new()).await;
            if answer.is_ok() || !is_in_pod || started.elapsed() >= NEW_POD_TIMEOUT {
                return answer;
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }

    async fn send(&self, method: Method, body: String) -> anyhow::Result<(StatusCode, String)> {
        let request =
            s3::Request { method, url: self.url.clone(), query: &[("lifecycle", "")], headers: &[], body: body.into() };
        let silent = |error| anyhow!("no response from {}?lifecycle: {}", self.url, s3::cause(error));
        let mut response = self.client.sign(request, Timestamp::now()).send().await.map_err(silent)?;
        let body = http_client::read_bounded(&mut response, LONGEST_ANSWER).await.map_err(silent)?;
        Ok((response.status(), String::from_utf8_lossy(&body).into_owned()))
    }

    fn refused(&self, verb: &str, status: StatusCode, body: &str) -> Failure {
        let code = error_code(body).unwrap_or_default();
        let hint = match status {
            StatusCode::NOT_IMPLEMENTED => "this server does not support lifecycle rules",
            StatusCode::FORBIDDEN => {
                "check the credentials; they need s3:GetLifecycleConfiguration and s3:PutLifecycleConfiguration"
            }
            _ if verb == "write" && matches!(&*code, "InvalidRequest" | "InvalidArgument" | "MalformedXML") => {
                "the new rules conflict with the bucket's existing rules: look for one that overlaps manifests/ \
                     or blobs/"
            }
            _ => "check that the bucket exists in this region, at this endpoint",
        };
        failed(format!("cannot {verb} {}?lifecycle: {} {code}", self.url, status.as_u16()))
            .hint(format!("{hint}. To expire objects yourself, install with s3.lifecycle.enabled=false"))
    }
}
