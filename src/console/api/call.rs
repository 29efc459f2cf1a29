//! One request, as a handler gets it, and how an error becomes an answer.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Json;
use axum::http::{HeaderMap, StatusCode, Uri, header};
use axum::response::{IntoResponse as _, Response};

use crate::{Caller, Outcome, Problem, Reason};

/// Of a body in JSON, in bytes.
pub const LONGEST_BODY: usize = 1 << 20;

/// A request whose caller has the right that its endpoint needs.
pub struct Call {
    /// Who calls. Where nobody need be known, it has no grant and no name.
    pub caller: Caller,
    /// The parameters of the path, decoded. `project` is a DNS label; all others are the caller's text.
    pub parameters: BTreeMap<String, String>,
    /// Path and query.
    pub uri: Uri,
    /// The headers.
    pub headers: HeaderMap,
    /// The client's address, as the edge has seen it.
    pub source: String,
    /// The state of the endpoint's part.
    pub state: Arc<dyn Any + Send + Sync>,
}

impl Call {
    /// A parameter of the path; empty if the path has none of that name.
    pub fn parameter(&self, name: &str) -> &str {
        self.parameters.get(name).map_or("", String::as_str)
    }

    /// The state of the endpoint's part.
    ///
    /// # Errors
    /// When it has another type.
    pub fn state<T: Any + Send + Sync>(&self) -> Outcome<Arc<T>> {
        self.state.clone().downcast().map_err(|_| {
            Problem::new(Reason::Failed, "internal error: the endpoint was given the state of another component")
        })
    }

    /// The version that a write is based on, from `If-Match`.
    pub fn version(&self) -> Option<String> {
        let text = String::from_utf8_lossy(self.headers.get(header::IF_MATCH)?.as_bytes());
        Some(text.trim().trim_start_matches("W/").trim_matches('"').to_owned()).filter(|version| version != "*")
    }
}

/// The answer that tells of a problem.
pub fn refusal(problem: &Problem) -> Response {
    let status = StatusCode::from_u16(problem.reason.status()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    (status, Json(problem)).into_response()
}
