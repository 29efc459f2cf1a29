//! Cold routes beside a bare loop, and warm routes.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use bko_farm_core::api::BuildProject;
use bko_farm_core::build::{Resources, disruption};
use bko_farm_core::validate::validate;
use bko_testkit::fake_kubelet::Ready;
use bko_testkit::server::Server;
use futures::future::try_join_all;
use futures::{StreamExt, TryStreamExt, stream};
use kube::api::{ListParams, PostParams};
use serde_json::json;
use tokio::time::sleep;

use crate::connection::Connection;
use crate::{Bench, LIMIT, RESYNC, SERVER, head, key, repo};

const CLIENTS: usize = 64;

/// Two cells: p50 and p99 in milliseconds.
fn percentiles(mut times: Vec<Duration>) -> String {
    times.sort();
    let at = |percent: usize| times[(times.len() - 1) * percent / 100].as_secs_f64() * 1000.0;
    format!("{:.1} | {:.1}", at(50), at(99))
}

async fn ready(bench: &Bench, n: usize) -> anyhow::Result<Ready> {
    bench.play.wait_ready(&format!("{}-0", key(n).daemon()), LIMIT).await
}

async fn entries(bench: &Bench) -> anyhow::Result<usize> {
    let projects = bench.api::<BuildProject>().list(&ListParams::default()).await?;
    Ok(projects.iter().map(|project| project.status_or_default().inflight.len()).sum())
}

pub(crate) async fn cold(bench: &Bench, keys: usize) -> anyhow::Result<()> {
    let server = bench.server(&[]).await?;
    let begun = Instant::now();
    let api = &server;
    let route = |n| async move { api.route(&repo(n)).await.map(|_| Instant::now()) };
    let answered = try_join_all((0..keys).map(route)).await?;
    let (took, cpu) = (begun.elapsed().as_secs_f64(), SERVER.cpu()?);
    // The pod became ready at some time during the write that says so.
    let (mut from_sent, mut from_written) = (Vec::new(), Vec::new());
    for (n, answered) in answered.iter().enumerate() {
        let ready = ready(bench, n).await?;
        from_sent.push(answered.duration_since(ready.at));
        from_written.push(answered.duration_since(ready.at + ready.written_in));
    }
    head(
        "| cold keys | all answered, s | CPU, s | Ready sent → answered p50, ms | p99 | Ready written → answered p50 | p99 \
         | entries held | memory, MiB | own | peak |",
    );
    let (sent, written) = (percentiles(from_sent), percentiles(from_written));
    println!(
        "| {keys} | {took:.1} | {cpu:.1} | {sent} | {written} | {} | {} |",
        entries(bench).await?,
        SERVER.memory()?
    );
    // Its backlog would count as resync, and its changes as reconciles.
    bench.stop_controllers()?;
    sleep(Duration::from_secs(2)).await;
    server.kill().await?;
    head(&RESYNC.replace("projects", "projects with pods"));
    println!("{}", bench.resync(keys, Duration::from_secs(2)).await?);
    Ok(())
}

pub(crate) async fn bare(bench: &Bench, keys: usize) -> anyhow::Result<()> {
    let (begun, params) = (Instant::now(), &PostParams::default());
    let create = |n| async move {
        let spec = serde_json::from_value(json!({"key": key(n).as_str(), "repo": repo(n), "arch": "amd64"}))?;
        let project = bench.api().create(params, &BuildProject::new(key(n).as_str(), spec)).await?;
        let Resources { mut stateful_set, service } = bench.objects(&project)?;
        stateful_set.spec.as_mut().unwrap().replicas = Some(1);
        bench.api().create(params, &service).await?;
        bench.api().create(params, &stateful_set).await?;
        bench.api().create(params, &disruption::budget(&validate(&project)?, &bench.settings)).await?;
        anyhow::Ok(())
    };
    // As many at once as the controller.
    stream::iter(0..keys).map(Ok).try_for_each_concurrent(48, create).await?;
    for n in 0..keys {
        ready(bench, n).await?;
    }
    head("| keys of a bare loop | all pods ready, s |");
    println!("| {keys} | {:.1} |", begun.elapsed().as_secs_f64());
    Ok(())
}

pub(crate) async fn warm(bench: &Bench, keys: usize, length: Duration) -> anyhow::Result<()> {
    let server = &bench.server(&[]).await?;
    head("| 64 clients | pairs/s | /route p50, ms | p99 | entries left |");
    for keys in [1, keys] {
        try_join_all((0..keys).map(|n| async move { server.complete(&server.route(&repo(n)).await?).await })).await?;
        // The cluster's own controllers are still busy with the new objects.
        sleep(Duration::from_millis(20 * keys as u64)).await;
        let begun = Instant::now();
        let row = pairs(server, Duration::ZERO, |n| (begun.elapsed() < length).then_some(n % keys)).await?;
        println!("| closed loop, keys: {keys} | {row} | {} |", entries(bench).await?);
    }
    let row = pairs(server, Duration::from_millis(300), |n| (n < keys).then_some(n)).await?;
    println!("| {keys} keys once each, builds of 300 ms | {row} | {} |", entries(bench).await?);
    Ok(())
}

/// Routes and completes builds for as long as `project` names one for the next build.
async fn pairs(server: &Server, build: Duration, project: impl Fn(usize) -> Option<usize>) -> anyhow::Result<String> {
    let (begun, next) = (Instant::now(), AtomicUsize::new(0));
    let clients = (0..CLIENTS).map(|_| async {
        let (mut times, mut server) = (Vec::new(), Connection::open(server.api).await?);
        while let Some(n) = project(next.fetch_add(1, Ordering::Relaxed)) {
            let sent = Instant::now();
            let answer = server.route(&repo(n)).await?;
            times.push(sent.elapsed());
            if !build.is_zero() {
                sleep(build).await;
            }
            server.complete(&answer).await?;
        }
        anyhow::Ok(times)
    });
    let times = try_join_all(clients).await?.concat();
    Ok(format!("{:.0} | {}", times.len() as f64 / begun.elapsed().as_secs_f64(), percentiles(times)))
}
