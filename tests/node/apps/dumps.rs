//! The backups of a database, by real Jobs into a real S3 server, with network policies enforced.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_backup::Identity;
use bko_testkit::s3::{BUCKET, CREDENTIALS, Mode, S3};
use bko_testkit::{ADDRESS, Node, eventually, process};
use serde_json::{Value, json};

use crate::apps::{addons, policies};
use bko_testkit::apps::world::{World, items, mentions, ready, text, write};

pub(crate) const APP: &str = "shop";

pub(crate) async fn a_database_comes_back_from_its_proved_backups(node: Arc<Node>) -> Result<()> {
    let world = &World::new(node).await?;
    let (_enforcer, s3) = (policies::enforce(world).await?, S3::start(world.node.tools(), ADDRESS).await?);
    let told = Box::pin(story(world, &s3)).await;
    if told.is_err() {
        let script = "kubectl get postgres -A -o yaml | grep -E '^    name:|reason|message'
            kubectl -n bko-backup get jobs,pods,events";
        eprintln!("{}", world.sh("", script).await.unwrap_or_else(|error| error.to_string()));
    }
    told
}

async fn story(world: &World, s3: &S3) -> Result<()> {
    world.stage("init with a place for backups", install(world, s3, "")).await?;
    world.stage("a backup", a_backup_is_proved(world)).await?;
    world.stage("a failure", a_failure_shows(world, s3)).await?;
    world.stage("a restore", async { mentions(&restored(world, "copy").await?, &["rows: first\n"]) }).await?;
    world.stage("the final backup", the_deletion_waits(world, s3)).await?;
    world.stage("a later project of the name", a_later_project_finds_nothing(world)).await
}

/// Installs with a place for only dumps and archives, as after an upgrade, and with these further flags.
pub(crate) async fn install(world: &World, s3: &S3, flags: &str) -> Result<()> {
    let backup = json!({
        "url": format!("s3://{BUCKET}/one"), "endpoint": format!("http://{}", s3.address), "secret": "s3",
        "recipients": [Identity::derive(&[7; 32]).recipient().to_string()],
        "log": false, "volumes": false, "images": false,
    });
    write("backup.yaml", json!({"backup": backup}).to_string())?;
    let keys = CREDENTIALS.map(|(name, value)| format!("--from-literal={name}={value}")).join(" ");
    let secret = format!("kubectl create namespace bko-backup; kubectl -n bko-backup create secret generic s3 {keys}");
    world.sh("", &secret).await?;
    addons::install(world, &format!("--values backup.yaml {flags}")).await
}

/// Runs a verb of `app pg`. Pods start in it, which may take longer than one step is allowed.
pub(crate) async fn pg(world: &World, words: &str) -> Result<String> {
    let ended = world.shell("", &format!("bko-install app --app {APP} pg {words} 2>&1"))?.output().await?;
    let printed = String::from_utf8_lossy(&ended.stdout).into_owned();
    ensure!(ended.status.success(), "pg {words}:\n{printed}");
    Ok(printed)
}

pub(crate) async fn sql(world: &World, database: &str, statement: &str) -> Result<String> {
    pg(world, &format!("psql {database} -- -Atc \"{statement}\"")).await
}

pub(crate) async fn status(world: &World) -> Result<Value> {
    Ok(world.object(APP, "postgres/db").await?["status"].take())
}

/// Restores `db` under a name, and returns its rows.
async fn restored(world: &World, name: &str) -> Result<String> {
    pg(world, &format!("restore db --as {name}")).await?;
    let rows = sql(world, name, "SELECT 'rows: ' || string_agg(word, ' ') FROM notes").await?;
    pg(world, &format!("delete {name} --delete-data --confirm {name}")).await.map(|_| rows)
}

pub(crate) async fn failed_is(world: &World, wanted: u8) -> Result<()> {
    let pods = world.get("/api/v1/namespaces/bko-apps/pods?labelSelector=app.kubernetes.io/name%3Dbko-apps").await?;
    let url = format!("http://{}:8081/metrics", text(&pods["items"][0]["status"]["podIP"]));
    let line = format!("bko_apps_database_backup_failed{{namespace=\"app-{APP}\",name=\"db\"}} {wanted}\n");
    eventually("the metric", async || mentions(&process::get(&url).await?, &[&line])).await
}

async fn a_backup_is_proved(world: &World) -> Result<()> {
    world.sh("", &format!("bko-install app create {APP}")).await?;
    pg(world, "create db").await?;
    let hidden = "CREATE TABLE hidden AS SELECT 1 AS n; \
                  ALTER TABLE hidden ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY";
    sql(world, "db", &format!("CREATE TABLE notes AS SELECT 'first' AS word; {hidden}")).await?;
    pg(world, "backup db").await?;
    mentions(text(&status(world).await?["backups"][0]["message"]), &["2 tables with 2 rows"])?;
    failed_is(world, 0).await?;
    eventually("no copy of the credentials is left", async || {
        let left = world.sh("", "kubectl -n bko-backup get jobs,pods,secrets -l shpyrd.io/dump-of -o name").await?;
        left.is_empty().then_some(()).context(left)
    })
    .await
}

async fn a_failure_shows(world: &World, s3: &S3) -> Result<()> {
    sql(world, "db", "INSERT INTO notes VALUES ('second')").await?;
    let before = status(world).await?;
    s3.set(Mode::Forbidden);
    let said = pg(world, "backup db").await.err().context("it has succeeded")?;
    s3.set(Mode::Plain);
    mentions(&said.to_string(), &["upload: ", "403"])?;
    let after = status(world).await?;
    let phases: Vec<_> = items(&after["backups"]).iter().map(|backup| text(&backup["phase"])).collect();
    ensure!(phases == ["Failed", "Proved"] && after["lastGoodBackup"] == before["lastGoodBackup"], "{after}");
    let events = format!("kubectl -n app-{APP} get events --field-selector type=Warning,reason=BackupFailed");
    eventually("an Event", async || mentions(&world.sh("", &events).await?, &["403"])).await?;
    failed_is(world, 1).await
}

async fn the_deletion_waits(world: &World, s3: &S3) -> Result<()> {
    sql(world, "db", "INSERT INTO notes VALUES ('last')").await?;
    s3.set(Mode::Forbidden);
    let kubectl = format!("kubectl -n app-{APP}");
    let policy = json!({"spec": {"deletionPolicy": "FinalBackup"}});
    let delete =
        format!("{kubectl} patch postgres db --type merge -p '{policy}'; {kubectl} delete postgres db --wait=false");
    world.sh("", &delete).await?;
    eventually("the deletion says what it waits for", async || {
        mentions(
            text(&ready(&world.object(APP, "postgres/db").await?)["message"]),
            &["final backup", "failed and will be retried"],
        )
    })
    .await?;
    s3.set(Mode::Plain);
    // It is tried again after a pause, which has grown with the failure before.
    let gone = world.shell("", &format!("{kubectl} wait --for=delete postgres/db --timeout=15m"))?.status().await?;
    ensure!(gone.success(), "the database is still there");
    let said = pg(world, "restore copy --as db").await.err().context("it has restored onto a kept disk")?;
    mentions(&said.to_string(), &["the disk of the deleted database db still exists"])?;
    mentions(&restored(world, "again").await?, &["rows: first second last\n"])
}

async fn a_later_project_finds_nothing(world: &World) -> Result<()> {
    world.sh("", &format!("bko-install app --app {APP} destroy --delete-data --confirm {APP}")).await?;
    world.sh("", &format!("bko-install app create {APP}")).await?;
    let restore = async || pg(world, "restore db --as theirs").await.err().context("it has succeeded");
    mentions(&restore().await?.to_string(), &["no verified backup, so no database was created"])?;
    // With a seed of its own, its Job looks into the place for backups.
    pg(world, "create own").await?;
    pg(world, "backup own").await?;
    mentions(&restore().await?.to_string(), &["no verified backup of a database of that name"])
}
