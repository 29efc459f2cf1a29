//! The endpoints that set up, change, require and reset two-factor authentication.

use axum::http::Method;
use bko_api::{Call, Caller, Endpoint, Need, Outcome, Problem, Reason, Right, Route};
use bko_api_core::people::Person;
use bko_api_core::rights::Credential;
use bko_api_core::two_factor::{
    Code, RecoveryCodes, TwoFactor, TwoFactorConfirmation, TwoFactorPolicy, TwoFactorProof, TwoFactorSetup,
    TwoFactorStart,
};
use bko_api_core::valid::Secret;
use bko_api_store::{Hash, Login};

use super::attempts::Counter;
use super::keys::random;
use super::second_factor::Guess;
use super::{password, totp};
use crate::console::Console;

pub(super) fn endpoints() -> Vec<Endpoint> {
    let own = |method, path, id, summary| Route::new(method, path, id, Need::SignIn, summary);
    let owners = |method, path, id, summary| Route::new(method, path, id, Need::Platform(Right::ManageOwners), summary);
    let (state, setup) = ("/api/me/two-factor", "/api/me/two-factor/setup");
    let (off, codes) = ("/api/me/two-factor/disable", "/api/me/two-factor/recovery-codes");
    let (policy, other) = ("/api/workspace/two-factor", "/api/workspace/people/{person}/two-factor");
    let enables = "Turns two-factor authentication on, closes the caller's other sessions, and returns recovery codes.";
    let resets = "Removes another person's second factor and recovery codes, and closes that person's sessions.";
    vec![
        own(Method::GET, state, "getTwoFactor", "Shows whether the caller uses two-factor authentication.").gives(show),
        own(
            Method::POST,
            setup,
            "startTwoFactorSetup",
            "Creates a key for an authenticator app, valid for 30 minutes.",
        )
        .audited_as("Start setting up two-factor authentication")
        .takes(start_setup),
        own(Method::GET, setup, "getTwoFactorSetup", "Shows the key that this session is setting up.")
            .gives(show_setup),
        own(Method::POST, state, "enableTwoFactor", enables)
            .audited_as("Turn on two-factor authentication")
            .takes(enable),
        own(Method::POST, off, "disableTwoFactor", "Turns the caller's two-factor authentication off.")
            .audited_as("Turn off two-factor authentication")
            .takes(disable),
        own(Method::POST, codes, "renewRecoveryCodes", "Replaces all of the caller's recovery codes.")
            .audited_as("Generate new recovery codes")
            .takes(renew),
        owners(Method::PUT, policy, "setTwoFactorPolicy", "Sets whether people with a password need a second factor.")
            .audited_as("Change whether two-factor authentication is required")
            .takes(set_policy),
        owners(Method::DELETE, other, "resetTwoFactor", resets)
            .audited_as("Reset a person's two-factor authentication")
            .gives(reset),
    ]
}

fn token_refusal() -> Problem {
    Problem::new(Reason::Forbidden, "a token cannot manage two-factor authentication")
        .hint("sign in with `bko-install login`, or use the dashboard")
}

/// The session that calls.
fn session(console: &Console, call: &Call) -> Outcome<Hash> {
    let shown = console.callers.shown(&call.headers).filter(|_| call.caller.credential == Credential::Session);
    shown.map(|(secret, _)| Hash::of(secret)).ok_or_else(token_refusal)
}

/// A stolen session alone must neither add a second factor nor guess at one.
async fn check_password(console: &Console, caller: &Caller, typed: &Secret) -> Outcome<Login> {
    let email = caller.actor();
    let login = password::check(console, email, &typed.0, &[Counter::new("change", email, 5)]).await?;
    login.ok_or_else(|| Problem::new(Reason::Forbidden, "the password is incorrect"))
}

/// Checks the password, and then counts the code as a guess.
async fn check_proof(console: &Console, call: &Call, proof: &TwoFactorProof) -> Outcome<(Login, Guess)> {
    session(console, call)?;
    let code = Code::parse(&proof.code.0)?;
    let login = check_password(console, &call.caller, &proof.password).await?;
    let off = || Problem::new(Reason::Refused, "two-factor authentication is off for your account");
    let key = console.store.totp_key(&login).await?.ok_or_else(off)?;
    let guess = Guess::count(console, &login, key, code).await?;
    Ok((login, guess))
}

async fn show(call: Call) -> Outcome<TwoFactor> {
    let console = call.state::<Console>()?;
    session(&console, &call)?;
    console.store.two_factor(call.caller.id.as_deref().unwrap_or_default()).await
}

async fn start_setup(call: Call, start: TwoFactorStart) -> Outcome<TwoFactorSetup> {
    let console = call.state::<Console>()?;
    let session = session(&console, &call)?;
    let login = check_password(&console, &call.caller, &start.password).await?;
    let key = totp::key(random()?);
    console.store.start_totp_setup(&login, &session, &key).await?;
    totp::setup(key, &console.settings.url, call.caller.actor())
}

async fn show_setup(call: Call) -> Outcome<TwoFactorSetup> {
    let console = call.state::<Console>()?;
    let key = console.store.pending_totp_key(&session(&console, &call)?).await?;
    totp::setup(key, &console.settings.url, call.caller.actor())
}

/// Guesses need no limit here, because the session that makes them can read the key.
async fn enable(call: Call, confirmation: TwoFactorConfirmation) -> Outcome<RecoveryCodes> {
    let console = call.state::<Console>()?;
    let session = session(&console, &call)?;
    let Ok(Code::Totp(code)) = Code::parse(&confirmation.code.0) else {
        return Err(Problem::new(Reason::Invalid, "the code must be the 6 digits from your authenticator app"));
    };
    let key = console.store.pending_totp_key(&session).await?;
    let step = totp::verify(&key, &code, console.clock.now().as_second()).ok_or_else(|| {
        Problem::new(Reason::Invalid, "the code is incorrect")
            .hint("enter the current code for this key, and check that your device's clock is right")
    })?;
    console.store.enable_two_factor(&session, &key, step).await
}

async fn disable(call: Call, proof: TwoFactorProof) -> Outcome<TwoFactor> {
    let console = call.state::<Console>()?;
    let (login, guess) = check_proof(&console, &call, &proof).await?;
    let state = console.store.disable_two_factor(&login, guess.factor(Reason::Forbidden)?).await?;
    guess.settle(&console, state, Reason::Forbidden).await
}

async fn renew(call: Call, proof: TwoFactorProof) -> Outcome<RecoveryCodes> {
    let console = call.state::<Console>()?;
    let (login, guess) = check_proof(&console, &call, &proof).await?;
    let codes = console.store.renew_recovery_codes(&login, guess.factor(Reason::Forbidden)?).await?;
    guess.settle(&console, codes, Reason::Forbidden).await
}

/// An owner's token may be older than the owner's second factor, so it must not remove anybody's.
fn refuse_personal_token(caller: &Caller) -> Outcome<()> {
    if caller.credential == Credential::Token { Err(token_refusal()) } else { Ok(()) }
}

async fn set_policy(call: Call, policy: TwoFactorPolicy) -> Outcome<TwoFactorPolicy> {
    refuse_personal_token(&call.caller)?;
    call.state::<Console>()?.store.set_two_factor_policy(policy).await
}

async fn reset(call: Call) -> Outcome<Person> {
    refuse_personal_token(&call.caller)?;
    call.state::<Console>()?.store.reset_two_factor(&call.caller, call.parameter("person")).await
}
