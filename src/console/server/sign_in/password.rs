//! Signing in with a local password, and changing one's own.

use axum::response::{IntoResponse as _, Response};
use bko_api::console::CHANGE_PASSWORD;
use bko_api::{Call, Endpoint, Outcome, Problem, Reason};
use bko_api_core::people::PasswordChange;
use bko_api_core::rights::Credential;
use bko_api_core::tokens::TokenCounts;
use bko_api_core::valid;
use bko_api_store::{Login, Session};
use serde::{Deserialize, Serialize};

use super::attempts::{self, Counter, Refusal};
use super::browser::KNOWN;
use super::keys::{Sealed, secret};
use super::pages::redirect;
use super::visit::{Visit, event};
use super::{second_factor, session};
use crate::console::Console;
use crate::credential::SESSION_COOKIE;

/// A browser in which a person has signed in before. Strangers cannot use up its attempts.
#[derive(Deserialize, Serialize)]
struct Known {
    email: String,
    id: String,
}

impl Sealed for Known {
    const PURPOSE: &str = "known";
    const SECONDS: i64 = 180 * 24 * 3600;
}

/// What the right password leads to.
enum Accepted {
    SignedIn(Session),
    NeedsCode(Login),
}

pub(super) async fn sign_in(visit: Visit) -> Outcome<Response> {
    // What is no address may be a password, so it is neither shown nor audited.
    let email = valid::email(visit.fields.get("email").trim()).unwrap_or_default();
    let started = start(&visit, &email).await;
    let action = if matches!(started, Ok(Accepted::NeedsCode(_))) { "beginSignIn" } else { "signIn" };
    visit.audit(event(action, &email, "password"), started.as_ref().err().map(|it| &it.problem)).await;
    match started {
        Ok(Accepted::SignedIn(started)) => Ok(redirect(&visit.next(), cookies(&visit, &email, &started)?)),
        Ok(Accepted::NeedsCode(login)) => second_factor::challenge(&visit, &email, &login),
        Err(Refusal { problem, wait }) => {
            Ok(session::choices(&visit, &email).with(&problem).retry_after(wait).into_response())
        }
    }
}

/// The `Set-Cookie` values of a completed sign-in.
pub(super) fn cookies(visit: &Visit, email: &str, started: &Session) -> Outcome<Vec<String>> {
    let known = visit.seal(&Known { email: email.into(), id: secret()? })?;
    Ok(vec![session::keep(visit, SESSION_COOKIE, started), visit.set_cookie(KNOWN, &known, Known::SECONDS)])
}

async fn start(visit: &Visit, email: &str) -> Result<Accepted, Refusal> {
    let known = visit.cookie(KNOWN).and_then(|text| visit.open::<Known>(text)).filter(|it| it.email == email);
    let browser = known.as_ref().map(|known| known.id.as_str());
    let counters = |account: &str| Counter::of_password(account, &visit.source, browser);
    let Some(login) = check(&visit.console, email, visit.fields.get("password"), counters).await? else {
        return Err(Problem::new(Reason::Unauthenticated, "the email address or password is incorrect").into());
    };
    if visit.console.store.totp_key(&login).await?.is_some() {
        return Ok(Accepted::NeedsCode(login));
    }
    Ok(Accepted::SignedIn(visit.console.store.start_session(&login, &visit.origin()).await?))
}

/// An unknown person costs the same work as a wrong password, and gives the same answer.
///
/// `counters` gets a key for the account with its present password, so a new password lifts the lock.
pub(super) async fn check(
    console: &Console,
    email: &str,
    password: &str,
    counters: impl FnOnce(&str) -> Vec<Counter>,
) -> Result<Option<Login>, Refusal> {
    if !console.settings.passwords {
        return Err(Problem::new(Reason::Refused, "signing in with a password is disabled by console.passwords").into());
    }
    let login = {
        let _turn = console.store.strangers_turn().await?;
        console.store.password_of(email).await?
    };
    let counters = counters(&format!("{email} {}", login.as_ref().map_or("", |login| login.hash.as_str())));
    attempts::count(&console.store, &counters).await?;
    let verdict = console.sign_in.hasher.verify(password, login.as_ref().map(|login| login.hash.clone())).await;
    if verdict != Ok(false) {
        attempts::forgive(&console.store, &counters).await?;
    }
    Ok(if verdict? { login } else { None })
}

pub(super) fn endpoint() -> Endpoint {
    CHANGE_PASSWORD.serve(change)
}

async fn change(call: Call, change: PasswordChange) -> Outcome<TokenCounts> {
    let PasswordChange { current, password, revoke_tokens } = change;
    let console = call.state::<Console>()?;
    let Some(email) = call.caller.email.as_deref().filter(|_| call.caller.credential == Credential::Session) else {
        return Err(
            Problem::new(Reason::Refused, "a token cannot change a password").hint("sign in with `bko-install login`")
        );
    };
    valid::password(&password)?;
    let login = check(&console, email, &current.0, Counter::of_confirmation).await?;
    let login = login.ok_or_else(|| Problem::new(Reason::Forbidden, "the current password is incorrect"))?;
    let hash = console.sign_in.hasher.hash(&password).await?;
    console.store.change_password(&login, &hash, revoke_tokens).await
}
