//! One request to Garage, and what its failure means for a bucket. IO: HTTP.

use std::time::Duration;

use bko_apps_data_core::pass::{Phase, State};
use bko_runtime::http_client::{self, Proxy, tls};
use reqwest::{Client, RequestBuilder};
use rustls::RootCertStore;

/// A page of 1,000 keys of 1,024 bytes, each byte written as three.
const LONGEST_ANSWER: usize = 4 << 20;

/// The reason of a bucket whose server does not answer.
pub(super) const UNAVAILABLE: &str = "GarageUnavailable";

pub(super) struct Answer {
    pub(super) status: u16,
    pub(super) body: String,
}

pub(super) fn client() -> Result<Client, State> {
    let builder = http_client::builder(tls::trusting(RootCertStore::empty()).with_no_client_auth(), Proxy::Never);
    builder.connect_timeout(Duration::from_secs(5)).timeout(Duration::from_secs(120)).build().map_err(unanswered)
}

pub(super) async fn send(request: RequestBuilder) -> Result<Answer, State> {
    let mut response = request.send().await.map_err(unanswered)?;
    let body = http_client::read_bounded(&mut response, LONGEST_ANSWER).await.map_err(unanswered)?;
    Ok(Answer { status: response.status().as_u16(), body: String::from_utf8_lossy(&body).into_owned() })
}

fn unanswered(error: reqwest::Error) -> State {
    let why = bko_runtime::s3::cause(error);
    let message = format!(
        "the bucket server (Garage) is not responding ({why}): see `kubectl -n bko-apps describe pod garage-0`"
    );
    State::new(Phase::Pending, UNAVAILABLE, message)
}

pub(super) fn unexpected(request: &str, what: &str) -> State {
    State::failed(
        "GarageRefused",
        format!(
            "the bucket server (Garage) responded to {request} with {what}: see `kubectl -n bko-apps logs garage-0`"
        ),
    )
}

impl Answer {
    /// The body of a success. That of a failure may quote a signature, so only its code is told.
    pub(super) fn of(self, request: &str) -> Result<String, State> {
        if (200..300).contains(&self.status) {
            return Ok(self.body);
        }
        Err(unexpected(request, &format!("the status {}", self.status)))
    }
}
