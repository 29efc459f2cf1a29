//! An archive that lacks later data, and whose key to the bucket is revoked: a refusal, a drill, and the restore.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use bko_backup::owner::{self, Writer};
use bko_backup::{Addressing, Credentials, Place, S3Settings};
use bko_testkit::s3::{BUCKET, Mode, S3};
use bko_testkit::{ADDRESS, Node, eventually};
use serde_json::json;

use bko_testkit::apps::location::{self, PREFIX};
use bko_testkit::apps::world::{CLIENTS, World, all, condition, mentions, text, write};

/// Begins each script.
const FUNCTIONS: &str = r#"exec 2>&1
    shop() { bko-install app --app shop "$@"; }
    late() { bko-install app --app late "$@"; }
    in_web() { kubectl -n app-shop exec deployment/shop-web -- sh -c "$1"; }
    runs() { kubectl -n app-shop wait apps.shpyrd.io/shop --for=condition=Ready --timeout=5m; }
    database() {
        $1 pg create $2 --size small --storage 512Mi
        $1 pg psql $2 -- -c "CREATE TABLE notes AS SELECT 'row of $1 $2' AS word"
        $1 pg backup $2
        kubectl -n app-$1 wait postgres/$2 --for=condition=Log --timeout=5m
    }"#;

pub(crate) async fn a_drill_only_reads_and_a_restore_holds_what_it_does_not_know(node: Arc<Node>) -> Result<()> {
    let s3 = S3::start(node.tools(), ADDRESS).await?;
    let world = &World::new(node).await?;
    let outcome = Box::pin(story(world, &s3)).await;
    if outcome.is_err() {
        eprintln!("{}", location::state(world).await);
    }
    outcome
}

async fn story(world: &World, s3: &S3) -> Result<()> {
    let flags = "--set apps.buckets.enabled=false --set backup.changes=false";
    // The log is replayed by the version that has written it, and the tools' image of 17 really has 15.
    let flags =
        format!("{flags} --set apps.addons.images.postgres.15={}", world.node.archive("postgres.tar")?.reference());
    world.stage("init", location::install(world, s3, &flags)).await?;
    world.stage("an app and its archive", archive(world, s3)).await?;
    let late = "bko-install app create late; database late db
        late redis create kv --persistent --size small; late redis cli kv -- set word 'key of late'; late redis backup kv";
    world.stage("later data", async { tokio::try_join!(run(world, "database shop db2"), run(world, late)) }).await?;
    let root = &root(s3)?;
    let installation = owner::installations(root).await?.pop().context("the installation has sent no heartbeat")?;
    let old = &Writer { installation, drill: false };
    world.stage("an empty cluster", location::lose(world, s3)).await?;

    let refused = world.stage("the old server still runs", is_refused(world, s3, root, old)).await;
    let drilled = world.stage("a drill", drill(world, s3)).await;
    world.stage("an empty cluster again", location::lose(world, s3)).await?;
    all([
        refused,
        drilled,
        world.stage("the restore holds the app", holds(world, s3)).await,
        world.stage("the app moves to its later database", moves(world)).await,
        world.stage("the unknown project comes back", imports(world)).await,
        world.stage("a replaced installation stops writing", stops(world, s3, root, old)).await,
    ])
}

async fn run(world: &World, script: &str) -> Result<String> {
    world.ends(0, "", &format!("{FUNCTIONS}\n{script}")).await
}

fn root(s3: &S3) -> Result<Place> {
    let settings = S3Settings {
        endpoint: Some(s3.endpoint()),
        region: None,
        ca_bundle: Vec::new(),
        addressing: Addressing::default(),
        credentials: Credentials::new(s3.credentials[0].1, s3.credentials[1].1),
    };
    Place::s3(&format!("s3://{BUCKET}/{PREFIX}"), settings)
}

async fn archive(world: &World, s3: &S3) -> Result<()> {
    let web = json!({
        "command": "exec httpd -f -p $PORT -h /tmp", "stopTimeout": "1s", "healthCheck": {"shutdownDelay": "0s"},
        "size": "tiny", "volumes": [{"name": "files", "path": "/data"}],
    });
    let worker = json!({"command": "exec sleep 9999", "stopTimeout": "1s", "size": "tiny"});
    let processes =
        json!({"web": web, "worker": worker, "bill": {"command": "true", "schedule": "@yearly", "size": "tiny"}});
    let file = json!({"name": "shop", "bindings": [{"kind": "Postgres", "name": "db"}], "processes": processes});
    write("shop/shpyrd.yaml", file.to_string())?;
    let revoked = json!({"stringData": {"AWS_SECRET_ACCESS_KEY": "revoked"}});
    let script = format!(
        "bko-install app create shop; shop volumes create files --size 1Gi; database shop db
        (cd shop; shop deploy --image {}/{CLIENTS})
        in_web 'echo a stored file >/data/note'; shop volumes backup files
        set -a; . ./s3.env; kubectl -n bko-backup patch secret s3 --patch '{revoked}'
        bko-install cluster backup --to s3://{BUCKET}/{PREFIX} --s3-endpoint {} || echo exit code $?
        bko-install cluster backup-key",
        world.node.registry_address(),
        s3.endpoint()
    );
    // The revoked key cannot list the dumps, so the command fails after it has written the archive.
    mentions(
        &run(world, &script).await?,
        &["and read it back", "is incomplete", "SignatureDoesNotMatch", "exit code 1"],
    )
}

/// There is one node, so the test sends the old server's heartbeats.
async fn is_refused(world: &World, s3: &S3, root: &Place, old: &Writer) -> Result<()> {
    let running = async {
        while old.send_heartbeat(root, Duration::from_secs(60)).await.is_ok() {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    };
    tokio::select! {
        printed = location::restore_ends(5, world, s3, "") => mentions(&printed?, &["is still writing", "--drill"]),
        () = running => bail!("the old installation can no longer write"),
    }
}

async fn drill(world: &World, s3: &S3) -> Result<()> {
    // The relay then refuses and counts each write.
    s3.set(Mode::Full);
    let before = (s3.faults(), s3.list("").await?);
    let enforcer = crate::apps::policies::enforce(world).await?;
    location::restore_ends(4, world, s3, "--drill").await?;
    let script = "bko-install cluster recover start shop; runs
        in_web 'cat /data/note'; shop pg psql db -- -Atc 'TABLE notes'
        echo workers $(kubectl -n app-shop get deployment/shop-worker -o jsonpath={.spec.replicas})
        echo suspended $(kubectl -n app-shop get cronjob/shop-bill -o jsonpath={.spec.suspend})";
    mentions(&run(world, script).await?, &["a stored file", "row of shop db\n", "workers 0", "suspended true"])?;
    let rules = run(world, "kubectl -n app-shop get networkpolicies -o jsonpath={.items[*].spec.egress}").await?;
    ensure!(!rules.contains("0.0.0.0/0"), "an app of the drill may reach the internet: {rules}");
    let checks = "kubectl -n app-shop get deployment/shop-web -o jsonpath={..initContainers[0].args}";
    mentions(&run(world, checks).await?, &["--require-closed"])?;
    for line in ["shop info", "! shop backups", "! shop pg backup db", "! shop volumes backup files"] {
        mentions(&run(world, line).await?, &["restore drill"])?;
    }
    ensure!((s3.faults(), s3.list("").await?) == before, "the drill has tried to change the backup location");
    bko_testkit::policies::end(enforcer).await
}

async fn holds(world: &World, s3: &S3) -> Result<()> {
    let printed = location::restore_ends(4, world, s3, "").await?;
    eprintln!("{printed}");
    let unknown =
        ["database db2 of the project shop", "database db of the project late", "Redis kv of the project late"];
    all(unknown.map(|what| mentions(&printed, &[&format!("unknown {what} is not restored")])))?;
    ensure!(world.pods("shop", "web").await?.is_empty(), "the app runs on the database that it had left");
    mentions(&run(world, "! shop run --no-input -- true").await?, &["is on hold after a restore"])?;
    mentions(&printed, &["stored the key in AWS_ACCESS_KEY_ID", "app shop is not restored: the app is on hold"])?;
    mentions(&run(world, "bko-install cluster backup").await?, &["location contains the contents of the volume files"])
}

async fn moves(world: &World) -> Result<()> {
    let script = "shop pg restore db2 --as db2; shop attach db2 --replace db --no-wait
        bko-install cluster recover start shop; runs; in_web 'psql $DATABASE_URL -Atc \"TABLE notes\"'
        echo rollouts $(kubectl -n app-shop get replicasets -o name | grep -c shop-web)";
    mentions(&run(world, script).await?, &["row of shop db2", "rollouts 1"])
}

async fn imports(world: &World) -> Result<()> {
    let script = format!(
        "ln -s {:?} bin/restic; bko-install app create late
        bko-install cluster recover import late --identity key.txt | tee imported.txt
        cut -d '`' -f 2 imported.txt >restore.sh; bash -e restore.sh
        late pg psql db -- -Atc 'TABLE notes'; late redis cli kv-restored -- get word",
        std::path::absolute(world.node.tools().file("restic"))?
    );
    mentions(&run(world, &script).await?, &["row of late db", "key of late"])?;
    mentions(
        text(&condition(&world.object("late", "postgres/db").await?, "Restored")["message"]),
        &["restored from the write-ahead log of"],
    )
}

async fn stops(world: &World, s3: &S3, root: &Place, old: &Writer) -> Result<()> {
    ensure!(old.require_ownership(root).await.is_err(), "the lost installation may still write");
    owner::replace(root, &old.installation, "third").await?;
    run(world, "shop pg psql db -- -c 'DELETE FROM notes'").await?;
    eventually("the log is no longer stored", async || {
        let database = world.object("shop", "postgres/db").await?;
        mentions(text(&condition(&database, "Log")["message"]), &["was replaced by a restore"])
    })
    .await?;
    let stored = async || {
        let all = s3.list("").await?.into_iter();
        let is_watched = |key: &str| key.contains("/app-shop/") && !key.contains("/db2/");
        anyhow::Ok(Vec::from_iter(all.filter(|(key, _)| is_watched(key))))
    };
    let before = stored().await?;
    for line in ["! shop pg backup db", "! shop volumes backup files", "! bko-install cluster backup"] {
        mentions(&run(world, line).await?, &["was replaced by a restore"])?;
    }
    ensure!(stored().await? == before, "the replaced installation has changed the backup location");
    Ok(())
}
