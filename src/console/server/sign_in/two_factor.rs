//! The endpoints that set up, change, require and reset two-factor authentication, and the one that asks for both
//! factors again before it shows the recovery file.

use bko_api::console::{
    DISABLE_TWO_FACTOR, ENABLE_TWO_FACTOR, GET_TWO_FACTOR, GET_TWO_FACTOR_SETUP, RENEW_RECOVERY_CODES,
    RESET_TWO_FACTOR, SET_TWO_FACTOR_POLICY, SHOW_RECOVERY_FILE, START_TWO_FACTOR_SETUP,
};
use bko_api::{Call, Caller, Endpoint, Outcome, Problem, Reason};
use bko_api_core::people::Person;
use bko_api_core::rights::Credential;
use bko_api_core::two_factor::{
    Code, Reauthentication, RecoveryCodes, RecoveryFile, TwoFactor, TwoFactorConfirmation, TwoFactorPolicy,
    TwoFactorProof, TwoFactorSetup, TwoFactorStart,
};
use bko_api_core::valid::Secret;
use bko_api_store::{Hash, Login};

use super::attempts::Counter;
use super::keys::random;
use super::second_factor::Guess;
use super::{password, totp};
use crate::console::Console;

pub(super) fn endpoints() -> Vec<Endpoint> {
    vec![
        GET_TWO_FACTOR.serve(show),
        START_TWO_FACTOR_SETUP.serve(start_setup),
        GET_TWO_FACTOR_SETUP.serve(show_setup),
        ENABLE_TWO_FACTOR.serve(enable),
        DISABLE_TWO_FACTOR.serve(disable),
        RENEW_RECOVERY_CODES.serve(renew),
        SET_TWO_FACTOR_POLICY.serve(set_policy),
        RESET_TWO_FACTOR.serve(reset),
        SHOW_RECOVERY_FILE.serve(show_recovery_file),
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
    let login = password::check(console, email, &typed.0, Counter::of_confirmation).await?;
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

async fn show_recovery_file(call: Call, proof: Reauthentication) -> Outcome<RecoveryFile> {
    let console = call.state::<Console>()?;
    session(&console, &call).map_err(|_| {
        Problem::new(Reason::Forbidden, "the recovery file is shown only to a person who has signed in")
            .hint("an administrator can write it with `bko-install cluster recovery-file`")
    })?;
    let code = proof.code.as_ref().map(|code| Code::parse(&code.0)).transpose()?;
    let login = check_password(&console, &call.caller, &proof.password).await?;
    if let Some(key) = console.store.totp_key(&login).await? {
        let missing = || Problem::new(Reason::Invalid, "code: expected a code from your authenticator app");
        let guess = Guess::count(&console, &login, key, code.ok_or_else(missing)?).await?;
        let accepted = console.store.use_second_factor(&login, guess.factor(Reason::Forbidden)?).await?;
        guess.settle(&console, accepted, Reason::Forbidden).await?;
    }
    let absent = || Problem::new(Reason::NotFound, "this installation has no recovery file");
    console.recovery.as_ref().ok_or_else(absent)?.file().await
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
