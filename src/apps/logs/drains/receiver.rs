//! The other end of a drain. IO: DNS, its connections, and the Secret with its headers.
#![expect(clippy::disallowed_methods, reason = "shell: headers age by the monotonic clock")]

use std::error::Error;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bko_runtime::http_client::{self, Proxy, USER_AGENT, causes};
use bko_runtime::requests::Collection;
use http::HeaderMap;
use http::header::CONTENT_TYPE;
use k8s_openapi::api::core::v1::Secret;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};
use tokio_rustls::TlsConnector;

use crate::advice::{no_tls, on_answer, on_connecting};
use crate::frames::{STRUCTURED_DATA, frames};
use crate::guard::Guard;
use crate::ledger::Trouble;
use crate::syslog;
use crate::target::Target;
use crate::verdict::judge;

/// For one batch, from the name's resolution to the receipt.
const TIMEOUT: Duration = Duration::from_secs(30);
const HEADERS_AGE: Duration = Duration::from_secs(60);

pub(crate) struct Receiver {
    target: Target,
    guard: Arc<Guard>,
    tls: Arc<ClientConfig>,
    http: reqwest::Client,
    /// The project's Secrets, and the name of the one with the headers.
    secret: Option<(Collection, String)>,
    headers: Option<(HeaderMap, Instant)>,
}

struct Guarded {
    guard: Arc<Guard>,
    is_http: bool,
}

impl Resolve for Guarded {
    fn resolve(&self, name: Name) -> Resolving {
        let (guard, is_http) = (self.guard.clone(), self.is_http);
        Box::pin(async move { Ok(Box::new(guard.resolve(name.as_str(), 0, is_http).await?.into_iter()) as Addrs) })
    }
}

impl Receiver {
    pub(crate) fn new(
        target: Target,
        guard: Arc<Guard>,
        tls: Arc<ClientConfig>,
        secret: Option<(Collection, String)>,
    ) -> Result<Self, Trouble> {
        // A proxy would resolve the name by itself, and a redirect could lead anywhere.
        let http = http_client::builder(ClientConfig::clone(&tls), Proxy::Never).user_agent(USER_AGENT);
        let resolver = Guarded { guard: guard.clone(), is_http: target.is_http() };
        let http = http.dns_resolver(Arc::new(resolver)).build().map_err(|error| broken(&error))?;
        Ok(Self { target, guard, tls, http, secret, headers: None })
    }

    /// Finds what is wrong before there is a line to send. It makes no connection.
    pub(crate) async fn check(&mut self) -> Result<(), Trouble> {
        self.addresses().await?;
        self.headers().await.map(drop)
    }

    async fn addresses(&self) -> Result<Vec<SocketAddr>, Trouble> {
        self.guard.resolve(&self.target.host, self.target.port, self.target.is_http()).await
    }

    /// Returns once the receiver has taken these records.
    pub(crate) async fn send(&mut self, records: &[u8]) -> Result<(), Trouble> {
        let unclosed = "; a syslog receiver confirms a batch by closing the connection after the last byte";
        let (sent, advice) = if self.target.format.is_syslog() {
            (timeout(TIMEOUT, self.stream(records)).await, [unclosed, no_tls(&self.target)].concat())
        } else {
            (timeout(TIMEOUT, self.post(records)).await, String::new())
        };
        let seconds = TIMEOUT.as_secs();
        sent.map_err(|_| {
            Trouble::new("Timeout", format!("the receiver has not accepted a batch in {seconds} s{advice}"))
        })?
    }

    async fn stream(&mut self, records: &[u8]) -> Result<(), Trouble> {
        let (headers, addresses) = (self.headers().await?, self.addresses().await?);
        let Target { url, host, format, .. } = &self.target;
        let frames = frames(*format, records, headers.get(STRUCTURED_DATA).map(http::HeaderValue::as_bytes));
        let stream = TcpStream::connect(addresses.as_slice()).await.map_err(|error| broken(&error))?;
        let sent = if url.scheme() == "syslog" {
            syslog::send(stream, &frames).await
        } else {
            let name = ServerName::try_from(host.clone()).map_err(|error| broken(&error))?;
            let stream = TlsConnector::from(self.tls.clone()).connect(name, stream).await;
            let stream = stream.map_err(|error| on_connecting(broken(&error), &error, &self.target))?;
            syslog::send(stream, &frames).await
        };
        sent.map_err(|error| cut_off(&error))
    }

    async fn post(&mut self, records: &[u8]) -> Result<(), Trouble> {
        // The client asks its resolver only about names.
        if self.target.url.domain().is_none() {
            self.addresses().await?;
        }
        let (content_type, body) = self.target.format.body(records);
        let request = self.http.post(self.target.url.clone()).header(CONTENT_TYPE, content_type);
        let answer = request.headers(self.headers().await?).body(body).send().await;
        let mut answer = answer.map_err(|error| {
            let error = error.without_url();
            if error.is_connect() || !error.is_request() {
                on_connecting(broken(&error), &error, &self.target)
            } else {
                cut_off(&error)
            }
        })?;
        // The connection serves again only once its answer has been read.
        let said = timeout(Duration::from_secs(1), http_client::read_bounded(&mut answer, 16 << 10)).await;
        judge(answer.status(), &said.ok().and_then(Result::ok).unwrap_or_default()).map_err(|trouble| {
            self.headers.take_if(|_| trouble.reason != Trouble::LINES_REFUSED);
            on_answer(trouble, &self.target, self.secret.as_ref().map(|(_, name)| name.as_str()))
        })
    }

    async fn headers(&mut self) -> Result<HeaderMap, Trouble> {
        let Some((secrets, name)) = &self.secret else { return Ok(HeaderMap::new()) };
        if let Some((headers, _)) = self.headers.as_ref().filter(|(_, read)| read.elapsed() < HEADERS_AGE) {
            return Ok(headers.clone());
        }
        let wrong = |why: String| Trouble::new("BadHeaders", format!("Secret {name} of headersFrom: {why}"));
        let secret = secrets.get::<Secret>(name).await.map_err(|error| wrong(error.to_string()))?;
        let data = secret.ok_or_else(|| wrong("it does not exist".into()))?.data.unwrap_or_default();
        let pairs = data.iter().map(|(name, value)| (name.as_str(), &*value.0));
        let headers = self.target.headers(pairs).map_err(wrong)?;
        self.headers = Some((headers.clone(), Instant::now()));
        Ok(headers)
    }
}

fn cut_off(error: &(dyn Error + 'static)) -> Trouble {
    let message = format!("the receiver closed the connection: {}", causes(error).last().unwrap_or(error));
    Trouble { is_cut_off: true, ..Trouble::new("Unreachable", message) }
}

fn broken(error: &(dyn Error + 'static)) -> Trouble {
    if let Some(refusal) = causes(error).find_map(|cause| cause.downcast_ref::<Trouble>()) {
        return refusal.clone();
    }
    let cause = causes(error).last().unwrap_or(error);
    match http_client::of_tls(error) {
        Some(why @ rustls::Error::InvalidCertificate(_)) => {
            let cure = "an administrator can add its authority to the value apps.drains.caBundle";
            Trouble::new("NotTrusted", format!("the receiver has an {why}; {cure}"))
        }
        _ => Trouble::new("Unreachable", format!("cannot reach the receiver: {cause}")),
    }
}
