//! A whole `app rehearse` on a real node, beside `pg_restore` and the same migration by hand. Then the time of a lock in
//! the report, beside what a client of the copy waits.

#![allow(clippy::disallowed_methods, reason = "a benchmark measures time")]
#![allow(clippy::unwrap_used, clippy::print_stderr, reason = "speaks to a person")]

#[path = "../tests/apps/node/internet.rs"]
#[allow(dead_code, reason = "the tests use the rest")]
mod internet;
#[path = "../tests/apps/node/policies.rs"]
#[allow(dead_code, reason = "the tests use the rest")]
mod policies;
#[path = "../tests/apps/node/registry.rs"]
#[allow(dead_code, reason = "the tests use the rest")]
mod registry;
#[path = "support/report.rs"]
mod report;
#[path = "../tests/apps/node/world.rs"]
#[allow(dead_code, reason = "the tests use the rest")]
mod world;

use std::process::ExitCode;
use std::time::Instant;

use anyhow::{Context as _, Result};
use bko_backup::Identity;
use bko_testkit::s3::{BUCKET, CREDENTIALS, S3};
use bko_testkit::{ADDRESS, Node};
use serde_json::{Value, json};

use report::{Table, in_turn};
use world::{CLIENTS, World, items, text, write};

const APP: &str = "shop";
/// The node's volumes are in memory, and count against the server's.
const FLAGS: &str = "--values backup.yaml --set 'apps.sizes.roomy={cpu: \"2\", cpuRequest: 50m, memory: 3Gi}'";
const MEGABYTES: u64 = 100;
const ROWS_IN_A_MEGABYTE: u64 = 6700;
const TABLE: &str = "CREATE TABLE orders (id bigint PRIMARY KEY, email text NOT NULL, amount int NOT NULL, note text)";
/// It writes the table and its index anew, under a lock against reads.
const MIGRATION: &str = "ALTER TABLE orders ALTER amount TYPE bigint";
/// Reads until the migration is over, and says its longest wait.
const READER: &str = "DO 'DECLARE asked timestamptz; most float := 0; BEGIN LOOP
    asked := clock_timestamp(); PERFORM FROM orders LIMIT 1;
    most := greatest(most, extract(epoch FROM clock_timestamp() - asked)); COMMIT;
    EXIT WHEN atttypid = ''bigint''::regtype FROM pg_attribute WHERE attrelid = ''orders''::regclass AND attnum = 3;
    PERFORM pg_sleep(0.005);
    END LOOP; RAISE NOTICE ''waited % ms'', round(most * 1000); END'";

async fn app(world: &World, code: i32, words: &str) -> Result<String> {
    world.ends(code, APP, &format!("bko-install app --app {APP} {words}")).await
}

/// The words that run a program in the server of a database.
fn inside(database: &str) -> String {
    format!("kubectl -n app-{APP} exec {database}-postgres-0 --")
}

fn psql(statement: &str) -> String {
    format!("psql \"$DATABASE_URL\" --set ON_ERROR_STOP=1 --command \"{statement}\"")
}

/// Runs `deploy` or `rehearse` with this release command, and returns its seconds.
async fn release(world: &World, code: i32, verb: &str, command: &str) -> Result<f64> {
    let resources = json!({"requests": {"cpu": "5m", "memory": "16Mi"}, "limits": {"cpu": 1, "memory": "256Mi"}});
    let web = json!({"command": "trap 'exit 0' TERM; httpd -f -p $PORT -h /etc & wait", "resources": resources});
    let file = json!({
        "name": APP, "bindings": [{"kind": "Postgres", "name": "db"}], "rehearsal": {"maxLock": "10m"},
        "processes": {"web": web, "release": {"command": command, "resources": resources}},
    });
    write(&format!("{APP}/shpyrd.yaml"), file.to_string())?;
    let begun = Instant::now();
    app(world, code, &format!("{verb} --image {}/{CLIENTS}", world.node.registry_address())).await?;
    Ok(begun.elapsed().as_secs_f64())
}

async fn newest(world: &World) -> Result<Value> {
    let number = world.app(APP).await?["status"]["latestRehearsal"].take();
    Ok(world.object(APP, &format!("rehearsals/{APP}-r{number}")).await?["status"].take())
}

/// Grows the database to this size, backs it up, and leaves a dump of the same rows in the server `hand`.
async fn fill(world: &World, megabytes: u64) -> Result<()> {
    let numbers = format!("generate_series((SELECT count(*) + 1 FROM orders), {})", megabytes * ROWS_IN_A_MEGABYTE);
    let rows = "n, 'user' || n || '@example.org', n % 1000, md5(n::text) || ' was ordered by telephone'";
    let (db, hand) = (inside("db"), inside("hand"));
    let insert = format!("psql -c \"INSERT INTO orders SELECT {rows} FROM {numbers} n\"");
    let script = format!(
        "{db} {insert}
        {hand} psql -c '{TABLE}'; {hand} {insert}
        {hand} pg_dump -Fc -f /tmp/dump; {hand} psql -c 'DROP TABLE orders'"
    );
    world.ends(0, "", &script).await?;
    app(world, 0, "pg backup db").await.map(drop)
}

/// The server runs already, and has the dump on its disk.
async fn by_hand(world: &World) -> Result<f64> {
    let (hand, begun) = (inside("hand"), Instant::now());
    world.ends(0, "", &format!("{hand} sh -ec \"pg_restore -d app /tmp/dump; psql -c '{MIGRATION}'\"")).await?;
    let took = begun.elapsed().as_secs_f64();
    world.sh("", &format!("{hand} psql -U postgres -c 'DROP TABLE orders' -c CHECKPOINT")).await.map(|_| took)
}

/// The milliseconds of the lock in the report, and those of the reader.
async fn lock(world: &World) -> Result<(f64, f64)> {
    // Only a command that fails has its last lines in the status.
    release(world, 1, "rehearse", &format!("{} & sleep 1; {}; wait; exit 1", psql(READER), psql(MIGRATION))).await?;
    let status = newest(world).await?;
    let reported = items(&status["report"]["databases"][0]["findings"]["tables"]).first();
    let waited = text(&status["logTail"]).split("waited ").nth(1).and_then(|rest| rest.split(' ').next()?.parse().ok());
    reported.and_then(|table| table["readsBlockedMillis"].as_f64()).zip(waited).with_context(|| status.to_string())
}

async fn install(world: &World, s3: &S3) -> Result<()> {
    let backup = json!({
        "url": format!("s3://{BUCKET}/one"), "endpoint": format!("http://{}", s3.address), "secret": "s3",
        "recipients": [Identity::derive(&[7; 32]).recipient().to_string()],
        "log": false, "volumes": false, "images": false,
    });
    write("backup.yaml", json!({"backup": backup}).to_string())?;
    let keys = CREDENTIALS.map(|(name, value)| format!("--from-literal={name}={value}")).join(" ");
    let secret = format!("kubectl create namespace bko-backup; kubectl -n bko-backup create secret generic s3 {keys}");
    world.sh("", &secret).await?;
    world.install_small(FLAGS).await?;
    world.sh("", &format!("mkdir {APP}; bko-install app create {APP}")).await?;
    for name in ["db", "hand"] {
        app(world, 0, &format!("pg create {name} --size roomy --storage 3Gi")).await?;
    }
    world.stage("the live release", release(world, 0, "deploy", &psql(TABLE))).await.map(drop)
}

async fn measure(world: &World) -> Result<()> {
    let (_enforcer, s3) = (policies::enforce(world).await?, S3::start(world.node.tools(), ADDRESS).await?);
    install(world, &s3).await?;
    world.stage("rows and their backup", fill(world, MEGABYTES / report::divisor())).await?;
    let [ours, theirs] = in_turn(report::rounds(3), async |side| match side {
        0 => release(world, 0, "rehearse", &psql(MIGRATION)).await,
        _ => by_hand(world).await,
    })
    .await?;
    let bytes = newest(world).await?["report"]["databases"][0]["findings"]["bytes"].as_f64();
    let work = format!("a rehearsal on {:.0} MB", bytes.context("the report has no size")? / 1e6);
    let (reported, waited) = world.stage("a reader of the copy", lock(world)).await?;
    let mut table = Table::new("rehearsals");
    table.row(&work, "s", &ours, "`pg_restore` and the migration", &theirs)?;
    table.row("the lock in its report", "ms", &[reported], "the longest wait of a reader", &[waited])?;
    table.print();
    Ok(())
}

fn main() -> ExitCode {
    bko_testkit::enter::<Node>(|node, runtime| {
        report::exit(runtime.block_on(World::tell(node, async |world| Box::pin(measure(world)).await)))
    })
}
