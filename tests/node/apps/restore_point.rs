//! A release command half migrates a real database, and one command returns code and data: by the log, and by a dump.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_testkit::s3::S3;
use bko_testkit::{ADDRESS, Node, eventually};
use serde_json::json;

use crate::apps::addons;
use crate::apps::writes::sql;
use bko_testkit::apps::location;
use bko_testkit::apps::world::{CLIENTS, World, mentions, text, write};

const APP: &str = "ledger";
const GOOD: &str = "CREATE TABLE IF NOT EXISTS entries (message text); SELECT message FROM entries";
/// Its first transaction stays.
const HALF: &str = "ALTER TABLE entries RENAME message TO body; DELETE FROM entries; COMMIT; SELECT 1/0";

pub(crate) async fn code_and_data_return_to_before_a_release_command(node: Arc<Node>) -> Result<()> {
    let world = &World::new(node).await?;
    let s3 = S3::start(world.node.tools(), ADDRESS).await?;
    world.stage("init", location::install(world, &s3, &flags(world)?)).await?;
    let told = story(world).await;
    if told.is_err() {
        eprintln!("{}", location::state(world).await);
    }
    told
}

/// A log is replayed by the version that has written it.
fn flags(world: &World) -> Result<String> {
    let image = world.node.archive("postgres.tar")?.reference().to_owned();
    Ok(format!("--set apps.buckets.enabled=false --set apps.addons.images.postgres.15={image}"))
}

async fn story(world: &World) -> Result<()> {
    world.stage("an app whose log is stored", begin(world)).await?;
    world.stage("by the log", there_and_back(world, "db", 2, "restored from the write-ahead log of")).await?;
    world.stage("the log is switched off", without_log(world)).await?;
    let dumped = there_and_back(world, "db-before-v2", 4, "restored from the backup");
    world.stage("by a dump", dumped).await
}

async fn deploy(world: &World, code: i32, database: &str, statements: &str) -> Result<String> {
    let resources = json!({"requests": {"cpu": "5m", "memory": "16Mi"}, "limits": {"cpu": 1, "memory": "128Mi"}});
    let web = json!({"resources": resources, "command": "trap 'exit 0' TERM; httpd -f -p 8080 -h /etc & wait"});
    let command =
        format!("until psql $DATABASE_URL -c 'SELECT 1'; do sleep 1; done; psql $DATABASE_URL -c '{statements}'");
    let file = json!({
        "name": APP, "bindings": [{"kind": "Postgres", "name": database}],
        "processes": {"web": web, "release": {"resources": resources, "command": command}},
    });
    write(&format!("{APP}/shpyrd.yaml"), file.to_string())?;
    world.ends(code, APP, &format!("bko-install app deploy --image {}/{CLIENTS}", world.node.registry_address())).await
}

async fn begin(world: &World) -> Result<()> {
    let script = format!(
        "bko-install app create {APP}; bko-install app -a {APP} pg create db --version 15 --size small --storage 1Gi
        kubectl -n app-{APP} wait postgres/db --for=condition=Log --timeout=4m"
    );
    world.ends(0, "", &script).await?;
    deploy(world, 0, "db", GOOD).await.map(drop)
}

async fn without_log(world: &World) -> Result<()> {
    let small = "--set prometheus.enabled=false --set apps.drains.enabled=false --set apps.watchSeconds=0";
    addons::install(world, &format!("--values backup.yaml {small} {} --set backup.log=false", flags(world)?)).await?;
    let script = format!(
        "until ! kubectl -n app-{APP} get postgres -o jsonpath='{{..conditions[*].type}}' | grep -qw Log; do sleep 1; done
        bko-install app -a {APP} pg delete db --delete-data --confirm db
        kubectl -n app-{APP} rollout status statefulset/db-before-v2-postgres --timeout=3m
        kubectl -n app-{APP} wait postgres/db-before-v2 --for=condition=Ready --timeout=3m"
    );
    world.ends(0, "", &script).await.map(drop)
}

/// The release of this number fails, and the next is the rollback.
async fn there_and_back(world: &World, old: &str, number: u32, origin: &str) -> Result<()> {
    let (back, new) = (format!("bko-install app rollback --data-before v{number}"), format!("db-before-v{number}"));
    // A Service takes a moment to lead to a new pod.
    eventually("the database answers", async || sql(world, APP, old, "SELECT 1").await).await?;
    sql(world, APP, old, &format!("INSERT INTO entries VALUES ('before v{number}')")).await?;
    let rows = sql(world, APP, old, "SELECT message FROM entries").await?;
    let failed = deploy(world, 1, old, HALF).await?;
    eprintln!("{failed}");
    let words = [format!("Postgres {old} may be partly migrated"), format!("`{back}`")];
    let release = world.object(APP, &format!("releases/{APP}-v{number}")).await?;
    for said in [&*failed, text(&release["status"]["hint"])] {
        mentions(said, &[&words[0], &words[1]])?;
    }
    ensure!(sql(world, APP, old, "SELECT count(body) FROM entries").await? == "0", "it was not half changed");

    let said = world.ends(0, APP, &back).await?;
    eprintln!("{said}");
    mentions(&said, &[&format!("moves DATABASE_URL from Postgres {old} to Postgres {new}"), origin])?;
    let found = sql(world, APP, &new, "SELECT message FROM entries").await?;
    ensure!(found == rows, "want {rows:?}, found {found:?}");
    let app = world.app(APP).await?;
    let (status, bound) = (&app["status"], &app["spec"]["bindings"][0]["name"]);
    ensure!(status["latestRelease"] == number + 1 && status["liveRelease"] == number + 1 && *bound == *new, "{app}");
    ensure!(sql(world, APP, old, "SELECT count(body) FROM entries").await? == "0", "the old database has changed");
    Ok(())
}
