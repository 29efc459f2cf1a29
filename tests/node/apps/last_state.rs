//! The server is lost after a day of changes that no archive has, and one command returns to the last state.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::s3::S3;
use bko_testkit::{ADDRESS, Node, eventually};
use jiff::Timestamp;
use serde_json::{Value, json};

use crate::apps::edge::Project;
use crate::apps::policies;
use crate::apps::writes::sql;
use bko_testkit::apps::location;
use bko_testkit::apps::world::{CLIENTS, World, all, items, mentions, name, text, write};

const SHOP: &str = "shop";
const LATE: &str = "late";
const CREATE: &str = "CREATE TABLE IF NOT EXISTS users AS SELECT generate_series(1, 2000) AS id";
const MIGRATE: &str = "ALTER TABLE users ADD COLUMN IF NOT EXISTS level int DEFAULT 1";

pub(crate) async fn changes_after_the_archive_survive_a_lost_server(node: Arc<Node>) -> Result<()> {
    let world = &World::new(node).await?;
    let (_enforcer, s3) = (policies::enforce(world).await?, S3::start(world.node.tools(), ADDRESS).await?);
    let result = Box::pin(story(world, &s3)).await;
    if result.is_err() {
        eprintln!("{}{}", location::state(world).await, log_of_saves(world).await?);
    }
    result
}

async fn story(world: &World, s3: &S3) -> Result<()> {
    // A log is replayed by the version that has written it.
    let image = world.node.archive("postgres.tar")?.reference().to_owned();
    let flags = format!("--set apps.buckets.enabled=false --set apps.addons.images.postgres.15={image}");
    world.stage("init", location::install(world, s3, &flags)).await?;
    world.stage("an app with a database", create(world, SHOP)).await?;
    let archive = "bko-install app pg backup db; bko-install cluster backup";
    world.stage("the only archive", world.ends(0, SHOP, archive)).await?;

    world.stage("a migration, a restored database and a config var", change_the_shop(world)).await?;
    world.stage("a new app with a database", create(world, LATE)).await?;
    let before = releases(world).await?;
    world.stage("the changes are saved", is_saved(world)).await?;
    let cheap = world.stage("saves copy no dump, and only follow changes", saves_are_cheap(world)).await;

    world.stage("the server is lost", location::lose(world, s3)).await?;
    let printed = world.stage("one command", location::restore(world, s3, "")).await?;
    eprintln!("{printed}");
    all([
        cheap,
        mentions(&printed, &["/changes/", "upload a source of the project shop", "app late: v1 is responding at"]),
        world.stage("all four are back", is_back(world, &before)).await,
        world.stage("one project cannot be read", the_others_are_saved(world)).await,
    ])
}

fn write_settings(app: &str, statement: &str) -> Result<()> {
    let resources = json!({"requests": {"cpu": "5m", "memory": "16Mi"}, "limits": {"cpu": 1, "memory": "128Mi"}});
    let web = "trap 'exit 0' TERM; echo up >/tmp/index.html; httpd -f -p 8080 -h /tmp & wait";
    let release =
        format!("until psql $DATABASE_URL -c 'SELECT 1'; do sleep 1; done; psql $DATABASE_URL -c '{statement}'");
    let [web, release] = [web, &release].map(|command| json!({"resources": resources, "command": command}));
    let bindings = [json!({"kind": "Postgres", "name": "db"})];
    let file = json!({"name": app, "bindings": bindings, "processes": {"web": web, "release": release}});
    write(&format!("{app}/shpyrd.yaml"), file.to_string())
}

/// The rows are written before the deploy, which gives the database's log the time to store them.
async fn create(world: &World, app: &'static str) -> Result<()> {
    write_settings(app, "SELECT count(*) FROM users")?;
    let script = format!(
        "bko-install app create {app}; bko-install app pg create db --version 15 --size small --storage 1Gi
        bko-install app pg psql db -- -c '{CREATE}'
        kubectl -n app-{app} wait postgres/db --for=condition=Log --timeout=5m
        bko-install app deploy --image {}/{CLIENTS}",
        world.node.registry_address()
    );
    world.ends(0, app, &script).await?;
    // Its certificate is a change too.
    let project = Project { world, name: app };
    project.serves(&project.host()).await
}

/// The migration comes with an image and a source that only this cluster has.
async fn change_the_shop(world: &World) -> Result<()> {
    write_settings(SHOP, MIGRATE)?;
    write("shop/version", "migrated\n")?;
    write("shop/Dockerfile", format!("FROM {}/{CLIENTS}\nCOPY version /\nUSER 1000\n", world.node.registry_address()))?;
    let script = "git init --quiet; git add .; git commit --quiet --message Migrate; bko-install app deploy
        bko-install app pg psql db -- -c 'DELETE FROM users WHERE id > 10'
        bko-install app pg restore db --as db2 --switch
        bko-install app config set THEME=dark
        kubectl -n app-shop wait postgres/db2 --for=condition=Log --timeout=5m";
    world.ends(0, SHOP, script).await.map(drop)
}

async fn releases(world: &World) -> Result<Value> {
    let status = world.app(SHOP).await?["status"].take();
    Ok(json!([status["liveRelease"], status["latestRelease"], status["latestBuild"]]))
}

async fn log_of_saves(world: &World) -> Result<String> {
    world.sh("", "kubectl -n buildkit-operator logs deployment/bko-backup-changes --timestamps || true").await
}

async fn is_saved(world: &World) -> Result<()> {
    let now = Timestamp::now();
    let has_caught_up = async || {
        let note = world.get("/api/v1/namespaces/buildkit-operator/configmaps/bko-backup-outcome").await?;
        let changes: Value = serde_json::from_str(text(&note["data"]["changes.json"]))?;
        ensure!(text(&changes["savedUntil"]).parse::<Timestamp>()? >= now, "{changes}");
        Ok(())
    };
    // Five minutes are two deadlines.
    if eventually("the changes are saved", &has_caught_up).await.is_err() {
        eventually("the changes are saved", &has_caught_up).await?;
    }
    eprintln!("{}", log_of_saves(world).await?);
    Ok(())
}

async fn listing(world: &World) -> Result<Value> {
    Ok(serde_json::from_str(&world.sh("", "bko-install cluster backups --json 2>/dev/null").await?)?)
}

async fn saves_are_cheap(world: &World) -> Result<()> {
    let before = listing(world).await?;
    ensure!(items(&before["archives"]).len() == 1, "{before}");
    let verify = format!("bko-install cluster backups --identity key.txt --archive {}", before["saves"][0]["name"]);
    let entries = world.sh("", &verify).await?;
    ensure!(!entries.contains("apps/data/databases/") && !entries.contains("apps/data/sources/"), "{entries}");
    let churn = "bko-install app pg backups db; kubectl -n app-shop delete pods -l shpyrd.io/process=web
        bko-install cluster backup --watch --once --namespace buildkit-operator";
    world.ends(0, SHOP, churn).await?;
    let after = listing(world).await?;
    ensure!(after == before, "nothing has changed, but {before} became {after}");
    Ok(())
}

async fn is_back(world: &World, before: &Value) -> Result<()> {
    let after = releases(world).await?;
    ensure!(after == *before, "the numbers of releases and builds are {after}, want {before}");
    let pods = world.pods(SHOP, "web").await?;
    let script = "cat /version; echo $THEME; psql $DATABASE_URL -Atc 'SELECT sum(level) FROM users'";
    let seen = world.node.exec("app-shop", name(pods.first().context("web has no pod")?), ["sh", "-c", script]).await?;
    ensure!(seen == "migrated\ndark\n2000\n", "the shop sees {seen:?}");
    let users = sql(world, LATE, "db", "SELECT count(*) FROM users").await?;
    ensure!(users == "2000", "the new app has {users} users");
    Ok(())
}

async fn the_others_are_saved(world: &World) -> Result<()> {
    world.ends(0, "", "bko-install cluster backup; kubectl -n app-late delete rolebindings --all").await?;
    let printed = world.ends(4, "", "bko-install cluster backup --nightly --keep 1").await?;
    mentions(
        &printed,
        &["is incomplete: it is missing the current state of the project late", "the archive contains the image of"],
    )?;
    ensure!(!printed.contains("deleted"), "{printed}");
    mentions(&world.ends(1, "", "bko-install cluster check").await?, &["is incomplete"])?;
    let plan = world.ends(0, "", "bko-install cluster restore --identity key.txt --conflict skip --dry-run").await?;
    mentions(
        &plan,
        &["give the project late its permissions", "the project late: the project is restored to its state of"],
    )
}
