//! The way of one call of the API: its session, its limit, its handler, and its line in the log.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::{RawPathParams, Request};
use axum::http::HeaderMap;
use axum::http::request::Parts;
use axum::response::Response;
use axum::routing::{MethodFilter, on};
use bko_api::{Call, Caller, Content, Endpoint, Outcome, Problem, Reason, Route, refusal};
use bko_api_core::rights::Credential;
use bko_base::printable;
use futures::future::{self, BoxFuture};
use futures::{FutureExt as _, StreamExt as _, stream};
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

use super::request::{SESSION, cookie};
use super::sessions::{Sessions, now};
use crate::api::{Api, Visitor};
use crate::visit::own_fault;

/// Logs and downloads at once.
pub(super) const STREAMS: usize = 64;
/// How often a stream's session is looked at.
const RECHECK: Duration = Duration::from_secs(1);

#[derive(Clone)]
pub(super) struct Dispatcher {
    endpoints: Arc<BTreeMap<&'static str, Endpoint>>,
    state: Arc<dyn Any + Send + Sync>,
    sessions: Arc<Sessions>,
    streams: Arc<Semaphore>,
    closing: CancellationToken,
}

impl Dispatcher {
    pub(super) fn new(
        endpoints: Vec<Endpoint>,
        state: Arc<dyn Any + Send + Sync>,
        sessions: Arc<Sessions>,
        closing: CancellationToken,
    ) -> Self {
        let endpoints = Arc::new(endpoints.into_iter().map(|endpoint| (endpoint.route.id, endpoint)).collect());
        Self { endpoints, state, sessions, streams: Arc::new(Semaphore::new(STREAMS)), closing }
    }

    /// The endpoints at their paths.
    pub(super) fn routes(&self) -> anyhow::Result<Router> {
        let mut router = Router::new();
        for Endpoint { route, .. } in self.endpoints.values() {
            let (dispatcher, id) = (self.clone(), route.id);
            let handler = move |parameters: RawPathParams, request: Request| {
                let parameters = parameters.iter().map(|(name, value)| (name.into(), value.into())).collect();
                dispatcher.call(id, parameters, request)
            };
            router = router.route(route.path, on(MethodFilter::try_from(route.method.clone())?, handler));
        }
        Ok(router)
    }

    fn owner(&self, headers: &HeaderMap) -> Outcome<Visitor> {
        let session = cookie(SESSION, headers);
        if !self.sessions.has(session, now()) {
            return Err(Problem::new(Reason::Unauthenticated, "you are not signed in").hint("open /auth/signin"));
        }
        let caller = Caller { credential: Credential::Session, name: "owner".into(), ..Caller::admin() };
        Ok(Visitor { caller, session: session.into() })
    }

    async fn answer(
        self,
        operation: String,
        parameters: BTreeMap<String, String>,
        request: Request,
    ) -> Outcome<Response> {
        let (Parts { uri, headers, .. }, body) = request.into_parts();
        let Visitor { caller, session } = self.owner(&headers)?;
        let unknown = || Problem::new(Reason::NotFound, "there is no such operation");
        let endpoint = self.endpoints.get(operation.as_str()).ok_or_else(unknown)?;
        let call = Call { caller, parameters, uri, headers, source: String::new(), state: Arc::clone(&self.state) };
        match endpoint.response {
            _ if !endpoint.route.method.is_safe() => change(endpoint, call, body).await,
            Content::Lines(_) | Content::File(_) => {
                let ended = self.hold(session)?;
                Ok((endpoint.handler)(call, body).await?.map(|body| until(body, ended)))
            }
            _ => (endpoint.handler)(call, body).await,
        }
    }

    /// Holds the place of a stream, and ends when that must.
    fn hold(&self, session: String) -> Outcome<BoxFuture<'static, ()>> {
        let full = |_| Problem::new(Reason::TooMany, format!("{STREAMS} streams are open already")).hint("close a log");
        let (place, sessions) =
            (Arc::clone(&self.streams).try_acquire_owned().map_err(full)?, Arc::clone(&self.sessions));
        let lasts = async move {
            let _place = place;
            while sessions.has(&session, now()) {
                tokio::time::sleep(RECHECK).await;
            }
        };
        Ok(self.closing.clone().run_until_cancelled_owned(lasts).map(drop).boxed())
    }
}

/// It runs as a task, so it is finished and logged also when its browser hangs up.
async fn change(endpoint: &Endpoint, call: Call, body: Body) -> Outcome<Response> {
    let object = printable::line(&Vec::from_iter(call.parameters.values().map(String::as_str)).join(" "), 200);
    let (action, answer) = (endpoint.route.id, (endpoint.handler)(call, body));
    let logged = answer.inspect(move |answer| {
        let outcome = answer.as_ref().map_or_else(|problem| format!("{:?}", problem.reason), |_| "ok".into());
        tracing::info!(action, object, outcome, "a change by the dashboard");
    });
    tokio::spawn(logged).await.map_err(own_fault)?
}

/// A stream that is ended fails, so that nobody takes it for whole.
fn until(body: Body, ended: BoxFuture<'static, ()>) -> Body {
    Body::from_stream(stream::unfold(Some((body.into_data_stream(), ended)), |state| async move {
        let (mut chunks, mut ended) = state?;
        let chunk = tokio::select! {
            biased;
            () = &mut ended => return Some((Err(axum::Error::new("the stream was closed")), None)),
            chunk = chunks.next() => chunk?,
        };
        Some((chunk, Some((chunks, ended))))
    }))
}

/// The listener has checked the origin of every request before.
impl Api for Dispatcher {
    fn route(&self, operation: &str) -> Option<&Route> {
        self.endpoints.get(operation).map(|endpoint| &endpoint.route)
    }

    fn visitor<'a>(&'a self, head: &'a Parts) -> BoxFuture<'a, Outcome<Visitor>> {
        future::ready(self.owner(&head.headers)).boxed()
    }

    fn call(
        &self,
        operation: &str,
        parameters: BTreeMap<String, String>,
        request: Request,
    ) -> BoxFuture<'static, Response> {
        let answer = self.clone().answer(operation.into(), parameters, request);
        answer.map(|answer| answer.unwrap_or_else(|problem| refusal(&problem))).boxed()
    }
}
