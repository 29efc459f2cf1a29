//! A caller of the API. What it is told is written to a log, which the last test searches for secrets.

use std::fmt;
use std::io::Write as _;

use crate::{DEADLINE, ROOT, https, in_time};
use anyhow::{Context as _, Result, ensure};
use reqwest::header::HeaderMap;
use reqwest::{RequestBuilder, Response};
use serde_json::Value;

#[derive(Clone)]
pub struct Client {
    http: reqwest::Client,
    url: String,
    headers: Vec<(&'static str, String)>,
}

pub struct Answer {
    /// Method and address.
    request: String,
    pub status: u16,
    pub headers: HeaderMap,
    pub body: String,
}

/// An answer in NDJSON, as it comes.
pub struct Lines {
    response: Response,
    rest: Vec<u8>,
}

/// One for addresses without names. It believes these authorities.
pub fn http(roots: &str) -> Result<reqwest::Client> {
    Ok(https::client(roots, ([127, 0, 0, 1], 0).into())?.pool_max_idle_per_host(0).build()?)
}

/// Adds to `logs/NAME.log`.
pub fn note(name: &str, text: &str) -> Result<()> {
    let mut log = std::fs::File::options().create(true).append(true).open(format!("{ROOT}/logs/{name}.log"))?;
    Ok(log.write_all(format!("{text}\n").as_bytes())?)
}

impl Client {
    /// Without a credential.
    pub fn new(url: &str) -> Result<Self> {
        Ok(Self { http: http("")?, url: url.into(), headers: Vec::new() })
    }

    /// The same with a further header.
    pub fn with(&self, name: &'static str, value: impl Into<String>) -> Self {
        Self { headers: [self.headers.clone(), vec![(name, value.into())]].concat(), ..self.clone() }
    }

    pub fn bearer(&self, token: &str) -> Self {
        self.with("Authorization", format!("Bearer {token}"))
    }

    /// The same caller at another console.
    pub fn at(&self, url: &str) -> Self {
        Self { url: url.into(), ..self.clone() }
    }

    /// `line` is such as `GET /api/me`.
    pub fn request(&self, line: &str) -> RequestBuilder {
        let (method, path) = line.split_once(' ').unwrap();
        let request = self.http.request(method.parse().unwrap(), format!("{}{path}", self.url)).timeout(DEADLINE);
        self.headers.iter().fold(request, |request, (name, value)| request.header(*name, value))
    }

    /// A null body is none.
    pub async fn call(&self, line: &str, body: Value) -> Result<Answer> {
        let request = self.request(line);
        Answer::to(if body.is_null() { request } else { request.json(&body) }).await
    }

    /// The same for what must succeed.
    pub async fn send(&self, line: &str, body: Value) -> Result<Value> {
        self.call(line, body).await?.json()
    }

    pub async fn get(&self, path: &str) -> Result<Value> {
        self.send(&format!("GET {path}"), Value::Null).await
    }

    /// Fails unless it is refused with this status and reason. Returns the error's text.
    pub async fn refused(&self, line: &str, body: Value, why: (u16, &str)) -> Result<String> {
        self.call(line, body).await?.refusal(why)
    }

    pub async fn follow(&self, path: &str) -> Result<Lines> {
        let response = self.request(&format!("GET {path}")).send().await?;
        ensure!(response.status() == 200, "GET {path}: {}: {}", response.status(), response.text().await?);
        ensure!(response.headers()["content-type"] == "application/x-ndjson", "{response:?}");
        Ok(Lines { response, rest: Vec::new() })
    }
}

impl Answer {
    pub async fn to(request: RequestBuilder) -> Result<Self> {
        let (client, request) = request.build_split();
        let sent = request?;
        let request = format!("{} {}", sent.method(), sent.url());
        let response = client.execute(sent).await.with_context(|| request.clone())?;
        let (status, headers) = (response.status().as_u16(), response.headers().clone());
        let body = response.text().await.with_context(|| request.clone())?;
        let answer = Self { request, status, headers, body };
        // The answers that tell a new credential.
        let issues = [
            "/api/tokens",
            "/api/admin-link",
            "/api/owner-link",
            "/api/cli/device/token",
            "/api/me/two-factor",
            "/api/me/two-factor/setup",
            "/api/me/two-factor/recovery-codes",
        ]
        .iter()
        .any(|path| answer.request.ends_with(path));
        if !(issues && status == 200 && answer.request.starts_with("POST")) {
            note("answers", &format!("{}: {status} {:?} {}", answer.request, answer.headers, answer.body))?;
        }
        Ok(answer)
    }

    /// The body of a success.
    pub fn json(&self) -> Result<Value> {
        ensure!(self.status == 200, "want 200: {self}");
        serde_json::from_str(&self.body).with_context(|| self.to_string())
    }

    /// The error's text, if it has this status and reason.
    pub fn refusal(&self, (status, reason): (u16, &str)) -> Result<String> {
        let problem: Value = serde_json::from_str(&self.body).unwrap_or_default();
        let error = problem["error"].as_str().filter(|_| self.status == status && problem["reason"] == reason);
        error.map(str::to_owned).with_context(|| format!("want {status} {reason}: {self}"))
    }
}

impl fmt::Display for Answer {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} gives {} {:.600}", self.request, self.status, self.body)
    }
}

impl Lines {
    /// None at its proper end, and an error where it is cut.
    pub async fn next(&mut self) -> Result<Option<Value>> {
        loop {
            if let Some(end) = self.rest.iter().position(|byte| *byte == b'\n') {
                let line = String::from_utf8(self.rest.drain(..=end).collect())?;
                if line.trim().is_empty() {
                    continue;
                }
                note("answers", &line)?;
                return Ok(Some(serde_json::from_str(&line)?));
            }
            let Some(chunk) = in_time("a line", self.response.chunk()).await?? else { return Ok(None) };
            self.rest.extend(chunk);
        }
    }
}
