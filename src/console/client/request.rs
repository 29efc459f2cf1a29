//! Calls an operation, at a console or inside this process. IO: HTTP, or what the handler does.
//!
//! Method and path come from the operation's declaration, so the two transports differ only in authorization.

use std::any::Any;
use std::io;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::http::HeaderMap;
use axum::http::header::{CONTENT_LENGTH, CONTENT_TYPE, IF_MATCH};
use axum::response::Response;
use bko_api::socket::Conversation;
use bko_api::{Call, Caller, Endpoint, Lines, Operation, Problem, Route, Upload, WebSocket};
use bko_base::error::Failure;
use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;

use crate::address::check_segments;
use crate::client::HttpRequest;
use crate::error::{failed, failure, usage};
use crate::{Client, Outcome, Session, lines};

const ANSWER_TIMEOUT: Duration = Duration::from_secs(60);
/// The timeout of a slow call. It exceeds a change's wait for its controller, or for an earlier namespace's deletion.
const SLOW_TIMEOUT: Duration = Duration::from_secs(420);
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(3600);

/// Where operations are called.
#[derive(Clone)]
pub enum Transport {
    /// At a console, which checks the caller's right and audits the call.
    Http(Client),
    /// In this process, by one of these endpoints, with this as [`Call::state`]. The caller has every right, so the
    /// state must hold the user's own client of the cluster.
    InProcess(&'static [Endpoint], Arc<dyn Any + Send + Sync>),
}

/// A call that has not been made. `Q` and `B` are the query and the body that it still needs, and become `()` once
/// they are set. Only then can it be sent.
#[must_use]
pub struct Request<Q, B, A> {
    transport: Transport,
    parts: Parts,
    types: PhantomData<(Q, B, A)>,
}

/// What a request sends.
struct Parts {
    route: Route,
    /// The values of the path's parameters, in their order.
    parameters: Vec<String>,
    query: Vec<(String, String)>,
    version: Option<String>,
    payload: Option<Payload>,
    timeout: Duration,
}

enum Payload {
    Json(String),
    Upload(u64, BoxStream<'static, io::Result<Bytes>>),
}

impl Transport {
    /// Begins a call. `parameters` are those of the operation's path, in their order.
    pub fn call<Q, B, A>(self, operation: Operation<Q, B, A>, parameters: &[&str]) -> Request<Q, B, A> {
        let parts = Parts {
            route: operation.route,
            parameters: parameters.iter().map(|value| (*value).to_owned()).collect(),
            query: Vec::new(),
            version: None,
            payload: None,
            timeout: ANSWER_TIMEOUT,
        };
        Request::new(self, parts)
    }
}

impl<Q, B, A> Request<Q, B, A> {
    fn new(transport: Transport, parts: Parts) -> Self {
        Self { transport, parts, types: PhantomData }
    }

    /// Sets the query. Fields without a value are left out.
    pub fn query(mut self, query: &Q) -> Request<(), B, A>
    where
        Q: Serialize,
    {
        for (name, value) in json!(query).as_object().into_iter().flatten().filter(|(_, value)| !value.is_null()) {
            self.parts.query.push((name.clone(), value.as_str().map_or_else(|| value.to_string(), str::to_owned)));
        }
        Request::new(self.transport, self.parts)
    }

    /// Sets the body.
    pub fn json(mut self, body: &B) -> Request<Q, (), A>
    where
        B: Serialize,
    {
        self.parts.payload = Some(Payload::Json(json!(body).to_string()));
        Request::new(self.transport, self.parts)
    }

    /// Makes the write fail unless its object still has this version.
    pub fn version(mut self, version: Option<String>) -> Self {
        self.parts.version = version;
        self
    }

    /// Sets how long the answer, or the start of a stream, may take instead of a minute.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.parts.timeout = timeout;
        self
    }

    /// Allows the time that a controller may need to act.
    pub fn slow(self) -> Self {
        self.timeout(SLOW_TIMEOUT)
    }
}

impl<Q, A> Request<Q, Upload, A> {
    /// Sets a body of this length, which is read as it is sent. That may take an hour.
    pub fn upload(mut self, length: u64, chunks: BoxStream<'static, io::Result<Bytes>>) -> Request<Q, (), A> {
        self.parts.payload = Some(Payload::Upload(length, chunks));
        Request::new(self.transport, self.parts).timeout(UPLOAD_TIMEOUT)
    }
}

impl<A: DeserializeOwned> Request<(), (), A> {
    /// Makes the call, and reads the answer. A GET is tried again while the console is unavailable.
    ///
    /// # Errors
    /// The operation's problem, or why there is no answer.
    pub async fn send(self) -> Outcome<A> {
        match self.transport {
            Transport::Http(client) => self.parts.http(&client)?.send().await,
            Transport::InProcess(endpoints, state) => {
                let body = self.parts.handle(endpoints, state).await?.into_body();
                Ok(bko_base::json::from_slice(&axum::body::to_bytes(body, usize::MAX).await?)?)
            }
        }
    }
}

impl<T: DeserializeOwned + Send + 'static> Request<(), (), Lines<T>> {
    /// Makes the call, and returns its lines. A stream that is cut ends with a failure that [`crate::is_temporary`].
    ///
    /// # Errors
    /// The operation's problem, or why there is no answer.
    pub async fn lines(self) -> Outcome<BoxStream<'static, Outcome<T>>> {
        match self.transport {
            Transport::Http(client) => self.parts.http(&client)?.lines().await,
            Transport::InProcess(endpoints, state) => {
                let chunks =
                    self.parts.handle(endpoints, state).await?.into_body().into_data_stream().map_err(stream_failure);
                Ok(lines::items("this process", chunks).fuse().boxed())
            }
        }
    }
}

impl<B: Serialize, T: DeserializeOwned> Request<(), B, WebSocket<T>> {
    /// Opens the socket, with its first message.
    ///
    /// # Errors
    /// Why the connection was rejected. Errors of the handler come from [`Session::next`].
    pub async fn connect(self, start: &B) -> Outcome<Session<T>> {
        let session = match self.transport {
            Transport::Http(client) => self.parts.http(&client)?.connect().await?,
            Transport::InProcess(endpoints, state) => {
                Session::in_process(Conversation::of(&self.parts.handle(endpoints, state).await?)?)
            }
        };
        session.started(json!(start)).await
    }
}

impl Parts {
    /// The segments of the path below `/api`, each with the name of its parameter if it is one.
    fn segments(&self) -> Outcome<Vec<(Option<&'static str>, &str)>> {
        let (route, mut values) = (&self.route, self.parameters.iter());
        let segment = |part: &'static str| match part.strip_prefix('{').and_then(|name| name.strip_suffix('}')) {
            Some(name) => Some((Some(name), values.next()?.as_str())),
            None => Some((None, part)),
        };
        let all: Option<Vec<_>> = route.path.split('/').skip(2).map(segment).collect();
        let all = all.filter(|_| values.next().is_none());
        let all = all.ok_or_else(|| failed(format!("{} needs the parameters of {}", route.id, route.path)))?;
        check_segments(all.iter().map(|(_, value)| *value)).map_err(usage)?;
        Ok(all)
    }

    fn http(self, client: &Client) -> Outcome<HttpRequest<'_>> {
        let path = Vec::from_iter(self.segments()?.into_iter().map(|(_, value)| value));
        let request = client.request(self.route.method.clone(), &path, self.timeout)?;
        Ok(request.with(|http| {
            let mut http = http.query(&self.query);
            if let Some(version) = self.version {
                http = http.header(IF_MATCH, format!("\"{version}\""));
            }
            match self.payload {
                None => http,
                Some(Payload::Json(body)) => http.header(CONTENT_TYPE, "application/json").body(body),
                Some(Payload::Upload(length, chunks)) => http
                    .header(CONTENT_LENGTH, length)
                    .header(CONTENT_TYPE, "application/octet-stream")
                    .body(reqwest::Body::wrap_stream(chunks)),
            }
        }))
    }

    async fn handle(self, endpoints: &[Endpoint], state: Arc<dyn Any + Send + Sync>) -> Outcome<Response> {
        let endpoint = endpoints.iter().find(|endpoint| endpoint.route.id == self.route.id);
        let endpoint = endpoint.ok_or_else(|| failed(format!("internal error: {} has no handler", self.route.id)))?;
        let named = self.segments()?.into_iter().filter_map(|(name, value)| Some((name?.to_owned(), value.to_owned())));
        let (parameters, mut headers) = (named.collect(), HeaderMap::new());
        let query = url::form_urlencoded::Serializer::new(String::new()).extend_pairs(&self.query).finish();
        if let Some(version) = self.version {
            headers
                .insert(IF_MATCH, format!("\"{version}\"").try_into().map_err(|_| usage("the version is not valid"))?);
        }
        let body = match self.payload {
            None => Body::empty(),
            Some(Payload::Json(body)) => body.into(),
            Some(Payload::Upload(length, chunks)) => {
                headers.insert(CONTENT_LENGTH, length.into());
                Body::from_stream(chunks)
            }
        };
        let (caller, uri, source) = (Caller::admin(), format!("/?{query}").parse()?, String::new());
        (endpoint.handler)(Call { caller, parameters, uri, headers, source, state }, body).await.map_err(failure)
    }
}

/// Converts the error of an in-process stream. It may wrap a `Problem`, which keeps the exit code that its JSON form
/// lacks.
fn stream_failure(error: axum::Error) -> Failure {
    let wrapper = Failure::from(error);
    wrapper.cause().cloned().map_or(wrapper, |problem: Problem| failure(problem))
}

#[cfg(test)]
mod tests {
    use std::sync::LazyLock;

    use bko_api::Reason;
    use bko_api::need::SIGNED_IN;
    use bko_base::error::{Code, because};
    use serde_json::Value;

    use super::*;

    const ECHO: Operation<Value, Value, Value> = Operation::put("/api/a/{one}/b/{two}", "echo", SIGNED_IN);
    const FAIL: Operation<(), (), Lines<u32>> = Operation::get("/api/lines", "fail", SIGNED_IN);

    async fn echo(call: Call, query: Value, body: Value) -> Outcome<Value> {
        Ok(json!([call.parameters, query, call.version(), body]))
    }

    async fn fail(_: Call) -> Outcome<Response> {
        let chunks = [Ok("1\n"), Err(because(Reason::Unavailable, "away").hint("wait").into_problem())];
        Ok(Response::new(Body::from_stream(futures::stream::iter(chunks))))
    }

    fn in_process() -> Transport {
        static ALL: LazyLock<[Endpoint; 2]> = LazyLock::new(|| [ECHO.serve(echo), FAIL.stream_encoded(fail)]);
        Transport::InProcess(&*ALL, Arc::new(()))
    }

    #[tokio::test]
    async fn an_endpoint_of_this_process_gets_parameters_query_version_and_body() {
        let (query, body) = (json!({"note": "a&b=c", "wait": true, "none": null}), json!({"size": 1}));
        let call = |parameters: &[&str]| in_process().call(ECHO, parameters).query(&query).json(&body);
        let got = call(&["x/y", "z"]).version(Some("7".into())).send().await.unwrap();
        assert_eq!(got, json!([{"one": "x/y", "two": "z"}, {"note": "a&b=c", "wait": "true"}, "7", {"size": 1}]));
        for parameters in [&["x"][..], &["x", "y", "z"], &["x", ".."]] {
            assert!(call(parameters).send().await.is_err(), "{parameters:?}");
        }
    }

    #[tokio::test]
    async fn a_stream_of_this_process_ends_with_the_exit_code_of_its_problem() {
        let mut lines = in_process().call(FAIL, &[]).lines().await.unwrap();
        assert_eq!(lines.next().await.unwrap().unwrap(), 1);
        let last = lines.next().await.unwrap().unwrap_err();
        assert_eq!((last.code, last.into_problem().line()), (Code::NotReady, "away; hint: wait".into()));
    }
}
