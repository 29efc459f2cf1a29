//! A thousand PackageDeployments on a real API server, with a registry on loopback. No pod runs.
//!
//! Each package is deployed to ten cells: to the first as a Job, and to the others with a schedule that is not due.

#![allow(clippy::disallowed_methods, reason = "a benchmark measures time")]
#![allow(clippy::unwrap_used, reason = "the fixture is that of the tests")]

mod fleet;

use std::collections::BTreeSet;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use bko_delivery_core::api::label;
use bko_testkit::Cluster;
use bko_testkit::bench::report;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use kube::ResourceExt as _;
use kube::api::{ListParams, WatchEvent, WatchParams};
use serde_json::json;
use tokio::time::sleep;

use bko_testkit::bench::process::Process;
use bko_testkit::bench::report::{Table, each, in_turn};
use fleet::{CELLS, Fleet, LIMIT};

const SERVER: Process = Process("--roles=packages");
const PACKAGES: u64 = 100;
/// The bench's own requests at once.
const WRITERS: usize = 16;

async fn measure(cluster: &Cluster) -> Result<()> {
    let (fleet, packages) = (Fleet::start(cluster).await?, usize::try_from(PACKAGES.div_ceil(report::divisor()))?);
    let (objects, mut table) = (packages * CELLS, Table::new("delivery"));
    let [empty] = in_turn(report::rounds(3), async |_| restart(&fleet, 0).await).await?;
    fleet.fill(packages).await?;

    let side = async |side: usize| match side {
        0 => restart(&fleet, objects).await,
        _ => Ok(Restart { seconds: list(cluster).await?, mebibytes: 0.0 }),
    };
    table
        .compare(3, side, |table, [restarts, lists]| {
            let [ours, theirs] = [restarts, lists].map(|side| each(side, |it| it.seconds));
            let work = format!("restart with {objects} deployments");
            table.row(&work, "s", &ours, "kubectl lists their objects", &theirs)?;
            let [ours, theirs] = [restarts, &empty].map(|side| each(side, |it| it.mebibytes));
            table.row("memory after it", "MiB", &ours, "without a deployment", &theirs)
        })
        .await?;

    let mut patch = 0;
    for count in [1, packages] {
        let side = async |side: usize| {
            patch += 1;
            if side == 0 { promote(&fleet, count, patch).await } else { bare(&fleet, count, patch).await }
        };
        let work = format!("from a new version to the pod of its Job, {count} at once");
        table.compare(3, side, |table, [ours, theirs]| table.row(&work, "s", ours, "bare Jobs", theirs)).await?;
    }
    table.print();
    Ok(())
}

#[derive(Debug)]
struct Restart {
    /// Until the server has resolved every object again.
    seconds: f64,
    /// Resident, once it is at rest.
    mebibytes: f64,
}

async fn restart(fleet: &Fleet, objects: usize) -> Result<Restart> {
    fleet.delivery.kill().await?;
    let begun = Instant::now();
    fleet.delivery.start().await?;
    while fleet.metric("dp_package_pull_duration_seconds_count").await? < objects as f64 {
        ensure!(begun.elapsed() < LIMIT, "not every object was resolved");
        sleep(Duration::from_millis(100)).await;
    }
    let seconds = begun.elapsed().as_secs_f64();
    fleet.settle().await?;
    Ok(Restart { seconds, mebibytes: SERVER.mebibytes("VmRSS")? })
}

async fn list(cluster: &Cluster) -> Result<f64> {
    let (mut kubectl, begun) = (cluster.tools().command("kubectl"), Instant::now());
    kubectl.arg("--kubeconfig").arg(cluster.kubeconfig());
    kubectl.args(["get", "packagedeployments,jobs,cronjobs,pods", "--all-namespaces", "--output=name"]);
    bko_testkit::process::output(kubectl).await?;
    Ok(begun.elapsed().as_secs_f64())
}

/// Writes a new version into so many deployments of the first cell.
async fn promote(fleet: &Fleet, count: usize, patch: usize) -> Result<f64> {
    fleet.push(0..count, patch).await?;
    let selector = format!("{}=1.0.{patch}", label::VERSION);
    until_pods(fleet, &selector, count, async |number| fleet.deploy(0, number, patch).await).await
}

/// Creates so many Jobs with the pod of one of ours.
async fn bare(fleet: &Fleet, count: usize, turn: usize) -> Result<f64> {
    let ours = ListParams::default().labels(label::VERSION).limit(1);
    let model = fleet.delivery.objects("Job", "c0").list(&ours).await?.items.pop().context("there is no Job")?;
    let create = async |number: usize| {
        let metadata = json!({"name": format!("bare-{turn}-{number}"), "labels": {"turn": turn.to_string()}});
        let spec = json!({"template": {"spec": model.data["spec"]["template"]["spec"]}});
        let job = json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": spec});
        fleet.delivery.put("c0", &job).await.map(drop)
    };
    until_pods(fleet, &format!("turn={turn}"), count, create).await
}

/// The seconds from the first of so many writes until as many Jobs with these labels have a pod.
async fn until_pods(
    fleet: &Fleet,
    selector: &str,
    count: usize,
    write: impl AsyncFn(usize) -> Result<()>,
) -> Result<f64> {
    fleet.settle().await?;
    let api = fleet.delivery.objects("Job", "c0");
    let from = api.list(&ListParams::default().limit(1)).await?.metadata.resource_version.unwrap_or_default();
    let mut jobs = api.watch(&WatchParams::default().labels(selector), &from).await?.boxed();
    let (begun, mut active) = (Instant::now(), BTreeSet::new());
    let watch = async {
        while active.len() < count {
            match jobs.try_next().await?.context("not every Job has a pod")? {
                WatchEvent::Added(job) | WatchEvent::Modified(job) if job.data["status"]["active"] == 1 => {
                    active.insert(job.name_any());
                }
                WatchEvent::Error(status) => bail!("the watch has failed: {status}"),
                _ => {}
            }
        }
        Ok(())
    };
    let writes = stream::iter(0..count).map(|number| Box::pin(write(number))).buffer_unordered(WRITERS);
    tokio::try_join!(writes.try_collect::<()>(), watch)?;
    Ok(begun.elapsed().as_secs_f64())
}

fn main() -> ExitCode {
    bko_runtime::descriptors::raise();
    bko_testkit::enter::<Cluster>(|cluster, runtime| report::exit(runtime.block_on(measure(&cluster))))
}
