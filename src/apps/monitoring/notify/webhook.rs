//! One message to a webhook. IO: that request.

use bko_runtime::http_client::{self, Proxy, USER_AGENT, tls};
use bko_runtime::s3::cause;
use serde_json::Value;

use crate::receiver::{Receiver, SendError};

pub(crate) fn client(receiver: &Receiver) -> Result<reqwest::Client, String> {
    let tls = tls::config(receiver.ca_bundle.as_bytes()).map_err(|error| error.to_string())?;
    http_client::builder(tls, Proxy::FromEnvironment).user_agent(USER_AGENT).build().map_err(cause)
}

/// The error has nothing of the answer but its status, since a server may echo the URL.
pub(crate) async fn send(receiver: &Receiver, id: &str, body: Value, failures: u32) -> Result<(), SendError> {
    let request = client(receiver)?.post(receiver.webhook()?).header("idempotency-key", id).json(&body);
    let status = request.send().await.map_err(cause)?.status();
    // A filter answers 403 or 406. A 500 that keeps coming may be a crash at this message.
    let is_refusal = match status.as_u16() {
        200..=299 => return Ok(()),
        400 | 403 | 406 | 409 | 413 | 415 | 422 | 451 => true,
        500 => failures >= 3,
        _ => false,
    };
    Err(SendError { reason: format!("the webhook responded with {status}"), is_refusal })
}
