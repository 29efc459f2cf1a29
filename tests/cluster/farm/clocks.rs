//! Replicas whose nodes disagree about the time.

use std::process::Command;
use std::sync::Arc;

use anyhow::{Context, ensure};
use bko_farm_core::api::{BuildProject, Phase};
use bko_testkit::server::{self, KEY, REPO, Server};
use bko_testkit::{Cluster, process};
use jiff::{SignedDuration, Timestamp};
use kube::Api;
use kube::api::{Patch, PatchParams};
use serde_json::json;

use crate::farm::routes::farm;
use crate::farm::waiting::until_true;

pub(crate) async fn replicas_that_are_hours_apart_agree(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    const LIBRARY: &str = "/run/bko/clock.so";
    let mut compile = Command::new("cc");
    compile.args(["-shared", "-fPIC", "-o", LIBRARY, "tests/host/farm/clock.c"]);
    process::output(compile).await?;
    let farm = farm(&cluster, "clocks").await?;
    let flags = farm.flags(&["--auth-open", "--max-build-seconds=600"]);
    let mut servers = Vec::new();
    for ahead in ["3600", "-3600"] {
        let file = format!("/run/bko/clock{ahead}");
        std::fs::write(&file, ahead)?;
        // The release executable is static, and loads no library.
        let program = bko_testkit::executable::dynamic().display().to_string();
        let dynamic = ("BKO_EXECUTABLE", program.as_str());
        let server = Server::with(&cluster, &flags, &[dynamic, ("LD_PRELOAD", LIBRARY), ("BKO_CLOCK", &file)]).await?;
        until_true("it says that its clock is wrong", async || Ok(server.log().contains("clock is wrong"))).await?;
        servers.push(server);
    }
    for server in servers.iter().rev() {
        server.route(REPO).await?;
    }
    let entries = server::status(&cluster, &farm.namespace, KEY).await.context("no status")?.inflight;
    let recent = entries.iter().filter(|entry| entry.since.0.duration_until(Timestamp::now()).as_secs().abs() < 300);
    ensure!(recent.count() == 2, "a build was misdated, or taken for expired: {entries:?}");
    Ok(())
}

pub(crate) async fn a_time_in_the_future_holds_no_daemon(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = farm(&cluster, "future").await?;
    let flags = farm.flags(&["--idle-seconds=1", "--adaptive-idle-max-seconds=0", "--companion=false"]);
    let server = Server::start(&cluster, &flags).await?;
    let answer = server.route(REPO).await?;
    let later = Patch::Merge(json!({"status": {"lastBuildTime": Timestamp::now() + SignedDuration::from_hours(1)}}));
    let projects = Api::<BuildProject>::namespaced(cluster.client(), &farm.namespace);
    projects.patch_status(KEY, &PatchParams::default(), &later).await?;
    server.complete(&answer).await?;
    let idle = |project: &BuildProject| project.status_or_default().phase == Some(Phase::Idle);
    server::until(&cluster, &farm.namespace, KEY, "idle", idle).await.map(drop)
}
