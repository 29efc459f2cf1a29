//! One method of one path: the right that it needs, what it takes and gives, and its handler.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::body::{Body, Bytes};
use axum::http::{Method, header};
use axum::response::{IntoResponse as _, Response};
use futures::future::BoxFuture;
use futures::{FutureExt as _, Stream, StreamExt as _};
use schemars::{JsonSchema, SchemaGenerator};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::socket::{Conversation, Socket};
use crate::{Call, LONGEST_BODY, Need, Outcome, Problem, Reason};

const BODY_TIMEOUT: Duration = Duration::from_secs(30);

/// Describes a type in the OpenAPI document.
pub type Schema = fn(&mut SchemaGenerator) -> schemars::Schema;
/// What a handler will answer.
pub type Answer = BoxFuture<'static, Outcome<Response>>;
/// Answers a call, and reads its body.
pub type Handler = Arc<dyn Fn(Call, Body) -> Answer + Send + Sync>;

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

/// An endpoint without its handler.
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
    /// The type that the handler gives to [`Call::query`].
    pub query: Option<Schema>,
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
    /// What it takes.
    pub request: Content,
    /// What it gives with 200.
    pub response: Content,
    /// What it does.
    pub handler: Handler,
}

impl Route {
    /// One without a query.
    pub fn new(method: Method, path: &'static str, id: &'static str, need: Need, summary: &'static str) -> Self {
        Self {
            method,
            path,
            id,
            summary,
            label: None,
            need,
            query: None,
            is_versioned: false,
            begins_project: false,
            ends_project: false,
        }
    }

    /// Sets [`Self::label`].
    #[must_use]
    pub fn audited_as(self, label: &'static str) -> Self {
        Self { label: Some(label), ..self }
    }

    /// Sets [`Self::query`].
    #[must_use]
    pub fn with_query<Q: JsonSchema>(self) -> Self {
        Self { query: Some(Q::json_schema), ..self }
    }

    /// Sets [`Self::is_versioned`].
    #[must_use]
    pub fn versioned(self) -> Self {
        Self { is_versioned: true, ..self }
    }

    /// Takes no body, and gives JSON.
    pub fn gives<O, F>(self, handler: fn(Call) -> F) -> Endpoint
    where
        O: Serialize + JsonSchema + 'static,
        F: Future<Output = Outcome<O>> + Send + 'static,
    {
        self.with(Content::Nothing, json::<O>(), move |call, _| handler(call).map(answer).boxed())
    }

    /// Takes JSON, and gives JSON. An empty body is `{}`.
    pub fn takes<I, O, F>(self, handler: fn(Call, I) -> F) -> Endpoint
    where
        I: DeserializeOwned + JsonSchema + Send + 'static,
        O: Serialize + JsonSchema + 'static,
        F: Future<Output = Outcome<O>> + Send + 'static,
    {
        self.with(json::<I>(), json::<O>(), move |call, body| {
            async move {
                let input = read(body).await?;
                answer(handler(call, input).await)
            }
            .boxed()
        })
    }

    /// Takes bytes as they come, and gives JSON. The handler bounds their length.
    pub fn uploads<O, F>(self, handler: fn(Call, Body) -> F) -> Endpoint
    where
        O: Serialize + JsonSchema + 'static,
        F: Future<Output = Outcome<O>> + Send + 'static,
    {
        self.with(Content::Bytes, json::<O>(), move |call, body| handler(call, body).map(answer).boxed())
    }

    /// Takes no body, and gives a line of JSON for each item. The stream is polled only as fast as the client reads.
    pub fn streams<S, F>(self, handler: fn(Call) -> F) -> Endpoint
    where
        S: Stream<Item: Serialize + JsonSchema> + Send + 'static,
        F: Future<Output = Outcome<S>> + Send + 'static,
    {
        let response = Content::Lines(SchemaGenerator::subschema_for::<S::Item>);
        self.with(Content::Nothing, response, move |call, _| handler(call).map(|items| items.map(lines)).boxed())
    }

    /// Is a WebSocket, whose first message is `I` and whose last is `O`. It is a GET, with a label as a change has.
    pub fn connects<I, O, F>(self, handler: fn(Call, I, Socket) -> F) -> Endpoint
    where
        I: DeserializeOwned + JsonSchema + Send + 'static,
        O: Serialize + JsonSchema + 'static,
        F: Future<Output = Outcome<O>> + Send + 'static,
    {
        let (start, end): (Schema, Schema) = (SchemaGenerator::subschema_for::<I>, SchemaGenerator::subschema_for::<O>);
        self.with(Content::Socket(start), Content::Socket(end), move |call, _| {
            futures::future::ok(Conversation::answer(move |start, socket| handler(call, start, socket))).boxed()
        })
    }

    /// With a handler that makes its answer itself.
    pub fn with(
        self,
        request: Content,
        response: Content,
        handler: impl Fn(Call, Body) -> Answer + Send + Sync + 'static,
    ) -> Endpoint {
        Endpoint { route: self, request, response, handler: Arc::new(handler) }
    }
}

fn json<T: JsonSchema>() -> Content {
    Content::Json(SchemaGenerator::subschema_for::<T>)
}

fn answer(outcome: Outcome<impl Serialize>) -> Outcome<Response> {
    outcome.map(|value| Json(value).into_response())
}

fn lines(items: impl Stream<Item: Serialize> + Send + 'static) -> Response {
    let line = |item| {
        let mut line = serde_json::to_vec(&item).unwrap_or_default();
        line.push(b'\n');
        Ok::<_, Infallible>(Bytes::from(line))
    };
    ([(header::CONTENT_TYPE, "application/x-ndjson")], Body::from_stream(items.map(line))).into_response()
}

async fn read<T: DeserializeOwned>(body: Body) -> Outcome<T> {
    let whole = async {
        let (mut chunks, mut bytes) = (body.into_data_stream(), Vec::new());
        while let Some(chunk) = chunks.next().await {
            bytes.extend(chunk.map_err(|_| Problem::new(Reason::Invalid, "the request body is incomplete"))?);
            if bytes.len() > LONGEST_BODY {
                return Err(Problem::new(
                    Reason::TooLarge,
                    format!("the request body is larger than {LONGEST_BODY} bytes"),
                ));
            }
        }
        Ok(bytes)
    };
    let late = |_| {
        Problem::new(Reason::Timeout, format!("the request body did not arrive within {} s", BODY_TIMEOUT.as_secs()))
    };
    let bytes = tokio::time::timeout(BODY_TIMEOUT, whole).await.map_err(late)??;
    parse(if bytes.is_empty() { b"{}" } else { &bytes })
}

fn parse<T: DeserializeOwned>(bytes: &[u8]) -> Outcome<T> {
    let invalid = |what: String| Problem::new(Reason::Invalid, what);
    let value: serde_json::Value = bko_base::json::from_slice(bytes)
        .map_err(|error| invalid(format!("the request body is not valid JSON: {error}")))?;
    // A struct would also be read from a list of its fields.
    if !value.is_object() {
        return Err(invalid("the request body must be a JSON object".into()));
    }
    typed(value)
}

pub(crate) fn typed<T: DeserializeOwned>(value: serde_json::Value) -> Outcome<T> {
    serde_path_to_error::deserialize(value).map_err(|error| {
        let said = error.inner().to_string();
        // Such a message quotes the value, which may be a password.
        let quotes = ["invalid type", "invalid value", "unknown variant"].iter().any(|start| said.starts_with(start));
        let wanted = said.rsplit_once(", expected ").filter(|_| quotes).map(|(_, wanted)| format!("expected {wanted}"));
        Problem::new(Reason::Invalid, format!("{}: {}", error.path(), wanted.unwrap_or(said)))
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn a_wrong_value_is_named_by_its_place_and_not_quoted() {
        let refused = parse::<BTreeMap<String, String>>(br#"{"PIN": 4711}"#).unwrap_err();
        assert_eq!((refused.reason, &*refused.error), (Reason::Invalid, "PIN: expected a string"));
    }
}
