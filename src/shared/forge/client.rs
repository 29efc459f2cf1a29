//! Finds, opens, refreshes, labels and closes pull requests. IO: the forge's REST API.

use std::time::Duration;

use bko_base::clock::Clock;
use bko_base::printable;
use bko_runtime::http_client::{self, Proxy, USER_AGENT};
use reqwest::{Method, StatusCode};
use serde_json::Value;

use crate::{Description, Kind, PullRequest, rate_limit};

const TIMEOUT: Duration = Duration::from_secs(120);
const MOST_PAGES: usize = 200;
const ATTEMPTS: u64 = 3;
/// If the forge asks for a longer wait, the command fails and says how long it is.
const MAX_PAUSE_SECONDS: u64 = 60;

/// What went wrong. No variant holds the token.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The address cannot be used.
    #[error("the Git server's URL must begin with https:// or http:// and contain no credentials")]
    Address,
    /// No answer came.
    #[error("cannot reach the Git server")]
    Send(#[source] reqwest::Error),
    /// The forge refused.
    #[error("{request} answered {status}: {said}")]
    Refused {
        /// Method and URL.
        request: String,
        /// The status code.
        status: StatusCode,
        /// The forge's message.
        said: String,
        /// How to mend it.
        hint: Option<String>,
    },
    /// The answer is not what this kind of forge sends.
    #[error("cannot understand the response of {0}; check the URL and the kind of forge")]
    Answer(String),
}

/// One repository at a forge.
pub struct Forge {
    kind: Kind,
    url: String,
    token: String,
    http: reqwest::Client,
}

impl Forge {
    /// `api` is the root of the REST API, `repository` is `owner/name`.
    pub fn new(kind: Kind, api: &str, repository: &str, token: &str, tls: rustls::ClientConfig) -> Result<Self, Error> {
        let api = url::Url::parse(api).map_err(|_| Error::Address)?;
        if !matches!(api.scheme(), "http" | "https") || api.authority().contains('@') || api.query().is_some() {
            return Err(Error::Address);
        }
        let http = http_client::builder(tls, Proxy::FromEnvironment).user_agent(USER_AGENT).timeout(TIMEOUT);
        let url = format!("{}/{}", api.as_str().trim_end_matches('/'), kind.repository_path(repository));
        Ok(Self { kind, url, token: token.trim().to_owned(), http: http.build().map_err(Error::Send)? })
    }

    /// The oldest open request into `base` from a branch of this repository that begins with `prefix`.
    pub async fn find(&self, prefix: &str, base: &str) -> Result<Option<PullRequest>, Error> {
        let answers = self.pages(self.kind.open_requests()).await?;
        let open = answers.iter().filter_map(|answer| self.kind.pull_request(answer));
        let ours = open.filter(|open| !open.from_fork && open.base == base && open.branch.starts_with(prefix));
        Ok(ours.min_by_key(|open| open.number))
    }

    /// Opens a request.
    pub async fn open(&self, branch: &str, base: &str, description: &Description) -> Result<PullRequest, Error> {
        let (path, keys) = match self.kind {
            Kind::GitLab => ("merge_requests", ["source_branch", "target_branch", "title", "description"]),
            Kind::GitHub | Kind::Gitea => ("pulls", ["head", "base", "title", "body"]),
        };
        let body = keys.into_iter().zip([branch, base, &description.title, &description.body]).collect();
        let answer = self.send(Method::POST, path, body).await?;
        self.kind.pull_request(&answer).ok_or_else(|| self.not_understood())
    }

    /// Replaces title and body.
    pub async fn refresh(&self, request: &PullRequest, description: &Description) -> Result<(), Error> {
        let body = if self.kind == Kind::GitLab { "description" } else { "body" };
        self.edit(request, &[("title", &description.title), (body, &description.body)]).await
    }

    /// Closes a request without merging.
    pub async fn close(&self, request: &PullRequest) -> Result<(), Error> {
        let field = if self.kind == Kind::GitLab { ("state_event", "close") } else { ("state", "closed") };
        self.edit(request, &[field]).await
    }

    /// Adds the labels that the request lacks.
    pub async fn label(&self, request: &PullRequest, labels: &[String]) -> Result<(), Error> {
        let missing: Vec<&str> =
            labels.iter().filter(|name| !request.labels.contains(name)).map(String::as_str).collect();
        let labels = match self.kind {
            _ if missing.is_empty() => return Ok(()),
            Kind::GitLab => return self.edit(request, &[("add_labels", &missing.join(","))]).await,
            Kind::GitHub => Value::from(missing),
            Kind::Gitea => self.label_ids(&missing).await?,
        };
        let path = format!("issues/{}/labels", request.number);
        self.send(Method::POST, &path, Value::from_iter([("labels", labels)])).await.map(drop)
    }

    /// Gitea ignores a label that does not exist, where the others create it.
    async fn label_ids(&self, names: &[&str]) -> Result<Value, Error> {
        let existing = self.pages("labels?limit=50").await?;
        let mut ids = Vec::new();
        for name in names.iter().copied() {
            let label = match existing.iter().find(|label| label["name"] == name) {
                Some(label) => label.clone(),
                None => {
                    self.send(Method::POST, "labels", Value::from_iter([("name", name), ("color", "#ededed")])).await?
                }
            };
            ids.push(label["id"].clone());
        }
        Ok(Value::Array(ids))
    }

    async fn edit(&self, request: &PullRequest, fields: &[(&str, &str)]) -> Result<(), Error> {
        let (method, path) = match self.kind {
            Kind::GitLab => (Method::PUT, "merge_requests"),
            Kind::GitHub | Kind::Gitea => (Method::PATCH, "pulls"),
        };
        self.send(method, &format!("{path}/{}", request.number), fields.iter().copied().collect()).await.map(drop)
    }

    /// Reads until a page is empty: a server may cap pages below the size that was asked for.
    async fn pages(&self, path: &str) -> Result<Vec<Value>, Error> {
        let mut all = Vec::new();
        for page in 1..=MOST_PAGES {
            match self.send(Method::GET, &format!("{path}&page={page}"), Value::Null).await? {
                Value::Array(items) if items.is_empty() => return Ok(all),
                Value::Array(items) => all.extend(items),
                _ => break,
            }
        }
        Err(self.not_understood())
    }

    async fn send(&self, method: Method, path: &str, body: Value) -> Result<Value, Error> {
        let url = format!("{}/{path}", self.url);
        let mut attempt = 1;
        loop {
            let response = self.request(&method, &url, &body).send().await.map_err(Error::Send)?;
            let status = response.status();
            let headers = response.headers().clone();
            let text = response.text().await.map_err(Error::Send)?;
            if status.is_success() {
                return serde_json::from_str(&text).map_err(|_| self.not_understood());
            }
            let is_limited = rate_limit::is_refusal(status, &headers, text.as_bytes());
            let pause = rate_limit::wait_seconds(&headers, Clock::default().now()).map(i64::unsigned_abs);
            let is_too_long = is_limited && pause.is_some_and(|seconds| seconds > MAX_PAUSE_SECONDS);
            // A POST that failed in the server may have acted.
            let again = if status.is_server_error() { method != Method::POST } else { is_limited && pause.is_some() };
            if !again || is_too_long || attempt == ATTEMPTS {
                let said = printable::line(&text.replace(&self.token, "***"), 400);
                let hint = match pause.filter(|_| is_limited) {
                    Some(seconds) => Some(format!("the Git server's rate limit is exceeded: try again in {seconds} s")),
                    None => self.hint(status, path, &said),
                };
                return Err(Error::Refused { request: format!("{method} {url}"), status, said, hint });
            }
            tokio::time::sleep(Duration::from_secs(pause.unwrap_or(attempt).min(MAX_PAUSE_SECONDS))).await;
            attempt += 1;
        }
    }

    fn request(&self, method: &Method, url: &str, body: &Value) -> reqwest::RequestBuilder {
        let mut request = self.http.request(method.clone(), url).bearer_auth(&self.token);
        for (name, value) in self.kind.headers() {
            request = request.header(*name, *value);
        }
        if body.is_null() { request } else { request.json(body) }
    }

    fn hint(&self, status: StatusCode, path: &str, said: &str) -> Option<String> {
        let (variable, right) = (self.kind.token_variable(), self.kind.right(path));
        Some(match status.as_u16() {
            code if code == 429 || said.contains("rate limit") => {
                "the Git server's rate limit is exceeded: try again later".into()
            }
            300..=399 => "the repository has moved: correct the remote's URL".into(),
            401 => format!("the token in {variable} is wrong or has expired"),
            403 if said.contains("GitHub Actions is not permitted") => {
                "turn on \"Allow GitHub Actions to create and approve pull requests\" in the repository's \
                 Settings > Actions > General, or use another token"
                    .into()
            }
            403 => format!("the token in {variable} needs {right}"),
            404 => format!("check the repository's name; for a private one, the token in {variable} needs {right}"),
            _ => return None,
        })
    }

    fn not_understood(&self) -> Error {
        Error::Answer(self.url.clone())
    }
}
