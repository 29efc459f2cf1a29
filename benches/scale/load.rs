//! What both sides share: the loads, and the count of what they cost.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use futures::future::try_join_all;
use jiff::Timestamp;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::api::ListParams;
use tokio::time::sleep;

use crate::{Bench, LIMIT, SERVER, projects};
use bko_testkit::bench::process::Process;
use bko_testkit::bench::report::percentile;

pub(crate) const CLIENTS: usize = 64;

/// How long a build on one of many projects lasts: long enough to need its disruption budget.
pub(crate) const BUILD: Duration = Duration::from_millis(300);

/// How long one project is loaded.
pub(crate) const SPAN: Duration = Duration::from_secs(3);

const API_SERVER: Process = Process("--etcd-servers");

/// Has each project build once. A client takes the next project from the function that all share, and returns the
/// milliseconds of its routes. Returns builds a second, and the 99th percentile of routes.
pub(crate) async fn once_each(
    client: impl AsyncFn(&dyn Fn() -> Option<usize>) -> Result<Vec<f64>>,
) -> Result<(f64, f64)> {
    let (left, begun) = (std::cell::RefCell::new(0..projects()), Instant::now());
    let next = || left.borrow_mut().next();
    let routes = try_join_all((0..CLIENTS).map(|_| client(&next))).await?.concat();
    Ok((routes.len() as f64 / begun.elapsed().as_secs_f64(), percentile(&routes, 99)))
}

impl Bench {
    /// Waits until no disruption budget is left, and Kubernetes has caught up.
    pub(crate) async fn settle(&self) -> Result<()> {
        let begun = Instant::now();
        loop {
            let before = API_SERVER.cpu()?;
            sleep(Duration::from_secs(1)).await;
            let budgets = self.api::<PodDisruptionBudget>().list_metadata(&ListParams::default().limit(1)).await?;
            if budgets.items.is_empty() && API_SERVER.cpu()? - before < 0.1 {
                return Ok(());
            }
            ensure!(begun.elapsed() < LIMIT, "the cluster does not come to rest");
        }
    }

    /// Runs the work, and tells what it has cost for each project.
    pub(crate) async fn counted<T>(&self, what: &str, work: impl Future<Output = Result<T>>) -> Result<T> {
        let programs = [
            ("our server", SERVER),
            ("the API server", API_SERVER),
            ("etcd", Process("--unsafe-no-fsync")),
            ("the controller manager", Process("--enable-hostpath-provisioner")),
        ];
        let cpu = || programs.each_ref().map(|(_, process)| process.cpu().unwrap_or_default());
        let (since, before, own, count) = (Timestamp::now(), cpu(), own_cpu()?, projects() as f64);
        let result = work.await?;
        eprintln!("{what}: {:.1} ms of this program", (own_cpu()? - own) * 1e3 / count);
        for ((name, _), (after, before)) in programs.iter().zip(cpu().into_iter().zip(before)) {
            eprintln!("{what}: {:.1} ms of {name}", (after - before) * 1e3 / count);
        }
        let mut writes = BTreeMap::<_, f64>::new();
        for write in self.cluster.audit().writes_by("", since).await? {
            *writes.entry(format!("{} {} → {}", write.verb, write.resource, write.status)).or_default() += 1.0 / count;
        }
        eprintln!("{what}: {writes:.2?}");
        Ok(result)
    }
}

/// User and system time, in seconds.
fn own_cpu() -> Result<f64> {
    let stat = std::fs::read_to_string("/proc/self/stat")?;
    Ok(stat.split(' ').skip(13).take(2).flat_map(str::parse::<f64>).sum::<f64>() / 100.0)
}
