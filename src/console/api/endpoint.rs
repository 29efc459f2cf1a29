//! An operation with its handler and without its Rust types, as the router and the OpenAPI document use it.

use std::sync::Arc;

use axum::body::Body;
use axum::http::Method;
use axum::response::Response;
use futures::future::BoxFuture;
use schemars::{JsonSchema, SchemaGenerator};

use crate::{Call, Need, Outcome};

/// Describes a type in the OpenAPI document.
pub type Schema = fn(&mut SchemaGenerator) -> schemars::Schema;
/// Reads the body of a call, and responds.
type Responder = Arc<dyn Fn(Call, Body) -> BoxFuture<'static, Outcome<Response>> + Send + Sync>;

/// The body of a request or of a success.
#[derive(Clone, Copy, Debug)]
pub enum Content {
    /// None.
    Nothing,
    /// JSON.
    Json(Schema),
    /// `application/x-ndjson`. Such an answer counts as a stream of its caller.
    Lines(Schema),
    /// `application/octet-stream`. Such a request counts as an upload of its caller.
    Bytes,
    /// A download of this media type. Such an answer counts as a stream of its caller.
    File(&'static str),
    /// The first or the last message of a [WebSocket](crate::socket). It counts as a socket of its caller.
    Socket(Schema),
}

/// Where an operation is, who may call it, and how it is described.
#[derive(Clone, Debug)]
pub struct Route {
    /// Every method but GET is a change, and is audited. So is a socket.
    pub method: Method,
    /// Such as `/api/projects/{project}/builds/{build}`.
    pub path: &'static str,
    /// Its name in the OpenAPI document and in the audit trail, such as `listBuilds`.
    pub id: &'static str,
    /// What it does, in a sentence.
    pub summary: &'static str,
    /// What the audit trail's page calls it, such as "Add a log drain". Every change has one.
    pub label: Option<&'static str>,
    /// What its caller must be.
    pub need: Need,
    /// Whether the handler heeds [`Call::version`].
    pub is_versioned: bool,
    /// Whether a success makes a project, whose creator may become its admin.
    pub begins_project: bool,
    /// Whether a success ends its project, whose grants then go.
    pub ends_project: bool,
}

/// A route with its handler.
#[derive(Clone)]
pub struct Endpoint {
    /// Where it is, and for whom.
    pub route: Route,
    /// The type of its query, which is `()` if it has none.
    pub query: Schema,
    /// What it takes.
    pub request: Content,
    /// What it gives with 200.
    pub response: Content,
    /// What it does.
    pub handler: Responder,
}

impl Route {
    /// Whether it only previews a change. The path of such an operation ends in `/check`.
    pub fn is_check(&self) -> bool {
        self.path.ends_with("/check")
    }

    /// A route without a summary or a label.
    pub const fn new(method: Method, path: &'static str, id: &'static str, need: Need) -> Self {
        Self {
            method,
            path,
            id,
            summary: "",
            label: None,
            need,
            is_versioned: false,
            begins_project: false,
            ends_project: false,
        }
    }
}

impl Content {
    pub(crate) fn json<T: JsonSchema>() -> Self {
        Self::Json(SchemaGenerator::subschema_for::<T>)
    }
}
