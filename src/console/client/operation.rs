//! Calls an endpoint, at a console or inside this process. IO: HTTP, or what the endpoint does.
//!
//! A verb names the operation and gives its parameters. Method and path come from the endpoint's route, so the two
//! ways cannot differ in anything but who is let in.

use std::any::Any;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::http::header::{CONTENT_LENGTH, IF_MATCH};
use axum::http::{HeaderMap, Method};
use axum::response::Response;
use bko_api::socket::Conversation;
use bko_api::{Call, Caller, Endpoint, Problem};
use bko_base::error::Failure;
use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::address::check_segments;
use crate::error::{failed, failure, usage};
use crate::{Client, Outcome, Request, Session, lines};

/// Longer than a change waits for its controller, or for an earlier namespace to go.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(420);

/// Where endpoints are called.
#[derive(Clone)]
pub enum Transport {
    /// At a console, which checks the caller's right and audits the call.
    Http(Client),
    /// In this process, with this as [`Call::state`]. The caller has every right, so the state must hold the user's own
    /// client of the cluster.
    InProcess(Arc<dyn Any + Send + Sync>),
}

/// A call that has not been made.
#[must_use]
pub struct Operation {
    transport: Transport,
    endpoint: &'static Endpoint,
    /// The values of the path's parameters, in their order.
    parameters: Vec<String>,
    query: Vec<(String, String)>,
    version: Option<String>,
    payload: Option<Payload>,
    is_slow: bool,
}

enum Payload {
    Json(Value),
    Upload(u64, BoxStream<'static, io::Result<Bytes>>),
}

impl Transport {
    /// Begins a call. `parameters` are those of the endpoint's path, in their order.
    pub fn call(self, endpoint: &'static Endpoint, parameters: &[&str]) -> Operation {
        Operation {
            transport: self,
            endpoint,
            parameters: parameters.iter().map(|value| (*value).to_owned()).collect(),
            query: Vec::new(),
            version: None,
            payload: None,
            is_slow: endpoint.route.method != Method::GET,
        }
    }
}

impl Operation {
    /// Adds the fields that have a value to the query.
    pub fn query(mut self, fields: &impl Serialize) -> Self {
        for (name, value) in json!(fields).as_object().into_iter().flatten().filter(|(_, value)| !value.is_null()) {
            self.query.push((name.clone(), value.as_str().map_or_else(|| value.to_string(), str::to_owned)));
        }
        self
    }

    /// Sets a body of JSON.
    pub fn json(self, body: &impl Serialize) -> Self {
        Self { payload: Some(Payload::Json(json!(body))), ..self }
    }

    /// Sets a body of this length, which is read as it is sent.
    pub fn upload(self, length: u64, chunks: BoxStream<'static, io::Result<Bytes>>) -> Self {
        Self { payload: Some(Payload::Upload(length, chunks)), ..self }
    }

    /// Has the write refused, unless its object still has this version.
    pub fn version(self, version: Option<String>) -> Self {
        Self { version, ..self }
    }

    /// Lets a read take as long as a change.
    pub fn slow(self) -> Self {
        Self { is_slow: true, ..self }
    }

    /// Makes the call, and reads an answer of JSON.
    ///
    /// # Errors
    /// The endpoint's problem, or why there is no answer.
    pub async fn send<T: DeserializeOwned>(self) -> Outcome<T> {
        match self.transport.clone() {
            Transport::Http(client) => self.request(&client)?.send().await,
            Transport::InProcess(state) => {
                let body = axum::body::to_bytes(self.handle(state).await?.into_body(), usize::MAX).await?;
                Ok(bko_base::json::from_slice(&body)?)
            }
        }
    }

    /// Makes the call, and reads an answer of NDJSON.
    ///
    /// # Errors
    /// As for [`Self::send`].
    pub async fn lines<T: DeserializeOwned + Send + 'static>(self) -> Outcome<BoxStream<'static, Outcome<T>>> {
        match self.transport.clone() {
            Transport::Http(client) => self.request(&client)?.lines().await,
            Transport::InProcess(state) => {
                let chunks = self.handle(state).await?.into_body().into_data_stream().map_err(broken);
                Ok(lines::items("this process", chunks).fuse().boxed())
            }
        }
    }

    /// Opens a socket, with its first message.
    ///
    /// # Errors
    /// Why it is not let in. What its handler refuses comes from [`Session::next`].
    pub async fn connect(self, start: &impl Serialize) -> Outcome<Session> {
        let session = match self.transport.clone() {
            Transport::Http(client) => self.request(&client)?.connect().await?,
            Transport::InProcess(state) => Session::in_process(Conversation::of(&self.handle(state).await?)?),
        };
        session.started(json!(start)).await
    }

    /// The segments of the path below `/api`, each with the name of its parameter if it is one.
    fn segments(&self) -> Outcome<Vec<(Option<&'static str>, &str)>> {
        let (route, mut values) = (&self.endpoint.route, self.parameters.iter());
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

    fn request(self, client: &Client) -> Outcome<Request<'_>> {
        let path = Vec::from_iter(self.segments()?.into_iter().map(|(_, value)| value));
        let request = client.request(self.endpoint.route.method.clone(), &path);
        let request = request.query(&self.query).version(self.version.as_deref());
        let request = if self.is_slow { request.timeout(CHANGE_TIMEOUT) } else { request };
        Ok(match self.payload {
            None => request,
            Some(Payload::Json(body)) => request.json(&body),
            Some(Payload::Upload(length, chunks)) => request.upload(length, reqwest::Body::wrap_stream(chunks)),
        })
    }

    async fn handle(self, state: Arc<dyn Any + Send + Sync>) -> Outcome<Response> {
        let named = self.segments()?.into_iter().filter_map(|(name, value)| Some((name?.to_owned(), value.to_owned())));
        let (parameters, mut headers) = (named.collect(), HeaderMap::new());
        let query = url::form_urlencoded::Serializer::new(String::new()).extend_pairs(&self.query).finish();
        if let Some(version) = self.version {
            headers
                .insert(IF_MATCH, format!("\"{version}\"").try_into().map_err(|_| usage("the version is not valid"))?);
        }
        let body = match self.payload {
            None => Body::empty(),
            Some(Payload::Json(body)) => body.to_string().into(),
            Some(Payload::Upload(length, chunks)) => {
                headers.insert(CONTENT_LENGTH, length.into());
                Body::from_stream(chunks)
            }
        };
        let (caller, uri, source) = (Caller::admin(), format!("/?{query}").parse()?, String::new());
        (self.endpoint.handler)(Call { caller, parameters, uri, headers, source, state }, body).await.map_err(failure)
    }
}

/// A stream of this process may end with the problem itself, which unlike its JSON has an exit code of its own.
fn broken(error: axum::Error) -> Failure {
    let broken = Failure::from(error);
    broken.cause().cloned().map_or(broken, |problem: Problem| failure(problem))
}

#[cfg(test)]
mod tests {
    use std::sync::LazyLock;

    use bko_api::{Content, Need, Reason, Route};
    use bko_base::error::{Code, because};
    use futures::FutureExt as _;

    use super::*;

    fn in_process(endpoint: &'static Endpoint, parameters: &[&str]) -> Operation {
        Transport::InProcess(Arc::new(())).call(endpoint, parameters)
    }

    #[tokio::test]
    async fn an_endpoint_of_this_process_gets_parameters_query_version_and_body() {
        static ECHO: LazyLock<Endpoint> = LazyLock::new(|| {
            Route::new(Method::PUT, "/api/a/{one}/b/{two}", "echo", Need::SignIn, "").takes(
                |call: Call, body: Value| async move {
                    Ok(json!([call.parameters, call.query::<Vec<(String, String)>>()?, call.version(), body]))
                },
            )
        });
        let call = in_process(&ECHO, &["x/y", "z"]).query(&json!({"note": "a&b=c", "wait": true, "none": null}));
        let got: Value = call.version(Some("7".into())).json(&json!({"size": 1})).send().await.unwrap();
        assert_eq!(got, json!([{"one": "x/y", "two": "z"}, [["note", "a&b=c"], ["wait", "true"]], "7", {"size": 1}]));
        for parameters in [&["x"][..], &["x", "y", "z"], &["x", ".."]] {
            assert!(in_process(&ECHO, parameters).send::<Value>().await.is_err(), "{parameters:?}");
        }
    }

    #[tokio::test]
    async fn a_stream_of_this_process_ends_with_the_exit_code_of_its_problem() {
        static STREAM: LazyLock<Endpoint> = LazyLock::new(|| {
            let route = Route::new(Method::GET, "/api/lines", "lines", Need::SignIn, "");
            route.with(Content::Nothing, Content::Nothing, |_, _| {
                let chunks = [Ok("1\n"), Err(because(Reason::Unavailable, "away").hint("wait").into_problem())];
                async { Ok(Response::new(Body::from_stream(futures::stream::iter(chunks)))) }.boxed()
            })
        });
        let mut lines = in_process(&STREAM, &[]).lines::<u32>().await.unwrap();
        assert_eq!(lines.next().await.unwrap().unwrap(), 1);
        let last = lines.next().await.unwrap().unwrap_err();
        assert_eq!((last.code, last.into_problem().line()), (Code::Failed, "away; hint: wait".into()));
    }
}
