//! A Django app that was written for Heroku, in the folder `django`, moves by `app init` and `app deploy`.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_testkit::browser::Browser;
use bko_testkit::screen;
use bko_testkit::{Node, eventually};

use bko_testkit::apps::world::{World, all, mentions, text};

const APP: &str = "notes";
const SITE: &str = "https://notes.apps.example.com";
const USER: &str = "dana";
const PASSWORD: &str = "canary-password-8Hq";
const COLUMNS: u16 = 100;
const ROWS: u16 = 24;

pub(crate) async fn an_app_from_heroku_signs_a_user_in(node: Arc<Node>) -> Result<()> {
    World::tell(node, async |world: &World| {
        let told = story(world).await;
        if told.is_err() {
            eprintln!(
                "{}",
                world.sh(APP, "cat shpyrd.yaml; bko-install app logs -n 60; true").await.unwrap_or_default()
            );
        }
        told
    })
    .await
}

async fn story(world: &World) -> Result<()> {
    let base = world.node.archive("django.tar")?;
    // Neither Django nor PostgreSQL fits into the size that other stories have by default.
    tokio::try_join!(
        world.install_small("--set apps.defaultSize=standard"),
        world.node.push(&base, "library/django:5")
    )?;
    let written = world.stage("init and deploy", moves(world)).await?;
    let browser = Browser::new(world.internet.visitor()?.build()?);
    world.stage("a user signs up and in", signs_in(world, &browser)).await?;
    all([
        world.stage("the terminal was calm", async { was_calm(&written) }).await,
        world.stage("the app is strict", is_strict(world)).await,
        world.stage("the rows are in PostgreSQL", has_rows(world)).await,
        world.stage("a session outlasts a restart", restarts(world, &browser)).await,
        world.stage("a variable is made of the database's", derives(world)).await,
        world.stage("a one-off command creates a user in SQLite", super::sqlite_user::story(world)).await,
    ])
}

/// Returns what the deploy has written to its terminal.
async fn moves(world: &World) -> Result<Vec<u8>> {
    let source = std::path::absolute("tests/node/apps/django")?;
    world.sh("", &format!("cp -r {source:?} {APP}")).await?;
    let script = "bko-install app init; git init --quiet; git add .; git commit --quiet --message Begin";
    eprintln!("{}", world.sh(APP, script).await?);
    let deploy = format!(
        "TERM=xterm SHELL=/bin/sh script --quiet --flush --return \
         --command 'stty cols {COLUMNS} rows {ROWS}; bko-install app deploy' /dev/null 2>&1"
    );
    // A cold build, a new database and the migrations may take longer than one step is allowed.
    let ended = world.shell(APP, &deploy)?.output().await?;
    let shown = screen::shown(&ended.stdout, COLUMNS, ROWS);
    eprintln!("{shown}");
    ensure!(ended.status.success(), "the deploy ended with {}", ended.status);
    mentions(&shown, &[SITE])?;
    Ok(ended.stdout)
}

/// Each step stands once with its time, and nothing reads as an error.
fn was_calm(written: &[u8]) -> Result<()> {
    let (shown, mut titles) = (screen::shown(written, COLUMNS, ROWS), BTreeSet::new());
    for step in shown.lines().filter_map(|line| line.trim().strip_prefix("✓ ")) {
        // A time is `2.5 s` or `1m 05s`.
        let words = Vec::from_iter(step.split_whitespace());
        let (title, time) = words.split_at(words.len().saturating_sub(2));
        let has_time = time.concat().starts_with(|first: char| first.is_ascii_digit()) && step.ends_with('s');
        ensure!(has_time && titles.insert(title.join(" ")), "{step:?} has no time, or stands twice");
    }
    let build = ["Build 1", "Fetching the source", "[1/3] FROM", "[2/3] WORKDIR", "[3/3] COPY", "Pushing the image"];
    for step in build.into_iter().chain(["Uploading the source", "Release command of v1", "Starting v1", "web: 1 of 1"])
    {
        let count = titles.iter().filter(|title| title.starts_with(step)).count();
        ensure!(count == 1, "{step:?} stands {count} times");
    }
    let lower = shown.to_lowercase();
    for trace in ["▸", "==>", " | ", "error", "fail", "denied", "refused"] {
        ensure!(!lower.contains(trace), "{trace:?} stays on the screen");
    }
    let ever = String::from_utf8_lossy(written);
    for alarm in ["✗", "nothing listens", "cannot pull", "has not passed", "gave no answer"] {
        ensure!(!ever.contains(alarm), "{alarm:?} was shown for a while");
    }
    Ok(())
}

async fn signs_in(world: &World, browser: &Browser) -> Result<()> {
    let newcomer = Browser::new(world.internet.visitor()?.build()?);
    let form = eventually("the form", async || {
        let page = newcomer.open(&format!("{SITE}/signup")).await?;
        ensure!(page.status == 200, "{page}");
        Ok(page)
    });
    let typed = [("username", USER), ("password1", PASSWORD), ("password2", PASSWORD)];
    let page = newcomer.submit(&form.await?, &typed).await?;
    ensure!(page.url.path() == "/login", "{page}");

    let form = browser.open(SITE).await?;
    let page = browser.submit(&form, &[("username", USER), ("password", PASSWORD)]).await?;
    mentions(&page.body, &["Notes of dana", "DYNO=web.1", "WEB_CONCURRENCY=1", "HEROKU_RELEASE_VERSION=v1"])?;
    mentions(&page.body, &["X-Request-Id: yes", "X-Request-Start: yes"])
}

/// So the health check by path has passed only since it looks like a request from the edge.
async fn is_strict(world: &World) -> Result<()> {
    let pod = world.pods(APP, "web").await?.pop().unwrap_or_default();
    let probe = &pod["spec"]["containers"][0]["readinessProbe"];
    ensure!(probe["httpGet"]["path"] == "/healthz", "{probe}");
    let address = SocketAddr::new(text(&pod["status"]["podIP"]).parse()?, 8080);
    let ask = format!(
        "ask() {{ curl --silent --output /dev/null --write-out '%{{http_code}} ' \"$@\" http://{address}/healthz; }}
        host='Host: notes.apps.example.com'; https='X-Forwarded-Proto: https'
        ask -H \"$https\"; ask -H \"$host\"; ask -H \"$host\" -H \"$https\""
    );
    mentions(&world.sh("", &ask).await?, &["400 301 200"])
}

async fn has_rows(world: &World) -> Result<()> {
    let database = world.app(APP).await?["spec"]["bindings"][0]["name"].take();
    let query = "SELECT username || ' has ' || (SELECT count(*) FROM django_session) || ' session' FROM auth_user";
    let printed = world.sh(APP, &format!("bko-install app pg psql {} -- -Atc \"{query}\"", text(&database))).await?;
    mentions(&printed, &["dana has 1 session"])
}

/// Django signs a session with the generated key, and this app makes one up at each start if it gets none.
async fn restarts(world: &World, browser: &Browser) -> Result<()> {
    // A pipe gets all that the release command prints.
    mentions(&world.sh(APP, "bko-install app restart").await?, &["No migrations to apply"])?;
    let look = async || mentions(&browser.open(SITE).await?.body, &["Notes of dana", "HEROKU_RELEASE_VERSION=v2"]);
    eventually("the new instance knows the session", look).await
}

/// Only a real kubelet shows that the references are replaced.
async fn derives(world: &World) -> Result<()> {
    let script = r#"kubectl -n app-notes patch app notes --type merge \
        --patch '{"spec": {"config": {"WHO": {"from": "${DATABASE_USER} pays $$(5)"}}}}'"#;
    world.sh("", script).await?;
    eventually("v3 is live", async || {
        let status = world.app(APP).await?["status"].take();
        ensure!(status["liveRelease"] == 3, "{status}");
        Ok(())
    })
    .await?;
    mentions(&world.sh(APP, "bko-install app run -- 'echo \"$DYNO: $WHO\"'").await?, &["run.1: app pays $(5)"])
}
