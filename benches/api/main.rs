//! The console on a real API server: its memory with many followers of logs, its list of many apps, and the dashboard
//! of a large farm. No pod runs: the kubelet and its logs are played.
//!
//! `BKO_BENCH_DIVISOR` makes fewer apps, projects and followers.

#![allow(clippy::disallowed_methods, reason = "a benchmark measures time")]
#![allow(clippy::unwrap_used, clippy::print_stdout, clippy::print_stderr, reason = "speaks to a person")]

mod dashboard;
mod followers;

use std::process::{Command, ExitCode};

use anyhow::{Result, ensure};
use bko_apps_core::api::API_VERSION;
use bko_testkit::bench::report;
use bko_testkit::{ADDRESS, Cluster, ROOT, eventually};
use futures::future::try_join_all;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde_json::{Value, json};

use bko_testkit::api::console::{Console, Setup};
use bko_testkit::api::installation::ADMIN_TOKEN;
use bko_testkit::apps::platform::{Platform, path};
use bko_testkit::apps::project::Project;
use bko_testkit::bench::report::{Table, divisor, median};

const APPS: usize = 1000;
/// Of one side in a round.
const REQUESTS: usize = 10;

/// The median of the milliseconds from a request to the end of its answer. It leaves out connecting.
async fn millis(flags: &[String], url: &str) -> Result<f64> {
    let mut curl = Command::new("curl");
    curl.args(["--silent", "--show-error", "--fail", "--fail-early", "--http1.1", "--noproxy", "*"]).args(flags);
    curl.args(["--write-out", "%{time_pretransfer} %{time_total}\n"]);
    curl.args([["--output", "/dev/null", url]; REQUESTS].concat());
    let printed = bko_testkit::process::output(curl).await?;
    let seconds = printed.split_whitespace().map(str::parse).collect::<Result<Vec<f64>, _>>()?;
    Ok(median(&Vec::from_iter(seconds.chunks(2).map(|times| (times[1] - times[0]) * 1000.0))))
}

/// The flags of curl for a console.
fn as_admin() -> Vec<String> {
    vec!["--header".into(), format!("Authorization: Bearer {ADMIN_TOKEN}")]
}

/// Makes a project's namespace and App as a copy of one that runs.
async fn copy(platform: &Platform, model: &Value, name: String) -> Result<()> {
    let (mut app, namespace) = (model.clone(), bko_apps_core::project::namespace(&name));
    platform.send("POST", "/api/v1/namespaces", &json!({"metadata": {"name": namespace}})).await?;
    app["metadata"] = json!({"name": name, "annotations": model["metadata"]["annotations"]});
    app["metadata"] = platform.send("POST", &path("App", &namespace), &app).await?["metadata"].take();
    platform.send("PUT", &format!("{}/{name}/status", path("App", &namespace)), &app).await.map(drop)
}

async fn list(console: &Console, apps: usize, table: &mut Table) -> Result<()> {
    let has_all = async || {
        let count = console.admin.get("/api/projects").await?.as_array().map_or(0, Vec::len);
        ensure!(count == apps, "the list has {count} apps");
        Ok(())
    };
    eventually("the console has every app", has_all).await?;
    let files = [("--cacert", "ca.crt"), ("--cert", "admin.crt"), ("--key", "admin.key")];
    let certificate = files.map(|(flag, file)| [flag.to_owned(), format!("{ROOT}/pki/{file}")]).concat();
    let sides = [
        (as_admin(), format!("{}/api/projects", console.url)),
        (certificate, format!("https://{ADDRESS}:6443/apis/{API_VERSION}/apps")),
    ];
    let side = async |side: usize| millis(&sides[side].0, &sides[side].1).await;
    let (work, peer) = (format!("a list of {apps} apps"), "the API server's list");
    table.compare(3, side, |table, [ours, theirs]| table.row(&work, "ms", ours, peer, theirs)).await.map(drop)
}

async fn measure(cluster: &Cluster) -> Result<()> {
    let (mut setup, mut table) = (Setup::with_database(cluster, "bench").await?, Table::new("api"));
    let platform = setup.installation.platform;
    let projects = try_join_all(followers::APPS.map(|name| Project::running(cluster, name, json!({})))).await?;
    // It would only compete for the processors.
    platform.kill();
    followers::measure(&mut setup, &mut table).await?;
    // It would still be furnishing the new namespaces while the API server is timed.
    cluster.control_plane().controller_manager.kill()?;
    dashboard::measure(cluster, &mut table).await?;

    let (model, apps) = (projects[0].get("App", followers::APPS[0]).await?, APPS / divisor() as usize);
    let copies = (projects.len()..apps).map(|number| copy(platform, &model, format!("p{number}")));
    stream::iter(copies).buffer_unordered(16).try_collect::<()>().await?;
    let console = setup.start().await?;
    console.explained(list(&console, apps, &mut table).await)?;
    table.print();
    Ok(())
}

fn main() -> ExitCode {
    bko_runtime::descriptors::raise();
    bko_testkit::enter::<Cluster>(|cluster, runtime| report::exit(runtime.block_on(Box::pin(measure(&cluster)))))
}
