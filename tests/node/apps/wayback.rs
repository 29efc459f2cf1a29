//! The way back from a bad `DELETE`, and imports, with real databases and a real location for backups.

mod imports;

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::s3::S3;
use bko_testkit::{ADDRESS, Node};
use serde_json::json;

use crate::apps::{console, dumps, policies};
use bko_testkit::apps::world::{CLIENTS, HOME, World, all, mentions, text, write};

const APP: &str = "diary";
const SMALL: &str = "--set prometheus.enabled=false --set apps.buckets.enabled=false --set apps.drains.enabled=false";
/// It leaves a row in the database that it has run against. A new pod is not let through network policies at once.
const RELEASE: &str = "until psql $DATABASE_URL -c 'SELECT 1'; do sleep 1; done; \
    psql $DATABASE_URL -c 'CREATE TABLE IF NOT EXISTS runs (n serial); INSERT INTO runs DEFAULT VALUES'";
const MOVES_BACK: &str = "shpyrd.yaml would switch DATABASE_URL from Postgres db2 to Postgres db,";

pub(crate) async fn deleted_rows_come_back_and_imports_lose_nothing(node: Arc<Node>) -> Result<()> {
    let world = &World::new(node).await?;
    let (_enforcer, s3) = (policies::enforce(world).await?, S3::start(world.node.tools(), ADDRESS).await?);
    world.stage("init with a backup location", dumps::install(world, &s3, SMALL)).await?;
    let (moved, imported) = tokio::join!(Box::pin(story(world)), Box::pin(imports::story(world)));
    let refused = world.stage("import: a backup that fails", imports::a_failed_backup_stops_it(world, &s3)).await;
    let without = world.stage("import: no backup location", imports::without_a_location_it_refuses(world)).await;
    let told = all([moved, imported, refused, without]);
    if told.is_err() {
        eprintln!("{}", world.state().await);
    }
    told
}

async fn story(world: &World) -> Result<()> {
    world.stage("an app with a backup", begin(world)).await?;
    world.stage("restore and switch", one_command_brings_the_rows_back(world)).await?;
    all([
        world.stage("a deploy stops", a_deploy_does_not_move_back_unasked(world)).await,
        world.stage("a failed release command", a_failed_release_command_names_the_backup(world)).await,
        world.stage("a deploy asks", a_yes_moves_back(world)).await,
        world.stage("a command that leaves its input unread", unread_input_ends(world)).await,
        world.stage("destroy and create", the_next_app_of_the_name_asks_too(world)).await,
    ])
}

/// The app is on `db2`, and both databases outlive it. An app that was never deployed changes nothing of that.
async fn the_next_app_of_the_name_asks_too(world: &World) -> Result<()> {
    let again = format!("bko-install app destroy --confirm {APP}; bko-install app create {APP}");
    exits(world, 0, APP, &format!("{again}; {again}")).await?;
    write_file("db", RELEASE)?;
    let refused = exits(world, 5, APP, &deploy(world)).await?;
    mentions(&refused, &[MOVES_BACK])?;
    write_file("db2", RELEASE)?;
    exits(world, 0, APP, &deploy(world)).await.map(drop)
}

/// Runs a script in a project's folder. Pods start in it, which may take longer than one step is allowed.
async fn exits(world: &World, code: i32, app: &str, script: &str) -> Result<String> {
    let ended = world.shell(app, &format!("exec 2>&1\n{script}"))?.output().await?;
    let printed = String::from_utf8_lossy(&ended.stdout).into_owned();
    ensure!(ended.status.code() == Some(code), "`{script}` ended with {}, want {code}:\n{printed}", ended.status);
    Ok(printed)
}

async fn sql(world: &World, app: &str, database: &str, statement: &str) -> Result<String> {
    let printed = exits(world, 0, app, &format!("bko-install app pg psql {database} -- -Atc \"{statement}\"")).await?;
    Ok(printed.trim().into())
}

fn through_the_console(script: &str) -> String {
    format!(
        "unset KUBECONFIG; export SHPYRD_URL=https://shpyrd.apps.example.com SHPYRD_TOKEN=$(cat ../admin-token) \
         SHPYRD_CA_FILE={HOME}/roots.pem\n{script}"
    )
}

fn write_file(database: &str, release: &str) -> Result<()> {
    let resources = json!({"requests": {"cpu": "5m", "memory": "16Mi"}, "limits": {"cpu": 1, "memory": "128Mi"}});
    let web = json!({"resources": resources, "command": "trap 'exit 0' TERM; httpd -f -p 8080 -h /etc & wait"});
    let file = json!({
        "name": APP, "bindings": [{"kind": "Postgres", "name": database}], "rollout": {"watch": "0s", "backup": false},
        "processes": {"web": web, "release": {"resources": resources, "command": release}},
    });
    write(&format!("{APP}/shpyrd.yaml"), file.to_string())
}

fn deploy(world: &World) -> String {
    format!("bko-install app deploy --image {}/{CLIENTS}", world.node.registry_address())
}

/// The latest release, and the database of the live one.
async fn state(world: &World) -> Result<(u64, String)> {
    let status = world.app(APP).await?["status"].take();
    let live = world.object(APP, &format!("releases/{APP}-v{}", status["liveRelease"])).await?;
    Ok((status["latestRelease"].as_u64().context("no release")?, text(&live["spec"]["bindings"][0]["name"]).into()))
}

async fn begin(world: &World) -> Result<()> {
    write_file("db", RELEASE)?;
    let create = format!("bko-install app create {APP}; bko-install app pg create db --size shared-m");
    exits(world, 0, APP, &format!("{create}; {}", deploy(world))).await?;
    sql(world, APP, "db", "CREATE TABLE notes AS SELECT 'kept' AS word").await?;
    exits(world, 0, APP, "bko-install app pg backup db").await?;
    sql(world, APP, "db", "DELETE FROM notes; INSERT INTO notes VALUES ('later')").await?;
    console::answers(world).await
}

async fn one_command_brings_the_rows_back(world: &World) -> Result<()> {
    let refused = exits(world, 5, APP, "bko-install app pg restore other --as db2 --switch").await?;
    mentions(&refused, &["Postgres other is not attached", "nothing was restored"])?;
    let said = exits(world, 0, APP, &through_the_console("bko-install app pg restore db --as db2 --switch")).await?;
    mentions(
        &said,
        &["v2 moves DATABASE_URL from Postgres db to Postgres db2", "shpyrd.yaml still lists Postgres db"],
    )?;
    ensure!(state(world).await? == (2, "db2".into()), "want one release, with db2:\n{said}");
    let seen = exits(
        world,
        0,
        APP,
        r#"bko-install app run -- 'until psql $DATABASE_URL -Atc "TABLE notes"; do sleep 1; done'"#,
    );
    mentions(&seen.await?, &["\nkept\n"])?;
    ensure!(sql(world, APP, "db", "TABLE notes").await? == "later", "the damaged database has changed");
    Ok(())
}

async fn a_deploy_does_not_move_back_unasked(world: &World) -> Result<()> {
    for script in [deploy(world), through_the_console(&deploy(world))] {
        mentions(&exits(world, 5, APP, &script).await?, &[MOVES_BACK, "--switch-to db "])?;
    }
    mentions(&exits(world, 5, APP, &at_a_terminal(world, "")).await?, &["Switch to db? [y/N]"])?;
    ensure!(state(world).await? == (2, "db2".into()));
    ensure!(sql(world, APP, "db", "SELECT count(*) FROM runs").await? == "1", "a release command has run against db");
    Ok(())
}

/// Deploys, and types the answer once the question is there.
fn at_a_terminal(world: &World, answer: &str) -> String {
    format!(
        ": >../screen; {{ until grep -q -e 'y/N' -e 'Script done' ../screen; do sleep 0.1; done; echo '{answer}'; }} |
        timeout 600 script --return --flush --command '{}' ../screen",
        deploy(world)
    )
}

async fn a_failed_release_command_names_the_backup(world: &World) -> Result<()> {
    exits(world, 0, APP, "bko-install app pg backup db2").await?;
    let backup = world.object(APP, "postgres/db2").await?["status"]["backups"][0]["name"].take();
    write_file("db2", "echo half done; exit 1")?;
    let way_back = format!("pg restore db2 --backup {} --as NEW --switch", text(&backup));
    let said = exits(world, 1, APP, &deploy(world)).await?;
    mentions(
        &said,
        &["Postgres db2 may be partly migrated", "(rollout.backup is false)", " old: ", "rollback 2", &way_back],
    )
}

async fn a_yes_moves_back(world: &World) -> Result<()> {
    write_file("db", RELEASE)?;
    mentions(&exits(world, 0, APP, &at_a_terminal(world, "y")).await?, &[MOVES_BACK])?;
    ensure!(state(world).await?.1 == "db");
    write_file("db2", RELEASE)?;
    exits(world, 0, APP, &through_the_console(&format!("{} --switch-to db2", deploy(world)))).await?;
    ensure!(state(world).await?.1 == "db2");
    Ok(())
}

/// The input never ends, and `timeout` would end with 124.
async fn unread_input_ends(world: &World) -> Result<()> {
    for (code, words) in [(3, "pg psql db -- -v ON_ERROR_STOP=1 -f -"), (0, "shell -- sleep 2")] {
        let said =
            exits(world, code, APP, &format!("timeout 120 bko-install app {words} < <(yes 'SELECT 1/0;')")).await?;
        ensure!(!said.contains("bko-command-ended"), "{said}");
    }
    Ok(())
}
