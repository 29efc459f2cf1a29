//! A new person gets from a private repository of Gitea to a rollback, with nothing but a browser.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_testkit::gitea::{Gitea, USER};
use bko_testkit::story::Story;
use bko_testkit::{ADDRESS, Node, load_balancer};
use serde_json::{Value, json};

use crate::apps::console::{self, PASSWORD, URL, add_person, as_admin};
use bko_testkit::apps::internet::DOMAIN;
use bko_testkit::apps::world::{CLIENTS, World, text, write};

const APP: &str = "notes";
const EMAIL: &str = "nina@example.org";
const TEAM: &str = "developers";

/// The app's one page.
const PAGE: &str = r#"#!/bin/sh
printf 'Content-Type: text/plain\r\nCache-Control: no-store\r\n\r\n'
echo "greeting: ${GREETING:-none}"
echo "note: $(test -n "$DATABASE_URL" && psql "$DATABASE_URL" -Atc 'SELECT body FROM notes' || echo none)"
"#;
const MIGRATION: &str = "CREATE TABLE notes (body text);\nINSERT INTO notes VALUES ('migrated');\n";

pub(crate) async fn a_new_person_needs_only_a_browser(node: Arc<Node>) -> Result<()> {
    World::tell(node, async |world| story(world, "chromium").await).await
}

/// It installs the platform too.
pub(crate) async fn story(world: &World, browser: &str) -> Result<()> {
    let ip = ADDRESS.parse()?;
    let gitea = async { tokio::task::spawn_blocking(move || Gitea::start_on(ip)).await? };
    let (gitea, ()) = tokio::try_join!(gitea, install(world))?;
    let ((repository, token), ()) = tokio::try_join!(
        world.stage("a private repository", publish(world, &gitea)),
        world.stage("the console", console::answers(world)),
    )?;
    add_person(world, EMAIL, "").await?;
    as_admin(world, &format!("bko-install teams create {TEAM} {EMAIL}")).await?;

    let host = format!("{APP}.{DOMAIN}");
    let hosts = json!({URL.trim_start_matches("https://"): load_balancer::ADDRESS, &host: load_balancer::ADDRESS});
    let given = json!({
        "browser": browser, "url": URL, "hosts": hosts, "email": EMAIL, "password": PASSWORD,
        "app": APP, "appUrl": format!("https://{host}"), "repository": repository, "token": token,
    });
    world.stage("the journey", Story::new("journey", &given)?.tell()).await
}

async fn install(world: &World) -> Result<()> {
    let values = json!({
        "console": {"creators": {"teams": [TEAM]}},
        "apps": {"credentials": {"allowedNetworks": [format!("{ADDRESS}/32")]}},
    });
    write("journey.yaml", values.to_string())?;
    world.install_small("--values journey.yaml").await
}

/// Pushes the app to a new private repository. Returns its address, and a token that may only read.
async fn publish(world: &World, gitea: &Gitea) -> Result<(String, String)> {
    let base = format!("{}/{CLIENTS}", world.node.registry_address());
    let dockerfile =
        format!("FROM {base}\nWORKDIR /app\nCOPY migrate.sql ./\nCOPY --chmod=755 cgi-bin cgi-bin\nUSER 1000\n");
    write(&format!("{APP}/Dockerfile"), dockerfile)?;
    write(&format!("{APP}/Procfile"), "web: trap 'exit 0' TERM; httpd -f -p $PORT -h /app & wait\n")?;
    write(&format!("{APP}/cgi-bin/index.cgi"), PAGE)?;
    write(&format!("{APP}/migrate.sql"), MIGRATION)?;

    let repository = make(gitea, "user/repos", json!({"name": APP, "private": true, "default_branch": "main"})).await?;
    let remote = format!("http://{USER}:{}@{}/{USER}/{APP}.git", gitea.token(), gitea.host());
    let push = format!("git init --quiet; git add .; git commit --quiet -m Begin; git push --quiet {remote} main");
    world.sh(APP, &push).await?;
    let reader = json!({"name": "deploys", "scopes": ["read:repository"]});
    let token = make(gitea, &format!("users/{USER}/tokens"), reader).await?;
    Ok((text(&repository["clone_url"]).to_owned(), text(&token["sha1"]).to_owned()))
}

async fn make(gitea: &Gitea, path: &str, body: Value) -> Result<Value> {
    let (status, made) = gitea.api("POST", path, body).await?;
    ensure!(status == 201, "{path} gives {status}: {made}");
    Ok(made)
}
