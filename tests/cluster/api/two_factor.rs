//! Two-factor authentication: one person's way through it, and in `variants` its limits and corners.

mod account;
mod variants;

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::sign_in::by_password;
use bko_testkit::{Cluster, Test, eventually, test};
use serde_json::{Value, json};

use self::account::Account;
pub(crate) use self::account::Authenticator;
use bko_testkit::api::actors::{PASSWORD, Terminal, browser, column, email, mentions};
use bko_testkit::api::console::{Console, Setup};

const FORBIDDEN: (u16, &str) = (403, "Forbidden");

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    let mut tests = vec![
        test!(a_second_factor_is_required_set_up_used_and_reset).guard(),
        test!(keys_are_stored_encrypted).guard(),
    ];
    tests.extend(variants::tests());
    tests
}

async fn a_second_factor_is_required_set_up_used_and_reset(cluster: Arc<Cluster>) -> Result<()> {
    let console = &Console::start(&cluster, "two_factor").await?;
    let story = async {
        let mut ana = the_requirement_leaves_only_the_setup(console).await.context("the requirement")?;
        each_code_works_once(console, &mut ana).await.context("signing in")?;
        guesses_are_stopped(console, &ana).await.context("guesses")?;
        a_reset_removes_the_second_factor(console, &ana).await.context("the reset")?;
        the_audit_trail_has_it_all_and_no_secret(console, &ana).await.context("the audit trail")
    };
    console.explained(story.await)
}

async fn keys_are_stored_encrypted(cluster: Arc<Cluster>) -> Result<()> {
    let source = Setup::with_database(&cluster, "two_factor_plain").await?;
    let whole = |setup: &Setup| bko_api_store::Database::of(|key| setup.database.clone().filter(|_| key == "url"));
    let dump = async |setup: &Setup| {
        let mut bytes = Vec::new();
        whole(setup)?.dump(&mut bytes).await?;
        anyhow::Ok(String::from_utf8(bytes)?)
    };
    let console = &source.start().await?;
    let mut ana = console.explained(Account::new(console, "ana").await)?;
    let (key, encrypted) = (ana.app.key.clone(), dump(&source).await?);
    ensure!(!encrypted.contains(&key), "the dump has the key");

    // A dump as 0.3.0 writes it.
    console.process.kill()?;
    let as_released = format!("UPDATE bko_console.people SET totp_key = '{key}'");
    console.installation.postgres.sql("two_factor_plain", &as_released).await?;
    let target = Setup::with_database(&cluster, "two_factor_upgraded").await?;
    whole(&target)?.load(dump(&source).await?.as_bytes(), false).await?;
    ensure!(dump(&target).await?.contains(&key));
    let upgraded = &target.start().await?;
    eventually("the console has encrypted the key", async || {
        ensure!(!dump(&target).await?.contains(&key), "it is in plain text");
        Ok(())
    })
    .await?;
    let code = ana.app.next_code().await;
    upgraded.explained(ana.sign_in(upgraded, &code, 200).await)?;

    // With another key, the password alone is still not enough.
    let mut other = Setup::with_database(&cluster, "two_factor_moved").await?;
    other.key = "the key of another installation's console";
    whole(&other)?.load(encrypted.as_bytes(), false).await?;
    let moved = &other.start().await?;
    let (browser, form) = ana.challenge(moved).await?;
    mentions(&browser.submit(&form, &[("code", code.as_str())]).await?.body, &["had another key"])?;
    moved.explained(ana.sign_in(moved, &ana.recovery_codes[0], 200).await).map(drop)
}

async fn the_requirement_leaves_only_the_setup(console: &Console) -> Result<Account> {
    let (older, terminal) = (console.visitor("ana").await?, Terminal("two-factor-older"));
    let session = console.cookie_of(&older)?.with("Origin", &console.url);
    console.grant("ana", "platform-admin", "").await?;
    let (token, _) = console.token(&session, json!({"name": "ci"})).await?;
    ensure!(terminal.login(console, &older, "approve").await?.0, "login has failed");
    console.admin.send("PUT /api/workspace/two-factor", json!({"required": true})).await?;

    mentions(&session.refused("GET /api/teams", Value::Null, FORBIDDEN).await?, &["requires two-factor"])?;
    session.refused("POST /api/tokens", json!({"name": "way-out"}), FORBIDDEN).await?;
    mentions(&terminal.exits(0, "whoami").await?, &["/ui/account/two-factor"])?;
    for path in ["/ui/people", "/auth/device"] {
        let page = older.open(&format!("{}{path}", console.url)).await?.is(200)?;
        ensure!(page.url.path() == "/ui/account/two-factor", "{page}");
    }
    token.get("/api/teams").await.context("an existing token")?;

    let ana = Account::enrol(session, "ana").await?;
    ana.session.get("/api/teams").await?;
    ensure!(ana.session.get("/api/me").await?["hasTwoFactor"] == true, "the session does not know of the setup");
    ensure!(token.get("/api/me").await?["hasTwoFactor"].is_null(), "a token learns of the second factor");
    // A password alone had opened the command line's session.
    mentions(&terminal.exits(8, "whoami").await?, &["bko-install login"])?;
    Ok(ana)
}

async fn each_code_works_once(console: &Console, ana: &mut Account) -> Result<()> {
    let (halfway, _) = ana.challenge(console).await?;
    let page = halfway.open(&format!("{}/auth/device", console.url)).await?;
    ensure!(page.url.path() == "/auth/signin", "a password alone can confirm a command line: {page}");

    let code = ana.app.next_code().await;
    let browser = ana.sign_in(console, &code, 200).await?;
    ana.sign_in(console, &code, 401).await?;
    let terminal = Terminal("two-factor");
    ensure!(terminal.login(console, &browser, "approve").await?.0, "login has failed");
    mentions(&terminal.exits(0, "people show").await?, &["2FA       on"])?;

    ana.sign_in(console, &ana.recovery_codes[0].to_uppercase(), 200).await?;
    ana.sign_in(console, &ana.recovery_codes[0], 401).await?;
    let state = ana.session.get("/api/me/two-factor").await?;
    ensure!(state["recoveryCodesLeft"] == 9, "{state}");
    Ok(())
}

/// The two codes that were used twice count as failures already.
async fn guesses_are_stopped(console: &Console, ana: &Account) -> Result<()> {
    let (browser, form) = ana.challenge(console).await?;
    for _ in 0..3 {
        browser.submit(&form, &[("code", ana.app.wrong_code().as_str())]).await?.is(401)?;
    }
    ana.sign_in(console, &ana.recovery_codes[1], 429).await.map(drop)
}

async fn a_reset_removes_the_second_factor(console: &Console, ana: &Account) -> Result<()> {
    let person = console.admin.send("DELETE /api/workspace/people/ana@example.org/two-factor", Value::Null).await?;
    ensure!(person["hasTwoFactor"] == false, "{person}");
    ana.session.refused("GET /api/me", Value::Null, (401, "Unauthenticated")).await?;
    let page = by_password(&browser()?, &format!("{}/auth/signin", console.url), &email("ana"), PASSWORD).await?;
    ensure!(page.url.path() == "/ui/account/two-factor", "{page}");
    Ok(())
}

async fn the_audit_trail_has_it_all_and_no_secret(console: &Console, ana: &Account) -> Result<()> {
    let trail = console.admin.get("/api/audit?limit=500").await?;
    let [actions, outcomes, objects] = ["action", "outcome", "object"].map(|field| column(&trail, field));
    let lines = (0..actions.len()).map(|at| format!("{} {} {}\n", actions[at], outcomes[at], objects[at]));
    let expected = [
        "setTwoFactorPolicy ok /api/workspace/two-factor required=true",
        "startTwoFactorSetup ok",
        "enableTwoFactor ok",
        "beginSignIn ok password",
        "signIn ok password and authenticator app",
        "signIn ok password and recovery code",
        "signIn Unauthenticated password and authenticator app",
        "signIn TooMany password and recovery code",
        "resetTwoFactor ok /api/workspace/people/ana@example.org/two-factor",
    ];
    mentions(&String::from_iter(lines), &expected)?;
    let written = console.log() + &trail.to_string();
    let mut secrets = ana.recovery_codes.iter().chain([&ana.app.key]);
    ensure!(!secrets.any(|secret| written.contains(secret.as_str())), "the log or the audit trail has a secret");
    Ok(())
}
