//! From a pull request at real Gitea, over its preview and staging, to production.

mod fork;
mod packages;
mod production;
mod request;

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::browser::Browser;
use bko_testkit::gitea::USER;
use bko_testkit::{Node, eventually};
use reqwest::Method;
use serde_json::{Value, json};

use crate::apps::console::{self, log_in, token, without_kubeconfig};
use crate::apps::policies;
use bko_testkit::apps::forge::{Forge, STRANGER};
use bko_testkit::apps::internet::DOMAIN;
use bko_testkit::apps::world::{CLIENTS, World, all, items, mentions, text, write};

const REPOSITORY: &str = "shop";
const STAGING: &str = "staging";
const OWNER: &str = "olga";
/// A developer of both apps.
const MEMBER: &str = "dana";
/// The config var of staging, that of its previews, and a row in its database.
const STAGING_KEY: &str = "canary-staging-4Tq";
const PREVIEW_KEY: &str = "canary-previews-9Wd";
const STAGING_ROW: &str = "canary-row-7Kc";

/// It shows all that an instance has. A POST adds a row.
const PAGE: &str = r#"#!/bin/sh
printf 'Content-Type: text/plain\r\nCache-Control: no-store\r\n\r\n'
sql() { psql "$DATABASE_URL" --quiet -At -c 'CREATE TABLE IF NOT EXISTS notes (body text)' -c "$1" 2>/dev/null; }
[ "$REQUEST_METHOD" != POST ] || sql "INSERT INTO notes VALUES ('$(head -c "$CONTENT_LENGTH")')"
echo "version: $(cat /app/version)"
echo "rows: [$(sql 'SELECT body FROM notes' || echo no database)]"
cat /app/build.txt
env
"#;

struct Shop<'a> {
    world: &'a World,
    forge: Forge<'a>,
    /// The member's.
    browser: Browser,
    token: String,
}

pub(crate) async fn a_pull_request_goes_to_production(node: Arc<Node>) -> Result<()> {
    World::tell(node, async |world| {
        let _enforcer = policies::enforce(world).await?;
        packages::serve(world).await?;
        let forge = Forge::beside_a_platform(world, "--set apps.defaultSize=shared-m").await?;
        console::answers(world).await?;
        let (_, browser) = tokio::try_join!(log_in(world, OWNER, "--role owner"), log_in(world, MEMBER, ""))?;
        let shop = Shop { world, forge, token: token(&browser).await?, browser };
        let told = Box::pin(story(&shop)).await;
        if told.is_err() {
            let script = r#"kubectl get apps -A -o jsonpath='{range .items[*]}{.metadata.name} {.status}{"\n"}{end}'"#;
            eprintln!("{}--- Gitea\n{}", world.sh("", script).await?, shop.forge.log());
        }
        told
    })
    .await
}

async fn story(shop: &Shop<'_>) -> Result<()> {
    let world = shop.world;
    let first = world.stage("connect", connect(shop)).await?;
    let status = world.stage("the commit's status links to its build", links_to_its_build(shop, &first, 1)).await;
    let (own, forked, begun) = tokio::join!(
        Box::pin(request::story(shop)),
        Box::pin(fork::story(shop)),
        world.stage("production begins with a promotion", production::begin(shop)),
    );
    let merged = match &own {
        Ok(number) => world.stage("the merge", request::is_merged(shop, *number)).await,
        Err(_) => Err(anyhow::anyhow!("nothing is merged")),
    };
    let promoted = if merged.is_ok() && begun.is_ok() { production::story(shop).await } else { Ok(()) };
    all([status, own.map(drop), forked, begun, merged, promoted])
}

/// Each build tells which versions have been built with its cache before, and which secret it has got.
fn dockerfile(world: &World) -> String {
    format!(
        r#"FROM {}/{CLIENTS}
USER root
WORKDIR /app
COPY version ./
RUN --mount=type=cache,id=versions,target=/cache --mount=type=secret,id=API_KEY \
    echo "cached: [$(ls /cache | xargs)]" >build.txt && touch /cache/$(cat version) && \
    echo "secret: [$(cat /run/secrets/API_KEY)]" >>build.txt
{}
COPY --chmod=755 cgi-bin cgi-bin
USER 1000
"#,
        world.node.registry_address(),
        packages::download()
    )
}

fn settings() -> Value {
    let resources = json!({"requests": {"cpu": "5m", "memory": "16Mi"}, "limits": {"cpu": 1, "memory": "128Mi"}});
    json!({
        "build": {"secrets": ["API_KEY"]},
        "bindings": [{"kind": "Postgres", "name": "db"}],
        "processes": {"web": {"resources": resources}},
        "rollout": {"watch": "0s"},
    })
}

/// Returns the first commit.
async fn connect(shop: &Shop<'_>) -> Result<String> {
    write("shop/Dockerfile", dockerfile(shop.world))?;
    write("shop/Procfile", "web: trap 'exit 0' TERM; httpd -f -p $PORT -h /app & wait\n")?;
    write("shop/cgi-bin/index.cgi", PAGE)?;
    write("shop/shpyrd.yaml", settings().to_string())?;
    write("shop/version", "first")?;
    shop.forge.publish(REPOSITORY).await?;
    let script = format!(
        "bko-install app create {STAGING}; bko-install members set {MEMBER}@example.org developer -a {STAGING}
        bko-install app config set API_KEY={STAGING_KEY} -a {STAGING}
        {}
        bko-install app previews config set API_KEY={PREVIEW_KEY} -a {STAGING}",
        shop.forge.connect(REPOSITORY, &format!("--previews -a {STAGING}"))
    );
    shop.sh(OWNER, &script).await?;
    shop.shows(STAGING, &["version: first", "rows: []", &format!("secret: [{STAGING_KEY}]")]).await?;
    mentions(&shop.ask(Method::POST, STAGING, STAGING_ROW).await?, &[&format!("rows: [{STAGING_ROW}]")])?;
    shop.forge.fork(REPOSITORY).await?;
    shop.forge.branch(USER, REPOSITORY, request::FOLDER, request::BRANCH).await?;
    shop.forge.branch(STRANGER, REPOSITORY, fork::FOLDER, fork::BRANCH).await?;
    Ok(shop.world.sh(REPOSITORY, "git rev-parse HEAD").await?.trim().to_owned())
}

async fn links_to_its_build(shop: &Shop<'_>, commit: &str, release: u32) -> Result<()> {
    let status = shop.forge.status(REPOSITORY, commit, &format!("bko/{STAGING}"), "success").await?;
    let spec = shop.world.object(STAGING, &format!("releases/{STAGING}-v{release}")).await?["spec"].take();
    let link = text(&status["target_url"]);
    ensure!(spec["revision"] == commit && link.ends_with(&format!("/builds/{}", spec["build"])), "{link} for {spec}");
    mentions(&shop.browser.open(link).await?.is(200)?.body, &[&commit[..7]])
}

fn preview(number: u64) -> String {
    format!("{STAGING}-pr-{number}")
}

fn url(app: &str) -> String {
    format!("https://{app}.{DOMAIN}")
}

/// A build, a database and a rollout take longer than one wait may.
pub(crate) async fn patiently<T>(what: &str, look: impl AsyncFn() -> Result<T>) -> Result<T> {
    match eventually(what, &look).await {
        Ok(seen) => Ok(seen),
        Err(_) => eventually(what, &look).await,
    }
}

impl Shop<'_> {
    /// Runs a script of somebody who is signed in.
    async fn sh(&self, who: &str, script: &str) -> Result<String> {
        self.world.ends(0, "", &without_kubeconfig(who, script)).await
    }

    /// The member asks an app.
    async fn ask(&self, method: Method, app: &str, body: &'static str) -> Result<String> {
        let request = self.world.internet.visitor()?.build()?.request(method, url(app)).body(body);
        let answer = request.header("X-Shpyrd-Token", &self.token).send().await?;
        ensure!(answer.status() == 200, "{app} answers {}: {}", answer.status(), answer.text().await?);
        Ok(answer.text().await?)
    }

    /// Waits until an app's page has these words, and returns it.
    async fn shows(&self, app: &str, words: &[&str]) -> Result<String> {
        patiently(&format!("the page of {app}"), async || {
            let page = self.ask(Method::GET, app, "").await?;
            mentions(&page, words).map(|()| page)
        })
        .await
    }

    /// Waits until nobody without a sign-in gets another answer of an app.
    async fn anybody_gets(&self, app: &str, status: u16) -> Result<()> {
        crate::apps::edge::traefik::answers(
            self.world,
            &self.world.internet.pebble.root,
            &format!("{app}.{DOMAIN}"),
            status,
        )
        .await
    }

    /// Waits until `app previews` has a request at this commit and in this state, and returns its entry.
    async fn listed(&self, number: u64, commit: &str, state: &str) -> Result<Value> {
        eventually(&format!("request {number} is {state}"), async || {
            let list: Value = serde_json::from_str(
                &self.sh(MEMBER, &format!("bko-install app previews -a {STAGING} --json")).await?,
            )?;
            let is_it = |it: &&Value| it["number"] == number && it["commit"] == commit && it["state"] == state;
            items(&list["previews"]).iter().find(is_it).cloned().with_context(|| list.to_string())
        })
        .await
    }

    /// The farm has a daemon whose key begins so.
    async fn has_builder(&self, key: &str) -> Result<()> {
        mentions(&self.world.sh("", "kubectl get buildprojects -A -o name").await?, &[&format!("/{key}")])
    }

    async fn has_project(&self, app: &str) -> Result<bool> {
        let path = format!("/api/v1/namespaces?fieldSelector=metadata.name%3Dapp-{app}");
        Ok(!items(&self.world.get(&path).await?["items"]).is_empty())
    }

    /// Neither a preview's page nor an object in its project has any of these words, nor anything secret of staging.
    async fn has_none_of(&self, app: &str, others: &[&str]) -> Result<()> {
        let script = format!(
            "kubectl -n app-{app} get apps,builds,releases,configmaps,jobs,pods -o json
            kubectl -n app-{app} get secrets -o go-template='{{{{range .items}}}}{{{{range .data}}}}{{{{base64decode .}}}} {{{{end}}}}{{{{end}}}}'"
        );
        let held = self.world.sh("", &script).await? + &self.ask(Method::GET, app, "").await?;
        let staging = self.ask(Method::GET, STAGING, "").await?;
        let database = staging.lines().find_map(|line| line.strip_prefix("DATABASE_URL=")).context("no database")?;
        let password = database.parse::<reqwest::Url>()?.password().context("no password")?.to_owned();
        for (at, secret) in [STAGING_KEY, STAGING_ROW, &password, &self.forge.token].iter().chain(others).enumerate() {
            ensure!(!held.contains(secret), "{app} has the secret number {at}");
        }
        Ok(())
    }
}
