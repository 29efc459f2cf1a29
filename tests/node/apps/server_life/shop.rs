//! The server's app, which has a row in PostgreSQL and a file on a volume, and what its developer does with it.

use anyhow::{Result, ensure};
use bko_testkit::eventually;
use bko_testkit::gitea::USER;
use serde_json::json;

use crate::apps::console::URL;
use crate::apps::previews::patiently;
use crate::apps::server::page;
use bko_testkit::apps::forge::Forge;
use bko_testkit::apps::internet::DOMAIN;
use bko_testkit::apps::world::{CLIENTS, World, items, mentions, write};

/// Also the name of its folder and of its repository.
pub(super) const APP: &str = "shop";
const NOTE: &str = "written on the first server";
/// The branch of the pull request, and the folder of its clone.
const BRANCH: &str = "proposal";

const SCHEMA: &str = "CREATE TABLE IF NOT EXISTS notes (body text);\n";
const MIGRATION: &str = "CREATE TABLE IF NOT EXISTS drafts AS SELECT body FROM notes;\n";
const PROCFILE: &str = r#"web: trap 'exit 0' TERM; httpd -f -p $PORT -h /app & wait
release: psql "$DATABASE_URL" --set ON_ERROR_STOP=1 --file /app/schema.sql
"#;
/// A POST stores its body as a row and as a file.
const PAGE: &str = r#"#!/bin/sh
printf 'Content-Type: text/plain\r\nCache-Control: no-store\r\n\r\n'
sql() { psql "$DATABASE_URL" --quiet -At -c "$1" 2>&1; }
if [ "$REQUEST_METHOD" = POST ]; then
    head -c "$CONTENT_LENGTH" >/data/note
    sql "INSERT INTO notes VALUES ('$(cat /data/note)')"
fi
echo "version: $(cat /app/version)"
echo "tables: [$(sql "SELECT tablename FROM pg_tables WHERE schemaname = 'public' ORDER BY 1" | xargs)]"
echo "rows: [$(sql 'SELECT body FROM notes')]"
echo "file: [$(cat /data/note 2>/dev/null)]"
"#;

pub(super) fn url(app: &str) -> String {
    format!("https://{app}.{DOMAIN}")
}

/// Waits until an app answers over HTTPS with these lines.
async fn shows(world: &World, app: &str, lines: &[&str]) -> Result<()> {
    patiently(&format!("the page of {app}"), async || mentions(&page(world, app).await?, lines)).await
}

pub(super) async fn has_its_data(world: &World) -> Result<()> {
    shows(world, APP, &[&format!("rows: [{NOTE}]"), &format!("file: [{NOTE}]")]).await
}

fn write_source() -> Result<()> {
    let dockerfile =
        format!("FROM {CLIENTS}\nCOPY version schema.sql /app/\nCOPY --chmod=755 index.cgi /app/cgi-bin/\nUSER 1000\n");
    let web = json!({"volumes": [{"name": "files", "path": "/data"}], "healthCheck": {"shutdownDelay": "0s"}});
    let settings = json!({
        "bindings": [{"kind": "Postgres", "name": "db"}],
        "volumes": {"files": {"size": "1Gi"}},
        "processes": {"web": web},
        "rollout": {"watch": "0s", "backup": false},
    });
    write(&format!("{APP}/Dockerfile"), dockerfile)?;
    write(&format!("{APP}/shpyrd.yaml"), settings.to_string())?;
    for (file, content) in [("Procfile", PROCFILE), ("index.cgi", PAGE), ("schema.sql", SCHEMA), ("version", "first")] {
        write(&format!("{APP}/{file}"), content)?;
    }
    Ok(())
}

/// Deploys the app through the console, and stores the note.
pub(super) async fn push(world: &World) -> Result<()> {
    write_source()?;
    let create = format!(
        "bko-install cluster token >admin-token; bko-install app create {APP}
        bko-install app --app {APP} pg create db --version 15"
    );
    world.ends(0, "", &create).await?;
    let call = format!("curl -fsS --oauth2-bearer \"$(cat admin-token)\" {URL}/api/workspace");
    eventually("the console answers", async || world.sh("", &call).await).await?;

    let script = format!(
        "git init --quiet; git add .; git commit --quiet -m Begin
        git config credential.{URL}.helper '!echo username=admin; echo password=$(cat $HOME/admin-token); true'
        GIT_SSL_CAINFO=$HOME/roots.pem git push {URL}/git/{APP}.git main"
    );
    mentions(&world.ends(0, APP, &script).await?, &["remote: Release v1 is live"])?;
    shows(world, APP, &["version: first", "rows: []"]).await?;
    world.internet.visitor()?.build()?.post(url(APP)).body(NOTE).send().await?.error_for_status()?;
    has_its_data(world).await
}

/// Leaves the migration uncommitted.
pub(super) async fn rehearse(world: &World) -> Result<()> {
    write(&format!("{APP}/schema.sql"), format!("{SCHEMA}{MIGRATION}"))?;
    world.ends(0, APP, &format!("bko-install app --app {APP} rehearse --working-tree 2>&1")).await?;
    let status = world.object(APP, &format!("rehearsals/{APP}-r1")).await?["status"].take();
    let tables = items(&status["report"]["databases"][0]["findings"]["tables"]);
    let has_copied_the_row = tables.iter().any(|table| table["name"] == "drafts" && table["rowsAfter"] == 1);
    ensure!(status["phase"] == "Passed" && has_copied_the_row, "{status}");
    mentions(&page(world, APP).await?, &["tables: [notes]"])
}

/// Connecting the repository deploys the rehearsed migration. The preview gets neither the row nor the file.
pub(super) async fn preview(world: &World, forge: &Forge<'_>) -> Result<()> {
    write(&format!("{APP}/version"), "second")?;
    forge.publish(APP).await?;
    let connect = forge.connect(APP, &format!("-a {APP}"));
    world.ends(0, "", &format!("{connect}; bko-install app previews on --access public -a {APP}")).await?;

    forge.branch(USER, APP, BRANCH, BRANCH).await?;
    write(&format!("{BRANCH}/version"), "proposed")?;
    let commit = forge.push(BRANCH, "Propose a change").await?;
    let number = forge.propose(USER, APP, BRANCH).await?;
    shows(world, APP, &["version: second", "tables: [drafts notes]"]).await?;

    let preview = format!("{APP}-pr-{number}");
    shows(world, &preview, &["version: proposed", "rows: []", "file: []"]).await?;
    forge.comment(APP, number, &[&url(&preview), &commit[..7], "is ready"]).await?;
    has_its_data(world).await
}

/// Removes the preview, and so frees the server for the stages that follow.
pub(super) async fn disconnect(world: &World) -> Result<()> {
    world.sh("", &format!("bko-install app disconnect -a {APP}")).await?;
    eventually("the preview's project and disks are gone", async || {
        let listed = world.sh("", "kubectl get namespaces,pv").await?;
        ensure!(!listed.contains(&format!("app-{APP}-pr-")), "{listed}");
        Ok(())
    })
    .await
}
