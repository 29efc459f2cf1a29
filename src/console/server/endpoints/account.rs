//! The caller's own account and sessions.

use bko_api::console::{END_OTHER_SESSIONS, END_SESSION, GET_ACCOUNT, LIST_SESSIONS};
use bko_api::{Call, Endpoint, Outcome, Problem, Reason};
use bko_api_core::account::{Account, EndedSessions, OpenSession};
use bko_api_core::page::{Page, PageQuery};
use bko_api_core::rights::Credential;
use bko_api_store::Hash;

use crate::console::Console;

pub(super) fn endpoints() -> Vec<Endpoint> {
    vec![
        GET_ACCOUNT.serve(show),
        LIST_SESSIONS.serve(list),
        END_OTHER_SESSIONS.serve(end_others),
        END_SESSION.serve(end),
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

async fn list(call: Call, query: PageQuery) -> Outcome<Page<OpenSession>> {
    let console = call.state::<Console>()?;
    console.store.sessions(&current(&console, &call)?, &query).await
}

async fn end(call: Call) -> Outcome<OpenSession> {
    let console = call.state::<Console>()?;
    console.store.end_own_session(&current(&console, &call)?, call.parameter("session")).await
}

async fn end_others(call: Call) -> Outcome<EndedSessions> {
    let console = call.state::<Console>()?;
    console.store.end_other_sessions(&current(&console, &call)?).await
}
