//! How a browser's session at the console becomes a cookie at an app's host.
//!
//! The app's host marks the browser with a cookie, and sends it to the console. The console sends it back with a code
//! that works once, at that host, and for the browser with that mark. So nobody can be signed in by a stranger's link.

use axum::response::Response;
use bko_api::{Outcome, Problem, Reason};
use bko_api_core::audit::AuditEvent;
use bko_api_store::{Hash, Via};
use serde::{Deserialize, Serialize};

use super::browser::{EDGE, Fields, STATE, encode, local_path, text};
use super::keys::{Sealed, digest, secret};
use super::pages::redirect;
use super::session;
use super::visit::{Visit, enrol_first, event, event_by, sign_in_first};
use crate::credential::SESSION_COOKIE;

/// The paths of an app's host that never reach the app.
pub(super) const RESERVED: &str = "/.shpyrd/";
/// Of the path that a browser returns to, in bytes.
const LONGEST_PATH: usize = 1400;

/// An app, as a request has addressed it.
#[derive(Clone, Deserialize, Serialize)]
pub(super) struct App {
    pub(super) host: String,
    pub(super) port: Option<u16>,
    pub(super) project: String,
}

/// What the app's host asks of the console.
#[derive(Deserialize, Serialize)]
struct Request {
    app: App,
    /// The hash of the browser's mark.
    state: String,
    path: String,
}

impl Sealed for Request {
    const PURPOSE: &str = "app";
    const SECONDS: i64 = 3600;
}

impl App {
    /// Where a cookie is valid. A host may move to another project.
    pub(super) fn scope(&self) -> String {
        format!("{}/{}", self.host, self.project)
    }

    /// The edge would resolve a mere path against the console's address.
    fn url(&self, path: &str) -> String {
        format!("https://{}{}{path}", self.host, self.port.map(|port| format!(":{port}")).unwrap_or_default())
    }
}

/// Answers a path below [`RESERVED`].
pub(super) async fn answer(visit: &Visit, app: &App, name: &str) -> Outcome<Response> {
    match name {
        "signin" => begin(visit, app, visit.fields.get("rd")),
        "callback" => redeem_code(visit, app).await,
        "logout" => logout(visit, app).await,
        _ => Err(Problem::new(Reason::NotFound, "there is nothing at this address")),
    }
}

/// At the app's host: sends the browser to the console.
pub(super) fn begin(visit: &Visit, app: &App, path: &str) -> Outcome<Response> {
    // Tabs that sign in at the same time share the mark.
    let mark = visit.cookie(STATE).map_or_else(secret, |mark| Ok(mark.to_owned()))?;
    let request = Request { app: app.clone(), state: digest(&mark), path: local_path(path, LONGEST_PATH) };
    let url = format!("{}/auth/app?request={}", console(visit)?, visit.seal(&request)?);
    Ok(redirect(&url, vec![visit.set_cookie(STATE, &mark, Request::SECONDS)]))
}

/// At the console: sends the browser back with a code, once it is signed in.
pub(super) async fn issue_code(visit: Visit) -> Outcome<Response> {
    let sealed = visit.fields.get("request");
    let old = || Problem::new(Reason::Invalid, "this link to an app has expired").hint("open the app again");
    let Request { app, state, path } = visit.open(sealed).ok_or_else(old)?;
    if visit.person().await?.is_some_and(|person| person.must_set_up_two_factor) {
        return Ok(enrol_first("/auth/app", &[("request", sealed)]));
    }
    let code = match visit.cookie(SESSION_COOKIE) {
        Some(session) => visit.console.store.edge_code(&Hash::of(session), &app.scope(), &state).await?,
        None => None,
    };
    let Some(code) = code else { return Ok(sign_in_first("/auth/app", &[("request", sealed)])) };
    Ok(redirect(&app.url(&format!("{RESERVED}callback?{}", encode(&[("code", &code.0), ("rd", &path)]))), Vec::new()))
}

/// The query of [`issue_code`], if that is where a sign-in goes on.
pub(super) fn query_in(next: &str) -> Option<&str> {
    next.strip_prefix("/auth/app?")
}

/// The app that has asked for a sign-in. Its request is sealed, so a link cannot put another name on the page.
pub(super) fn asking(visit: &Visit, next: &str) -> Option<App> {
    let fields = Fields::parse(query_in(next)?.as_bytes());
    visit.open::<Request>(fields.get("request")).map(|request| request.app)
}

/// At the app's host again. A failure is a page, since a browser without cookies would be sent round for ever.
async fn redeem_code(visit: &Visit, app: &App) -> Outcome<Response> {
    let (store, code) = (&visit.console.store, visit.fields.get("code"));
    let started = match visit.cookie(STATE) {
        Some(mark) => store.redeem_edge_code(code, &app.scope(), &digest(mark)).await?,
        None => None,
    };
    let started = started.ok_or_else(|| {
        Problem::new(
            Reason::Unauthenticated,
            "this sign-in was already used, has expired or was started in another browser",
        )
        .hint("allow cookies for this site, and sign in again")
    })?;
    let event = AuditEvent { project: app.project.clone(), ..event("signInToApp", &started.email, &app.host) };
    visit.audit(event, None).await;
    let url = app.url(&local_path(visit.fields.get("rd"), LONGEST_PATH));
    Ok(redirect(&url, vec![session::keep(visit, EDGE, &started)]))
}

/// Ends the session at the console too, which would otherwise sign the browser in again at once.
async fn logout(visit: &Visit, app: &App) -> Outcome<Response> {
    let url = format!("{}/auth/signout", console(visit)?);
    // A link on another site only leads to the page that asks.
    let is_meant = matches!(text(&visit.headers, "sec-fetch-site"), "" | "none" | "same-origin");
    let Some(cookie) = visit.cookie(EDGE).filter(|_| is_meant) else { return Ok(redirect(&url, Vec::new())) };
    if let Some(person) = visit.console.callers.find(cookie, Via::Edge(app.scope())).await? {
        session::end(&visit.console, cookie).await?;
        visit.audit(event_by("signOut", &person, &app.host), None).await;
    }
    Ok(redirect(&url, vec![visit.set_cookie(EDGE, "", 0)]))
}

fn console(visit: &Visit) -> Outcome<&str> {
    let url = Some(visit.console.settings.url.as_str()).filter(|url| !url.is_empty());
    url.ok_or_else(|| Problem::new(Reason::Unavailable, "the console has no public address").hint("set console.url"))
}
