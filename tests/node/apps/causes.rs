//! Six faults happen and a deploy replaces the instances. A developer who has only signed in then finds each cause,
//! on the command line and in the dashboard.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use bko_testkit::story::Story;
use bko_testkit::{Node, eventually, load_balancer};
use serde_json::json;

use crate::apps::console::{self, PASSWORD, URL, as_admin, log_in, without_kubeconfig};
use bko_testkit::apps::internet::DOMAIN;
use bko_testkit::apps::world::{CLIENTS, World, all, mentions, write};

const APP: &str = "shop";
const DEVELOPER: &str = "dana";
const QUERY_SECRET: &str = "canary-in-a-query";

/// A process, and texts that its stored log must have exactly once.
const CAUSES: [(&str, &[&str]); 5] = [
    (
        "web",
        &[
            "FATAL: invoice 4711 has no customer",
            "Instance crashed: exited with code 3",
            "exporting all orders",
            "Instance crashed: ran out of memory (limit 64Mi)",
        ],
    ),
    ("router", &["path=\"/cgi-bin/checkout\" status=502", "path=\"/cgi-bin/report\" status=200"]),
    ("db", &["ERROR:  deadlock detected", "STATEMENT:  SELECT no_such_function"]),
    ("nightly", &["Cron run started", "no space left in the archive", "exited with code 7"]),
    ("release", &["Release v1 started", "Release v1 is live", "Release v2 started", "Release v2 is live"]),
];

pub(crate) async fn a_developer_finds_six_faults_after_a_deploy(node: Arc<Node>) -> Result<()> {
    World::tell(node, story).await
}

async fn story(world: &World) -> Result<()> {
    world.install_small("--set apps.drains.enabled=true --set apps.logs.enabled=true").await?;
    console::answers(world).await?;
    world.stage("an app with a database and a cron job", begin(world)).await?;
    world.stage("six faults", plant_faults(world)).await?;
    let live = world.stage("live logs", live_logs(world)).await;
    world.stage("the next deploy", deploy(world)).await?;
    world.stage("a new forwarder", replace_forwarder(world)).await?;
    let stored = world.stage("the command line", stored_logs(world)).await;
    let page = world.stage("the dashboard", dashboard()).await;
    all([live, stored, page, world.stage("commands at a terminal", commands_at_a_terminal(world)).await])
}

/// Such a command is not its container's own process, yet the log has its exit code.
async fn commands_at_a_terminal(world: &World) -> Result<()> {
    for (code, text) in [(0, "Command succeeded"), (4, "exited with code 4")] {
        let run =
            format!("script --quiet --command \"bko-install app run -- sh -c 'exit {code}'\" /dev/null </dev/null");
        as_developer(world, &run).await?;
        prints(world, "bko-install app logs --since 1h --grep Command", &[text]).await?;
    }
    Ok(())
}

async fn as_developer(world: &World, script: &str) -> Result<String> {
    world.sh(APP, &without_kubeconfig(DEVELOPER, script)).await
}

/// Waits until a command prints these texts, and returns its output.
async fn prints(world: &World, script: &str, texts: &[&str]) -> Result<String> {
    eventually(&format!("`{script}` prints {texts:?}"), async || {
        tokio::time::sleep(Duration::from_millis(500)).await;
        let printed = as_developer(world, script).await?;
        mentions(&printed, texts).map(|()| printed)
    })
    .await
}

fn request(path: &str) -> String {
    format!("curl -sS -w ' status %{{http_code}}' 'https://{APP}.{DOMAIN}{path}'")
}

async fn begin(world: &World) -> Result<()> {
    let resources = json!({"requests": {"cpu": "5m", "memory": "16Mi"}, "limits": {"cpu": 1, "memory": "64Mi"}});
    let nightly = "echo 'error: no space left in the archive'; exit 7";
    let processes = json!({
        "web": {
            "command": ["sh", "-c", include_str!("causes/web.sh")], "resources": resources,
            "healthCheck": {"shutdownDelay": "0s"},
        },
        "nightly": {"command": ["sh", "-c", nightly], "schedule": "@yearly", "resources": resources},
    });
    let file = json!({"name": APP, "processes": processes, "bindings": [{"kind": "Postgres", "name": "db"}]});
    write(&format!("{APP}/shpyrd.yaml"), file.to_string())?;
    world.node.add_host(load_balancer::ADDRESS.parse()?, &[&format!("{APP}.{DOMAIN}")])?;
    log_in(world, DEVELOPER, "").await?;
    let script =
        format!("bko-install app create {APP}; bko-install members set {DEVELOPER}@example.org developer -a {APP}");
    as_admin(world, &script).await?;
    as_developer(world, "bko-install app pg create db --size shared-m").await?;
    deploy(world).await?;
    prints(world, &request("/"), &["status 200"]).await.map(drop)
}

async fn deploy(world: &World) -> Result<()> {
    let script = format!("bko-install app deploy --image {}/{CLIENTS}", world.node.registry_address());
    as_developer(world, &script).await.map(drop)
}

async fn plant_faults(world: &World) -> Result<()> {
    as_developer(world, "! bko-install app schedules run nightly --wait").await?;
    for (page, status) in [("checkout", "status 502"), ("report", "status 200"), ("transfer", "status 200")] {
        let answer = as_developer(world, &request(&format!("/cgi-bin/{page}?token={QUERY_SECRET}"))).await?;
        mentions(&answer, &[status])?;
    }
    for (page, exit) in [("invoice", "exited with code 3"), ("export", "ran out of memory (limit 64Mi)")] {
        prints(world, &request(&format!("/cgi-bin/{page}")), &["status 200"]).await?;
        prints(world, "bko-install app ps", &[exit]).await?;
    }
    Ok(())
}

/// The password of the database. The app has sent it in a statement that PostgreSQL logs.
async fn database_password(world: &World) -> Result<String> {
    let script = format!("kubectl -n app-{APP} get secret db-app -o jsonpath='{{.data.password}}' | base64 -d");
    let password = world.sh("", &script).await?;
    mentions(
        &world.sh("", &format!("kubectl -n app-{APP} logs -l shpyrd.io/postgres=db --tail=-1")).await?,
        &[&password],
    )?;
    Ok(password)
}

async fn live_logs(world: &World) -> Result<()> {
    prints(world, "bko-install app logs -p web", &["[platform] Instance crashed: ran out of memory"]).await?;
    let log = prints(world, "bko-install app logs -p db", &["db.1", "deadlock detected", "no_such_function"]).await?;
    ensure!(!log.contains(&database_password(world).await?), "the live log has the database's password");
    Ok(())
}

/// The new forwarder reads the edge's log and all statuses again, and must not repeat their lines.
async fn replace_forwarder(world: &World) -> Result<()> {
    prints(world, "bko-install app logs --since 1h -p release", &["Release v2 is live"]).await?;
    world.sh("", "kubectl -n bko-apps delete pod -l app.kubernetes.io/name=bko-drains").await?;
    // This request is behind all earlier ones in the edge's log.
    as_developer(world, &request("/cgi-bin/report/again")).await?;
    prints(world, "bko-install app logs --since 1h -p router", &["/cgi-bin/report/again"]).await.map(drop)
}

async fn stored_logs(world: &World) -> Result<()> {
    let exits = ["web of v1 exited with code 3", "web of v1 ran out of memory (limit 64Mi)"];
    mentions(&as_developer(world, "bko-install app releases 1").await?, &exits)?;
    for (process, texts) in CAUSES {
        let log = prints(world, &format!("bko-install app logs --since 1h -p {process}"), texts).await?;
        let is_once = texts.iter().all(|text| log.matches(text).count() == 1);
        ensure!(
            is_once && texts.iter().is_sorted_by_key(|text| log.find(text)),
            "want {texts:?} once, in order:\n{log}"
        );
    }
    let log = as_developer(world, "bko-install app logs --since 1h").await?;
    ensure!(!log.contains(&database_password(world).await?), "the stored log has the database's password");
    eprintln!("{log}");
    let checkout = log.lines().find(|line| line.contains("/cgi-bin/checkout")).unwrap_or_default();
    mentions(checkout, &["the connection to the app was closed without a response"])?;
    ensure!(!log.contains(QUERY_SECRET), "the stored log has a query string");
    mentions(&as_developer(world, "bko-install app info").await?, &["exited with code 3", "ran out of memory"])
}

async fn dashboard() -> Result<()> {
    let given = json!({
        "url": URL, "hosts": {URL.trim_start_matches("https://"): load_balancer::ADDRESS}, "app": APP,
        "email": format!("{DEVELOPER}@example.org"), "password": PASSWORD, "causes": CAUSES,
    });
    Story::new("causes", &given)?.tell().await
}
