//! The caller's own account and sessions.

use axum::http::Method;
use bko_api::{Call, Endpoint, Need, Outcome, Problem, Reason, Route};
use bko_api_core::account::{Account, EndedSessions, OpenSession};
use bko_api_core::page::{Page, PageQuery};
use bko_api_core::rights::Credential;
use bko_api_store::Hash;

use crate::console::Console;

pub(super) fn endpoints() -> Vec<Endpoint> {
    let own = |method, path, id, summary| Route::new(method, path, id, Need::SignIn, summary);
    let (all, one) = ("/api/me/sessions", "/api/me/sessions/{session}");
    vec![
        own(Method::GET, "/api/me/account", "getAccount", "Shows the caller's account. Needs a session, not a token.")
            .gives(show),
        own(
            Method::GET,
            all,
            "listSessions",
            "Lists the caller's sessions, newest first. Needs a session, not a token.",
        )
        .with_query::<PageQuery>()
        .gives(list),
        own(Method::DELETE, all, "endOtherSessions", "Signs out all of the caller's sessions except the current one.")
            .audited_as("Sign out other sessions")
            .gives(end_others),
        own(Method::DELETE, one, "endSession", "Signs out one of the caller's sessions. Needs a session, not a token.")
            .audited_as("Sign out a session")
            .gives(end),
    ]
}

/// The session that calls. A pipeline's token must not sign its person out.
fn current(console: &Console, call: &Call) -> Outcome<Hash> {
    let shown = console.callers.shown(&call.headers).filter(|_| call.caller.credential == Credential::Session);
    shown.map(|(secret, _)| Hash::of(secret)).ok_or_else(|| {
        Problem::new(Reason::Forbidden, "a token cannot view or manage an account or its sessions")
            .hint("sign in with `bko-install login`")
    })
}

async fn show(call: Call) -> Outcome<Account> {
    let console = call.state::<Console>()?;
    current(&console, &call)?;
    console.store.account(call.caller.id.as_deref().unwrap_or_default()).await
}

async fn list(call: Call) -> Outcome<Page<OpenSession>> {
    let console = call.state::<Console>()?;
    console.store.sessions(&current(&console, &call)?, &call.query()?).await
}

async fn end(call: Call) -> Outcome<OpenSession> {
    let console = call.state::<Console>()?;
    console.store.end_own_session(&current(&console, &call)?, call.parameter("session")).await
}

async fn end_others(call: Call) -> Outcome<EndedSessions> {
    let console = call.state::<Console>()?;
    console.store.end_other_sessions(&current(&console, &call)?).await
}
