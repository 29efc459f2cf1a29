//! The one-time links of `cluster dashboard`, and the sessions that they give, and that of the first owner.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use bko_testkit::cluster::KUBECONFIG;
use bko_testkit::executable::executable;
use bko_testkit::{Cluster, Test, eventually, process, test};
use futures::future::try_join_all;
use serde_json::{Value, json};

use bko_testkit::api::actors::keep;
use bko_testkit::api::actors::{PASSWORD, Terminal, browser, mentions};
use bko_testkit::api::client::Client;
use bko_testkit::api::console::{Console, Setup};
use bko_testkit::api::installation::ADMIN_TOKEN;
use bko_testkit::apps::project::text;

/// What a browser says through a port forward. Nothing connects to it.
const FORWARDED: &str = "127.0.0.1:18082";
const SECRET: &str = "/api/v1/namespaces/bko-console/secrets/shpyrd-admin-token";
const SETTINGS: &str = "/api/v1/namespaces/bko-console/configmaps/console";

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test!(a_link_ends_after_a_minute).variant().guard(),
        test!(a_link_works_once_and_its_session_ends_on_all_replicas).guard(),
        test!(the_first_owner_signs_up_once).guard(),
        // All consoles share the token and the settings.
        test!(cluster_dashboard_gives_a_session_that_ends_with_the_token).guard().serial(),
    ]
}

/// A console whose public address is HTTPS, and a page of it behind a port forward.
async fn replica(cluster: &Cluster, name: &str) -> Result<(Console, Client)> {
    let mut setup = Setup::new(cluster, name).await?;
    setup.settings["url"] = json!("https://shpyrd.apps.example");
    setup.settings["limits"] = json!({"failuresPerMinute": 1000});
    let console = setup.start().await?;
    let page = console.nobody.with("Host", FORWARDED).with("Origin", format!("http://{FORWARDED}"));
    Ok((console, page))
}

/// The code of a new link.
async fn link(console: &Console) -> Result<String> {
    let link: Value = console.admin.request("POST /api/admin-link").send().await?.json().await?;
    Ok(keep(text(&link["path"]).strip_prefix("/auth/link#").with_context(|| link.to_string())?).into())
}

/// The cookie that a code gives, or the page that refuses it.
async fn redeem(page: &Client, code: &str) -> Result<Result<String, String>> {
    let answer = page.request("POST /auth/link").body(format!("code={code}")).send().await?;
    let Some(cookie) = answer.headers().get("set-cookie") else {
        ensure!(answer.status() == 401, "{}: {}", answer.status(), answer.text().await?);
        return Ok(Err(answer.text().await?));
    };
    let (pair, rest) = cookie.to_str()?.split_once("; ").context("the cookie has no attributes")?;
    ensure!(rest == "Max-Age=28800; Path=/; HttpOnly; SameSite=Lax", "{rest}");
    Ok(Ok(keep(pair).into()))
}

async fn is_refused(page: &Client, code: &str, why: &str) -> Result<()> {
    mentions(&redeem(page, code).await?.err().context("the link has signed in")?, &[why])
}

async fn a_link_ends_after_a_minute(cluster: Arc<Cluster>) -> Result<()> {
    let (console, page) = replica(&cluster, "expiry").await?;
    let code = link(&console).await?;
    tokio::time::sleep(Duration::from_secs(61)).await;
    console.explained(is_refused(&page, &code, "has expired").await)
}

async fn a_link_works_once_and_its_session_ends_on_all_replicas(cluster: Arc<Cluster>) -> Result<()> {
    let ((first, at_first), (second, at_second)) =
        tokio::try_join!(replica(&cluster, "links-a"), replica(&cluster, "links-b"))?;
    let told = async {
        let (code, pages) = (link(&first).await?, [&at_first, &at_second]);
        let raced = try_join_all(pages.repeat(4).into_iter().map(|page| redeem(page, &code))).await?;
        let cookies = Vec::from_iter(raced.into_iter().flatten());
        ensure!(cookies.len() == 1, "{} of 8 have signed in", cookies.len());
        first.process.kill()?;
        first.restart().await?;
        for page in pages {
            // A starved machine may have taken the minute.
            is_refused(page, &code, "This link has ").await?;
        }

        let [here, there] = pages.map(|page| page.with("Cookie", &cookies[0]));
        first.turns(&here, "/api/me", 503, 200).await?;
        second.turns(&there, "/api/me", 503, 200).await?;
        ensure!(there.get("/api/me").await?["credential"] == "admin-token");
        here.refused("POST /api/admin-link", Value::Null, (403, "Forbidden")).await?;
        let elsewhere = first.nobody.with("Cookie", format!("__Host-{}", cookies[0]));
        elsewhere
            .with("Host", "shpyrd.apps.example")
            .refused("GET /api/me", Value::Null, (401, "Unauthenticated"))
            .await?;

        ensure!(here.call("POST /auth/signout", Value::Null).await?.status == 303);
        here.refused("GET /api/me", Value::Null, (401, "Unauthenticated")).await?;
        second.turns(&there, "/api/me", 200, 401).await?;
        mentions(&(first.log() + &second.log()), &["createAdminLink", "signIn", "signOut"])
    };
    first.explained(second.explained(told.await))
}

async fn the_first_owner_signs_up_once(cluster: Arc<Cluster>) -> Result<()> {
    let console = &Console::start(&cluster, "firstowner").await?;
    console.explained(sign_up(console).await)
}

async fn sign_up(console: &Console) -> Result<()> {
    let made = console.admin.send("POST /api/owner-link", Value::Null).await?;
    let url = &format!("{}{}", console.url, keep(text(&made["path"])));
    let submit = async |code: &str, email: &str, password: &str, again: &str| {
        let (browser, typed) =
            (browser()?, [("code", code), ("email", email), ("password", password), ("again", again)]);
        let page = browser.submit(&browser.open(url).await?, &typed).await?;
        anyhow::Ok((browser, page))
    };
    let (of_admin, ada) = (link(console).await?, "ada@example.org");
    for (code, email, password, again, status, why) in [
        (&url[..url.len() - 4], ada, PASSWORD, PASSWORD, 401, "is incomplete"),
        (of_admin.as_str(), ada, PASSWORD, PASSWORD, 401, "is incomplete"),
        (url.as_str(), "ada", PASSWORD, PASSWORD, 400, "an address such as"),
        (url.as_str(), ada, "short", "short", 400, "12 to 256 characters"),
        (url.as_str(), ada, PASSWORD, "another password", 400, "passwords do not match"),
    ] {
        mentions(&submit(code, email, password, again).await?.1.is(status)?.body, &[why])?;
    }

    // A slip keeps the code in the form. Of those who then send it at once, one is the owner.
    let (slipped, page) = submit(url, ada, PASSWORD, "").await?;
    let mended = [("password", PASSWORD), ("again", PASSWORD)];
    let (first, (other, second)) =
        tokio::try_join!(slipped.submit(&page, &mended), submit(url, "grace@example.org", PASSWORD, PASSWORD))?;
    let (owner, email, late) =
        if second.status == 409 { (slipped, ada, second) } else { (other, "grace@example.org", first) };
    mentions(&late.is(409)?.body, &["already has an owner"])?;
    let workspace = console.cookie_of(&owner)?.get("/api/workspace").await?;
    ensure!(workspace["owners"] == json!([email]), "{workspace}");
    console.admin.refused("POST /api/owner-link", Value::Null, (409, "Refused")).await?;
    ensure!(!console.log().contains(&url[url.len() - 24..]), "the log has the link");
    mentions(&console.log(), &["createOwnerLink", "signUp"])
}

async fn cluster_dashboard_gives_a_session_that_ends_with_the_token(cluster: Arc<Cluster>) -> Result<()> {
    let mut setup = Setup::new(&cluster, "dashboard").await?;
    setup.settings["limits"] = json!({"failuresPerMinute": 1000});
    let console = &setup.start().await?;
    let platform = console.installation.platform;
    let settings = platform.get(SETTINGS).await?;
    let told = open_and_replace(console).await;
    platform.send("PATCH", SETTINGS, &json!({"data": settings["data"]})).await?;
    platform
        .send("PATCH", SECRET, &json!({"data": {"token": BASE64_STANDARD.encode(ADMIN_TOKEN), "disabled": null}}))
        .await?;
    console.explained(told)
}

async fn open_and_replace(console: &Console) -> Result<()> {
    let publish = async |url: &str| {
        let data = json!({"data": {"settings.json": json!({"url": url}).to_string()}});
        console.installation.platform.send("PATCH", SETTINGS, &data).await
    };
    let (terminal, verb) = (Terminal("operator"), format!("cluster dashboard --kubeconfig {KUBECONFIG}"));
    // The listener of the metrics is no console, and no pod runs to which a port could be forwarded.
    publish(&format!("http://{}:8081", console.ip)).await?;
    mentions(&terminal.exits(4, &verb).await?, &["public address is not used", "no pod of the console is ready"])?;

    publish(&console.url).await?;
    let mut command = std::process::Command::new(executable()?);
    command.args(["cluster", "dashboard", "-o", "json"]);
    let printed: Value = serde_json::from_str(&process::output(command).await?)?;
    let (url, browser) = (keep(text(&printed["url"])), browser()?);
    ensure!(printed["forwarded"] == false && printed["expiresInSeconds"] == 60, "{printed}");
    // Opening it uses nothing up.
    browser.open(url).await?.is(200)?;
    let page = browser.submit(&browser.open(url).await?, &[("code", url)]).await?;
    ensure!(page.url.path().starts_with("/ui/"), "{page}");
    let (session, unused) = (console.cookie_of(&browser)?, link(console).await?);
    session.get("/api/me").await?;

    terminal.exits(0, &format!("cluster token --disable --kubeconfig {KUBECONFIG}")).await?;
    console.turns(&session, "/api/me", 200, 401).await?;
    mentions(&terminal.exits(5, &verb).await?, &["disabled"])?;
    let mut command = std::process::Command::new(executable()?);
    command.args(["cluster", "token", "--enable"]);
    let new = console.nobody.bearer(keep(process::output(command).await?.trim()));
    eventually("the new token is taken", async || new.get("/api/me").await).await?;
    session.refused("GET /api/me", Value::Null, (401, "Unauthenticated")).await?;
    is_refused(&console.nobody.with("Origin", &console.url), &unused, "has expired").await
}
