//! Who revokes whose tokens, and what a new password ends.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::sign_in::by_password;
use bko_testkit::{Cluster, Test, test};
use serde_json::{Value, json};

use bko_testkit::api::actors::{PASSWORD, Terminal, browser, column, email, mentions};
use bko_testkit::api::console::Console;

const FORBIDDEN: (u16, &str) = (403, "Forbidden");
const NEW_PASSWORD: &str = "canary-another-password";

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![test!(credentials_end_when_people_expect_it).guard()]
}

async fn credentials_end_when_people_expect_it(cluster: Arc<Cluster>) -> Result<()> {
    let console = &Console::start(&cluster, "revocation").await?;
    console.all([
        a_platform_admin_revokes_all_but_an_owners(console).await.context("revoking"),
        a_reset_ends_tokens_and_streams(console, &cluster).await.context("a reset"),
        ones_own_change_ends_tokens_on_request(console).await.context("one's own password"),
        an_unlinked_account_leaves_no_token(console).await.context("unlinking"),
        the_trail_names_the_token(console).await.context("the token in the trail"),
        a_reset_lifts_the_lock(console).await.context("a reset after guesses"),
        ones_own_password_needs_the_current_one(console).await.context("a reset of one's own password"),
    ])
}

async fn a_platform_admin_revokes_all_but_an_owners(console: &Console) -> Result<()> {
    let browser = console.visitor("max").await?;
    let manager = console.cookie_of(&browser)?.with("Origin", &console.url);
    let (token, of_developer) = console.token(&console.person("dev").await?, json!({"name": "ci"})).await?;
    let (owners, of_owner) = console.token(&console.person("olga").await?, json!({"name": "ci"})).await?;
    console.grant("max", "platform-admin", "").await?;
    console.grant("olga", "owner", "").await?;
    let page = browser.open(&format!("{}/ui/tokens/all", console.url)).await?.is(200)?;
    let has_button = |id: &str| page.body.contains(&format!("{id}/revoke"));
    ensure!(has_button(&of_developer) && !has_button(&of_owner), "{page}");

    let said = manager.refused(&format!("DELETE /api/tokens/{of_owner}"), Value::Null, FORBIDDEN).await?;
    mentions(&said, &["only an owner"])?;
    manager.send(&format!("DELETE /api/tokens/{of_developer}"), Value::Null).await?;
    console.turns(&token, "/api/me", 200, 401).await?;
    owners.get("/api/me").await.map(drop)
}

async fn a_reset_ends_tokens_and_streams(console: &Console, cluster: &Cluster) -> Result<()> {
    let (_project, _) = console.project(cluster, "revocation").await?;
    let (token, _) = console.token(&console.person("ana").await?, json!({"name": "stolen"})).await?;
    console.grant("ana", "viewer", "revocation").await?;
    let mut lines = token.follow("/api/projects/revocation/logs?follow=true").await?;

    let (terminal, browser) = (Terminal("revocation"), console.visitor("ida").await?);
    console.grant("ida", "owner", "").await?;
    ensure!(terminal.login(console, &browser, "approve").await?.0, "the sign-in has failed");
    let input = tempfile::NamedTempFile::new()?;
    std::fs::write(&input, format!("{NEW_PASSWORD}\n"))?;
    let mut reset = terminal.command(&format!("people password {}", email("ana")))?;
    let output = reset.stdin(input.reopen()?).output().await?;
    mentions(&String::from_utf8_lossy(&[output.stdout, output.stderr].concat()), &["Revoked 1 token,"])?;

    console.turns(&token, "/api/me", 200, 401).await?;
    let ended = async { while let Ok(Some(_)) = lines.next().await {} };
    bko_testkit::in_time("the stream ends", ended).await?;
    let trail = console.admin.get("/api/audit?action=changePerson").await?;
    mentions(&column(&trail, "object").concat(), &["changed=password", "revokedTokens=1"])
}

async fn ones_own_change_ends_tokens_on_request(console: &Console) -> Result<()> {
    for (name, revoke, counts, status) in [("ben", false, [0, 1], 200), ("cleo", true, [1, 0], 401)] {
        let person = console.person(name).await?;
        let (token, _) = console.token(&person, json!({"name": "ci"})).await?;
        let change = json!({"current": PASSWORD, "password": NEW_PASSWORD, "revokeTokens": revoke});
        let answer = person.send("PUT /api/me/password", change).await?;
        ensure!(answer == json!({"revokedTokens": counts[0], "remainingTokens": counts[1]}), "{name}: {answer}");
        let answer = token.call("GET /api/me", Value::Null).await?;
        ensure!(answer.status == status, "{name}: {answer}");
    }
    Ok(())
}

async fn the_trail_names_the_token(console: &Console) -> Result<()> {
    let person = console.person("finn").await?;
    let ceiling = json!({"role": "viewer", "project": "leaked"});
    let (agent, id) = console.token(&person, json!({"name": "agent", "ceiling": ceiling})).await?;
    let (other, _) = console.token(&person, json!({"name": "laptop"})).await?;
    for token in [agent, other] {
        token.refused("POST /api/teams", json!({"name": "mine"}), FORBIDDEN).await?;
    }
    let trail = console.admin.get(&format!("/api/audit?actor={}%20&tokenId={id}", email("finn"))).await?;
    let entry = ["action", "credential", "tokenName"].map(|field| column(&trail, field));
    ensure!(entry == [["addTeam"], ["token"], ["agent"]], "{trail}");
    let made = console.admin.get("/api/audit?action=createToken&project=leaked").await?;
    mentions(&column(&made, "object").concat(), &["limit=viewer project=leaked expires=", &id])?;

    person.refused("GET /api/workspace/people", Value::Null, FORBIDDEN).await?;
    let page = console.admin.call(&format!("GET /ui/audit?actor={}", email("finn")), Value::Null).await?;
    mentions(&page.body, &[">agent</a>", ">laptop</a>", ">List people</a>"])?;
    let check = console.admin.get("/api/audit/verify").await?;
    ensure!(check["brokenAt"].is_null(), "{check}");
    Ok(())
}

async fn a_reset_lifts_the_lock(console: &Console) -> Result<()> {
    let (known, gil, address) = (console.visitor("gil").await?, email("gil"), format!("{}/auth/signin", console.url));
    let fresh = browser()?;
    for guesser in [&known, &fresh] {
        for status in [401, 401, 401, 401, 401, 429] {
            by_password(guesser, &address, &gil, "canary-wrong-guess").await?.is(status)?;
        }
    }
    let trail = console.admin.get(&format!("/api/audit?actor={gil}&outcome=Unauthenticated")).await?;
    ensure!(column(&trail, "action") == ["signIn"; 10], "{trail}");
    console.admin.send(&format!("PATCH /api/workspace/people/{gil}"), json!({"password": NEW_PASSWORD})).await?;
    for guesser in [&known, &fresh] {
        by_password(guesser, &address, &gil, NEW_PASSWORD).await?.is(200)?;
    }
    Ok(())
}

async fn ones_own_password_needs_the_current_one(console: &Console) -> Result<()> {
    let owner = console.person("hal").await?;
    console.grant("hal", "owner", "").await?;
    let change = format!("PATCH /api/workspace/people/{}", email("hal"));
    let said = owner.refused(&change, json!({"password": NEW_PASSWORD}), (409, "Refused")).await?;
    mentions(&said, &["needs your current password"])
}

async fn an_unlinked_account_leaves_no_token(console: &Console) -> Result<()> {
    let (token, _) = console.token(&console.person("eve").await?, json!({"name": "ci"})).await?;
    let change = format!("PATCH /api/workspace/people/{}", email("eve"));
    let renamed = console.admin.send(&change, json!({"name": "Eve"})).await?;
    let unlinked = console.admin.send(&change, json!({"unlink": true})).await?;
    ensure!(renamed["remainingTokens"] == 1 && unlinked["revokedTokens"] == 1, "{renamed} {unlinked}");
    console.turns(&token, "/api/me", 200, 401).await
}
