//! A repository that a tenant names, asked by a server. IO: DNS, and the forge's REST API.
//!
//! The address passes the guard, the token follows no redirect, and answers are bounded. Nothing is repeated or waited for,
//! since the caller comes back by itself. [`Forge`](crate::Forge) is the patient client for a person's own forge.

mod archive;
mod checks;
mod comments;
mod commits;
mod hooks;
mod refusal;
mod requests;
mod statuses;
mod token;
mod transport;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bko_base::printable;
use bko_runtime::http_client::{self, Proxy, USER_AGENT, tls};
use reqwest::header::HeaderMap;
use reqwest::{Method, RequestBuilder, StatusCode};
use serde_json::Value;
use tokio::net::lookup_host;
use url::Url;

pub use self::archive::Download;
pub use self::commits::Comparison;
use self::refusal::Need;
pub use self::requests::Request;
pub use self::statuses::{Check, State, Status};
use crate::address::Address;
use crate::cache::{Cache, Key};
use crate::{Guard, Kind, Trouble};

const TIMEOUT: Duration = Duration::from_secs(20);
/// A page of 100 pull requests of GitHub has about 2 MiB.
const LARGEST: usize = 8 << 20;
const MOST_PAGES: usize = 10;
const LONGEST_LINE: usize = 200;

/// One repository. Its host is resolved once, so open it anew for each piece of work.
#[derive(Clone)]
pub struct Repository {
    kind: Kind,
    host: String,
    url: String,
    token: String,
    http: reqwest::Client,
    /// For the server that has the archives.
    tls: rustls::ClientConfig,
    guard: Guard,
    cache: Arc<Cache>,
    /// The token at this server. A rate limit holds for all its repositories.
    account: Key,
}

struct Answer {
    status: StatusCode,
    headers: HeaderMap,
    /// Null if it is no JSON, and none if it is too large.
    body: Option<Value>,
    is_cached: bool,
}

struct Listing {
    items: Vec<Value>,
    is_whole: bool,
}

impl Repository {
    /// Sends nothing yet. `url` is the one to clone, `token` may be empty, and `authorities` are in PEM.
    pub async fn open(kind: Kind, url: &str, token: &str, authorities: &[u8], guard: &Guard) -> Result<Self, Trouble> {
        let (url, token) = (api_of(kind, url)?, token.trim().to_owned());
        if !token.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(Trouble::new("the token contains a space or an unusual character", "copy the token again"));
        }
        let tls = tls::config(authorities).map_err(|error| {
            Trouble::new(error.to_string(), "an administrator must fix the value registries.caBundle")
        })?;
        let (host, http) = (url.host_str().unwrap_or_default().to_owned(), client(&url, tls.clone(), guard).await?);
        let account = Key::new(&token, &url.origin().ascii_serialization());
        Ok(Self { kind, host, url: url.into(), token, http, tls, guard: guard.clone(), cache: Arc::default(), account })
    }

    /// Shares responses and rate limits with the other repositories that have this cache and the same token.
    #[must_use]
    pub fn with_cache(self, cache: Arc<Cache>) -> Self {
        Self { cache, ..self }
    }

    /// The branch that a clone begins with. An answer also shows that the kind and the token are right.
    pub async fn default_branch(&self) -> Result<String, Trouble> {
        let about = self.send(Need::Repository, Method::GET, "", Value::Null).await?;
        let branch = about["default_branch"].as_str().filter(|name| !name.is_empty());
        branch.map(line).ok_or_else(|| match about["empty_repo"].as_bool() {
            Some(true) => Trouble::new("the repository is empty", "push a commit first"),
            _ => self.not_understood(),
        })
    }

    /// Whether it has a branch of this name.
    pub async fn has_branch(&self, name: &str) -> Result<bool, Trouble> {
        // No branch has such a part, and in a path it would lead elsewhere.
        if name.split('/').any(|part| part.is_empty() || part.starts_with('.')) {
            return Ok(false);
        }
        let encoded = percent_encoding::utf8_percent_encode(name, percent_encoding::NON_ALPHANUMERIC).to_string();
        let path = match self.kind {
            Kind::GitLab => format!("/repository/branches/{encoded}"),
            Kind::GitHub | Kind::Gitea => format!("/branches/{}", encoded.replace("%2F", "/")),
        };
        let answer = self.exchange(Method::GET, &path, Value::Null).await?;
        if answer.status == reqwest::StatusCode::NOT_FOUND {
            return Ok(false);
        }
        self.accept(Need::Repository, answer).map(|_| true)
    }

    /// `path` is below the repository, with its first slash.
    fn prepare(&self, method: Method, path: &str) -> RequestBuilder {
        let request = self.http.request(method, format!("{}{path}", self.url));
        let request = self.kind.headers().iter().fold(request, |request, (name, value)| request.header(*name, *value));
        if self.token.is_empty() { request } else { request.bearer_auth(&self.token) }
    }

    /// The body of a success.
    fn accept(&self, need: Need, answer: Answer) -> Result<Value, Trouble> {
        if !answer.status.is_success() {
            return Err(refusal::of(self.kind, &self.host, need, answer.status));
        }
        answer.body.ok_or_else(|| {
            Trouble::new(format!("{} answered with more than {} MiB", self.host, LARGEST >> 20), "check the address")
        })
    }

    async fn send(&self, need: Need, method: Method, path: &str, body: Value) -> Result<Value, Trouble> {
        self.accept(need, self.exchange(method, path, body).await?)
    }

    /// Up to `pages` pages of the list at `pointer` of an answer. The address of a further page is never the forge's.
    async fn list(&self, need: Need, path: &str, pointer: &str, pages: usize) -> Result<Listing, Trouble> {
        let (parameter, size) = if self.kind == Kind::Gitea { ("limit", 50) } else { ("per_page", 100) };
        let joint = if path.contains('?') { '&' } else { '?' };
        let mut items = Vec::new();
        for page in 1..=pages {
            let path = format!("{path}{joint}{parameter}={size}&page={page}");
            let answer = self.exchange(Method::GET, &path, Value::Null).await?;
            let is_cached = answer.is_cached;
            let has_next = answer
                .headers
                .get_all("link")
                .iter()
                .any(|link| link.to_str().is_ok_and(|link| link.contains("rel=\"next\"")));
            // Some lists of Gitea have only this.
            let total = refusal::number(&answer.headers, "x-total-count").unwrap_or_default();
            let found = match self.accept(need, answer)?.pointer_mut(pointer).map(Value::take) {
                Some(Value::Array(found)) => found,
                Some(Value::Null) if !pointer.is_empty() => Vec::new(),
                _ => return Err(self.not_understood()),
            };
            let is_empty = found.is_empty();
            // An ETag covers only the body, so a full page may have gained a next one since it was stored.
            let has_next = has_next || (is_cached && found.len() >= size);
            items.extend(found);
            if is_empty || !(has_next || total > items.len() as u64) {
                return Ok(Listing { items, is_whole: true });
            }
        }
        Ok(Listing { items, is_whole: false })
    }

    /// A list of which a part would mislead.
    async fn all(&self, need: Need, path: &str, pointer: &str) -> Result<Vec<Value>, Trouble> {
        let listing = self.list(need, path, pointer, MOST_PAGES).await?;
        if !listing.is_whole {
            let message =
                format!("{} returned more than {MOST_PAGES} pages when asked to {}", self.host, need.action());
            return Err(Trouble::new(message, "no further pages are read"));
        }
        Ok(listing.items)
    }

    fn not_understood(&self) -> Trouble {
        let message = format!("{} does not respond like a {} server", self.host, self.kind.title());
        Trouble::new(message, "check the address and the kind of forge")
    }
}

/// Where the API has a repository. Gitea may be served below a path, whereas the path of GitLab is all groups.
fn api_of(kind: Kind, remote: &str) -> Result<Url, Trouble> {
    let is_plain = |url: &Url| !url.authority().contains('@') && url.query().is_none() && url.fragment().is_none();
    let is_name = |name: &&str| {
        !name.trim_matches('.').is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.~".contains(c))
    };
    let read = || {
        let url = Url::parse(remote).ok().filter(|url| matches!(url.scheme(), "http" | "https") && is_plain(url))?;
        let Address { origin, repository } = Address::of_remote(url.as_str())?;
        let names: Vec<&str> = repository.split('/').collect();
        let above = names.len().checked_sub(2).filter(|_| names.iter().all(is_name))?;
        let (prefix, names) = match kind {
            Kind::GitHub if above > 0 => return None,
            Kind::Gitea => names.split_at(above),
            _ => names.split_at(0),
        };
        let origin = prefix.iter().fold(origin, |origin, name| format!("{origin}/{name}"));
        let address = Address { origin, repository: names.join("/") };
        Url::parse(&format!("{}/{}", address.api(kind), kind.repository_path(&address.repository))).ok()
    };
    let want = "expected a URL such as https://github.com/acme/shop, without a user or a token";
    read().ok_or_else(|| Trouble::new("that is not the address of a repository", want))
}

/// A client that reaches the URL's host only at addresses that the guard has chosen.
async fn client(url: &Url, tls: rustls::ClientConfig, guard: &Guard) -> Result<reqwest::Client, Trouble> {
    let (host, port) = (url.host_str().unwrap_or_default(), url.port_or_known_default().unwrap_or_default());
    let found: Vec<SocketAddr> = match tokio::time::timeout(TIMEOUT, lookup_host(format!("{host}:{port}"))).await {
        Ok(Ok(found)) => found.collect(),
        _ => return Err(Trouble::temporary(format!("cannot resolve {host}"), "check the address")),
    };
    let addresses = guard.choose(host, found)?;
    // A proxy resolves the name again. Only TLS shows that it has reached the server that the guard has judged.
    let proxy = if url.scheme() == "https" {
        Proxy::FromEnvironment
    } else {
        guard.without_tls(host, &addresses)?;
        Proxy::Never
    };
    let builder = http_client::builder(tls, proxy).resolve_to_addrs(host, &addresses).user_agent(USER_AGENT);
    builder.timeout(TIMEOUT).build().map_err(|error| refusal::unreached(host, error))
}

/// Text of an answer, fit to be shown.
fn line(text: &str) -> String {
    printable::line(text, LONGEST_LINE)
}

/// The text at a pointer, or an empty one.
fn text<'a>(value: &'a Value, pointer: &str) -> &'a str {
    value.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

/// Only a whole hash of SHA-1 or SHA-256 becomes part of a path, or leaves as a commit.
fn hash(text: &str) -> Result<String, Trouble> {
    if matches!(text.len(), 40 | 64) && text.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Ok(text.to_ascii_lowercase());
    }
    Err(Trouble::new(format!("{:?} is not a commit hash", printable::line(text, 70)), "use the full hash"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_url_to_clone_tells_where_the_api_has_the_repository() {
        for (kind, remote, api) in [
            (Kind::GitHub, "https://GitHub.com/a/b.git", "https://api.github.com/repos/a/b"),
            (Kind::GitHub, "https://git.example/a/b/", "https://git.example/api/v3/repos/a/b"),
            (Kind::GitLab, "https://gitlab.com/a/b/c.git", "https://gitlab.com/api/v4/projects/a%2Fb%2Fc"),
            (Kind::Gitea, "http://git.example:3000/code/a/b", "http://git.example:3000/code/api/v1/repos/a/b"),
        ] {
            assert_eq!(api_of(kind, remote).unwrap().as_str(), api);
        }
    }

    #[test]
    fn what_names_no_repository_is_refused_and_not_repeated() {
        for rest in
            ["canary", "a/b?canary", "a/b#canary", "canary/..git", "canary//b", "canary/b%2Fc", "canary/b/pull/1"]
        {
            let trouble = api_of(Kind::GitHub, &format!("https://git.example/{rest}")).unwrap_err();
            assert!(!trouble.to_string().contains("canary"), "{rest}");
        }
        for remote in ["https://token@git.example/a/b", "git@git.example:a/b", "ssh://git.example/a/b"] {
            assert!(api_of(Kind::Gitea, remote).is_err(), "{remote}");
        }
    }
}
