//! A session's begin and end: the ways to sign in, and signing out.

use axum::http::{Method, header};
use axum::response::{IntoResponse as _, Response};
use bko_api::console::LOGOUT;
use bko_api::{Call, Caller, Endpoint, Outcome, Problem, Reason};
use bko_api_core::account::Done;
use bko_api_core::rights::Credential;
use bko_api_store::{Hash, Session};
use minijinja::context;

use super::browser::encode;
use super::handover;
use super::pages::{self, Page, redirect};
use super::visit::{Visit, event_by};
use crate::console::Console;
use crate::credential::{self, SESSION_COOKIE, bearer};

const BY_LINK: &str =
    "With the cluster's kubeconfig, run bko-install cluster dashboard. It opens a link that signs you in.";

pub(super) async fn home() -> Response {
    redirect("/ui/", Vec::new())
}

pub(super) async fn sign_in_form(visit: Visit) -> Outcome<Response> {
    let (console, next) = (&visit.console, visit.next());
    // Somebody has signed in in another tab.
    if next.starts_with("/ui/") && console.callers.of_page(&visit.headers, &Method::GET, &visit.source).await.is_ok() {
        return Ok(redirect(&next, Vec::new()));
    }
    let by_link = Page::message("Sign in", BY_LINK, ("", ""));
    let page = match console.store.state() {
        Ok(()) => choices(&visit, ""),
        Err(problem) if handover::query_in(&next).is_some() => Page::of(&problem, (&next, "Try again")),
        Err(problem) if console.has_database || !next.starts_with("/ui/") => by_link.for_operators(&problem),
        Err(_) => by_link,
    };
    Ok(page.into_response())
}

/// The page with the ways to sign in.
pub(super) fn choices(visit: &Visit, email: &str) -> Page {
    let (next, passwords) = (visit.next(), visit.console.settings.passwords);
    let provider = visit.console.sign_in.provider.as_ref().map(|provider| provider.issuer.host());
    let (app, host) = handover::asking(visit, &next).map(|app| (app.project, app.host)).unzip();
    let values =
        context! { app, host, provider, passwords, email, query => encode(&[("next", &next)]), next => next.as_str() };
    Page::new("Sign in", pages::SIGN_IN, values).leading_away(handover::query_in(&next).is_some())
}

/// The `Set-Cookie` that keeps a session for as long as it lasts.
pub(super) fn keep(visit: &Visit, cookie: &str, session: &Session) -> String {
    visit.set_cookie(cookie, &session.secret.0, session.expires_at.as_second() - visit.now())
}

pub(super) async fn sign_out_form(visit: Visit) -> Outcome<Response> {
    let admin = visit.console.callers.admin_session(&visit.headers)?.map(|_| Caller::admin());
    Ok(match visit.person().await?.or(admin) {
        Some(person) => Page::new("Sign out", pages::SIGN_OUT, context! { email => person.actor() }).into_response(),
        None => signed_out(&visit).await.into_response(),
    })
}

/// While the provider's own session lasts, its button signs the same person in again without a question.
async fn signed_out(visit: &Visit) -> Page {
    let values = match &visit.console.sign_in.provider {
        Some(provider) => {
            let link = provider.sign_out_page().await.map(String::from);
            context! { provider => provider.issuer.host(), link }
        }
        None => context! {},
    };
    Page::new("Signed out", pages::SIGNED_OUT, values)
}

pub(super) async fn sign_out(visit: Visit) -> Outcome<Response> {
    let callers = &visit.console.callers;
    if let Some(id) = callers.admin_session(&visit.headers)? {
        let ended = callers.admin_sessions.end(&id).await;
        visit.audit(event_by("signOut", &Caller::admin(), ""), ended.as_ref().err()).await;
        if let Err(problem) = ended {
            let text = "This browser is signed out, but the session could not be revoked. A copy of its cookie stays valid \
                 until it expires, or until you run bko-install cluster token --rotate.";
            let forget = [(header::SET_COOKIE, visit.set_cookie(SESSION_COOKIE, "", 0))];
            return Ok((forget, Page::message("Signed out", text, ("", "")).with(&problem)).into_response());
        }
    } else if let Some((person, session)) = visit.person().await?.zip(visit.cookie(SESSION_COOKIE)) {
        end(&visit.console, session).await?;
        visit.audit(event_by("signOut", &person, ""), None).await;
    }
    Ok(redirect("/auth/signout", vec![visit.set_cookie(SESSION_COOKIE, "", 0)]))
}

/// The other replicas notice it when their cache runs out.
pub(super) async fn end(console: &Console, session: &str) -> Outcome<()> {
    console.store.end_session(&Hash::of(session)).await?;
    console.callers.forget();
    Ok(())
}

pub(super) fn endpoint() -> Endpoint {
    LOGOUT.serve(logout)
}

async fn logout(call: Call) -> Outcome<Done> {
    let console = call.state::<Console>()?;
    if let Some(id) = console.callers.admin_session(&call.headers)? {
        return console.callers.admin_sessions.end(&id).await.map(|()| Done {});
    }
    let secret = bearer(&call.headers).or_else(|| credential::session(&call.headers, &console.settings.url));
    let Some(session) = secret.filter(|_| call.caller.credential == Credential::Session) else {
        return Err(Problem::new(Reason::Refused, "a token cannot be signed out").hint("revoke the token instead"));
    };
    end(&console, session).await?;
    Ok(Done {})
}
