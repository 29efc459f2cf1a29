//! The feed of a companion in a cluster. IO: HTTPS to its pod, and the files of our certificate.
#![expect(clippy::disallowed_methods, reason = "shell: reads a mounted Secret")]

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Duration;

use async_trait::async_trait;
use bko_base::printable::line;
use bko_farm_history_core::feed::{ANSWER_BYTES, Feed, LOG_PATH, OFFERS_PATH, Offer, REPORT_PATH};
use bko_farm_history_core::report::{Line, Report};
use bko_runtime::http_client::{self, Proxy, read_bounded, tls};
use bko_runtime::lock;
use reqwest::{Client, Method, Url};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};
use serde::de::DeserializeOwned;

const CONNECT: Duration = Duration::from_secs(2);

/// The characters of a companion's words that reach our log.
const QUOTED: usize = 200;

/// The most values of an answer, since a value of three bytes can take fifty in memory. The largest report has half.
const VALUES: usize = 200_000;

/// A companion's listener. Its pod is dialled directly, so that no Service or gateway counts a client.
pub struct RemoteFeed {
    address: SocketAddr,
    name: String,
    folder: PathBuf,
    /// It is dropped at every failure, so that a renewed certificate or authority is read.
    client: Mutex<Option<Client>>,
}

impl RemoteFeed {
    /// `name` is what the companion's certificate must cover, and `folder` holds ours.
    pub fn new(address: SocketAddr, name: String, folder: PathBuf) -> Self {
        Self { address, name, folder, client: Mutex::default() }
    }

    fn connect(&self) -> Result<Client, String> {
        let tls =
            identity(&self.folder).map_err(|why| format!("the client certificate in {:?}: {why:#}", self.folder))?;
        let builder = http_client::builder(tls, Proxy::Never).resolve(&self.name, self.address);
        builder.connect_timeout(CONNECT).build().map_err(|error| error.to_string())
    }

    async fn ask<T: DeserializeOwned>(&self, method: Method, path: &str, query: &[(&str, &str)]) -> Result<T, String> {
        let kept = lock(&self.client).take();
        let client = kept.map_or_else(|| self.connect(), Ok)?;
        let url = format!("https://{}:{}{path}", self.name, self.address.port());
        let url = Url::parse_with_params(&url, query).map_err(|error| error.to_string())?;
        let failed = |error: reqwest::Error| format!("{:#}", anyhow::Error::new(error.without_url()));
        let mut response = client.request(method, url).send().await.map_err(failed)?;
        let body = read_bounded(&mut response, ANSWER_BYTES).await.map_err(failed)?;
        if body.len() > ANSWER_BYTES {
            return Err(format!("a response has more than {ANSWER_BYTES} bytes"));
        }
        if !response.status().is_success() {
            return Err(format!("{}: {}", response.status(), line(&String::from_utf8_lossy(&body), QUOTED)));
        }
        *lock(&self.client) = Some(client);
        parse(&body)
    }
}

fn parse<T: DeserializeOwned>(json: &[u8]) -> Result<T, String> {
    let (mut commas, mut is_text, mut is_escaped) = (0, false, false);
    for byte in json {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = true,
            b'"' => is_text = !is_text,
            b',' if !is_text => commas += 1,
            _ => {}
        }
    }
    if commas >= VALUES {
        return Err(format!("a response has more than {VALUES} values"));
    }
    bko_base::json::from_slice(json).map_err(|error| line(&format!("cannot read a response: {error}"), QUOTED))
}

fn identity(folder: &Path) -> anyhow::Result<ClientConfig> {
    let read = |ours, theirs| std::fs::read(folder.join(ours)).or_else(|_| std::fs::read(folder.join(theirs)));
    let mut roots = RootCertStore::empty();
    for authority in CertificateDer::pem_slice_iter(&read("ca.pem", "ca.crt")?) {
        roots.add(authority?)?;
    }
    let chain = CertificateDer::pem_slice_iter(&read("cert.pem", "tls.crt")?).collect::<Result<_, _>>()?;
    let key = PrivateKeyDer::from_pem_slice(&read("key.pem", "tls.key")?);
    // The parser's error may quote a line of the key.
    let key = key.map_err(|_| anyhow::anyhow!("there is no private key in PEM"))?;
    Ok(tls::trusting(roots).with_client_auth_cert(chain, key)?)
}

#[async_trait]
impl Feed for RemoteFeed {
    async fn offers(&self) -> Result<Vec<Offer>, String> {
        self.ask(Method::GET, OFFERS_PATH, &[]).await
    }

    async fn report(&self, reference: &str) -> Result<Option<Report>, String> {
        self.ask(Method::GET, REPORT_PATH, &[("reference", reference)]).await
    }

    async fn log(&self, reference: &str, from: u32) -> Result<Vec<Line>, String> {
        self.ask(Method::GET, LOG_PATH, &[("reference", reference), ("from", &from.to_string())]).await
    }

    async fn erase(&self, reference: &str) -> Result<(), String> {
        self.ask(Method::DELETE, LOG_PATH, &[("reference", reference)]).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_of_too_many_values_is_refused_whatever_its_texts_hold() {
        let parsed = |text: &str, times| parse::<Vec<String>>(&serde_json::to_vec(&vec![text; times]).unwrap());
        for text in ["", "\\", "\",,"] {
            assert_eq!(parsed(text, VALUES).unwrap().len(), VALUES);
            assert_eq!(parsed(text, VALUES + 1).unwrap_err(), "a response has more than 200000 values");
        }
    }
}
