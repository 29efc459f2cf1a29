//! Races between replicas, the sign-in before apps, changes of the second factor, and restores.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::browser::Browser;
use bko_testkit::cluster::KUBECONFIG;
use bko_testkit::sign_in::by_password;
use bko_testkit::{Cluster, Test, eventually, test};
use futures::future::try_join_all;
use reqwest::{Method, Response};
use serde_json::{Value, json};

use super::FORBIDDEN;
use super::account::{Account, recovery_codes};
use bko_testkit::api::actors::{PASSWORD, Terminal, browser, email, mentions};
use bko_testkit::api::client::Client;
use bko_testkit::api::console::{Console, Setup};
use bko_testkit::api::installation::apply;

const SETTINGS: &str = "/api/v1/namespaces/bko-console/configmaps/console";
const HOST: &str = "two-factor.apps.example";

pub(super) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test!(replicas_share_the_limits_and_accept_a_code_once).variant().guard(),
        test!(the_sign_in_before_an_app_needs_the_second_factor).variant().guard(),
        test!(changing_the_second_factor_needs_both_factors).variant().guard(),
        test!(a_second_factor_works_after_a_restore).variant().guard(),
        // All consoles share the settings.
        test!(a_kubeconfig_resets_the_last_owners_second_factor).variant().guard().serial(),
    ]
}

/// Sends one code many times at once, to each replica in turn. Returns the sorted statuses.
async fn race(replicas: [&Console; 2], account: &Account, code: &str, times: usize) -> Result<Vec<u16>> {
    let (browser, _) = account.challenge(replicas[0]).await?;
    let (name, value) = browser.cookies(&replicas[0].ip).pop().context("no cookie")?;
    let sent = replicas.into_iter().cycle().take(times).map(|console| {
        let page = console.nobody.with("Origin", &console.url).with("Cookie", format!("{name}={value}"));
        page.request("POST /auth/two-factor").body(format!("code={code}")).send()
    });
    let mut statuses = Vec::from_iter(try_join_all(sent).await?.iter().map(|answer| answer.status().as_u16()));
    statuses.sort_unstable();
    Ok(statuses)
}

async fn replicas_share_the_limits_and_accept_a_code_once(cluster: Arc<Cluster>) -> Result<()> {
    let (setup, mut other) =
        (Setup::with_database(&cluster, "two_factor_race").await?, Setup::new(&cluster, "two_factor_race_2").await?);
    other.database = setup.database.clone();
    let (first, second) = (&setup.start().await?, &other.start().await?);
    let story = async {
        let (mut ana, mut ben) = (Account::new(first, "ana").await?, Account::new(first, "ben").await?);
        for code in [ana.app.next_code().await, ana.recovery_codes[0].clone()] {
            assert_eq!(race([first, second], &ana, &code, 3).await?, [303, 401, 401]);
        }

        // Five guesses in each short window, and twenty in a day.
        let end_window = "DELETE FROM bko_console.failed_sign_ins WHERE expires_at < now() + interval '1 hour'";
        for _ in 0..4 {
            let statuses = race([first, second], &ben, &ben.app.wrong_code(), 12).await?;
            assert_eq!(statuses, [vec![401; 5], vec![429; 7]].concat());
            setup.installation.postgres.sql("two_factor_race", end_window).await?;
        }
        let code = ben.app.next_code().await;
        ben.sign_in(second, &code, 429).await?;
        ben.sign_in(second, &ben.recovery_codes[0], 200).await?;

        // A new password frees the account, cancels the sign-ins that have begun, and keeps the second factor.
        let (begun, form) = ben.challenge(first).await?;
        first.admin.send("PATCH /api/workspace/people/ben@example.org", json!({"password": PASSWORD})).await?;
        mentions(&begun.submit(&form, &[("code", code.as_str())]).await?.is(401)?.body, &["has expired"])?;
        let code = ben.app.next_code().await;
        ben.sign_in(first, &code, 200).await.map(drop)
    };
    first.explained(second.explained(story.await))
}

fn header(answer: &Response, name: &str) -> Result<String> {
    let value = answer.headers().get(name).with_context(|| format!("no {name} in {answer:?}"))?;
    Ok(value.to_str()?.split(';').next().unwrap_or_default().to_owned())
}

/// Asks as the edge does for a browser's request to the app.
async fn at_app(edge: &Client, query: &str, uri: &str, cookie: &str) -> Result<Response> {
    let browser = edge.with("Accept", "text/html").with("X-Forwarded-Method", "GET").with("Cookie", cookie);
    Ok(browser.with("X-Forwarded-Uri", uri).request(&format!("GET /edge/auth{query}")).send().await?)
}

/// Carries a browser's session at the console to the app, and returns the app's cookie.
async fn hand_over(edge: &Client, browser: &Browser) -> Result<String> {
    let sent = at_app(edge, "", "/", "").await?;
    let back = browser.request(Method::GET, &header(&sent, "location")?.parse()?).send().await?;
    let callback = header(&back, "location")?;
    let uri = callback.strip_prefix(&format!("https://{HOST}")).with_context(|| callback.clone())?;
    header(&at_app(edge, "", uri, &header(&sent, "set-cookie")?).await?, "set-cookie")
}

async fn the_sign_in_before_an_app_needs_the_second_factor(cluster: Arc<Cluster>) -> Result<()> {
    let console = &Console::start(&cluster, "two_factor_app").await?;
    let metadata = json!({"name": "two-factor", "namespace": "bko-apps-edge", "labels": {"shpyrd.io/app": "guarded"}});
    let spec = json!({"rules": [{"host": HOST}]});
    apply(&[json!({"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": metadata, "spec": spec})])
        .await?;
    let edge = &console.nobody.at(&format!("http://{}:8080", console.ip)).with("X-Forwarded-Host", HOST);
    let story = async {
        let way_in =
            eventually("the app is known", async || header(&at_app(edge, "", "/", "").await?, "location")).await?;
        let older = console.visitor("ana").await?;
        console.grant("ana", "user", "guarded").await?;
        let cookie = hand_over(edge, &older).await?;
        assert_eq!(header(&at_app(edge, "", "/", &cookie).await?, "x-shpyrd-email")?, email("ana"));

        // The requirement closes the app to a cookie that it already has, and the setup leads back to the app.
        console.admin.send("PUT /api/workspace/two-factor", json!({"required": true})).await?;
        assert_eq!(at_app(edge, "", "/", &cookie).await?.status(), 303);
        let open = at_app(edge, "?mode=identified", "/", &cookie).await?;
        ensure!(open.status() == 200 && header(&open, "x-shpyrd-email").is_err(), "{open:?}");
        let page = older.open(&way_in).await?.is(200)?;
        let resumes = page.url.query_pairs().any(|(name, value)| name == "next" && value.starts_with("/auth/app?"));
        ensure!(page.url.path() == "/ui/account/two-factor" && resumes, "{page}");
        let mut ana = Account::enrol(console.cookie_of(&older)?.with("Origin", &console.url), "ana").await?;

        let new = browser()?;
        let form = by_password(&new, &way_in, &ana.email, PASSWORD).await?.is(200)?;
        ensure!(form.url.path() == "/auth/two-factor" && form.body.contains("app?request="), "{form}");
        ensure!(hand_over(edge, &new).await.is_err(), "a password alone has opened the app");
        // This browser cannot reach the app's host, so it stops at the console.
        new.submit(&form, &[("code", ana.app.next_code().await.as_str()), ("next", "/api/me")]).await?.is(200)?;
        let cookie = hand_over(edge, &new).await?;
        assert_eq!(header(&at_app(edge, "", "/", &cookie).await?, "x-shpyrd-email")?, email("ana"));
        anyhow::Ok(())
    };
    console.explained(story.await)
}

async fn changing_the_second_factor_needs_both_factors(cluster: Arc<Cluster>) -> Result<()> {
    const RENEW: &str = "POST /api/me/two-factor/recovery-codes";
    const DISABLE: &str = "POST /api/me/two-factor/disable";
    const SETUP: &str = "POST /api/me/two-factor/setup";
    let console = &Console::start(&cluster, "two_factor_changes").await?;
    let story = async {
        // A key is only for the session that has asked for it with the password.
        let (ben, other) = (console.person("ben").await?, browser()?);
        by_password(&other, &format!("{}/auth/signin", console.url), &email("ben"), PASSWORD).await?.is(200)?;
        ben.refused(SETUP, json!({"password": "canary-wrong-guess"}), FORBIDDEN).await?;
        ben.send(SETUP, json!({"password": PASSWORD})).await?;
        console.cookie_of(&other)?.refused("GET /api/me/two-factor/setup", Value::Null, (404, "NotFound")).await?;

        let mut ana = Account::new(console, "ana").await?;
        let (session, old) = (ana.session.clone(), ana.recovery_codes.clone());
        let proof = |code: &str| json!({"password": PASSWORD, "code": code});
        console.grant("ana", "owner", "").await?;
        session.refused("GET /api/me/two-factor/setup", Value::Null, (404, "NotFound")).await?;
        session.refused(SETUP, json!({"password": PASSWORD}), (409, "Refused")).await?;
        session.refused(DISABLE, json!({"password": "canary-wrong-guess", "code": old[0]}), FORBIDDEN).await?;
        session.refused(DISABLE, proof(&ana.app.wrong_code()), FORBIDDEN).await?;
        let reset = "DELETE /api/workspace/people/ana@example.org/two-factor";
        mentions(&session.refused(reset, Value::Null, (409, "Refused")).await?, &["your own"])?;
        let (token, _) = console.token(&session, json!({"name": "ci"})).await?;
        token.refused(reset, Value::Null, FORBIDDEN).await?;
        token.refused("PUT /api/workspace/two-factor", json!({"required": false}), FORBIDDEN).await?;

        let code = ana.app.next_code().await;
        let new = recovery_codes(&session.send(RENEW, proof(&code)).await?)?;
        session.refused(DISABLE, proof(&code), FORBIDDEN).await?;
        ana.sign_in(console, &old[0], 401).await?;
        let rows = console.installation.postgres.rows("two_factor_changes").await?;
        ensure!(!new.iter().any(|code| rows.contains(&code.replace('-', ""))), "a recovery code is stored as it is");
        ensure!(session.send(DISABLE, proof(&new[0])).await?["enabled"] == false);
        let page = by_password(&browser()?, &format!("{}/auth/signin", console.url), &ana.email, PASSWORD).await?;
        ensure!(page.url.path().starts_with("/ui/"), "{page}");

        // Without a password there is nothing that a second factor would protect.
        console.admin.send("PUT /api/workspace/two-factor", json!({"required": true})).await?;
        ensure!(ben.get("/api/me").await?["mustSetUpTwoFactor"] == true);
        let forget = "UPDATE bko_console.people SET password_hash = NULL WHERE email = 'ben@example.org'";
        console.installation.postgres.sql("two_factor_changes", forget).await?;
        console.turns(&ben, "/api/tokens", 403, 200).await
    };
    console.explained(story.await)
}

async fn a_second_factor_works_after_a_restore(cluster: Arc<Cluster>) -> Result<()> {
    let source = Setup::with_database(&cluster, "two_factor_dumped").await?;
    let target = Setup::with_database(&cluster, "two_factor_loaded").await?;
    let whole = |setup: &Setup| bko_api_store::Database::of(|key| setup.database.clone().filter(|_| key == "url"));
    let (console, mut dump) = (&source.start().await?, Vec::new());
    let mut ana = console.explained(Account::new(console, "ana").await)?;
    console.explained(ana.sign_in(console, &ana.recovery_codes[0], 200).await)?;
    console.admin.send("PUT /api/workspace/two-factor", json!({"required": true})).await?;
    whole(&source)?.dump(&mut dump).await?;
    whole(&target)?.load(&dump[..], false).await?;

    let (restored, code) = (&target.start().await?, ana.app.next_code().await);
    for (code, status) in [(&code, 200), (&ana.recovery_codes[0], 401), (&ana.recovery_codes[1], 200)] {
        restored.explained(ana.sign_in(restored, code, status).await)?;
    }
    ensure!(restored.admin.get("/api/workspace").await?["requiresTwoFactor"] == true);
    Ok(())
}

async fn a_kubeconfig_resets_the_last_owners_second_factor(cluster: Arc<Cluster>) -> Result<()> {
    let console = &Console::start(&cluster, "two_factor_reset").await?;
    let platform = console.installation.platform;
    let settings = platform.get(SETTINGS).await?;
    let story = async {
        let (ana, ben) = (Account::new(console, "ana").await?, Account::new(console, "ben").await?);
        console.grant("ana", "owner", "").await?;
        let (owner, signed_in) =
            (Terminal("two-factor-owner"), ana.sign_in(console, &ana.recovery_codes[0], 200).await?);
        ensure!(owner.login(console, &signed_in, "approve").await?.0, "login has failed");
        mentions(&owner.exits(0, "people require-two-factor").await?, &["now required"])?;
        mentions(&owner.exits(0, "people reset-two-factor ben@example.org").await?, &["ben@example.org"])?;
        ben.session.refused("GET /api/me", Value::Null, (401, "Unauthenticated")).await?;
        mentions(&owner.exits(0, "people require-two-factor --off").await?, &["now optional"])?;

        // No pod runs to which a port could be forwarded.
        let published = json!({"data": {"settings.json": json!({"url": console.url}).to_string()}});
        platform.send("PATCH", SETTINGS, &published).await?;
        let (operator, verb) = (
            Terminal("two-factor-operator"),
            format!("cluster reset-two-factor {} --kubeconfig {KUBECONFIG}", ana.email),
        );
        mentions(&operator.exits(0, &verb).await?, &["Reset two-factor authentication for ana@example.org"])?;
        mentions(&operator.exits(5, &verb).await?, &["nothing to reset"])?;
        let page = by_password(&browser()?, &format!("{}/auth/signin", console.url), &ana.email, PASSWORD).await?;
        ensure!(page.url.path().starts_with("/ui/"), "{page}");
        anyhow::Ok(())
    };
    let outcome = story.await;
    platform.send("PATCH", SETTINGS, &json!({"data": settings["data"]})).await?;
    console.explained(outcome)
}
