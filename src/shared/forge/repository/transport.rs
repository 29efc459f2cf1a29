//! Sends one request: conditionally if it reads, and not at all while the forge limits the token.

use bko_runtime::http_client::read_bounded;
use reqwest::header::{HeaderMap, IF_NONE_MATCH};
use reqwest::{Method, RequestBuilder, StatusCode};
use serde_json::Value;

use super::{Answer, LARGEST, Repository, refusal};
use crate::cache::{Key, MIN_BACKOFF_SECONDS, Response};
use crate::{Kind, Trouble, rate_limit};

impl Repository {
    /// Whatever the forge answers, except that a rate limit is an error.
    pub(super) async fn exchange(&self, method: Method, path: &str, body: Value) -> Result<Answer, Trouble> {
        let is_read = method == Method::GET;
        let mut request = self.prepare(method, path);
        if !body.is_null() {
            request = request.json(&body);
        }
        let Response { status, headers, body, is_cached } = if is_read {
            let key = Key::new(&self.token, &format!("{}{path}", self.url));
            self.cache.read(key, move |etag| self.transmit(request, etag)).await?
        } else {
            self.transmit(request, None).await?
        };
        let body = (body.len() <= LARGEST).then(|| bko_base::json::from_slice(&body).unwrap_or_default());
        Ok(Answer { status, headers, body, is_cached })
    }

    async fn transmit(&self, mut request: RequestBuilder, etag: Option<String>) -> Result<Response, Trouble> {
        self.check_pause()?;
        if let Some(etag) = etag {
            request = request.header(IF_NONE_MATCH, etag);
        }
        let unreached = |error| refusal::unreached(&self.host, error);
        let mut response = request.send().await.map_err(unreached)?;
        let body = read_bounded(&mut response, LARGEST).await.map_err(unreached)?;
        let (status, headers) = (response.status(), response.headers().clone());
        self.note_limit(status, &headers, &body)?;
        Ok(Response { status, headers, body: body.into(), is_cached: false })
    }

    /// Fails while the token has to wait. GitHub may ban a client that keeps asking.
    pub(super) fn check_pause(&self) -> Result<(), Trouble> {
        match self.cache.paused_until(&self.account) {
            Some(until) => Err(Trouble::rate_limit(&self.host, until)),
            None => Ok(()),
        }
    }

    /// Begins a pause if a limit has refused the request, which is an error, or if it was the last of the quota.
    pub(super) fn note_limit(&self, status: StatusCode, headers: &HeaderMap, body: &[u8]) -> Result<(), Trouble> {
        let seconds = rate_limit::wait_seconds(headers, self.cache.now());
        if rate_limit::is_refusal(status, headers, body) {
            // Only GitHub asks for growing pauses. GitLab counts by the minute.
            let seconds = seconds.or((self.kind != Kind::GitHub).then_some(MIN_BACKOFF_SECONDS));
            return Err(Trouble::rate_limit(&self.host, self.cache.pause(&self.account, seconds)));
        }
        if seconds.is_some() && rate_limit::exhausted_quota(headers).is_some() {
            self.cache.pause(&self.account, seconds);
        }
        Ok(())
    }
}
