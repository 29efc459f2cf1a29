//! The three ways in: the provider, a password, and the command line's code.

use std::net::Ipv4Addr;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::browser::Browser;
use bko_testkit::provider::Provider;
use bko_testkit::sign_in::by_password;
use bko_testkit::{Cluster, ROOT, Test, test};
use serde_json::{Value, json};

use bko_testkit::api::actors::keep;
use bko_testkit::api::actors::{PASSWORD, Terminal, browser, column, email, mentions};
use bko_testkit::api::client::{Client, http, note};
use bko_testkit::api::console::{Console, Setup};
use bko_testkit::apps::project::text;

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![test!(a_person_signs_in_at_gitea_and_has_the_teams_of_their_groups), test!(a_password_signs_in).guard()]
}

async fn a_person_signs_in_at_gitea_and_has_the_teams_of_their_groups(cluster: Arc<Cluster>) -> Result<()> {
    let (mut setup, provider) =
        tokio::try_join!(Setup::with_database(&cluster, "gitea"), Provider::start(Ipv4Addr::LOCALHOST))?;
    let (id, secret) = provider.register(text(&setup.settings["url"])).await?;
    setup.settings["oidc"] = json!({
        "issuer": provider.issuer(), "clientId": id, "clientSecretFile": setup.write("secret", keep(&secret))?,
        "scopes": ["openid", "email", "profile", "groups"], "groupsClaim": "groups", "caBundle": provider.ca(),
    });
    let console = &setup.start().await?;
    provider.add("gil", "acme").await?;
    console.admin.send("POST /api/teams", json!({"name": "staff", "groups": ["acme"]})).await?;
    console.admin.send("POST /api/workspace/grants", json!({"team": "staff", "role": "platform-admin"})).await?;
    let browser = console.explained(sign_in_at(&provider, console).await)?;
    console.all([
        a_group_gives_a_team(&console.cookie_of(&browser)?).await.context("the team of a group"),
        the_command_line_signs_in(console, &browser).await.context("login"),
        a_denied_code_signs_nobody_in(console, &browser).await.context("a denied code"),
        who_leaves_the_group_leaves_the_team(&provider, console).await.context("leaving the group"),
    ])
}

/// In a new browser.
async fn sign_in_at(provider: &Provider, console: &Console) -> Result<Browser> {
    let browser = Browser::new(http(provider.ca())?);
    let form = browser.open(&format!("{}/auth/signin?next=/api/me", console.url)).await?.is(200)?;
    let page = provider.sign_in(&browser, &form, "gil").await?.is(200)?;
    ensure!(page.url.path() == "/api/me" && page.body.contains(&email("gil")), "{page}");
    ensure!(page.way.iter().any(|step| step.contains("code_challenge_method=S256")), "no PKCE on the way: {page}");
    Ok(browser)
}

async fn a_group_gives_a_team(person: &Client) -> Result<()> {
    let me = person.get("/api/me").await?;
    ensure!(me["teams"] == json!(["staff"]) && me["grants"] == json!([{"role": "platform-admin"}]), "{me}");
    Ok(())
}

async fn the_command_line_signs_in(console: &Console, browser: &Browser) -> Result<()> {
    let terminal = Terminal("gil");
    let (has_succeeded, printed) = terminal.login(console, browser, "approve").await?;
    ensure!(has_succeeded, "{printed}");
    let saved: Value =
        serde_json::from_slice(&std::fs::read(format!("{ROOT}/home/gil/.config/bko-install/sign-in.json"))?)?;
    let session = console.nobody.bearer(keep(saved["token"].as_str().context("no token is saved")?));
    let mut told = Vec::new();
    for (words, part) in [
        ("whoami", "gil@example.org"),
        ("people add ana@example.org", "ana@example.org"),
        ("people list", "provider"),
        ("teams add staff ana@example.org", "ana@example.org"),
        ("members set ana@example.org developer -a shop", "developer"),
        ("members list", "platform-admin"),
        ("tokens list", "EXPIRES"),
        ("audit", "addMember"),
        ("audit --verify", "intact"),
        ("logout", "Signed out"),
    ] {
        told.extend(terminal.exits(0, words).await.and_then(|printed| mentions(&printed, &[part])).err());
    }
    ensure!(told.is_empty(), "{}", Vec::from_iter(told.iter().map(|error| format!("{error:#}"))).join("\n"));
    console.turns(&session, "/api/me", 200, 401).await?;
    mentions(&terminal.exits(8, "whoami").await?, &["not signed in"])
}

async fn a_denied_code_signs_nobody_in(console: &Console, browser: &Browser) -> Result<()> {
    let terminal = Terminal("stranger");
    let (has_succeeded, printed) = terminal.login(console, browser, "deny").await?;
    ensure!(!has_succeeded, "{printed}");
    mentions(&terminal.exits(8, "whoami").await?, &["not signed in"])
}

async fn who_leaves_the_group_leaves_the_team(provider: &Provider, console: &Console) -> Result<()> {
    provider.remove_from("gil", "acme").await?;
    let person = console.cookie_of(&sign_in_at(provider, console).await?)?;
    let me = person.get("/api/me").await?;
    ensure!(me["teams"] == json!([]) && me["grants"] == json!([]), "{me}");
    person.refused("GET /api/teams", Value::Null, (403, "Forbidden")).await.map(drop)
}

async fn a_password_signs_in(cluster: Arc<Cluster>) -> Result<()> {
    let console = &Console::start(&cluster, "passwords").await?;
    console.all([
        guesses_are_stopped(console).await.context("guesses"),
        a_change_by_cookie_needs_the_own_origin(console).await.context("another origin"),
        a_new_password_ends_the_sessions(console).await.context("a new password"),
    ])
}

/// In a new browser, which must then have this status.
async fn attempt(console: &Console, name: &str, password: &str, want: u16) -> Result<()> {
    let page = by_password(&browser()?, &format!("{}/auth/signin", console.url), &email(name), password).await?;
    note("answers", &page.is(want)?.body)
}

async fn guesses_are_stopped(console: &Console) -> Result<()> {
    let (known, _other) = (console.visitor("ana").await?, console.visitor("ben").await?);
    attempt(console, "unknown", PASSWORD, 401).await?;
    for _ in 0..5 {
        attempt(console, "ana", "canary-wrong-guess", 401).await?;
    }
    attempt(console, "ana", PASSWORD, 429).await?;
    // The guesses lock out neither another person nor the browser that she has used before.
    attempt(console, "ben", PASSWORD, 200).await?;
    by_password(&known, &format!("{}/auth/signin", console.url), &email("ana"), PASSWORD).await?.is(200)?;
    let trail = console.admin.get("/api/audit?action=signIn&actor=ana@example.org").await?;
    let outcomes = column(&trail, "outcome");
    ensure!(outcomes.contains(&"Unauthenticated") && outcomes.contains(&"TooMany"), "{trail}");
    Ok(())
}

async fn a_change_by_cookie_needs_the_own_origin(console: &Console) -> Result<()> {
    let (cookie, token) = (console.cookie_of(&console.visitor("cleo").await?)?, json!({"name": "ci"}));
    for caller in [cookie.clone(), cookie.with("Origin", "https://shop.apps.example")] {
        caller.refused("POST /api/tokens", token.clone(), (403, "Forbidden")).await?;
    }
    console.token(&cookie.with("Origin", &console.url), token).await.map(drop)
}

async fn a_new_password_ends_the_sessions(console: &Console) -> Result<()> {
    let (person, new) = (console.person("dana").await?, "canary-another-password");
    person.refused("PUT /api/me/password", json!({"current": new, "password": new}), (403, "Forbidden")).await?;
    person.send("PUT /api/me/password", json!({"current": PASSWORD, "password": new})).await?;
    console.turns(&person, "/api/me", 200, 401).await?;
    attempt(console, "dana", PASSWORD, 401).await?;
    attempt(console, "dana", new, 200).await
}
