//! Fetches an archive. IO: HTTP, and one file.

use std::io::Write as _;
use std::path::Path;
use std::time::Duration;

use bko_apps_core::api::BuildFailure;
use bko_runtime::http_client::{self, Proxy, tls};
use reqwest::redirect::Policy;
use sha2::{Digest as _, Sha256};
use url::Url;

use crate::report::{broken, failure};
use crate::tree::invalid;

const LARGEST: u64 = 512 << 20;
const SILENCE: Duration = Duration::from_secs(60);

/// Why there is no archive.
#[derive(Debug)]
pub(crate) enum Missed {
    /// Another try may succeed.
    ForNow(BuildFailure),
    ForGood(BuildFailure),
}

/// Where an archive is.
#[derive(Debug)]
pub(crate) struct Download {
    request: reqwest::Request,
    client: reqwest::Client,
    /// For messages. The rest of a URL may hold a signature.
    host: String,
}

impl Download {
    /// `token` goes to `store` and to nobody else.
    pub(crate) fn new(url: &str, store: &Url, token: &str, authorities: &[u8]) -> Result<Self, BuildFailure> {
        let url = Url::parse(url).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
        let url = url.ok_or_else(|| invalid("source.blob.url is not an http or https URL".into()))?;
        let unfit = |error: &dyn std::error::Error| failure("JobFailed", format!("cannot set up HTTP: {error}"));
        let tls = tls::config(authorities).map_err(|error| unfit(&error))?;
        let (ours, host) = (url.origin() == store.origin(), url.origin().ascii_serialization());
        let builder = match ours {
            // A redirect would take the token along.
            true => http_client::builder(tls, Proxy::Never),
            false => http_client::builder(tls, Proxy::FromEnvironment).redirect(Policy::default()),
        };
        let client =
            builder.connect_timeout(SILENCE / 4).read_timeout(SILENCE).build().map_err(|error| unfit(&error))?;
        let request = if ours { client.get(url).header("X-Shpyrd-Token", token) } else { client.get(url) };
        Ok(Self { request: request.build().map_err(|error| unfit(&error.without_url()))?, client, host })
    }

    /// Writes the archive to a file, checks it, and returns its size.
    pub(crate) async fn to(&self, path: &Path, sha256: &str) -> Result<u64, Missed> {
        let unavailable =
            |why| failure("SourceUnavailable", format!("cannot fetch the archive from {}: {why}", self.host));
        let lost = |error: reqwest::Error| {
            Missed::ForNow(unavailable(format!("{:#}", anyhow::Error::new(error.without_url()))))
        };
        let unwritten = |error| Missed::ForGood(broken("save the archive", &error));
        let request = self.client.get(self.request.url().clone()).headers(self.request.headers().clone());
        let mut response = request.send().await.map_err(lost)?;
        let status = response.status();
        match status.as_u16() {
            200 => {}
            408 | 429 | 500.. => return Err(Missed::ForNow(unavailable(status.to_string()))),
            _ => return Err(Missed::ForGood(unavailable(format!("{status}; deploy the source again")))),
        }
        let (mut file, mut hash, mut size) = (std::fs::File::create(path).map_err(unwritten)?, Sha256::new(), 0);
        let announced = response.content_length().unwrap_or_default();
        while let Some(chunk) = response.chunk().await.map_err(lost)? {
            size += chunk.len() as u64;
            if size.max(announced) > LARGEST {
                let cause = "the archive is larger than 512 MiB; exclude files that the build does not need";
                return Err(Missed::ForGood(invalid(cause.into())));
            }
            hash.update(&chunk);
            file.write_all(&chunk).map_err(unwritten)?;
        }
        match hex::encode(hash.finalize()) {
            found if found == sha256 => Ok(size),
            found => Err(Missed::ForGood(invalid(format!(
                "the archive has the SHA-256 {found}, but source.blob.sha256 is {sha256}"
            )))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_store_sees_the_token() {
        let store = Url::parse("https://store:5001").unwrap();
        let sent = |url| Download::new(url, &store, "t", b"").unwrap().request.headers().contains_key("x-shpyrd-token");
        assert!(sent("https://store:5001/sources/a/b"));
        for url in ["http://store:5001/", "https://store/", "https://store.example:5001/", "https://store:5001@b/"] {
            assert!(!sent(url), "{url}");
        }
        assert!(Download::new("file:///run/bko/push/token", &store, "t", b"").is_err());
    }
}
