//! The way of one request: its caller, its right, its limits, its handler and its audit entry.
#![expect(clippy::disallowed_methods, reason = "requests are timed")]

use std::any::Any;
use std::collections::BTreeMap;
use std::panic::AssertUnwindSafe;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::body::{Body, HttpBody as _, to_bytes};
use axum::extract::Request;
use axum::http::request::Parts;
use axum::http::{HeaderMap, Method};
use axum::response::Response;
use bko_api::socket::{Control, Conversation, Message};
use bko_api::{Call, Caller, Content, Endpoint, Need, Outcome, Place, Problem, Reason, Room, authorise, refusal};
use bko_api_core::audit::{AuditEvent, OK};
use bko_api_core::rights::Credential;
use bko_runtime::lock;
use futures::FutureExt as _;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::console::Console;
use crate::metrics::Metrics;
use crate::sockets::Handshake;
use crate::{bodies, endpoints, enrolment, projects, rules, trail};

/// How often a stream's right is checked again, and how long that may take.
const RECHECK: Duration = Duration::from_secs(1);
const RECHECK_TIMEOUT: Duration = Duration::from_secs(5);

/// An endpoint with what it is called with.
pub(crate) struct Served {
    pub(crate) family: &'static str,
    pub(crate) endpoint: Endpoint,
    /// None where its family is not installed.
    pub(crate) state: Option<Arc<dyn Any + Send + Sync>>,
}

pub(crate) struct Dispatcher {
    console: Arc<Console>,
    metrics: Metrics,
    streams: Arc<Room>,
    sockets: Arc<Room>,
    uploads: Arc<Room>,
    changes: Arc<Room>,
    /// Ends the streams.
    closing: CancellationToken,
    /// The changes under way.
    pub(crate) tasks: TaskTracker,
}

pub(crate) fn panicked() -> Problem {
    Problem::new(Reason::Failed, "an internal error occurred in the console").hint("see the console's log for details")
}

/// The caller of an open stream, or why the stream must end. A database that is away does not make a token invalid.
async fn recheck(lookup: impl Future<Output = Outcome<Option<Caller>>>) -> Outcome<Caller> {
    let late = |_| {
        let error = format!("the control-plane database has not answered within {} s", RECHECK_TIMEOUT.as_secs());
        Problem::new(Reason::DatabaseUnavailable, error).hint("try again")
    };
    let caller = timeout(RECHECK_TIMEOUT, lookup).await.map_err(late)??;
    caller.ok_or_else(|| Problem::new(Reason::Unauthenticated, "your token or session has expired or was revoked"))
}

impl Dispatcher {
    pub(crate) fn new(console: Arc<Console>, metrics: Metrics, closing: CancellationToken) -> Arc<Self> {
        let limits = console.settings.limits;
        let streams = Room::new("streams", limits.streams, limits.streams_per_caller, metrics.streams.clone());
        let sockets = Room::new("sockets", limits.sockets, limits.sockets_per_caller, metrics.sockets.clone());
        let uploads = Room::new("uploads", limits.uploads, limits.uploads_per_caller, metrics.uploads.clone());
        let changes = Room::new("changes", limits.changes, limits.changes_per_caller, metrics.changes.clone());
        Arc::new(Self { console, metrics, streams, sockets, uploads, changes, closing, tasks: TaskTracker::new() })
    }

    /// A change runs as a task, so it is finished and audited also when its client hangs up.
    pub(crate) async fn answer(
        self: Arc<Self>,
        served: Arc<Served>,
        parameters: BTreeMap<String, String>,
        request: Request,
    ) -> Response {
        let tasks = (request.method() != Method::GET).then(|| self.tasks.clone());
        let answer = async move {
            let began = Instant::now();
            let response = self.audited(&served, parameters, request).await;
            self.metrics.answered(served.endpoint.route.id, response.status(), began.elapsed());
            response
        };
        match tasks {
            Some(tasks) => tasks.spawn(answer).await.unwrap_or_else(|_| refusal(&panicked())),
            None => answer.await,
        }
    }

    async fn audited(&self, served: &Served, parameters: BTreeMap<String, String>, request: Request) -> Response {
        let (route, (mut head, body)) = (&served.endpoint.route, request.into_parts());
        let handshake = matches!(served.endpoint.response, Content::Socket(_)).then(|| Handshake::of(&mut head));
        let (mut event, sent) = (rules::event(route, &parameters, &head), Arc::<Mutex<Vec<u8>>>::default());
        let length = body.size_hint().lower();
        let mut outcome = match (self.admit(served, parameters, head, length, &mut event).await, handshake) {
            (Ok((call, place)), Some(Ok(handshake))) => {
                let connected = self.connect(&served.endpoint, call, handshake, place, event).await;
                return connected.unwrap_or_else(|problem| refusal(&problem));
            }
            (Ok((call, place)), None) => {
                let body = bodies::copied(&served.endpoint, body, &sent);
                let handled = AssertUnwindSafe(self.handle(&served.endpoint, call, body, place)).catch_unwind().await;
                handled.unwrap_or_else(|_| Err(panicked()))
            }
            (Err(problem), _) | (_, Some(Err(problem))) => {
                bodies::discard(body);
                Err(problem)
            }
        };
        // Git must be told of a refusal by a success, which then carries the reason.
        let carried = outcome.as_ref().ok().and_then(|response| response.extensions().get::<Reason>().copied());
        let reason = outcome.as_ref().err().map(|problem| problem.reason).or(carried);
        if reason == Some(Reason::Failed) {
            // The words of a failure may quote what was sent.
            tracing::warn!(operation = route.id, project = event.project, "a request has failed");
        }
        if reason.is_none() && served.family == endpoints::OWN && rules::is_change(route) {
            self.console.callers.forget();
        }
        if rules::is_audited(route, reason) {
            if let (Ok(response), Content::Json(_)) = (&mut outcome, served.endpoint.response) {
                let answer = to_bytes(std::mem::take(response.body_mut()), usize::MAX).await.unwrap_or_default();
                rules::add_names(&mut event, &answer);
                rules::add_request(&mut event, &lock(&sent));
                *response.body_mut() = answer.into();
            }
            event.outcome = reason.map_or(OK.into(), |reason| format!("{reason:?}"));
            self.console.trail.add(event).await;
        }
        outcome.unwrap_or_else(|problem| refusal(&problem))
    }

    /// All that comes before the handler. It names the caller in the event.
    async fn admit(
        &self,
        Served { family, endpoint, state }: &Served,
        parameters: BTreeMap<String, String>,
        Parts { method, uri, headers, .. }: Parts,
        length: u64,
        event: &mut AuditEvent,
    ) -> Outcome<(Call, Option<Place>)> {
        let (need, source) = (endpoint.route.need, event.source.clone());
        let caller = if need == Need::Nothing {
            Caller { credential: Credential::Session, name: String::new(), grants: Vec::new(), ..Caller::admin() }
        } else {
            // Any page may open a WebSocket with the visitor's cookie, so its origin is checked as for a change.
            let method = if rules::is_change(&endpoint.route) { Method::POST } else { method };
            let caller = self.console.callers.of_request(&headers, &method, &source).await?;
            trail::attribute(event, &caller);
            caller
        };
        let caller = self.console.within(caller, rules::project(&parameters)?);
        projects::authorise(&self.console.settings.creators, &endpoint.route, &caller, rules::project(&parameters)?)?;
        let absent = || Problem::new(Reason::NotFound, format!("the family \"{family}\" is not installed"));
        let state = state.clone().ok_or_else(absent)?;
        bodies::check_length(endpoint, length)?;
        let room = match (endpoint.request, endpoint.response) {
            (Content::Socket(_), _) => Some(&self.sockets),
            (Content::Bytes, _) if need != Need::Nothing => Some(&self.uploads),
            (_, Content::Lines(_) | Content::File(_)) => Some(&self.streams),
            _ => rules::is_change(&endpoint.route).then_some(&self.changes),
        };
        let place = room.map(|room| room.take(rules::occupant(&caller))).transpose()?;
        Ok((Call { caller, parameters, uri, headers, source, state }, place))
    }

    async fn handle(&self, endpoint: &Endpoint, call: Call, body: Body, place: Option<Place>) -> Outcome<Response> {
        let project = call.parameters.get("project").cloned();
        let body = bodies::bounded(endpoint, body).await?;
        if matches!(endpoint.response, Content::Lines(_) | Content::File(_)) {
            // An upload gives its place back when its stream begins.
            let (_upload, place) = match endpoint.request {
                Content::Bytes => (place, Some(self.streams.take(rules::occupant(&call.caller))?)),
                _ => (None, place),
            };
            let mut cut = Box::pin(self.cut(endpoint.route.need, project, call.headers.clone(), place));
            return tokio::select! {
                response = (endpoint.handler)(call, body) => Ok(bodies::until(response?, cut)),
                problem = &mut cut => Err(problem),
            };
        }
        projects::handle(&self.console, endpoint, call, body).await
    }

    /// Accepts a WebSocket. Its entry is in the audit trail before its handler does anything.
    async fn connect(
        &self,
        endpoint: &Endpoint,
        call: Call,
        handshake: Handshake,
        place: Option<Place>,
        mut event: AuditEvent,
    ) -> Outcome<Response> {
        let cut = self.cut(endpoint.route.need, call.parameters.get("project").cloned(), call.headers.clone(), place);
        let Conversation { link, work } = Conversation::of(&(endpoint.handler)(call, Body::empty()).await?)?;
        let ((response, client), console) = (handshake.accept(), Arc::clone(&self.console));
        // It outlives its connection, since a command's pod is deleted also after a cut.
        self.tasks.spawn(work);
        self.tasks.spawn(async move {
            let Some(mut client) = client.await else { return };
            let start = client.start().await;
            start.iter().for_each(|start| rules::add_start(&mut event, start));
            event.outcome = start.as_ref().map_or_else(|problem| format!("{:?}", problem.reason), |_| OK.into());
            console.trail.add(event).await;
            let relay = async {
                drop(link.to.send(Message::Control(Control::Start(start?))).await);
                client.relay(link, Duration::from_secs(console.settings.limits.socket_idle_seconds)).await
            };
            let ended = tokio::select! {
                ended = relay => ended,
                problem = cut => Err(problem),
            };
            if let Err(problem) = ended {
                client.refuse(problem).await;
            }
        });
        Ok(response)
    }

    /// Ends when a stream must, with the reason. Until then it holds the stream's place.
    fn cut(
        &self,
        need: Need,
        project: Option<String>,
        headers: HeaderMap,
        place: Option<Place>,
    ) -> impl Future<Output = Problem> + Send + use<> {
        let (console, closing) = (Arc::clone(&self.console), self.closing.clone());
        let lost = async move {
            let _place = place;
            loop {
                sleep(RECHECK).await;
                let caller = match recheck(console.callers.again(&headers)).await {
                    Ok(caller) => caller,
                    Err(problem) => return problem,
                };
                let caller = console.within(caller, project.as_deref());
                if let Err(problem) =
                    enrolment::check(&caller).and_then(|()| authorise(need, &caller, project.as_deref()))
                {
                    return problem;
                }
            }
        };
        let ending =
            || Problem::new(Reason::Unavailable, "this replica of the console is shutting down").hint("try again");
        closing.run_until_cancelled_owned(lost).map(move |lost| lost.unwrap_or_else(ending))
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_stream_blames_the_credential_only_if_the_database_has_refused_it() {
        let away = Problem::new(Reason::DatabaseUnavailable, "it is away");
        assert_eq!(recheck(ready(Err(away.clone()))).await, Err(away));
        assert_eq!(recheck(pending()).await.unwrap_err().reason, Reason::DatabaseUnavailable);
        assert_eq!(recheck(ready(Ok(None))).await.unwrap_err().reason, Reason::Unauthenticated);
    }
}
