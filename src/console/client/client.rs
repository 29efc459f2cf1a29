//! Requests to one console. IO: HTTP.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use bko_api::Operation;
use bko_api_core::problem::{Problem, Reason};
use bko_api_core::version::{self, Version};
use bko_base::network::is_loopback_host;
use bko_engine::cli::exit::Failure;
use bko_runtime::http_client::{self, Proxy, USER_AGENT, read_bounded, tls};
use futures::StreamExt as _;
use futures::stream::BoxStream;
use reqwest::header::{self, CONTENT_TYPE};
use reqwest::{Method, RequestBuilder, Response, StatusCode};
use serde::de::DeserializeOwned;
use tokio_tungstenite::tungstenite::handshake::client::generate_key;

use crate::address::Address;
use crate::error::{cut, failed, failure, foreign, is_temporary, reason, silent, unreached, unreadable, usage};
use crate::{Outcome, Request, Session, Transport, lines};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The delays between the attempts of a read. Together they outlast the replacement of one replica.
const RETRY_DELAYS: [Duration; 3] =
    [Duration::from_millis(200), Duration::from_millis(600), Duration::from_millis(1800)];
/// The largest JSON response that is accepted.
const MAX_RESPONSE_BYTES: usize = 64 << 20;
const MAX_PROBLEM_BYTES: usize = 1 << 20;
const MAX_TOKEN_BYTES: usize = 4096;

/// A console, and the credential for it. It is not `Debug`, so that the credential reaches no log.
#[derive(Clone)]
pub struct Client {
    http: reqwest::Client,
    address: Address,
    authorities: Arc<[u8]>,
    token: Option<String>,
    /// The hint that is shown for a 401 response.
    sign_in: String,
}

impl Client {
    /// Creates a client without a credential. It also trusts `authorities`, which are PEM and may be empty.
    ///
    /// # Errors
    /// When `authorities` are not valid certificates.
    pub fn new(address: Address, authorities: &[u8]) -> Outcome<Self> {
        let http = http(address.name(), address.is_loopback(), authorities)?;
        let sign_in = format!("sign in with `bko-install login {address}`");
        Ok(Self { http, sign_in, address, authorities: authorities.into(), token: None })
    }

    /// An HTTP client for an app's host. It trusts the same authorities, has no credential, and follows no redirect.
    ///
    /// # Errors
    /// When the client cannot be built.
    pub fn visitor(&self, host: &str) -> Outcome<reqwest::Client> {
        http(Some(host), is_loopback_host(host), &self.authorities)
    }

    /// This client with a credential.
    ///
    /// # Errors
    /// When the token is empty, too long, or has characters other than visible ASCII.
    pub(crate) fn with_token(self, token: &str) -> Outcome<Self> {
        let token = token.trim();
        if !(1..=MAX_TOKEN_BYTES).contains(&token.len()) || !token.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(usage(format!("the token must be 1 to {MAX_TOKEN_BYTES} ASCII characters without spaces")));
        }
        Ok(Self { token: Some(token.into()), ..self })
    }

    /// This client with another hint for a credential that is refused.
    pub(crate) fn with_hint(self, hint: &str) -> Self {
        Self { sign_in: hint.into(), ..self }
    }

    /// Where the console is.
    pub fn address(&self) -> &Address {
        &self.address
    }

    /// Begins a call. `parameters` are those of the operation's path, in their order.
    pub fn call<Q, B, A>(&self, operation: Operation<Q, B, A>, parameters: &[&str]) -> Request<Q, B, A> {
        Transport::Http(self.clone()).call(operation, parameters)
    }

    /// Begins an HTTP request for the path below `/api` that has these segments.
    pub(crate) fn request(&self, method: Method, path: &[&str], timeout: Duration) -> Outcome<HttpRequest<'_>> {
        let is_read = method.is_safe();
        let mut http = self.http.request(method, self.address.api(path).map_err(usage)?);
        if let Some(token) = &self.token {
            http = http.bearer_auth(token);
        }
        Ok(HttpRequest { client: self, http, is_read, timeout })
    }

    /// Sends a request, and expects a success with the content type `wanted`, or a WebSocket upgrade if that is `None`.
    async fn exchange(&self, http: RequestBuilder, wanted: Option<&str>) -> Outcome<Response> {
        let mut response = http.send().await.map_err(|error| unreached(&self.address, &error))?;
        let kind = response.headers().get(CONTENT_TYPE).and_then(|kind| kind.to_str().ok());
        let (status, kind) = (response.status(), kind.unwrap_or_default().to_owned());
        let is_upgrade = status == StatusCode::SWITCHING_PROTOCOLS;
        if wanted.map_or(is_upgrade, |wanted| status.is_success() && kind.starts_with(wanted)) {
            return Ok(response);
        }
        let body = read_bounded(&mut response, MAX_PROBLEM_BYTES).await.unwrap_or_default();
        let problem = bko_base::json::from_slice(&body).ok().filter(|_| status.as_u16() >= 400);
        let problem = problem.ok_or_else(|| foreign(&self.address, status, &kind))?;
        // A console that does not check versions itself reports only the path or field that it does not know.
        let console = response.headers().get(version::HEADER).and_then(|text| Version::parse(text.to_str().ok()?));
        version::check(Version::own(), console.unwrap_or(Version::WITHOUT_HEADER)).map_err(failure)?;
        Err(self.refusal(problem))
    }

    fn refusal(&self, problem: Problem) -> Failure {
        let hidden = |text: String| self.token.iter().fold(text, |text, token| text.replace(token, "…"));
        let hint = if problem.reason == Reason::Unauthenticated { Some(self.sign_in.clone()) } else { problem.hint };
        failure(Problem { error: hidden(problem.error), hint: hint.map(hidden), ..problem })
    }

    async fn json<T: DeserializeOwned>(&self, http: RequestBuilder) -> Outcome<T> {
        let mut response = self.exchange(http, Some("application/json")).await?;
        let body = read_bounded(&mut response, MAX_RESPONSE_BYTES).await.map_err(|_| cut(&self.address))?;
        if body.len() > MAX_RESPONSE_BYTES {
            return Err(failed(format!(
                "the response from {} is larger than {MAX_RESPONSE_BYTES} bytes",
                self.address
            )));
        }
        bko_base::json::from_slice(&body).map_err(|error| unreadable(&self.address, &error))
    }
}

fn http(name: Option<&str>, is_loopback: bool, authorities: &[u8]) -> Outcome<reqwest::Client> {
    // What is meant for this machine does not leave it, whatever a proxy or a resolver would do.
    let proxy = if is_loopback { Proxy::Never } else { Proxy::FromEnvironment };
    let mut builder = http_client::builder(tls::config(authorities).map_err(usage)?, proxy);
    if let Some(name) = name.filter(|_| is_loopback) {
        let own: [SocketAddr; 2] = [(Ipv4Addr::LOCALHOST, 0).into(), (Ipv6Addr::LOCALHOST, 0).into()];
        builder = builder.resolve_to_addrs(name, &own);
    }
    Ok(builder.user_agent(USER_AGENT).connect_timeout(CONNECT_TIMEOUT).build()?)
}

/// An HTTP request that has not been sent.
pub(crate) struct HttpRequest<'a> {
    client: &'a Client,
    http: RequestBuilder,
    /// Whether the method is safe. Only such requests are retried.
    is_read: bool,
    timeout: Duration,
}

impl HttpRequest<'_> {
    pub(crate) fn with(self, change: impl FnOnce(RequestBuilder) -> RequestBuilder) -> Self {
        Self { http: change(self.http), ..self }
    }

    /// Sends the request, and reads a JSON response.
    pub(crate) async fn send<T: DeserializeOwned>(self) -> Outcome<T> {
        let client = self.client;
        self.attempts(|http| client.json(http)).await
    }

    /// Sends the request, and reads an NDJSON response. An interrupted stream ends with a failure that
    /// [`is_temporary`].
    pub(crate) async fn lines<T: DeserializeOwned + Send + 'static>(self) -> Outcome<BoxStream<'static, Outcome<T>>> {
        let client = self.client;
        let response = self.attempts(|http| client.exchange(http, Some("application/x-ndjson"))).await?;
        let address = client.address.clone();
        let chunks = response.bytes_stream().map(move |chunk| chunk.map_err(|_| cut(&address)));
        Ok(lines::items(client.address.clone(), chunks.boxed()).fuse().boxed())
    }

    /// Sends the request as a WebSocket handshake.
    pub(crate) async fn connect<T>(self) -> Outcome<Session<T>> {
        let client = self.client;
        let request = self.with(|http| {
            let http = http.version(reqwest::Version::HTTP_11).header(header::CONNECTION, "upgrade");
            let http = http.header(header::UPGRADE, "websocket").header(header::SEC_WEBSOCKET_VERSION, "13");
            http.header(header::SEC_WEBSOCKET_KEY, generate_key())
        });
        let response = request.attempts(|http| client.exchange(http, None)).await?;
        let connection = response.upgrade().await.map_err(|_| cut(&client.address))?;
        Ok(Session::over(connection, client.address.to_string()))
    }

    async fn attempts<T, F: Future<Output = Outcome<T>>>(self, attempt: impl Fn(RequestBuilder) -> F) -> Outcome<T> {
        let (http, address, timeout) = (self.http, &self.client.address, self.timeout);
        let timed = |http| tokio::time::timeout(timeout, attempt(http));
        for pause in RETRY_DELAYS {
            let Some(copy) = http.try_clone().filter(|_| self.is_read) else { break };
            match timed(copy).await.map_err(|_| silent(address))? {
                Err(failure) if is_temporary(&failure) => {}
                outcome => return outcome,
            }
            tokio::time::sleep(pause).await;
        }
        timed(http).await.unwrap_or_else(|_| Err(silent(address))).map_err(|failure| match failure.hint {
            None if !self.is_read && reason(&failure).is_none() => {
                failure.hint("the change may have been applied; check before you try again")
            }
            _ => failure,
        })
    }
}
