//! One request of a browser, as a page's handler gets it.

use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::body::to_bytes;
use axum::extract::{Request, State};
use axum::http::{HeaderMap, Method};
use axum::response::{IntoResponse as _, Response};
use bko_api::{Caller, Outcome, Problem, Reason};
use bko_api_core::audit::{AuditEvent, OK};
use bko_api_store::{Origin, Via};
use futures::FutureExt as _;
use futures::future::BoxFuture;

use super::browser::{self, Fields};
use super::keys::Sealed;
use super::pages::{Page, redirect};
use super::user_agent;
use crate::console::Console;
use crate::credential::{self, SESSION_COOKIE, Source, cookie_name};
use crate::{enrolment, trail};

/// Of a form, in bytes.
const LONGEST_FORM: usize = 16 << 10;
const FORM_TIMEOUT: Duration = Duration::from_secs(15);
/// Of a path at the console, in bytes. It has to fit into a cookie.
const LONGEST_NEXT: usize = 2600;

pub(super) struct Visit {
    pub(super) console: Arc<Console>,
    pub(super) headers: HeaderMap,
    pub(super) source: String,
    /// Of the form if one is posted, and otherwise of the query.
    pub(super) fields: Fields,
    /// Whether its cookies go over plain HTTP.
    pub(super) is_plain: bool,
}

/// Makes a handler of axum, which admits only the console's own forms and shows a problem as a page.
pub(super) fn page<F>(
    handler: fn(Visit) -> F,
) -> impl Fn(State<Arc<Console>>, Extension<Source>, Request) -> BoxFuture<'static, Response> + Clone
where
    F: Future<Output = Outcome<Response>> + Send + 'static,
{
    move |State(console), Extension(Source(source)), request| {
        let answer = async move { handler(Visit::read(console, source, request).await?).await };
        answer.map(|it| it.unwrap_or_else(|problem| Page::of(&problem, ("/", "Start again")).into_response())).boxed()
    }
}

impl Visit {
    async fn read(console: Arc<Console>, source: String, request: Request) -> Outcome<Self> {
        let (head, body) = request.into_parts();
        let fields = Fields::parse(head.uri.query().unwrap_or_default().as_bytes());
        let is_plain = credential::is_plain(&head.headers, &console.settings.url);
        let visit = Self { console, headers: head.headers, source, fields, is_plain };
        if head.method != Method::POST {
            return Ok(visit);
        }
        let Ok(Ok(form)) = tokio::time::timeout(FORM_TIMEOUT, to_bytes(body, LONGEST_FORM)).await else {
            return Err(Problem::new(
                Reason::Invalid,
                format!("the form is incomplete, or larger than {LONGEST_FORM} bytes"),
            ));
        };
        // The browser would drop the session's cookie without a word.
        if !is_plain && browser::text(&visit.headers, "origin").starts_with("http://") {
            let problem = Problem::new(Reason::Forbidden, "signing in needs HTTPS");
            return Err(problem.hint("open the console with https://, or through a port forward at localhost"));
        }
        if !credential::is_same_origin(&visit.headers, &visit.console.settings.url) {
            return Err(Problem::new(Reason::Forbidden, "this form was not sent by a page of the console"));
        }
        Ok(Self { fields: Fields::parse(&form), ..visit })
    }

    /// In seconds since 1970.
    pub(super) fn now(&self) -> i64 {
        self.console.clock.now().as_second()
    }

    pub(super) fn cookie(&self, name: &str) -> Option<&str> {
        credential::cookie(&self.headers, cookie_name(name, self.is_plain)).filter(|value| !value.is_empty())
    }

    pub(super) fn set_cookie(&self, name: &str, value: &str, seconds: i64) -> String {
        browser::set_cookie(cookie_name(name, self.is_plain), value, seconds)
    }

    pub(super) fn seal(&self, value: &impl Sealed) -> Outcome<String> {
        self.console.sign_in.keys.seal(value, self.now())
    }

    pub(super) fn open<T: Sealed>(&self, text: &str) -> Option<T> {
        self.console.sign_in.keys.open(text, self.now())
    }

    /// What a new session records of this browser.
    pub(super) fn origin(&self) -> Origin {
        Origin { device: user_agent::device(browser::text(&self.headers, "user-agent")), source: self.source.clone() }
    }

    /// Where to go on after signing in.
    pub(super) fn next(&self) -> String {
        browser::local_path(self.fields.get("next"), LONGEST_NEXT)
    }

    /// The person who is signed in at the console. The admin token is none.
    pub(super) async fn person(&self) -> Outcome<Option<Caller>> {
        let Some(session) = self.cookie(SESSION_COOKIE) else { return Ok(None) };
        self.console.callers.find(session, Via::Cookie).await
    }

    /// Adds to the audit trail what was done, or why it was not.
    pub(super) async fn audit(&self, event: AuditEvent, problem: Option<&Problem>) {
        let outcome = problem.map_or_else(|| OK.into(), |problem| format!("{:?}", problem.reason));
        self.console.trail.add(AuditEvent { source: self.source.clone(), outcome, ..event }).await;
    }
}

/// What somebody does who has shown no credential so far.
pub(super) fn event(action: &str, actor: &str, object: &str) -> AuditEvent {
    AuditEvent { action: action.into(), actor: actor.into(), object: object.into(), ..AuditEvent::default() }
}

/// What a known person does.
pub(super) fn event_by(action: &str, person: &Caller, object: &str) -> AuditEvent {
    let mut attributed = event(action, "", object);
    trail::attribute(&mut attributed, person);
    attributed
}

/// Sends the browser to the sign-in, and from there to this path.
pub(super) fn sign_in_first(path: &str, query: &[(&str, &str)]) -> Response {
    detour("/auth/signin", path, query)
}

/// Sends the browser to the setup of two-factor authentication, and from there to this path.
pub(super) fn enrol_first(path: &str, query: &[(&str, &str)]) -> Response {
    detour(enrolment::PAGE, path, query)
}

fn detour(first: &str, path: &str, query: &[(&str, &str)]) -> Response {
    let next = format!("{path}?{}", browser::encode(query));
    redirect(&format!("{first}?{}", browser::encode(&[("next", &next)])), Vec::new())
}
