//! Runs of batch packages, and what `pkg run`, `pkg logs` and `pkg status` tell of them.

use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::{Node, Part, in_time};
use jiff::Timestamp;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, BufReader, Lines};
use tokio::process::{Child, ChildStdout};

use crate::delivery::app::{App, WAIT};
use crate::delivery::world::{World, items, text};

/// A command that goes on printing.
struct Follower(Child, Lines<BufReader<ChildStdout>>);

impl Follower {
    fn start(app: &App, verb: &str) -> Result<Self> {
        let mut child = app.world.shell(&format!("exec {}", app.verb(verb)))?.stdout(Stdio::piped()).spawn()?;
        let lines = BufReader::new(child.stdout.take().context("no output")?).lines();
        Ok(Self(child, lines))
    }

    async fn prints(&mut self, wanted: &str) -> Result<()> {
        let found = async {
            while !self.1.next_line().await?.context("it has ended")?.contains(wanted) {}
            anyhow::Ok(())
        };
        let what = format!("it prints {wanted:?}");
        in_time(&what, found).await?.context(what)
    }
}

pub(crate) async fn a_schedule_changes_and_pauses_without_cutting_a_run(node: Arc<Node>) -> Result<()> {
    let world = World::installed(node).await?;
    let app = App::new(world, "test", "minutely");
    let (old, new) = (app.push(0, "batch", WAIT).await?, app.push(1, "batch", "echo new").await?);
    let schedule = |suspend| json!({"schedule": {"cron": "* * * * *", "suspend": suspend}});
    app.deploy(0, schedule(false)).await?;
    if !Part::is_soak() {
        app.hasten().await?;
    }
    let (pod, asked) = (app.pod(&old).await?, Timestamp::now());
    let next: Timestamp = text(&world.json(&app.verb("status")).await?[0]["nextRun"]).parse()?;
    ensure!(asked < next && next <= Timestamp::now() + Duration::from_secs(60), "{next}");

    app.deploy(1, schedule(true)).await?;
    app.reaches("Suspended").await?;
    let row = &world.json(&app.verb("status")).await?[0];
    ensure!(row["wanted"] == new && row["running"] == json!([old]), "{row}");
    ensure!(row["suspended"] == true && row["nextRun"].is_null(), "{row}");
    ensure!(app.pod(&old).await? == pod);
    app.release(&pod).await?;
    app.until("done", &|object| object["status"]["lastRun"]["status"] == "Succeeded").await?;

    ensure!(app.get("CronJob").await?["spec"]["suspend"] == true);
    if Part::is_soak() {
        tokio::time::sleep(Timestamp::now().duration_until(next).try_into().unwrap_or_default()).await;
    }
    world.sh(&app.verb("run --wait")).await?;
    let status = app.reaches("Suspended").await?;
    ensure!(items(&status["history"]).iter().map(|run| text(&run["digest"])).eq([&new, &old]), "{status}");
    app.delete().await
}

pub(crate) async fn an_eviction_is_no_attempt(node: Arc<Node>) -> Result<()> {
    let app = App::new(World::installed(node).await?, "test", "evicted");
    let script = format!("[ -e /var/run/secrets ] && exit 9; echo begun; {WAIT}; echo ended");
    let digest = app.push(0, "batch", &script).await?;
    app.deploy(0, json!({"backoffLimit": 0, "nonRetryableExitCodes": [143]})).await?;
    let (mut log, mut status) = (Follower::start(&app, "logs -q --follow")?, Follower::start(&app, "status --watch")?);
    log.prints("begun").await?;
    status.prints("Running").await?;
    app.evict(&app.pod(&digest).await?).await?;
    let second = app.pod(&digest).await?;
    app.release(&second).await?;
    log.prints(&format!("[{second}] ended")).await?;
    ensure!(in_time("the log ends", log.0.wait()).await??.success());
    status.prints("Completed").await?;
    ensure!(items(&app.reaches("JobCompleted").await?["history"]).len() == 1);
    app.delete().await?;
    status.prints("Removed").await
}

pub(crate) async fn failures_are_told(node: Arc<Node>) -> Result<()> {
    let world = World::installed(node).await?;
    let app = App::new(world, "test", "failing");
    app.push(0, "batch", r"echo first; printf 'no \033[2Jluck\377\n'; exit 3").await?;
    app.deploy(0, json!({"nonRetryableExitCodes": [3]})).await?;
    let first = app.reaches("JobFailed").await?["lastRun"].take();
    ensure!(first["exitCode"] == 3 && app.owned("Pod").await?.len() == 1, "{first}");
    let table = world.sh(&app.verb("status")).await?;
    ensure!(table.contains("JobFailed") && table.contains("exit code 3"), "{table}");
    ensure!(world.sh(&app.verb("logs --tail 1")).await? == "no \u{fffd}[2Jluck\u{fffd}");
    let lost = world.exits(1, "bko-install pkg run failing").await?;
    ensure!(lost.err.contains("pass -n dk-test"), "{lost:?}");
    let gone = world.exits(1, &app.verb("logs --run failing-0")).await?;
    ensure!(gone.err.contains("historyLimit"), "{gone:?}");

    let again: Value = serde_json::from_str(&world.exits(1, &app.verb("run --wait -o json")).await?.out)?;
    ensure!(again["run"]["exitCode"] == 3 && again["run"]["id"] != first["id"], "{again}");
    let earlier = world.json(&app.verb(&format!("logs --tail 1 --run {}", first["id"]))).await?;
    ensure!(text(&earlier["pod"]).starts_with(text(&first["id"])), "{earlier}");

    app.push(1, "batch", WAIT).await?;
    app.deploy(1, json!({"timeout": "3s"})).await?;
    let late = app.reaches("JobFailed").await?;
    ensure!(text(&late["lastRun"]["message"]).contains("DeadlineExceeded"), "{late}");
    app.delete().await
}
