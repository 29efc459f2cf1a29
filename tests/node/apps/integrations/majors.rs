//! The versions that an installation has by default, data that moves to the next one, and the pulls of CRI-O.

mod crio;
mod stores;

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::s3::S3;
use bko_testkit::{ADDRESS, Node, eventually};
use jiff::Timestamp;
use serde_json::json;

use crate::apps::writes::sql;
use crate::apps::{console, filled, policies, rehearsals};
use bko_testkit::apps::location;
use bko_testkit::apps::world::{CLIENTS, World, all, items, mentions, text, write};

const APP: &str = filled::APP;
const MANUAL: &str = "docs/apps/addons.md";
/// Adds the version of its server to the table `seen`, five times a second.
const WEB: &str = "trap 'exit 0' TERM; httpd -p $PORT -h /etc; while :; do \
    psql -q $DATABASE_URL -c 'INSERT INTO seen DEFAULT VALUES'; sleep 0.2; done";
/// With what a dump writes otherwise from one version to the next.
const SCHEMA: &str = "CREATE EXTENSION citext; CREATE EXTENSION pg_trgm;
    CREATE TABLE seen (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
        major int NOT NULL DEFAULT current_setting('server_version_num')::int / 10000);
    CREATE TABLE notes (word citext NOT NULL, size int GENERATED ALWAYS AS (length(word)) STORED) PARTITION BY HASH (word);
    CREATE TABLE all_notes PARTITION OF notes FOR VALUES WITH (MODULUS 1, REMAINDER 0);
    CREATE INDEX ON notes USING gin ((word::text) gin_trgm_ops);
    INSERT INTO notes VALUES ('Kept'), ('Deleted');
    CREATE MATERIALIZED VIEW sizes AS SELECT word, size FROM notes;
    ALTER DATABASE app SET timezone = 'UTC'; ALTER ROLE app SET statement_timeout = '77s'";
const NOTE: &str = "SELECT size || ' ' || current_setting('statement_timeout') FROM sizes WHERE word = 'kept'";

pub(crate) async fn the_default_versions_run_and_data_moves_up(node: Arc<Node>) -> Result<()> {
    let world = &World::new(node).await?;
    let (_enforcer, s3) = (policies::enforce(world).await?, S3::start(world.node.tools(), ADDRESS).await?);
    world.stage("init", install(world, &s3)).await?;
    world.stage("the console on 17", the_console_has_the_default(world)).await?;
    // First, so that a node which cannot pull ends the story early.
    world.stage("an app on 17", deploy(world)).await?;
    world.stage("CRI-O: a pull", crio::pulls(world)).await?;
    let database = async {
        let past = world.stage("17: the second before", the_second_before(world)).await;
        let moved = world.stage("17: into 18", by_the_manual(world)).await;
        all([past, moved, rehearsals::a_delete_is_held(world).await])
    };
    let (database, stores) = tokio::join!(Box::pin(database), Box::pin(stores::story(world)));
    let told = all([database, stores]);
    if told.is_err() {
        eprintln!("{}", location::state(world).await);
    }
    all([told, world.stage("CRI-O: the line comes and goes", crio::the_line_comes_back_and_goes(world)).await])
}

/// Each of the default names leads to the version that it says.
async fn install(world: &World, s3: &S3) -> Result<()> {
    for archive in ["postgres17", "valkey8", "redis7", "redis8"] {
        world.import(&format!("majors/{archive}.tar")).await?;
    }
    let [eight, nine] = ["majors/valkey8.tar", "valkey.tar"].map(|name| world.node.archive(name));
    let valkey = json!({"8": eight?.reference(), "9": nine?.reference()});
    write("versions.yaml", json!({"apps": {"addons": {"images": {"valkey": valkey}}}}).to_string())?;
    let flags = format!("--values versions.yaml --set apps.buckets.enabled=false {}", crio::FLAGS);
    tokio::try_join!(location::install(world, s3, &flags), world.import("postgres18.tar")).map(drop)
}

async fn the_console_has_the_default(world: &World) -> Result<()> {
    let version = world.node.exec("bko-console", "control-plane-db-0", ["postgres", "--version"]).await?;
    mentions(&version, &["(PostgreSQL) 17."])?;
    console::answers(world).await
}

/// Runs a verb of `app`, which must end with this code.
async fn app(world: &World, code: i32, words: &str) -> Result<String> {
    world.ends(code, APP, &format!("bko-install app {words} 2>&1")).await
}

/// Runs the block of the manual with these words.
async fn manual(world: &World, words: &str) -> Result<String> {
    let page = std::fs::read_to_string(MANUAL)?;
    let mut blocks = page.split("```sh\n").skip(1).filter_map(|rest| rest.split("```").next());
    world.ends(0, APP, blocks.find(|block| block.contains(words)).context("the manual has no such block")?).await
}

async fn deploy(world: &World) -> Result<()> {
    let resources = json!({"requests": {"cpu": "5m", "memory": "16Mi"}, "limits": {"cpu": 1, "memory": "128Mi"}});
    let web = json!({"command": WEB, "resources": resources, "healthCheck": {"shutdownDelay": "0s"}});
    let file = json!({"name": APP, "bindings": [{"kind": "Postgres", "name": "db"}], "processes": {"web": web}});
    write(&format!("{APP}/shpyrd.yaml"), file.to_string())?;
    write(&format!("{APP}/Dockerfile"), format!("FROM {}/{CLIENTS}\n", world.node.registry_address()))?;
    let commit = "git init --quiet; git add .; git commit --quiet --message Begin";
    world.sh(APP, &format!("{commit}; bko-install app create {APP}")).await?;
    app(world, 0, "pg create db --size shared-l --storage 1Gi").await?;
    eventually("it answers", async || sql(world, APP, "db", "SELECT 1").await).await?;
    sql(world, APP, "db", SCHEMA).await?;
    app(world, 0, "deploy").await?;
    writes_to(world, "db", "17").await
}

/// The app's last row is in this database, which has this version.
async fn writes_to(world: &World, database: &str, major: &str) -> Result<()> {
    eventually("the app writes", async || {
        let last = sql(world, APP, database, "SELECT major FROM seen ORDER BY id DESC LIMIT 1").await?;
        ensure!(last == major, "the last row is of {last:?}");
        Ok(())
    })
    .await
}

async fn the_second_before(world: &World) -> Result<()> {
    filled::streams(world, "db").await?;
    let time = Timestamp::now();
    sql(world, APP, "db", "SELECT pg_sleep(1); DELETE FROM notes WHERE word = 'deleted'").await?;
    mentions(
        &app(world, 0, &format!("pg restore db --as past --to {time}")).await?,
        &["restored from the write-ahead log of"],
    )?;
    let found = eventually("it answers", async || sql(world, APP, "past", "SELECT count(*) FROM notes").await).await?;
    ensure!(found == "2", "it has {found} notes");
    app(world, 0, "pg delete past --delete-data --confirm past").await.map(drop)
}

async fn by_the_manual(world: &World) -> Result<()> {
    app(world, 0, "scale web=0").await?;
    eventually("the app has ended", async || {
        let pods =
            world.get(&format!("/api/v1/namespaces/app-{APP}/pods?labelSelector=shpyrd.io/process%3Dweb")).await?;
        ensure!(items(&pods["items"]).is_empty(), "{}", text(&pods["items"][0]["metadata"]["name"]));
        Ok(())
    })
    .await?;
    manual(world, "--version 18 --switch").await?;
    app(world, 0, "scale web=1").await?;
    writes_to(world, "db18", "18").await?;
    let rows = "SELECT count(*) || ' ' || max(id) FROM seen WHERE major = 17";
    let (old, new) = (sql(world, APP, "db", rows).await?, sql(world, APP, "db18", rows).await?);
    ensure!(old == new, "db has the rows {old}, and db18 {new}");
    let note = sql(world, APP, "db18", NOTE).await?;
    ensure!(note == "4 77s", "db18 has the note and the setting {note:?}");
    mentions(&app(world, 0, "pg backup db18").await?, &["Proved"])
}
