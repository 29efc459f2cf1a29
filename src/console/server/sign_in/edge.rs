//! The check that the edge asks for before a request to an app that is not public.
//!
//! The edge gives the app the headers of an answer with 200, in place of the client's, and drops those that the answer
//! lacks. Any other answer goes to the client, so the check can also serve the paths `/.shpyrd/…`.
//!
//! The edge repeats an answer that names a person for half a second (`manifests/edge/plugin.yaml`). So such an answer
//! may depend on the host, `Cookie`, `Authorization` and `X-Shpyrd-Token`, but not on the method or the path.

use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::extract::{RawQuery, State};
use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use bko_api::{Caller, Outcome, Problem, Reason, Right, refusal};
use bko_api_core::audit::AuditEvent;
use bko_api_store::Via;
use bko_runtime::lock;
use tokio::time::timeout;

use super::browser::{self, EDGE, Fields, text};
use super::handover::{self, App, RESERVED};
use super::pages::{Page, for_visitors};
use super::visit::{Visit, event, event_by};
use crate::console::Console;
use crate::credential::{Source, bearer};
use crate::enrolment;

/// How long a visitor of an app that is open to all waits for the database.
const PATIENCE: Duration = Duration::from_secs(2);

pub(super) async fn check(
    State(console): State<Arc<Console>>,
    Extension(Source(source)): Extension<Source>,
    RawQuery(own_query): RawQuery,
    headers: HeaderMap,
) -> Response {
    // Any other mode is the strict one.
    let is_open = own_query.as_deref() == Some("mode=identified");
    let uri = headers.get("x-forwarded-uri").map(|uri| String::from_utf8_lossy(uri.as_bytes()).into_owned());
    let uri = uri.unwrap_or_default();
    let (path, query) = uri.split_once('?').unwrap_or((&uri, ""));
    let reserved = path.strip_prefix(RESERVED);
    let fields = Fields::parse(reserved.map_or("", |_| query).as_bytes());
    let visit = Visit { console, headers, source, fields, is_plain: false };
    let answer = match (app(&visit), reserved) {
        (Ok(app), Some(name)) => handover::answer(&visit, &app, name).await,
        (Ok(app), None) if is_open => Ok(identify(&visit, &app).await),
        (Ok(app), None) => authenticate(&visit, &app, &uri).await,
        (Err(_), None) if is_open => Ok(pass(&visit, HeaderMap::new())),
        (Err(problem), _) => Err(problem),
    };
    answer.unwrap_or_else(|problem| refuse(&visit, &problem))
}

fn app(visit: &Visit) -> Outcome<App> {
    let unknown = || {
        Problem::new(Reason::Unavailable, "no app is served at this address")
            .hint("if the app is new, try again in a moment")
    };
    let authority: Authority = text(&visit.headers, "x-forwarded-host").parse().map_err(|_| unknown())?;
    let host = authority.host().trim_end_matches('.').to_ascii_lowercase();
    let site = visit.console.sites.as_ref().ok_or_else(unknown)?.site(&host)?.ok_or_else(unknown)?;
    Ok(App { host, port: authority.port_u16(), project: site.project })
}

/// Lets everybody in, also while the database is away.
async fn identify(visit: &Visit, app: &App) -> Response {
    // A token that is held to other projects does not speak for its owner here.
    let counts = |it: &Caller| it.ceiling.as_ref().is_none_or(|most| most.gives(Right::Open, Some(&app.project)));
    let person = timeout(PATIENCE, visitor(visit, app)).await.ok().and_then(Result::ok).flatten().filter(counts);
    pass(visit, person.map(|person| named(visit, app, &person)).unwrap_or_default())
}

async fn authenticate(visit: &Visit, app: &App, uri: &str) -> Outcome<Response> {
    let found = visitor(visit, app).await;
    if let Err(problem @ Problem { reason: Reason::Unauthenticated | Reason::TooMany, .. }) = &found {
        let event = AuditEvent { project: app.project.clone(), ..event("openApp", "", &app.host) };
        visit.audit(event, Some(problem)).await;
    }
    let Some(person) = found? else {
        // A redirect would lose a form's body.
        if browser::is_browser(&visit.headers) && text(&visit.headers, "x-forwarded-method") == "GET" {
            return handover::begin(visit, app, uri);
        }
        let problem = Problem::new(Reason::Unauthenticated, "you must sign in to open this app");
        return Err(problem.hint("sign in with a browser, or send a personal token as a bearer token"));
    };
    if !person.may(Right::Open, Some(&app.project)) {
        let granting = visit.console.parent(Some(&app.project)).unwrap_or_else(|| app.project.clone());
        let problem =
            Problem::new(Reason::Forbidden, format!("you do not have access to this app as {}", person.actor()))
                .hint(format!("ask an admin of the project {granting:?} for the role \"user\""));
        let event = AuditEvent { project: app.project.clone(), ..event_by("openApp", &person, &app.host) };
        visit.audit(event, Some(&problem)).await;
        return Err(problem);
    }
    let mut answer = pass(visit, HeaderMap::new());
    answer.headers_mut().extend(named(visit, app, &person));
    Ok(answer)
}

/// By a token of ours if one is sent, and otherwise by the cookie. The admin token is no person.
async fn visitor(visit: &Visit, app: &App) -> Outcome<Option<Caller>> {
    let callers = &visit.console.callers;
    let token = bearer(&visit.headers).filter(|token| is_of_a_person(token));
    let found = match (token, visit.cookie(EDGE)) {
        (Some(token), _) => {
            let person = callers.of_secret(token, Via::Bearer, &visit.source).await?;
            enrolment::check(&person)?;
            Some(person)
        }
        // A browser that counts as signed out is sent to the console, which leads it to the setup.
        (None, Some(session)) => {
            callers.find(session, Via::Edge(app.scope())).await?.filter(|it| !it.must_set_up_two_factor)
        }
        (None, None) => None,
    };
    Ok(found.map(|person| visit.console.within(person, Some(&app.project))))
}

fn named(visit: &Visit, app: &App, person: &Caller) -> HeaderMap {
    let Console { sign_in, settings, .. } = &*visit.console;
    lock(&sign_in.jwts).headers(&sign_in.keys, &settings.url, person, &app.project, visit.now())
}

/// The app gets these headers, its own cookies, and an `Authorization` that is not ours in place of the JWT.
fn pass(visit: &Visit, mut headers: HeaderMap) -> Response {
    headers.extend(browser::foreign_cookies(&visit.headers).map(|cookies| (header::COOKIE, cookies)));
    let is_ours = |word: &str| is_of_a_person(word) || visit.console.callers.is_admin_token(word);
    keep_authorization(&visit.headers, &mut headers, is_ours);
    (StatusCode::OK, headers).into_response()
}

fn keep_authorization(request: &HeaderMap, passed: &mut HeaderMap, is_ours: impl Fn(&str) -> bool) {
    if let Some(sent) = request.get(header::AUTHORIZATION)
        && !String::from_utf8_lossy(sent.as_bytes()).split_whitespace().take(2).any(is_ours)
    {
        passed.insert(header::AUTHORIZATION, sent.clone());
    }
}

/// A token, or a session of the command line.
fn is_of_a_person(token: &str) -> bool {
    token.starts_with(bko_api_core::tokens::PREFIX)
}

fn refuse(visit: &Visit, problem: &Problem) -> Response {
    let link = match problem.reason {
        Reason::Forbidden => ("/.shpyrd/logout", "Sign out"),
        Reason::Unauthenticated => ("/.shpyrd/signin", "Sign in"),
        _ => ("", ""),
    };
    let is_browser = browser::is_browser(&visit.headers);
    let mut answer = if is_browser { Page::of(problem, link).into_response() } else { refusal(&for_visitors(problem)) };
    answer.headers_mut().insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
    if problem.reason == Reason::Unauthenticated {
        answer.headers_mut().insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer realm=\"shpyrd\""));
    }
    answer
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_authorization_replaces_the_jwt_only_if_it_is_not_ours() {
        let passes = |value: &str| {
            let with = |value: &str| HeaderMap::from_iter([(header::AUTHORIZATION, value.parse().unwrap())]);
            let mut passed = with("Bearer jwt");
            keep_authorization(&with(value), &mut passed, is_of_a_person);
            assert_eq!(passed.len(), 1);
            passed == with(value)
        };
        assert!(passes("Bearer own") && passes("Basic YTpi"));
        assert!(!passes("Bearer shp_1_2") && !passes("token  shp_1_2") && !passes("shp_1_2"));
    }
}
