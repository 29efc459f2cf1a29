//! A whole `app rehearse` on a real node, beside `pg_restore` and the same migration by hand.
//!
//! The time line of each rehearsal goes to standard error.

use std::collections::BTreeSet;
use std::time::Instant;

use crate::eventually;
use crate::s3::{BUCKET, CREDENTIALS, S3};
use anyhow::{Result, bail, ensure};
use bko_apps_core::api::label;
use bko_backup::Identity;
use futures::StreamExt as _;
use futures::stream::BoxStream;
use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use kube::api::{ApiResource, DynamicObject, GroupVersionKind};
use kube::runtime::{WatchStreamExt as _, watcher};
use serde_json::{Value, json};

use crate::apps::world::{CLIENTS, World, items, name, ready, text, write};
use crate::bench::orders::{self, TABLE};
use crate::bench::report::{self, Table};

pub const APP: &str = "shop";
/// It writes the table and its index anew, under a lock against reads.
pub const MIGRATION: &str = "ALTER TABLE orders ALTER amount TYPE bigint";
/// Volumes that are in memory count against the server's.
const FLAGS: &str = "--values backup.yaml --set 'apps.sizes.roomy={cpu: \"2\", cpuRequest: 50m, memory: 3Gi}'";

async fn app(world: &World, code: i32, words: &str) -> Result<String> {
    world.ends(code, APP, &format!("bko-install app --app {APP} {words}")).await
}

/// The words that run a program in the server of a database.
fn inside(database: &str) -> String {
    format!("kubectl -n app-{APP} exec {database}-postgres-0 --")
}

pub fn psql(statement: &str) -> String {
    format!("psql \"$DATABASE_URL\" --set ON_ERROR_STOP=1 --command \"{statement}\"")
}

/// Runs `deploy` or `rehearse` with this release command, and returns its seconds.
pub async fn release(world: &World, code: i32, verb: &str, command: &str) -> Result<f64> {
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

/// Installs, and deploys the app. Its database `db` and the server `hand` have disks of this size.
pub async fn install(world: &World, s3: &S3, storage: &str) -> Result<()> {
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
    for database in ["db", "hand"] {
        app(world, 0, &format!("pg create {database} --size roomy --storage {storage}")).await?;
    }
    // A database without a dump would get its first one after three minutes, during a measurement.
    app(world, 0, "pg backup hand").await?;
    world.stage("the live release", release(world, 0, "deploy", &psql(TABLE))).await.map(drop)
}

/// Grows the database to this size, backs it up, and leaves a dump of the same rows in the server `hand`. Returns the
/// bytes of the database.
async fn fill(world: &World, megabytes: u64) -> Result<u64> {
    let backed_up = async {
        let bytes = orders::fill(&world.node, APP, megabytes).await?;
        app(world, 0, "pg backup db").await?;
        world.ends(0, "", &format!("{} psql -U postgres -c CHECKPOINT", inside("db"))).await?;
        anyhow::Ok(bytes)
    };
    let dumped = async {
        orders::sql(&world.node, APP, "hand", &format!("{TABLE}; {}", orders::insert(megabytes))).await?;
        world.ends(0, "", &format!("{} pg_dump -Fc -f /tmp/dump", inside("hand"))).await?;
        empty_hand(world).await
    };
    let (bytes, ()) = tokio::try_join!(backed_up, dumped)?;
    Ok(bytes)
}

async fn empty_hand(world: &World) -> Result<()> {
    let script = format!("{} psql -U postgres -c 'DROP TABLE orders' -c CHECKPOINT", inside("hand"));
    world.ends(0, "", &script).await.map(drop)
}

/// The server runs already, and has the dump on its disk.
async fn by_hand(world: &World) -> Result<f64> {
    let (hand, begun) = (inside("hand"), Instant::now());
    world.ends(0, "", &format!("{hand} sh -ec \"pg_restore -d app /tmp/dump; psql -c '{MIGRATION}'\"")).await?;
    let took = begun.elapsed().as_secs_f64();
    empty_hand(world).await.map(|()| took)
}

/// The seconds until the verdict. It returns only when the pods are gone, whose end would slow the other side.
async fn rehearse(world: &World) -> Result<f64> {
    let work = async {
        let took = release(world, 0, "rehearse", &psql(MIGRATION)).await?;
        eprintln!("{took:>7.2} s  `app rehearse` has ended");
        let are_gone = async || {
            let pods = world.get("/api/v1/pods").await?;
            let left = Vec::from_iter(items(&pods["items"]).iter().filter(|pod| is_of_a_rehearsal(pod)).map(name));
            ensure!(left.is_empty(), "there are {left:?}");
            anyhow::Ok(())
        };
        eventually("the rehearsal's pods are gone", are_gone).await?;
        anyhow::Ok(took)
    };
    tokio::select! {
        took = work => took,
        () = print_time_line(world) => bail!("the watches of the time line have ended"),
    }
}

/// The pod that restores the dump has no label.
fn is_of_a_rehearsal(pod: &Value) -> bool {
    pod["metadata"]["labels"][label::REHEARSAL].is_string() || name(pod).starts_with("rehearsal-")
}

/// Prints each fact about rehearsals and their pods when it is first seen. The objects' own times are whole seconds.
async fn print_time_line(world: &World) {
    let (begun, mut seen) = (Instant::now(), BTreeSet::new());
    let rehearsals = ApiResource::from_gvk(&GroupVersionKind::gvk("shpyrd.io", "v1alpha1", "Rehearsal"));
    let mut changes = futures::stream::select(
        watch(world, &rehearsals, rehearsal_facts),
        watch(world, &ApiResource::erase::<Pod>(&()), pod_facts),
    );
    while let Some(facts) = changes.next().await {
        for fact in facts {
            if seen.insert(fact.clone()) {
                eprintln!("{:>7.2} s  {fact}", begun.elapsed().as_secs_f64());
            }
        }
    }
}

/// The facts of each object of a kind that changes from now on.
fn watch(world: &World, kind: &ApiResource, facts: fn(&Value) -> Vec<String>) -> BoxStream<'static, Vec<String>> {
    let api = Api::<DynamicObject>::all_with(world.node.client(), kind);
    let events = watcher(api, watcher::Config::default()).default_backoff();
    let changes = events.map(move |event| match event {
        Ok(watcher::Event::Apply(object)) => facts(&json!(object)),
        Ok(watcher::Event::Delete(object)) => vec![format!("{}: is gone", name(&json!(object)))],
        _ => Vec::new(),
    });
    changes.boxed()
}

fn rehearsal_facts(rehearsal: &Value) -> Vec<String> {
    vec![format!("{}: {}", name(rehearsal), ready(rehearsal)["message"].as_str().unwrap_or("exists"))]
}

fn pod_facts(pod: &Value) -> Vec<String> {
    if !is_of_a_rehearsal(pod) {
        return Vec::new();
    }
    let (status, mut facts) = (&pod["status"], vec!["exists".to_owned()]);
    facts.extend(status["podIP"].is_string().then(|| "has an address".to_owned()));
    for container in items(&status["initContainerStatuses"]).iter().chain(items(&status["containerStatuses"])) {
        for state in ["running", "terminated"] {
            if container["state"][state].is_object() {
                facts.push(format!("{} is {state}", text(&container["name"])));
            }
        }
    }
    facts.extend((ready(pod)["status"] == "True").then(|| "is ready".to_owned()));
    facts.into_iter().map(|fact| format!("{}: {fact}", name(pod))).collect()
}

/// Fills the database to this size, and adds the row of its rehearsal.
pub async fn compare(world: &World, table: &mut Table, megabytes: u64, rounds: usize) -> Result<()> {
    let bytes = world.stage("rows and their backup", fill(world, (megabytes / report::divisor()).max(1))).await?;
    let work = format!("a rehearsal on {}", orders::size(bytes));
    let turn = async |side: usize| {
        // Neither side pays for the other's writes. The first takes them to the file that holds the sandbox's disk.
        world.ends(0, "", "sync; sync").await?;
        if side == 0 { rehearse(world).await } else { by_hand(world).await }
    };
    let row = |table: &mut Table, [ours, theirs]: &[Vec<f64>; 2]| {
        table.row(&work, "s", ours, "`pg_restore` and the migration", theirs)
    };
    table.compare(rounds, turn, row).await.map(drop)
}
