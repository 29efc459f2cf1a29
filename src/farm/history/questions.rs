//! Questions from the console to the role `insight`: both ends of that request. IO: plain HTTP within the cluster.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{DefaultBodyLimit, State};
use axum::routing::post;
use axum::{Json, Router};
use bko_api_core::problem::Problem;
use bko_farm_history_core::question::Question;
use bko_runtime::http_client::{self, Proxy, read_bounded, tls};
use reqwest::StatusCode;
use reqwest::header::CONTENT_TYPE;
use rustls::RootCertStore;
use serde_json::Value;

use crate::collector::Collector;

pub(crate) const PATH: &str = "/v1/questions";
const QUESTION_BYTES: usize = 64 << 10;
const ANSWER_BYTES: usize = 32 << 20;

/// A page that can do without the history waits this long for one that is away, or busy.
const CONNECT: Duration = Duration::from_secs(1);
const ANSWER: Duration = Duration::from_secs(8);

/// The routes of the listener. The caller guards them.
pub fn router(collector: Arc<Collector>) -> Router {
    Router::new().route(PATH, post(answer)).layer(DefaultBodyLimit::max(QUESTION_BYTES)).with_state(collector)
}

async fn answer(
    State(collector): State<Arc<Collector>>,
    Json(question): Json<Question>,
) -> Json<Result<Value, Problem>> {
    Json(collector.ask(question).await)
}

/// Why the listener has not answered a question.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unanswered {
    /// The token is not its own.
    #[error("rejected the console's token")]
    Token,
    /// Nobody listens, or not in time.
    #[error("is not responding")]
    Away,
    /// One end does not understand the other.
    #[error("runs a different version than the console")]
    Version,
}

/// The asking end.
pub struct Asker {
    client: reqwest::Client,
    url: String,
}

impl Asker {
    /// For the listener at this origin.
    pub fn new(origin: &str) -> reqwest::Result<Self> {
        let builder = http_client::builder(tls::trusting(RootCertStore::empty()).with_no_client_auth(), Proxy::Never);
        Ok(Self { client: builder.connect_timeout(CONNECT).timeout(ANSWER).build()?, url: format!("{origin}{PATH}") })
    }

    /// The store's answer or refusal.
    pub async fn ask(&self, question: &Question, token: &str) -> Result<Result<Value, Problem>, Unanswered> {
        let request = self.client.post(&self.url).bearer_auth(token).header(CONTENT_TYPE, "application/json");
        let sent = request.body(serde_json::json!(question).to_string()).send().await;
        let mut response = sent.map_err(|_| Unanswered::Away)?;
        match response.status() {
            StatusCode::UNAUTHORIZED => return Err(Unanswered::Token),
            status if status.is_server_error() => return Err(Unanswered::Away),
            _ => {}
        }
        let body = read_bounded(&mut response, ANSWER_BYTES).await.map_err(|_| Unanswered::Away)?;
        bko_base::json::from_slice(&body).map_err(|_| Unanswered::Version)
    }
}
