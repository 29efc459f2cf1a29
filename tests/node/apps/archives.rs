//! What the backup location holds is listed, an archive counts only what it can open, and a restore says what it undoes.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_apps_data_core::dump::{self, Proof};
use bko_backup::{Addressing, Credentials, Identity, Place, S3Settings, Upload};
use bko_testkit::browser::Browser;
use bko_testkit::s3::{BUCKET, CREDENTIALS, Mode, S3};
use bko_testkit::{ADDRESS, Node, eventually, load_balancer, sign_in};
use serde_json::{Value, json};

use crate::apps::edge::Project;
use crate::apps::{addons, dumps, policies};
use bko_testkit::apps::world::{World, all, items, mentions, text, write};

const APP: &str = "shop";
const HOST: &str = "www.example.test";
const CONSOLE: &str = "shpyrd.apps.example.com";
const EMAIL: &str = "dana@example.org";
const PASSWORD: &str = "canary-password-8Hq";
const SMALL: &str = "--set prometheus.enabled=false --set apps.buckets.enabled=false --set apps.drains.enabled=false";
/// What makes a script that of somebody without a kubeconfig.
const REMOTE: &str = "unset KUBECONFIG; export SHPYRD_CA_FILE=roots.pem";

pub(crate) async fn no_dump_is_hidden_or_counted_unopened(node: Arc<Node>) -> Result<()> {
    let world = &World::new(node).await?;
    let (_enforcer, s3) = (policies::enforce(world).await?, S3::start(world.node.tools(), ADDRESS).await?);
    write("key.txt", Identity::derive(&[7; 32]).expose())?;
    world.stage("init with a backup location", dumps::install(world, &s3, SMALL)).await?;
    let (database, host, token) = tokio::join!(
        world.stage("an app, and a database with a backup", fill(world)),
        world.stage("a verified host", verify_a_host(world)),
        world.stage("a person with a token", make_a_token(world)),
    );
    database?;
    let told = all([
        host,
        world.stage("an unchanged project has no conflict", nothing_conflicts(world)).await,
        world.stage("a file while the location is down", a_file_is_written(world, &s3)).await,
        world.stage("a preview is left out", a_preview_is_left_out(world)).await,
        world.stage("a restore", a_restore_warns_and_keeps_hosts(world, token)).await,
        world.stage("a deleted database", a_deleted_database_has_backups(world)).await,
        world.stage("uninstall and init", the_key_outlives_an_uninstall(world)).await,
        world.stage("a dump under a lost key", a_locked_dump_does_not_count(world, &s3)).await,
    ]);
    if told.is_err() {
        eprintln!("{}", world.state().await);
    }
    told
}

/// Pods start in some verbs, which may take longer than one step is allowed.
async fn sh(world: &World, script: &str) -> Result<String> {
    let ended = world.shell("", script)?.output().await?;
    let (out, err) = (String::from_utf8_lossy(&ended.stdout), String::from_utf8_lossy(&ended.stderr));
    ensure!(ended.status.success(), "`{script}` has failed:\n{out}{err}");
    Ok(out.into_owned())
}

fn as_admin(script: &str) -> String {
    format!("{REMOTE} SHPYRD_URL=https://{CONSOLE} SHPYRD_TOKEN=$(cat admin-token)\n{script}")
}

async fn pg(world: &World, words: &str) -> Result<String> {
    sh(world, &format!("bko-install app --app {APP} pg {words}")).await
}

/// The phases of a database's backups, which are the same with a kubeconfig and through the console.
async fn phases(world: &World, name: &str) -> Result<Vec<String>> {
    let verb = format!("bko-install app --app {APP} pg backups {name} --json");
    let listed: Value = serde_json::from_str(&sh(world, &verb).await?)?;
    let remote = eventually("the console lists them", async || sh(world, &as_admin(&verb)).await).await?;
    ensure!(serde_json::from_str::<Value>(&remote)? == listed, "the console has {remote}, and the cluster {listed}");
    Ok(items(&listed).iter().map(|backup| text(&backup["phase"]).to_owned()).collect())
}

async fn fill(world: &World) -> Result<()> {
    Project { world, name: APP }.start(json!({}), json!({})).await?;
    pg(world, "create db").await?;
    pg(world, "psql db -- -c \"CREATE TABLE notes AS SELECT 'first' AS word\"").await?;
    pg(world, "backup db").await.map(drop)
}

/// The record that has proved the host is gone afterwards.
async fn verify_a_host(world: &World) -> Result<()> {
    let (app, dns) = (Project { world, name: APP }, &world.internet.dns);
    dns.set_alias(HOST, &app.host()).await?;
    app.serves(&app.host()).await?;
    sh(world, &format!("bko-install app --app {APP} domains add {HOST}")).await?;
    app.serves(HOST).await?;
    dns.set_alias(HOST, "cdn.example.test").await
}

/// Returns its id.
async fn make_a_token(world: &World) -> Result<String> {
    world.node.add_host(load_balancer::ADDRESS.parse()?, &[CONSOLE])?;
    sh(world, "bko-install cluster token >admin-token").await?;
    eventually("the console has its database", async || sh(world, &as_admin("bko-install people list")).await).await?;
    sh(world, &as_admin(&format!("echo {PASSWORD} | bko-install people add {EMAIL} --password --role owner"))).await?;
    let browser = Browser::new(world.internet.visitor()?.build()?);
    sign_in::by_password(&browser, &format!("https://{CONSOLE}/auth/signin"), EMAIL, PASSWORD).await?.is(200)?;
    let as_dana = format!("{REMOTE} XDG_CONFIG_HOME=$HOME/dana");
    let login = world.shell("", &format!("{as_dana}\nexec bko-install login https://{CONSOLE}"))?;
    let (has_succeeded, printed) = sign_in::login(login, &browser, "approve").await?;
    ensure!(has_succeeded, "{printed}");
    let issued: Value =
        serde_json::from_str(&sh(world, &format!("{as_dana}\nbko-install tokens create ci --json")).await?)?;
    Ok(issued["id"].as_str().context("the token has no id")?.to_owned())
}

async fn nothing_conflicts(world: &World) -> Result<()> {
    let restore = format!("bko-install cluster restore --identity key.txt --project {APP} --dry-run");
    mentions(&sh(world, &format!("bko-install cluster backup; {restore}")).await?, &["create 0 objects"])?;
    pg(world, "update db --retention 30d").await?;
    mentions(&world.exits(5, "", &restore).await?, &["differ from the archive: Postgres app-shop/db\n"])
}

async fn a_preview_is_left_out(world: &World) -> Result<()> {
    let script = format!(
        "bko-install app create passing > /dev/null 2>&1
        kubectl label namespace app-passing shpyrd.io/preview-of={APP} > /dev/null
        bko-install cluster backup --to previews.tar.zst.age
        age --decrypt --identity key.txt previews.tar.zst.age | zstd --decompress > previews.tar
        tar --extract --to-stdout --file previews.tar apps/objects.json | grep -o -E 'app-(passing|{APP})' | sort -u
        kubectl delete namespace app-passing --wait=false > /dev/null"
    );
    let printed = sh(world, &script).await?;
    ensure!(!printed.contains("app-passing"), "{printed}");
    mentions(&printed, &["the previews of pull requests", &format!("app-{APP}\n")])
}

async fn a_file_is_written(world: &World, s3: &S3) -> Result<()> {
    for (mode, file) in [(Mode::Forbidden, "forbidden"), (Mode::Truncated, "truncated")] {
        s3.set(mode);
        let script = format!(
            "bko-install cluster backup --to {file}.tar.zst.age || echo exit code $?
            age --decrypt --identity key.txt {file}.tar.zst.age | zstd --decompress | tar --list"
        );
        let printed = sh(world, &script).await;
        s3.set(Mode::Plain);
        let printed = printed?;
        mentions(
            &printed,
            &["exit code 1", "does not contain the data of the database db", "console/data/database.dump"],
        )?;
        ensure!(!printed.contains("apps/data/databases/"), "{printed}");
    }
    Ok(())
}

async fn a_restore_warns_and_keeps_hosts(world: &World, token: Result<String>) -> Result<()> {
    sh(world, &format!("bko-install cluster backup; kubectl delete namespace app-{APP}")).await?;
    let printed = sh(world, "bko-install cluster restore --identity key.txt --overwrite --yes").await?;
    let warned = token.and_then(|id| {
        let (plan, end) = printed.split_once("\n[1/").context("no step has run")?;
        let parts = ["everybody is signed out", EMAIL, &format!("`bko-install tokens revoke {id}`")];
        mentions(plan, &parts).and(mentions(end, &parts))
    });
    let listed = async {
        ensure!(phases(world, "db").await? == ["Proved"], "{}", pg(world, "backups db").await?);
        let info: Value = serde_json::from_str(&pg(world, "info db --json").await?)?;
        ensure!(info["status"]["lastGoodBackup"].is_string(), "{info}");
        Ok(())
    };
    all([warned, listed.await, Project { world, name: APP }.serves(HOST).await])
}

async fn a_deleted_database_has_backups(world: &World) -> Result<()> {
    pg(world, "delete db").await?;
    ensure!(phases(world, "db").await? == ["Proved"; 2], "{}", pg(world, "backups db").await?);
    pg(world, "create db").await?;
    let info = pg(world, "info db").await?;
    ensure!(info.lines().any(|line| line.starts_with("Last good") && line.ends_with("none")), "{info}");
    mentions(&pg(world, "backups db").await?, &["of a deleted one with this name"])?;
    ensure!(phases(world, "db").await? == ["Proved"; 2], "{}", pg(world, "backups db").await?);
    Ok(())
}

async fn the_key_outlives_an_uninstall(world: &World) -> Result<()> {
    let uninstalled = sh(world, "bko-install cluster uninstall --cut-apps").await?;
    addons::install(world, &format!("--values backup.yaml {SMALL}")).await?;
    sh(world, &format!("bko-install cluster token >admin-token; bko-install app create {APP}")).await?;
    pg(world, "restore db --as db2").await?;
    mentions(&pg(world, "psql db2 -- -Atc 'TABLE notes'").await?, &["first"])?;
    mentions(&uninstalled, &["kept Secret bko-apps/bko-apps-key: it decrypts the database dumps"])
}

/// Its record names no key, as those of 58f59f6.
async fn a_locked_dump_does_not_count(world: &World, s3: &S3) -> Result<()> {
    let seed = format!("kubectl -n app-{APP} get secret bko-backups -o jsonpath='{{.data.seed}}' | base64 -d");
    let folder = dump::folder(&format!("app-{APP}"), sh(world, &seed).await?.as_bytes(), "db2");
    let [(_, key), (_, secret)] = CREDENTIALS;
    let settings = S3Settings {
        endpoint: Some(format!("http://{}", s3.address)),
        region: None,
        ca_bundle: Vec::new(),
        addressing: Addressing::Path,
        credentials: Credentials::new(key, secret),
    };
    let (place, name) = (Place::s3(&format!("s3://{BUCKET}/one/{folder}"), settings)?, "20260301-020000");
    let (lost, begun) = (Identity::derive(&[8; 32]).recipient(), dump::begun(name).context("no name")?);
    let mut upload = Upload::begin(&place, &format!("{name}.dump.age"), &[lost], begun).await?;
    upload.write(b"rows").await?;
    upload.finish(json!(Proof { format: 1, ..Proof::default() })).await?;
    let written = sh(world, "bko-install cluster backup").await?;
    mentions(
        &written,
        &["does not contain the data of the database db2", "key cannot decrypt its dump 20260301-020000"],
    )?;
    mentions(&pg(world, "backups db2").await?, &["20260301-020000", "Locked"])
}
