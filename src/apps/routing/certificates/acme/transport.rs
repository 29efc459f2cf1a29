//! The requests of `instant-acme`, over the client that all of the program uses. IO: HTTP.

use std::time::Duration;

use bko_runtime::http_client::{self, Proxy, USER_AGENT, tls};
use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use http::{StatusCode, header};
use http_body_util::BodyExt as _;
use instant_acme::{BodyWrapper, BytesResponse, Error, HttpClient, Problem};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const TIMEOUT: Duration = Duration::from_secs(30);
const LONGEST_ANSWER: usize = 1 << 20;

/// An answer that says to come back later. The library would drop its header.
#[derive(Debug, thiserror::Error)]
#[error("{status} {detail}")]
pub(super) struct Busy {
    pub(super) status: StatusCode,
    pub(super) retry_after: String,
    pub(super) detail: String,
}

pub(super) struct Transport(reqwest::Client);

fn other(error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Error {
    Error::Other(error.into())
}

impl Transport {
    /// One that trusts these authorities in PEM, beside the public ones.
    pub(super) fn new(authorities: &str) -> Result<Self, Error> {
        let builder = http_client::builder(tls::config(authorities.as_bytes()).map_err(other)?, Proxy::FromEnvironment);
        builder.connect_timeout(CONNECT_TIMEOUT).timeout(TIMEOUT).build().map(Self).map_err(other)
    }

    /// A document that needs no account, and its header `Retry-After`.
    pub(super) async fn get(&self, url: &str) -> Result<(serde_json::Value, String), Error> {
        let response = self.0.get(url).header(header::USER_AGENT, USER_AGENT).send().await;
        let mut response = response.and_then(reqwest::Response::error_for_status).map_err(other)?;
        let body = http_client::read_bounded(&mut response, LONGEST_ANSWER).await.map_err(other)?;
        let retry_after = response.headers().get(header::RETRY_AFTER).and_then(|value| value.to_str().ok());
        Ok((bko_base::json::from_slice(&body).map_err(other)?, retry_after.unwrap_or_default().into()))
    }
}

impl HttpClient for Transport {
    fn request(&self, request: http::Request<BodyWrapper<Bytes>>) -> BoxFuture<'static, Result<BytesResponse, Error>> {
        exchange(self.0.clone(), request).boxed()
    }
}

async fn exchange(client: reqwest::Client, request: http::Request<BodyWrapper<Bytes>>) -> Result<BytesResponse, Error> {
    let (mut head, body) = request.into_parts();
    head.headers.insert(header::USER_AGENT, header::HeaderValue::from_static(USER_AGENT));
    let body = body.collect().await.map_err(other)?.to_bytes();
    let request = client.request(head.method, head.uri.to_string()).headers(head.headers).body(body);
    let mut response = request.send().await.map_err(other)?;
    let body = http_client::read_bounded(&mut response, LONGEST_ANSWER).await.map_err(other)?;
    let (status, problem) = (response.status(), bko_base::json::from_slice::<Problem>(&body).ok());
    if body.len() > LONGEST_ANSWER {
        return Err(other("the response is larger than 1 MiB"));
    } else if status == StatusCode::TOO_MANY_REQUESTS || status.is_server_error() {
        let retry_after = response.headers().get(header::RETRY_AFTER).and_then(|value| value.to_str().ok());
        let detail = problem.and_then(|problem| problem.detail).unwrap_or_default();
        return Err(other(Busy { status, retry_after: retry_after.unwrap_or_default().into(), detail }));
    } else if !status.is_success() && problem.is_none() {
        return Err(other(format!("the server responded with {status}, which is not an ACME response")));
    }
    let (mut parts, ()) = http::Response::new(()).into_parts();
    (parts.status, parts.headers) = (status, response.headers().clone());
    Ok(BytesResponse { parts, body: Box::new(Bytes::from(body)) })
}
