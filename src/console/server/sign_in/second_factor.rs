//! The second step of a sign-in with a password, and the check of a code with its limits on guesses.

use axum::response::{IntoResponse as _, Response};
use bko_api::{Outcome, Problem, Reason};
use bko_api_core::two_factor::Code;
use bko_api_core::valid::Secret;
use bko_api_store::{Login, SecondFactor, Session, TotpKey};
use minijinja::context;
use serde::{Deserialize, Serialize};

use super::attempts::{self, Counter, Refusal};
use super::browser::{SECOND_STEP, encode};
use super::keys::{Sealed, digest};
use super::pages::{self, Page, redirect};
use super::visit::{Visit, event};
use super::{handover, password, session, totp};
use crate::console::Console;

/// A browser that has presented the right password, and still owes a code. It grants nothing by itself.
#[derive(Deserialize, Serialize)]
struct Challenge {
    email: String,
    /// The digest of the stored password hash, so that a new password cancels the challenge.
    password: String,
}

impl Sealed for Challenge {
    const PURPOSE: &str = "second factor";
    const SECONDS: i64 = 600;
}

/// One guess of a code, which has been counted as a failure.
pub(super) struct Guess {
    /// `None` if the code is already known to be wrong.
    factor: Option<SecondFactor>,
    counters: Vec<Counter>,
}

impl Guess {
    /// Counts the guess before it looks at the code, so that concurrent guesses gain nothing.
    pub(super) async fn count(console: &Console, login: &Login, key: TotpKey, code: Code) -> Result<Self, Refusal> {
        let key = match (key, &code) {
            (TotpKey::Usable(key), _) => key,
            (TotpKey::Undecryptable, Code::Totp(_)) => return Err(undecryptable().into()),
            (TotpKey::Undecryptable, Code::Recovery(_)) => Secret::default(),
        };
        // Only somebody who knows the password can guess. A new password or key therefore starts a new count, which
        // frees an account that a thief of the old password has locked.
        let account = format!("{} {} {}", login.person, login.hash, key.0);
        let counters = Counter::of_second_factor(&account, matches!(code, Code::Totp(_)));
        attempts::count(&console.store, &counters).await.map_err(explain_lock)?;
        let factor = match code {
            Code::Recovery(code) => Some(SecondFactor::Recovery(code)),
            Code::Totp(code) => {
                let step = totp::verify(&key, &code, console.clock.now().as_second());
                step.map(|step| SecondFactor::Totp { key, step })
            }
        };
        Ok(Self { factor, counters })
    }

    /// What to hand to the store, which decides whether it was used before.
    pub(super) fn factor(&self, reason: Reason) -> Outcome<&SecondFactor> {
        self.factor.as_ref().ok_or_else(|| wrong_code(reason))
    }

    /// Takes the store's answer. An accepted code no longer counts as a failure.
    pub(super) async fn settle<T>(&self, console: &Console, accepted: Option<T>, reason: Reason) -> Outcome<T> {
        let accepted = accepted.ok_or_else(|| wrong_code(reason))?;
        // The change is committed, and its answer may hold recovery codes that must not be lost.
        if let Err(error) = attempts::forgive(&console.store, &self.counters).await {
            tracing::warn!(%error, "an accepted two-factor code still counts as a failed attempt");
        }
        Ok(accepted)
    }
}

fn wrong_code(reason: Reason) -> Problem {
    Problem::new(reason, "the code is incorrect or has already been used")
        .hint("wait for the next code in your authenticator app, or use a recovery code")
}

fn undecryptable() -> Problem {
    Problem::new(Reason::Refused, "your authenticator app was set up when the console had another key").hint(
        "use a recovery code and set the app up again, or ask an administrator to bring back the earlier Secret \
         bko-console-key or to reset your two-factor authentication",
    )
}

fn explain_lock(refusal: Refusal) -> Refusal {
    let Some(wait) = refusal.wait else { return refusal };
    let hint = match wait.as_secs() {
        seconds if wait <= attempts::WINDOW => format!("try again in {seconds} seconds"),
        seconds => format!("try again in {} minutes, or use a recovery code", seconds.div_ceil(60)),
    };
    let error = "too many incorrect codes were entered for this account";
    let hint = format!("{hint}; if you did not enter them, somebody knows your password, so change it");
    Refusal { problem: Problem::new(Reason::TooMany, error).hint(hint), wait: Some(wait) }
}

/// Sends a browser whose password was right to the form for the code.
pub(super) fn challenge(visit: &Visit, email: &str, login: &Login) -> Outcome<Response> {
    let sealed = visit.seal(&Challenge { email: email.into(), password: digest(&login.hash) })?;
    let location = format!("/auth/two-factor?{}", encode(&[("next", &visit.next())]));
    Ok(redirect(&location, vec![visit.set_cookie(SECOND_STEP, &sealed, Challenge::SECONDS)]))
}

pub(super) async fn form(visit: Visit) -> Outcome<Response> {
    Ok(open_challenge(&visit).map_or_else(|| expired(&visit), |it| page(&visit, &it.email)).into_response())
}

pub(super) async fn sign_in(visit: Visit) -> Outcome<Response> {
    let Some(challenge) = open_challenge(&visit) else { return Ok(expired(&visit).into_response()) };
    let (store, email) = (&visit.console.store, challenge.email.as_str());
    let login = store.password_of(email).await?.filter(|login| digest(&login.hash) == challenge.password);
    let Some(login) = login else { return Ok(expired(&visit).into_response()) };
    let Some(key) = store.totp_key(&login).await? else { return Ok(expired(&visit).into_response()) };
    let code = match Code::parse(visit.fields.get("code")) {
        Ok(code) => code,
        Err(problem) => return Ok(page(&visit, email).with(&problem).into_response()),
    };
    let method =
        if matches!(code, Code::Totp(_)) { "password and authenticator app" } else { "password and recovery code" };
    let started = start(&visit, &login, key, code).await;
    visit.audit(event("signIn", email, method), started.as_ref().err().map(|it| &it.problem)).await;
    match started {
        Ok(started) => {
            let mut cookies = password::cookies(&visit, email, &started)?;
            cookies.push(visit.set_cookie(SECOND_STEP, "", 0));
            Ok(redirect(&visit.next(), cookies))
        }
        Err(Refusal { problem, wait }) => Ok(page(&visit, email).with(&problem).retry_after(wait).into_response()),
    }
}

async fn start(visit: &Visit, login: &Login, key: TotpKey, code: Code) -> Result<Session, Refusal> {
    let (console, origin) = (&visit.console, visit.origin());
    let guess = Guess::count(console, login, key, code).await?;
    let started =
        console.store.start_two_factor_session(login, guess.factor(Reason::Unauthenticated)?, &origin).await?;
    Ok(guess.settle(console, started, Reason::Unauthenticated).await?)
}

fn open_challenge(visit: &Visit) -> Option<Challenge> {
    visit.open(visit.cookie(SECOND_STEP).filter(|_| visit.console.settings.passwords)?)
}

fn page(visit: &Visit, email: &str) -> Page {
    let next = visit.next();
    let values = context! { email, query => encode(&[("next", &next)]), next => next.as_str() };
    Page::new("Two-factor authentication", pages::TWO_FACTOR, values).leading_away(handover::query_in(&next).is_some())
}

fn expired(visit: &Visit) -> Page {
    let problem = Problem::new(Reason::Unauthenticated, "this sign-in has expired").hint("enter your password again");
    session::choices(visit, "").with(&problem)
}
