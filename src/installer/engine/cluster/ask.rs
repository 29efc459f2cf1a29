//! Questions to the API server whose answer may be no: reads, reviews of
//! access, pods created by dry run. Nothing is written.

use http::Request;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::refusal::{lacking, may_pass};
use super::{Cluster, RequestError};

/// What came of a question.
#[derive(Clone, Debug)]
pub enum ApiAnswer {
    /// The API server's answer.
    Yes(Value),
    /// It refuses.
    No {
        /// Its HTTP status.
        code: u16,
        /// Its message.
        message: String,
        /// Whether a permission is missing, as opposed to a refusal by an admission plugin.
        forbidden: bool,
    },
}

/// Why a request through the API server's proxy failed.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct ProxyError {
    /// The HTTP status, if there was an answer.
    pub code: Option<u16>,
    message: String,
}

impl ApiAnswer {
    /// The items of a list; `None` if the list was refused, or one of its items cannot be decoded.
    pub(crate) fn items<K: DeserializeOwned>(&self) -> Option<Vec<K>> {
        let Self::Yes(list) = self else { return None };
        bko_base::json::from_value(&list["items"]).ok()
    }
}

impl Cluster {
    /// Reads a path.
    pub async fn ask(&self, path: &str) -> Result<ApiAnswer, RequestError> {
        self.question(&format!("read {path}"), || Request::get(path).body(Vec::new())).await
    }

    /// Posts to a path what changes no installation: a review, a dry run, a trial.
    pub(crate) async fn ask_with(&self, what: &str, path: &str, body: &Value) -> Result<ApiAnswer, RequestError> {
        let request = || {
            let json = Request::post(path).header(http::header::CONTENT_TYPE, "application/json");
            json.body(body.to_string().into_bytes())
        };
        self.question(what, request).await
    }

    /// Deletes the object at a path at once, without an event.
    pub(crate) async fn discard(&self, path: &str) -> Result<ApiAnswer, RequestError> {
        let request = || Request::delete(format!("{path}?gracePeriodSeconds=0")).body(Vec::new());
        self.question(&format!("delete {path}"), request).await
    }

    /// Reads a path of a Service, pod or node through the API server's proxy, in one attempt.
    pub async fn ask_proxy(&self, path: &str) -> Result<String, ProxyError> {
        let unanswered = |message: String| ProxyError { code: None, message };
        let request = Request::get(path).body(Vec::new()).map_err(|error| unanswered(error.to_string()))?;
        match self.attempt(self.client.request_text(request)).await {
            Some(Ok(text)) => Ok(text),
            Some(Err(kube::Error::Api(status))) => {
                Err(ProxyError { code: Some(status.code), message: format!("{}: {}", status.code, status.message) })
            }
            Some(Err(error)) => Err(unanswered(super::client::root_cause(&error))),
            None => Err(unanswered("no answer in time".into())),
        }
    }

    async fn question(
        &self,
        what: &str,
        request: impl Fn() -> Result<Request<Vec<u8>>, http::Error>,
    ) -> Result<ApiAnswer, RequestError> {
        let ask = || async {
            let request = request().map_err(kube::Error::HttpError)?;
            match self.client.request::<Value>(request).await {
                Ok(value) => Ok(ApiAnswer::Yes(value)),
                Err(kube::Error::Api(status)) if status.code != 401 && !may_pass(&status) => Ok(ApiAnswer::No {
                    code: status.code,
                    forbidden: status.code == 403 && lacking(&status.message).is_some(),
                    message: status.message.clone(),
                }),
                Err(error) => Err(error),
            }
        };
        self.repeat(what, ask, |_| RequestError::Unauthorized { request: what.to_owned() }).await
    }
}
