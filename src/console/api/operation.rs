//! The declaration of an operation: its route, and the types of its query, body and answer. Pure.
//!
//! The server binds a handler to the constant, and a client calls that constant, so the compiler checks both.

use std::convert::Infallible;
use std::marker::PhantomData;
use std::sync::Arc;

use axum::Json;
use axum::body::{Body, Bytes};
use axum::http::{Method, header};
use axum::response::{IntoResponse as _, Response};
use futures::{FutureExt as _, Stream, StreamExt as _, TryFutureExt as _, future};
use schemars::{JsonSchema, SchemaGenerator};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::handler::{Handler, IntoProblem};
use crate::socket::{Conversation, Socket};
use crate::{Call, Content, Endpoint, Need, Route};

/// An operation with the query `Q`, the body `B` and the answer `A`.
///
/// `Q` and `B` are `()` if the operation has none. `B` is JSON unless it is [`Upload`], and `A` is JSON unless it is
/// [`Lines`], [`Download`] or [`WebSocket`].
#[must_use]
pub struct Operation<Q, B, A> {
    /// Its method, path, id, right, summary and audit label.
    pub route: Route,
    types: PhantomData<(Q, B, A)>,
}

impl<Q, B, A> Clone for Operation<Q, B, A> {
    fn clone(&self) -> Self {
        Self { route: self.route.clone(), types: PhantomData }
    }
}

/// A body of bytes that the handler reads as they arrive. The handler limits their length.
pub struct Upload;

/// An answer with one line of JSON for each `T`.
pub struct Lines<T>(PhantomData<T>);

/// An answer that is a file.
pub struct Download;

/// A WebSocket whose last message is `T`. The operation's body is its first message.
pub struct WebSocket<T>(PhantomData<T>);

impl<Q, B, A> Operation<Q, B, A> {
    const fn new(method: Method, path: &'static str, id: &'static str, need: Need) -> Self {
        Self { route: Route::new(method, path, id, need), types: PhantomData }
    }

    /// Declares a GET operation.
    pub const fn get(path: &'static str, id: &'static str, need: Need) -> Self {
        Self::new(Method::GET, path, id, need)
    }

    /// Declares a POST operation.
    pub const fn post(path: &'static str, id: &'static str, need: Need) -> Self {
        Self::new(Method::POST, path, id, need)
    }

    /// Declares a PUT operation.
    pub const fn put(path: &'static str, id: &'static str, need: Need) -> Self {
        Self::new(Method::PUT, path, id, need)
    }

    /// Declares a PATCH operation.
    pub const fn patch(path: &'static str, id: &'static str, need: Need) -> Self {
        Self::new(Method::PATCH, path, id, need)
    }

    /// Declares a DELETE operation.
    pub const fn delete(path: &'static str, id: &'static str, need: Need) -> Self {
        Self::new(Method::DELETE, path, id, need)
    }

    /// Sets [`Route::summary`].
    pub const fn summary(mut self, sentence: &'static str) -> Self {
        self.route.summary = sentence;
        self
    }

    /// Sets [`Route::label`].
    pub const fn audited_as(mut self, label: &'static str) -> Self {
        self.route.label = Some(label);
        self
    }

    /// Sets [`Route::is_versioned`].
    pub const fn versioned(mut self) -> Self {
        self.route.is_versioned = true;
        self
    }

    /// Sets [`Route::begins_project`].
    pub const fn begins_project(mut self) -> Self {
        self.route.begins_project = true;
        self
    }

    /// Sets [`Route::ends_project`].
    pub const fn ends_project(mut self) -> Self {
        self.route.ends_project = true;
        self
    }
}

impl<Q: JsonSchema, B, A> Operation<Q, B, A> {
    /// Binds a handler whose value is sent as JSON.
    pub fn serve<S, H: Handler<Q, B, S, Value = A>>(self, handler: H) -> Endpoint
    where
        A: Serialize + JsonSchema + 'static,
    {
        self.bind::<S, H>(Content::json::<A>(), handler, |value| Json(value).into_response())
    }

    /// Binds a handler that builds the HTTP response itself. `response` describes that in the OpenAPI document.
    pub fn respond<S, H: Handler<Q, B, S, Value = Response>>(self, response: Content, handler: H) -> Endpoint {
        self.bind::<S, H>(response, handler, |response| response)
    }

    fn bind<S, H: Handler<Q, B, S>>(self, response: Content, handler: H, encode: fn(H::Value) -> Response) -> Endpoint {
        Endpoint {
            route: self.route,
            query: Q::json_schema,
            request: H::request(),
            response,
            handler: Arc::new(move |call, body| handler.run(call, body).map_ok(encode).boxed()),
        }
    }
}

impl<Q: JsonSchema, B, T: Serialize + JsonSchema> Operation<Q, B, Lines<T>> {
    /// Binds a handler that returns a stream, which is polled only as fast as the client reads.
    pub fn stream<S, H>(self, handler: H) -> Endpoint
    where
        H: Handler<Q, B, S>,
        H::Value: Stream<Item = T> + Send,
    {
        self.bind::<S, H>(Content::Lines(SchemaGenerator::subschema_for::<T>), handler, lines::<H::Value>)
    }

    /// Binds a handler that encodes the lines itself.
    pub fn stream_encoded<S, H: Handler<Q, B, S, Value = Response>>(self, handler: H) -> Endpoint {
        self.respond::<S, H>(Content::Lines(SchemaGenerator::subschema_for::<T>), handler)
    }
}

impl<Q: JsonSchema, B> Operation<Q, B, Download> {
    /// Binds a handler that responds with a file of this media type.
    pub fn download<S, H: Handler<Q, B, S, Value = Response>>(self, media: &'static str, handler: H) -> Endpoint {
        self.respond::<S, H>(Content::File(media), handler)
    }
}

impl<B, T> Operation<(), B, WebSocket<T>>
where
    B: DeserializeOwned + JsonSchema + Send + 'static,
    T: Serialize + JsonSchema + 'static,
{
    /// Binds the handler of a WebSocket. Such an operation is a GET, and has an audit label like a change.
    pub fn connect<F, E>(self, handler: fn(Call, B, Socket) -> F) -> Endpoint
    where
        F: Future<Output = Result<T, E>> + Send + 'static,
        E: IntoProblem,
    {
        let converse = move |call: Call| {
            Conversation::answer(move |start: B, socket| handler(call, start, socket).map_err(E::into_problem))
        };
        Endpoint {
            route: self.route,
            query: <()>::json_schema,
            request: Content::Socket(SchemaGenerator::subschema_for::<B>),
            response: Content::Socket(SchemaGenerator::subschema_for::<T>),
            handler: Arc::new(move |call, _| future::ok(converse(call)).boxed()),
        }
    }
}

fn lines<S: Stream<Item: Serialize> + Send + 'static>(items: S) -> Response {
    let line = |item| {
        let mut line = serde_json::to_vec(&item).unwrap_or_default();
        line.push(b'\n');
        Ok::<_, Infallible>(Bytes::from(line))
    };
    ([(header::CONTENT_TYPE, "application/x-ndjson")], Body::from_stream(items.map(line))).into_response()
}
