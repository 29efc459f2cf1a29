//! The folder of each kind of data is emptied on the host, and each comes back by the command in its notification.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::{Node, k3s};
use serde_json::{Value, json};

use super::{Server, within, witness};
use bko_testkit::apps::world::{World, all, mentions, ready, text, write};

const APP: &str = "shop";

/// One kind of data: its verb and name, its resource, and the end of its folder's name.
#[derive(Clone, Copy)]
struct Data {
    verb: &'static str,
    name: &'static str,
    plural: &'static str,
    folder: &'static str,
}

const ALL: [Data; 5] = [
    Data { verb: "pg", name: "db", plural: "postgres", folder: "app-shop_postgres-db" },
    Data { verb: "mariadb", name: "maria", plural: "mariadbs", folder: "app-shop_mariadb-maria" },
    Data { verb: "redis", name: "queue", plural: "redis", folder: "app-shop_redis-queue" },
    Data { verb: "bucket", name: "files", plural: "objectbuckets", folder: "bko-apps_garage" },
    Data { verb: "volumes", name: "data", plural: "volumes", folder: "app-shop_vol-data" },
];
const POSTGRES: Data = ALL[0];
const VOLUME: Data = ALL[4];

pub(crate) async fn story(node: Arc<Node>) -> Result<()> {
    super::run(node, async |world| {
        let server = Server::install(world, json!({"apps": {"buckets": {"enabled": true}}})).await?;
        tokio::try_join!(world.import("mariadb.tar"), world.import("rclone.tar"))?;
        world.stage("each kind has data and a backup", fill(world)).await?;
        world.stage("an app may delete its own files", own_deletion(world)).await?;
        world.stage("the folders are emptied", wipe(world)).await?;
        let mut outcomes = Vec::new();
        for data in ALL {
            outcomes.push(world.stage(&format!("{} comes back", data.name), comes_back(world, &server, data)).await);
        }
        all(outcomes)?;
        world.stage("the app runs again", runs(world)).await?;
        world.stage("a deleted folder comes back", deleted_folder(world, &server)).await?;
        world.stage("the witness still answers", witness::rows(world)).await.map(drop)
    })
    .await
}

async fn app(world: &World, words: &str) -> Result<String> {
    world.ends(0, APP, &format!("bko-install app --app {APP} {words} </dev/null")).await
}

async fn object(world: &World, data: Data) -> Result<Value> {
    world.get(&format!("/apis/shpyrd.io/v1alpha1/namespaces/app-{APP}/{}/{}", data.plural, data.name)).await
}

async fn curl(world: &World, words: &str) -> Result<String> {
    let [id, secret, bucket] = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "BUCKET"].map(|key| {
        format!("$(kubectl -n app-{APP} get secret files-object-storage -o jsonpath={{.data.{key}}} | base64 -d)")
    });
    let garage = world.address("bko-apps", "garage").await?;
    let sign =
        format!("--aws-sigv4 aws:amz:garage:s3 --user {id}:{secret} -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD'");
    world.sh("", &format!("curl --fail-with-body -sS {sign} {words} http://{garage}:3900/{bucket}/note")).await
}

/// Checks that it holds what [`fill`] wrote.
async fn has_its_data(world: &World, data: Data) -> Result<()> {
    let printed = match data.verb {
        "pg" => app(world, "pg psql db -- -At -c 'SELECT word FROM notes'").await?,
        "mariadb" => app(world, "mariadb shell maria -- -e 'SELECT word FROM notes'").await?,
        "redis" => app(world, "redis cli queue -- get note").await?,
        "bucket" => curl(world, "").await?,
        _ => app(world, "volumes shell data -- 'cat index.html'").await?,
    };
    mentions(&printed, &["precious"])
}

async fn fill(world: &World) -> Result<()> {
    let web = json!({"volumes": [{"name": "data", "path": "/data"}]});
    write("shop/shpyrd.yaml", json!({"processes": {"web": web}, "rollout": {"watch": "0s"}}).to_string())?;
    write("shop/Dockerfile", "FROM busybox:1.37\nUSER 1000\n")?;
    write("shop/Procfile", "web: trap 'exit 0' TERM; httpd -f -p $PORT -h /data & wait\n")?;
    world.ends(0, APP, "bko-install app create shop").await?;
    let sql = "\"CREATE TABLE notes (word text); INSERT INTO notes VALUES ('precious')\"";
    for words in [
        "volumes create data --size 200Mi",
        "deploy --working-tree",
        "volumes shell data -- 'echo precious > index.html'",
        "pg create db --version 15 --size small --storage 1Gi",
        &format!("pg psql db -- -c {sql}"),
        "mariadb create maria --size small --storage 1Gi",
        &format!("mariadb shell maria -- -e {sql}"),
        "redis create queue --persistent --size tiny",
        "redis cli queue -- set note precious",
        "bucket create files",
    ] {
        app(world, words).await?;
    }
    curl(world, "-X PUT --data-binary precious").await?;
    for data in ALL {
        within(15, &format!("{} is backed up without being asked", data.name), async || {
            let status = object(world, data).await?["status"].take();
            let is_backed_up = status["lastGoodBackup"].is_string() || status["log"]["lastGoodBase"].is_string();
            ensure!(is_backed_up, "{status}");
            Ok(())
        })
        .await?;
    }
    // The dump is older than the row, so only the log can bring that back.
    app(world, "pg backup db").await?;
    app(world, "pg psql db -- -c \"INSERT INTO notes VALUES ('latest')\"").await.map(drop)
}

async fn own_deletion(world: &World) -> Result<()> {
    app(world, "volumes shell data -- 'rm -rf ./*'").await?;
    let backup = app(world, "volumes backup data").await?;
    mentions(&backup, &["Proved"])?;
    mentions(&app(world, "volumes restore data --as emptied").await?, &["is empty, but the older backup"])?;
    runs(world).await?;
    app(world, "volumes shell data -- 'echo precious > index.html'").await?;
    app(world, "volumes backup data").await.map(drop)
}

async fn wipe(world: &World) -> Result<()> {
    for data in ALL {
        world.sh("", &format!("find {}/*_{} -mindepth 1 -delete", k3s::STORAGE, data.folder)).await?;
    }
    Ok(())
}

/// Waits for the loss and for its notification with this number, and returns the command in that.
async fn notified_command(world: &World, server: &Server, data: Data, number: usize) -> Result<String> {
    let title = format!("{} of the app {APP} is gone", data.name);
    within(10, &format!("the owner is told that {} is gone", data.name), async || {
        let live = object(world, data).await?;
        ensure!(live["status"]["phase"] == "Failed" && ready(&live)["reason"] == "DataLost", "{}", live["status"]);
        let records = server.hook.records()?;
        let is_it = |record: &&Value| {
            text(&record["title"]).starts_with("The data") && text(&record["title"]).ends_with(&title)
        };
        let record = records.iter().filter(is_it).nth(number);
        Ok(text(&record.with_context(|| format!("{records:?}"))?["command"]).to_owned())
    })
    .await
}

async fn comes_back(world: &World, server: &Server, data: Data) -> Result<()> {
    let command = notified_command(world, server, data, 0).await?;
    let good = object(world, data).await?["status"]["lastGoodBackup"].take();
    world.ends(0, APP, &format!("! bko-install app --app {APP} {} backup {}", data.verb, data.name)).await?;
    ensure!(object(world, data).await?["status"]["lastGoodBackup"] == good, "the empty disk was backed up");
    if data.name == VOLUME.name {
        within(2, "the app is stopped", async || world.has_failed(APP, "DataLost").await).await?;
    }
    eprintln!("{}", world.ends(0, "", &command).await?);
    has_its_data(world, data).await?;
    if data.name == POSTGRES.name {
        mentions(&app(world, "pg psql db -- -At -c 'SELECT word FROM notes'").await?, &["latest"])?;
    }
    Ok(())
}

async fn runs(world: &World) -> Result<()> {
    within(5, "the app runs", async || {
        let app = world.app(APP).await?;
        ensure!(ready(&app)["status"] == "True", "{}", app["status"]);
        Ok(())
    })
    .await
}

async fn deleted_folder(world: &World, server: &Server) -> Result<()> {
    world.sh("", &format!("rm -rf {}/*_{}", k3s::STORAGE, POSTGRES.folder)).await?;
    let command = notified_command(world, server, POSTGRES, 1).await?;
    world.ends(0, "", &command).await?;
    has_its_data(world, POSTGRES).await
}
