//! A restored database is the same database, a dump whose proof fails is kept, and a pooler is not harmed.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_backup::Identity;
use bko_testkit::postgres::Postgres;
use bko_testkit::s3::S3;
use bko_testkit::{ADDRESS, Node};
use serde_json::json;

use crate::apps::dumps::{APP, failed_is, install, pg, sql, status};
use crate::apps::{addons, policies};
use bko_testkit::apps::world::{World, all, condition, mentions, text, write};

const SECRET: &str = "canary-jwt-4Tq";

pub(crate) async fn a_backup_keeps_what_a_database_is_and_does_it_no_harm(node: Arc<Node>) -> Result<()> {
    let world = &World::new(node).await?;
    let (_enforcer, s3) = (policies::enforce(world).await?, S3::start(world.node.tools(), ADDRESS).await?);
    world.stage("init with a place for backups", install(world, &s3, "")).await?;
    let before = &world.stage("a database with settings", fill(world)).await?;
    let own = async {
        let same = world.stage("backup and restore", a_copy_answers_the_same(world, before)).await;
        all([same, world.stage("an unproved dump", an_unproved_dump_is_kept(world, before)).await])
    };
    let (own, external) = tokio::join!(own, world.stage("a pooler", a_pooler_is_not_harmed(world)));
    let restored = world.stage("cluster restore", the_project_comes_back(world, before)).await;
    let lost = world.stage("a proof that cannot start", a_lost_proof_costs_no_backup(world, before)).await;
    all([own, external, restored, lost])
}

async fn as_superuser(world: &World, statement: &str) -> Result<String> {
    world
        .sh("", &format!("kubectl -n app-{APP} exec db-postgres-0 -- psql -U postgres -d app -c \"{statement}\""))
        .await
}

/// What the ten queries give, and a setting of the role.
async fn answers(world: &World, database: &str) -> Result<String> {
    let psql = format!("bko-install app --app {APP} pg psql {database} -- -At -v ON_ERROR_STOP=1");
    world.sh("", &format!("{psql} <queries.sql 2>/dev/null")).await
}

async fn answers_as(world: &World, database: &str, before: &str) -> Result<()> {
    let after = answers(world, database).await?;
    ensure!(after == before, "{database} answers\n{after}\nwant\n{before}");
    Ok(())
}

async fn fill(world: &World) -> Result<String> {
    write("schema.sql", include_str!("same/schema.sql"))?;
    write("queries.sql", concat!(include_str!("same/queries.sql"), "SHOW statement_timeout;\n"))?;
    world.sh("", &format!("bko-install app create {APP}")).await?;
    pg(world, "create db").await?;
    pg(world, "psql db -- -v ON_ERROR_STOP=1 <schema.sql").await?;
    sql(world, "db", "ALTER ROLE app SET statement_timeout = '30s'").await?;
    as_superuser(world, &format!("ALTER DATABASE app SET app.jwt_secret = '{SECRET}'")).await?;
    let before = answers(world, "db").await?;
    ensure!(before.starts_with("1\n") && before.ends_with("30s\n") && before.lines().count() == 11, "{before}");
    Ok(before)
}

async fn a_copy_answers_the_same(world: &World, before: &str) -> Result<()> {
    let said = pg(world, "backup db").await? + &pg(world, "restore db --as copy").await?;
    mentions(&said, &["Proved", "warning: a restore skips the settings app.jwt_secret"])?;
    ensure!(!said.contains(SECRET), "{said}");
    answers_as(world, "copy", before).await?;
    pg(world, "delete copy --delete-data --confirm copy").await.map(drop)
}

async fn an_unproved_dump_is_kept(world: &World, before: &str) -> Result<()> {
    let proved = status(world).await?["lastGoodBackup"].take();
    as_superuser(world, "CREATE FOREIGN DATA WRAPPER far").await?;
    sql(world, "db", "CREATE TABLE notes AS SELECT 'written since' AS word").await?;
    let said = pg(world, "backup db").await.err().context("it has succeeded")?;
    mentions(&said.to_string(), &["is stored, but not verified", "hint: only a superuser", "--skip-errors"])?;
    let after = status(world).await?;
    ensure!(after["backups"][0]["phase"] == "Unproved" && after["lastGoodBackup"] == proved, "{after}");
    failed_is(world, 1).await?;

    let name = text(&after["backups"][0]["name"]);
    let said = pg(world, &format!("restore db --as saved --backup {name} --skip-errors")).await?;
    mentions(&said, &["skipped because of errors: FOREIGN DATA WRAPPER far"])?;
    mentions(&sql(world, "saved", "TABLE notes").await?, &["written since"])?;
    answers_as(world, "saved", before).await?;
    pg(world, "delete saved --delete-data --confirm saved").await?;
    as_superuser(world, "DROP FOREIGN DATA WRAPPER far").await.map(drop)
}

async fn a_lost_proof_costs_no_backup(world: &World, before: &str) -> Result<()> {
    let absent = format!("{}/absent:17", world.node.registry_address());
    write("scratch.yaml", json!({"apps": {"addons": {"images": {"scratch": {"17": absent}}}}}).to_string())?;
    let leader = async || {
        let lease = world.get("/apis/coordination.k8s.io/v1/namespaces/bko-apps/leases/bko-apps").await;
        lease.map(|mut lease| lease["spec"]["holderIdentity"].take())
    };
    let earlier = leader().await?;
    addons::install(world, "--values backup.yaml --values scratch.yaml").await?;
    ensure!(leader().await? != earlier, "`init` has ended, and the controller with the old settings leads");
    let said = pg(world, "backup db").await.err().context("it has succeeded")?;
    mentions(&said.to_string(), &["is stored, but not verified", "cannot run", "apps.addons.images.scratch"])?;
    let name = status(world).await?["backups"][0]["name"].take();
    pg(world, &format!("restore db --as unchecked --backup {}", text(&name))).await?;
    answers_as(world, "unchecked", before).await
}

async fn a_pooler_is_not_harmed(world: &World) -> Result<()> {
    let server = Postgres::start().await?;
    server.create("far", "canary-far").await?;
    let url = |port: u16| format!("postgresql://far:canary-far@{ADDRESS}:{port}/far");
    let pooled = url(server.pooler("far", "canary-far").await?);
    // The client stays busy, so that the pooler keeps the connections that a dump would have changed.
    server.sql_at(&pooled, "CREATE TABLE users AS SELECT 1 AS n").await?;
    let app = async {
        loop {
            let found = server.sql_at(&pooled, "SELECT count(*), pg_sleep(0.5) FROM users").await?;
            ensure!(found == "1|", "{found}");
        }
    };
    write("pooled.txt", format!("{pooled}?pgbouncer=true&schema=public"))?;
    write("direct.txt", format!("{}?schema=public&sslmode=verify-full", url(server.port)))?;
    write("far.pem", &server.ca)?;
    let backups = async {
        pg(world, "create far --version 17 --url-stdin <pooled.txt").await?;
        let said = pg(world, "backup far").await.err().context("it has dumped through the pooler")?;
        mentions(&said.to_string(), &["points to a connection pooler", "--backup-url-file"])?;
        pg(world, "update far --backup-url-file direct.txt --backup-ca-file far.pem --backup-disk-space 2Gi").await?;
        mentions(&pg(world, "backup far").await?, &["Proved", "1 table with 1 row"])?;
        let uri = format!("kubectl -n app-{APP} get secret far-app -o jsonpath={{.data.uri}} | base64 -d");
        mentions(&world.sh("", &uri).await?, &[&pooled])
    };
    tokio::select! {
        ended = backups => ended,
        failed = app => failed,
    }
}

async fn the_project_comes_back(world: &World, before: &str) -> Result<()> {
    pg(world, "backup db").await?;
    write("key.txt", Identity::derive(&[7; 32]).expose())?;
    let script = format!(
        "exec 2>&1; bko-install cluster backup --to now.tar.zst.age; kubectl delete namespace app-{APP}
        bko-install cluster restore --file now.tar.zst.age --identity key.txt --project {APP} --conflict skip --yes"
    );
    let ended = world.shell("", &script)?.output().await?;
    let said = String::from_utf8_lossy(&ended.stdout);
    ensure!(ended.status.success(), "{said}");
    answers_as(world, "db", before).await?;
    let database = world.object(APP, "postgres/db").await?;
    mentions(text(&condition(&database, "Restored")["message"]), &["restored from the backup", "app.jwt_secret"])?;
    mentions(&said, &["app.jwt_secret"])
}
