//! Runs that fail, hang and are skipped show in `app info`, and a developer who has only signed in starts and ends them.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::{Node, eventually};
use serde_json::{Value, json};

use crate::apps::console::{self, as_admin, log_in, without_kubeconfig};
use bko_testkit::apps::world::{World, all, mentions, name, write};

const APP: &str = "shop";
const DEVELOPER: &str = "dana";
const HANGS: &str = "echo waiting; sleep 1000";
/// It needs longer than the default to stop.
const WORKS: &str = "trap 'sleep 33; echo finished; exit' TERM; while true; do sleep 1; done";

pub(crate) async fn no_run_hangs_or_fails_unseen(node: Arc<Node>) -> Result<()> {
    World::tell(node, story).await
}

async fn story(world: &World) -> Result<()> {
    world.install_small("").await?;
    console::answers(world).await?;
    world.stage("an app with schedules", begin(world)).await?;
    // All wait for the clock, so they wait together.
    let (refused, failed, stopped, late, replaced) = tokio::join!(
        world.stage("wrong settings are refused", wrong_settings(world)),
        world.stage("a run fails", a_run_fails(world)),
        world.stage("a run is started by name, and stopped", by_name(world)),
        world.stage("a run is ended by its deadline", a_run_times_out(world)),
        world.stage("a run hangs, and a release replaces it", a_release_replaces(world)),
    );
    eprintln!("{}", exits(world, 0, "bko-install app info; bko-install app schedules").await?);
    all([refused, failed, stopped, late, replaced, world.stage("Events and the audit trail", records(world)).await])
}

async fn exits(world: &World, code: i32, script: &str) -> Result<String> {
    world.exits(code, APP, &without_kubeconfig(DEVELOPER, script)).await
}

/// Waits until the line of `app info` about a schedule has these parts.
async fn shows(world: &World, process: &str, parts: &[&str]) -> Result<()> {
    eventually(&format!("`app info` says {parts:?} of {process}"), async || {
        // Each look starts the executable, and five stages look.
        tokio::time::sleep(std::time::Duration::from_secs(1)).await;
        let info = exits(world, 0, "bko-install app info").await?;
        mentions(info.lines().find(|line| line.contains(&format!(" {process} ("))).context(info.clone())?, parts)
    })
    .await
}

fn settings(line_of_hang: &str) -> Value {
    let process = |line: &str, mut more: Value| {
        more["command"] = json!(["sh", "-c", line]);
        more["resources"] =
            json!({"requests": {"cpu": "5m", "memory": "16Mi"}, "limits": {"cpu": 1, "memory": "64Mi"}});
        more
    };
    let processes = json!({
        "broken": process("exit 3", json!({"schedule": "* * * * *"})),
        "hang": process(line_of_hang, json!({"schedule": "@every 10s", "stopTimeout": "1s"})),
        "report": process(HANGS, json!({"schedule": "0 9 * * 7", "timeZone": "Europe/Paris", "stopTimeout": "1s"})),
        "slow": process(HANGS, json!({"schedule": "@yearly", "timeout": "15s", "stopTimeout": "1s"})),
        "tick": process("echo tock", json!({"schedule": "@yearly"})),
        "worker": process(WORKS, json!({"stopTimeout": "2m"})),
    });
    json!({"name": APP, "processes": processes})
}

async fn deploy(world: &World, line_of_hang: &str) -> Result<()> {
    // The other stages read shpyrd.yaml meanwhile.
    write("shop/deployed.yaml", settings(line_of_hang).to_string())?;
    let image = format!("{}/library/busybox:1.37", world.node.registry_address());
    exits(world, 0, &format!("bko-install app deploy --file deployed.yaml --image {image}")).await.map(drop)
}

async fn begin(world: &World) -> Result<()> {
    write("shop/shpyrd.yaml", format!("name: {APP}"))?;
    log_in(world, DEVELOPER, "").await?;
    let script =
        format!("bko-install app create {APP}; bko-install members set {DEVELOPER}@example.org developer -a {APP}");
    as_admin(world, &script).await?;
    deploy(world, HANGS).await
}

async fn wrong_settings(world: &World) -> Result<()> {
    for (key, value, words) in [
        ("schedule", "61 * * * *", "the minute \"61\""),
        ("schedule", "0 9 30 2 *", "never occurs"),
        ("timeZone", "Europe/Parris", "unknown time zone"),
    ] {
        let mut file = settings(HANGS);
        file["processes"]["report"][key] = json!(value);
        write("wrong/shpyrd.yaml", file.to_string())?;
        write("wrong/Dockerfile", "FROM busybox:1.37")?;
        mentions(
            &exits(world, 2, "cd ../wrong; bko-install app deploy --working-tree").await?,
            &["processes.report", words],
        )?;
    }
    ensure!(world.app(APP).await?["status"]["latestBuild"].is_null(), "something was built");
    Ok(())
}

async fn a_run_fails(world: &World) -> Result<()> {
    shows(world, "broken", &["last run failed with exit code 3"]).await?;
    let info: Value = serde_json::from_str(&exits(world, 0, "bko-install app info --json").await?)?;
    let (broken, last) = (&info["processes"]["broken"], &info["processes"]["broken"]["schedule"]["last"]);
    ensure!(broken["failing"] == 1 && last["exitCode"] == 3 && last["manual"] == false, "{broken}");
    Ok(())
}

async fn by_name(world: &World) -> Result<()> {
    mentions(&exits(world, 2, "bko-install app scale tick=0").await?, &["app schedules pause tick"])?;
    mentions(&exits(world, 0, "bko-install app schedules pause tick").await?, &["is paused"])?;
    mentions(&exits(world, 0, "bko-install app schedules run tick --wait").await?, &["The run of tick succeeded"])?;
    mentions(&exits(world, 0, "bko-install app logs -p tick").await?, &["tock"])?;
    mentions(&exits(world, 0, "bko-install app schedules resume tick").await?, &["Its next run is due in"])?;
    exits(world, 0, "bko-install app schedules run report").await?;
    shows(world, "report", &["0 9 * * 7, Europe/Paris", "running for"]).await?;
    let verb = |words: &str| format!("! bko-install app schedules {words}");
    mentions(&exits(world, 0, &verb("run report")).await?, &["a run of report is already in progress"])?;
    mentions(&exits(world, 0, &verb("run reprot")).await?, &["schedule \"reprot\" does not exist", "report"])?;
    // A kubeconfig needs no more than the App either.
    mentions(&world.sh(APP, "bko-install app schedules stop report --wait").await?, &["was stopped"])?;
    ensure!(world.pods(APP, "report").await?.is_empty(), "its pod is left");
    mentions(&exits(world, 0, &verb("stop report")).await?, &["no run of report is in progress"])
}

async fn a_run_times_out(world: &World) -> Result<()> {
    mentions(&exits(world, 1, "bko-install app schedules run slow --wait").await?, &["the run of slow timed out\n"])?;
    mentions(&exits(world, 0, "bko-install app logs -p slow").await?, &["waiting"])?;
    shows(world, "slow", &["last run timed out"]).await
}

async fn a_release_replaces(world: &World) -> Result<()> {
    shows(world, "hang", &["running for", " skipped;"]).await?;
    let worker = world.pods(APP, "worker").await?.pop().context("no worker")?;
    let last_words = format!("kubectl -n app-{APP} logs --follow {}", name(&worker));
    let mended = async {
        // It goes on until it is stopped, so the run that it replaces stays the last.
        deploy(world, "echo mended; sleep 1000").await?;
        shows(world, "hang", &["last run was replaced by a release"]).await?;
        eventually("the mended command runs", async || {
            mentions(&world.sh("", &format!("kubectl -n app-{APP} logs -l shpyrd.io/process=hang")).await?, &["mended"])
        })
        .await
    };
    let (printed, ()) = tokio::try_join!(world.sh("", &last_words), mended)?;
    mentions(&printed, &["finished"])
}

async fn records(world: &World) -> Result<()> {
    let events =
        world.sh("", &format!("kubectl -n app-{APP} get events --field-selector involvedObject.kind=App")).await?;
    mentions(
        &events,
        &["RunFailed", "the last run of broken failed with exit code 3", "RunSkipped", "hang has skipped"],
    )?;
    mentions(&as_admin(world, &format!("bko-install audit -a {APP} -n 100 --json")).await?, &["startRun", "stopRun"])
}
