//! The routing API as a client sees it: one call each, no retries.

use std::fmt;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Duration;

use bko_base::network::is_loopback_host;
use bko_base::printable::line;
use bko_runtime::http_client::{Http, HttpError, Response};
use http::header::{CONTENT_TYPE, HeaderMap, HeaderValue, LOCATION, RETRY_AFTER, WWW_AUTHENTICATE};
use http::{Method, StatusCode, Uri};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::token::{Token, TokenError, TokenSource};

const WAITING_FOR: &str = "x-buildkit-operator-waiting-for";
const DASHBOARD: &str = "x-buildkit-operator-dashboard";

/// Where the routing API is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BaseUrl(Place);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Place {
    Url(String),
    /// A socket of this host.
    Socket(PathBuf),
}

impl BaseUrl {
    /// The socket that it is reached by, if it is one.
    pub fn socket(&self) -> Option<&Path> {
        match &self.0 {
            Place::Url(_) => None,
            Place::Socket(path) => Some(path),
        }
    }
}

/// Not the address of an API.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error(
    "\"{0}\" is not a valid routing API address: expected http://HOST:PORT, https://HOST:PORT or \
         unix:///SOCKET, without a password"
)]
pub struct ParseBaseUrl(String);

impl FromStr for BaseUrl {
    type Err = ParseBaseUrl;

    /// With or without `/route` at its end, as other commands print it.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if let Some(path) = text.trim().strip_prefix("unix://") {
            let plain = path.starts_with('/') && !path.ends_with('/') && !path.chars().any(char::is_control);
            return if plain { Ok(Self(Place::Socket(path.into()))) } else { Err(ParseBaseUrl(text.to_owned())) };
        }
        let trimmed = text.trim().trim_end_matches('/');
        let base = trimmed.strip_suffix("/route").unwrap_or(trimmed);
        // The text may contain a password, with or without a scheme.
        let refuse = || ParseBaseUrl(if base.contains('@') { "…@…".to_owned() } else { text.to_owned() });
        let uri: Uri = base.parse().map_err(|_| refuse())?;
        let host = uri.host().is_some_and(|host| !host.is_empty()) && !base.contains('@');
        let scheme = matches!(uri.scheme_str(), Some("http" | "https"));
        if host && scheme && uri.query().is_none() { Ok(Self(Place::Url(base.to_owned()))) } else { Err(refuse()) }
    }
}

impl BaseUrl {
    /// Whether it is an address with `http://`.
    pub fn is_plain_http(&self) -> bool {
        matches!(&self.0, Place::Url(url) if url.parse::<Uri>().is_ok_and(|uri| uri.scheme_str() == Some("http")))
    }

    /// Whether nobody else can read or change calls and answers, because the connection uses TLS or is local.
    pub fn is_protected(&self) -> bool {
        let Place::Url(url) = &self.0 else { return true };
        !self.is_plain_http() || url.parse::<Uri>().is_ok_and(|uri| uri.host().is_some_and(is_loopback_host))
    }
}

impl fmt::Display for BaseUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Place::Url(url) => f.write_str(url),
            Place::Socket(path) => write!(f, "unix://{}", path.display()),
        }
    }
}

/// What to build, as far as routing is concerned.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct RouteRequest {
    /// Absent when the identity names it.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub repo: String,
    /// Component of a monorepo.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// Target of the Dockerfile.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub target: String,
    /// `amd64` or `arm64`.
    pub arch: String,
    /// From code that nobody has reviewed.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub untrusted: bool,
}

/// A build that has its daemon.
#[derive(Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Routed {
    /// The project.
    pub key: String,
    /// The id that completes the build. Older servers send none.
    #[serde(default)]
    pub(super) build_id: String,
    /// `tcp://host:port`.
    pub endpoint: String,
    /// A cache outside of the daemon, for when its own is cold.
    #[serde(default)]
    pub cache: Option<Cache>,
    /// A client certificate for this daemon alone, and its key, in PEM.
    pub(super) client_cert: Option<String>,
    pub(super) client_key: Option<String>,
    /// The build's page.
    #[serde(default, deserialize_with = "page")]
    pub(super) dashboard_url: Option<String>,
    /// The index of the request that this answers.
    #[serde(skip)]
    pub(super) index: usize,
}

/// How a route is used. Older servers ignore these fields.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct RouteOptions {
    /// The id of the build that the route replaces.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(super) renews: String,
    /// No build of this route exports to the cold cache.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) skip_export: bool,
}

#[derive(Serialize)]
struct RouteBody<'a> {
    #[serde(flatten)]
    request: &'a RouteRequest,
    #[serde(flatten)]
    options: &'a RouteOptions,
}

/// A person will click on it, and CI systems obey some lines. So what is no plain address is left out, and no error.
fn plain(url: &str) -> Option<String> {
    let is_plain = (url.starts_with("https://") || url.starts_with("http://"))
        && url.len() <= 512
        && url.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._:/[]".contains(&byte));
    is_plain.then(|| url.to_owned())
}

fn page<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Option<String>, D::Error> {
    Ok(serde_json::Value::deserialize(from)?.as_str().and_then(plain))
}

impl fmt::Debug for Routed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Routed").field("key", &self.key).field("endpoint", &self.endpoint).finish_non_exhaustive()
    }
}

/// The state of a daemon that was woken.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Warmth {
    /// Whether a build could begin.
    #[serde(default)]
    pub(super) ready: bool,
    /// The project's page.
    #[serde(default, deserialize_with = "page")]
    pub(super) dashboard_url: Option<String>,
}

/// A cache in a bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Cache {
    /// `s3`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The bucket.
    pub bucket: String,
    /// Its region.
    pub region: String,
    /// Where it is, if not at Amazon.
    pub endpoint_url: String,
    /// The cache's name within the bucket.
    pub name: String,
    /// Whether another build exports the cache this time.
    pub skip_export: bool,
    /// Absent where daemons hold the bucket's key.
    pub scope: Option<CacheScope>,
}

/// The project's folders in the bucket, and temporary credentials for them.
#[derive(Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct CacheScope {
    pub(super) manifests_prefix: String,
    pub(super) blobs_prefix: String,
    pub(super) access_key_id: String,
    pub(super) secret_access_key: String,
    pub(super) session_token: String,
    /// Whether the project also has a cache outside of these folders.
    pub(super) import_unprefixed: bool,
}

impl fmt::Debug for CacheScope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CacheScope").field("blobs_prefix", &self.blobs_prefix).finish_non_exhaustive()
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Completion<'a> {
    key: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    build_id: &'a str,
}

/// Why a call did not do what it asked for.
#[derive(Debug, thiserror::Error)]
pub enum ApiError {
    /// No answer.
    #[error("no response from the routing API")]
    Http(#[source] HttpError),
    /// No identity.
    #[error("cannot get an identity token for the routing API")]
    Token(#[source] TokenError),
    /// A refusal, with its reason.
    #[error("the routing API returned {}: {text}", status.as_u16())]
    Refused {
        /// Its status.
        status: StatusCode,
        /// Its reason.
        text: String,
        /// The delay that the server asks for before a retry.
        retry_after: Option<Duration>,
        /// What the daemon was waiting for.
        waiting_for: Option<String>,
    },
    /// It answers, but not like a routing API.
    #[error("the server is not a routing API: {0}")]
    Foreign(String),
}

/// The routing API.
#[derive(Debug)]
pub struct Api {
    /// Where it is.
    pub base: BaseUrl,
    /// The HTTP client.
    pub http: Http,
    /// The caller's credential.
    pub token: TokenSource,
    /// The admin token, which may act for any repository.
    pub admin: Option<Token>,
}

impl Api {
    /// Reads what the API shows.
    ///
    /// # Errors
    /// See [`ApiError`].
    pub async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, ApiError> {
        let response = self.send(Method::GET, path, HeaderMap::new(), Vec::new()).await?;
        answer(&response, path)
    }

    /// Asks for a daemon once. A caller who drops this releases the build.
    pub(super) async fn route(&self, request: &RouteRequest, options: &RouteOptions) -> Result<Routed, ApiError> {
        answer(&self.post("/route", &RouteBody { request, options }).await?, "/route")
    }

    /// Wakes a daemon, and waits for nothing.
    pub(super) async fn prewarm(&self, request: &RouteRequest) -> Result<Warmth, ApiError> {
        let response = self.post("/prewarm", request).await?;
        // This is the only call that answers 202 Accepted.
        if response.status == StatusCode::ACCEPTED { read(&response, "/prewarm") } else { Err(refusal(&response)) }
    }

    /// Where the dashboard is, if the server names one. This shows no credential, and counts against no rate.
    pub(super) async fn dashboard(&self) -> Option<String> {
        let response = self.send_as_is(Method::GET, "/healthz", HeaderMap::new(), Vec::new()).await.ok()?;
        plain(response.headers.get(DASHBOARD)?.to_str().ok()?)
    }

    /// Ends a build.
    pub(super) async fn complete(&self, routed: &Routed) -> Result<(), ApiError> {
        let body = Completion { key: &routed.key, build_id: &routed.build_id };
        let response = self.post("/complete", &body).await?;
        if response.status.is_success() { Ok(()) } else { Err(refusal(&response)) }
    }

    async fn post(&self, path: &str, body: &impl Serialize) -> Result<Response, ApiError> {
        let headers = HeaderMap::from_iter([(CONTENT_TYPE, HeaderValue::from_static("application/json"))]);
        let body = serde_json::to_vec(body).map_err(|error| ApiError::Foreign(error.to_string()))?;
        self.send(Method::POST, path, headers, body).await
    }

    async fn send(
        &self,
        method: Method,
        path: &str,
        mut headers: HeaderMap,
        body: Vec<u8>,
    ) -> Result<Response, ApiError> {
        headers.extend(self.token.headers(&self.http, self.admin.as_ref()).await.map_err(ApiError::Token)?);
        self.send_as_is(method, path, headers, body).await
    }

    async fn send_as_is(
        &self,
        method: Method,
        path: &str,
        headers: HeaderMap,
        body: Vec<u8>,
    ) -> Result<Response, ApiError> {
        if let Some(socket) = self.base.socket() {
            return self.http.send_to(socket, method, path, headers, body).await.map_err(ApiError::Http);
        }
        let url = format!("{}{path}", self.base);
        let url = url.parse().map_err(|_| ApiError::Http(HttpError::Url(url)))?;
        self.http.send(method, &url, headers, body).await.map_err(ApiError::Http)
    }
}

fn answer<T: DeserializeOwned>(response: &Response, path: &str) -> Result<T, ApiError> {
    if response.status == StatusCode::OK { read(response, path) } else { Err(refusal(response)) }
}

fn read<T: DeserializeOwned>(response: &Response, path: &str) -> Result<T, ApiError> {
    let known = bko_base::json::from_slice(&response.body);
    known
        .map_err(|error| ApiError::Foreign(format!("cannot read the response of {path}: {error}{}", through(response))))
}

fn refusal(response: &Response) -> ApiError {
    let header = |name: &str| response.headers.get(name).and_then(|value| value.to_str().ok());
    if response.status.is_redirection() {
        let to = line(header(LOCATION.as_str()).unwrap_or_default(), LONGEST);
        return ApiError::Foreign(format!(
            "it redirects ({}) to \"{to}\"{}",
            response.status.as_u16(),
            through(response)
        ));
    }
    let text = String::from_utf8_lossy(&response.body);
    let text = line(text.lines().find(|line| !line.trim().is_empty()).unwrap_or_default(), LONGEST);
    let reason = response.status.canonical_reason().unwrap_or("no reason");
    let mut text = match text.chars().next() {
        None => reason.to_owned(),
        // HTML comes from a proxy or another server.
        Some('<') => format!("{reason}, with an HTML page, which a routing API never sends"),
        Some(_) => text,
    };
    if let Some(why) = header(WWW_AUTHENTICATE.as_str()).and_then(description) {
        text = format!("{text}: {}", line(why, LONGEST));
    }
    ApiError::Refused {
        status: response.status,
        text: text + &through(response),
        retry_after: header(RETRY_AFTER.as_str()).and_then(|s| s.trim().parse().ok()).map(Duration::from_secs),
        waiting_for: header(WAITING_FOR).map(|text| line(text, LONGEST)),
    }
}

/// The most characters of a server's message that are shown.
const LONGEST: usize = 500;

fn through(response: &Response) -> String {
    response.proxy.as_ref().map_or_else(String::new, |proxy| format!(" (requested through the proxy {proxy})"))
}

/// What a challenge says of the token: its description, or else its error.
fn description(challenge: &str) -> Option<&str> {
    let value = |name| challenge.split_once(name)?.1.split('"').next().filter(|value| !value.is_empty());
    value("error_description=\"").or_else(|| value("error=\""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_plain_address_is_taken_as_a_page_and_no_other_fails_a_route() {
        let page = |url: serde_json::Value| {
            let answer = serde_json::json!({"key": "k", "endpoint": "e", "dashboardUrl": url});
            bko_base::json::from_value::<Routed>(&answer).unwrap().dashboard_url
        };
        assert_eq!(page("http://[::1]:8082/ui/builds/r1".into()).as_deref(), Some("http://[::1]:8082/ui/builds/r1"));
        for odd in ["file:///a", "https://a/\x1b[2J", "https://a/\n::error::", "https://a@b/", "https://a/##[error]"] {
            assert_eq!(page(odd.into()), None, "{odd}");
        }
        assert_eq!([page(7.into()), page(format!("https://{}", "a".repeat(600)).into())], [None, None]);
    }

    #[test]
    fn an_address_may_end_as_other_commands_print_it() {
        for (text, want) in [
            ("http://a:8080", "http://a:8080"),
            (" https://api.example.org:1234/ ", "https://api.example.org:1234"),
            ("http://a:8080/route", "http://a:8080"),
            ("https://a/farm/route/", "https://a/farm"),
            ("http://[::1]:8080", "http://[::1]:8080"),
            ("unix:///var/lib/bko/api.sock", "unix:///var/lib/bko/api.sock"),
        ] {
            assert_eq!(text.parse::<BaseUrl>().unwrap().to_string(), want);
        }
        for (text, protected) in [
            ("https://a", true),
            ("unix:///run/api.sock", true),
            ("http://127.0.0.1:8080", true),
            ("http://[::1]:8080", true),
            ("http://localhost:8080", true),
            ("http://a:8080", false),
            ("http://localhost.example.org", false),
            ("http://10.0.0.1", false),
        ] {
            assert_eq!(text.parse::<BaseUrl>().unwrap().is_protected(), protected, "{text}");
        }
        for bad in [
            "",
            "a:8080",
            "ftp://a",
            "http://",
            "/route",
            "http://a?x=1",
            "http://a b",
            "unix://a",
            "unix:///a/",
            "unix:/a",
        ] {
            assert!(bad.parse::<BaseUrl>().is_err(), "{bad}");
        }
        let error = "http://user:hunter2@a".parse::<BaseUrl>().unwrap_err().to_string();
        assert!(!error.contains("hunter2"), "{error}");
    }

    #[test]
    fn nothing_is_sent_that_was_not_said() {
        let request = RouteRequest {
            repo: "github.com/acme/shop".into(),
            name: String::new(),
            target: String::new(),
            arch: "amd64".into(),
            untrusted: false,
        };
        let json = |renews: &str, skip_export| {
            let options = RouteOptions { renews: renews.to_owned(), skip_export };
            serde_json::to_string(&RouteBody { request: &request, options: &options }).unwrap()
        };
        assert_eq!(json("", false), r#"{"repo":"github.com/acme/shop","arch":"amd64"}"#);
        let renewal = r#"{"repo":"github.com/acme/shop","arch":"amd64","renews":"0f","skipExport":true}"#;
        assert_eq!(json("0f", true), renewal);
        let json = serde_json::to_string(&Completion { key: "p1", build_id: "" }).unwrap();
        assert_eq!(json, r#"{"key":"p1"}"#);
    }

    #[test]
    fn a_challenge_says_what_is_wrong() {
        let whole = r#"Bearer realm="b", error="invalid_token", error_description="the token has expired""#;
        assert_eq!(description(whole), Some("the token has expired"));
        assert_eq!(description(r#"Bearer error="invalid_token""#), Some("invalid_token"));
        assert_eq!(description(r#"Bearer realm="b""#), None);
    }

    #[test]
    fn an_answer_with_a_cache_is_understood() {
        let answer = r#"{"key":"p1","buildId":"ab","endpoint":"tcp://a:1","namespace":"n","ready":true,"later":1,
            "cache":{"type":"s3","bucket":"b","region":"r","endpointUrl":"http://m:9000","name":"p1","skipExport":true}}"#;
        let routed: Routed = serde_json::from_str(answer).unwrap();
        let cache = routed.cache.clone().unwrap();
        assert_eq!((cache.bucket.as_str(), cache.skip_export), ("b", true));
        assert!(!format!("{routed:?}").contains("ab\""), "the build's id is a capability");
    }
}
