//! Projects at zero. One is really routed and goes idle. The others are copies of its project,
//! StatefulSet, Service and claim, written straight into etcd: the API server would take many minutes.
//! That project has finished no build; one that has takes more memory.

use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use base64::prelude::{BASE64_STANDARD, Engine};
use bko_base::names::CONTROLLER_MANAGER;
use bko_farm_core::api::{BuildProject, Phase};
use bko_farm_core::names::GROUP;
use bko_testkit::control_plane::ETCD;
use bko_testkit::server;
use futures::future::try_join_all;
use futures::{StreamExt, TryStreamExt, stream};
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Service};
use serde_json::json;
use sha2::{Digest, Sha256};
use tokio::time::sleep;

use crate::{Bench, LIMIT, SERVER, key, repo};
use bko_testkit::bench::report::{Table, divisor, each};

/// etcd takes 128 operations in one transaction.
const BATCH: usize = 25;

pub(crate) async fn measure(bench: &Bench) -> anyhow::Result<()> {
    let (original, count) = (&Original::make(bench).await?, 5000 / divisor() as usize);
    // It would write a revision and endpoints for each copy.
    bench.cluster.control_plane().controller_manager.kill()?;
    stream::iter(1..count).chunks(BATCH).map(Ok).try_for_each_concurrent(2, |batch| original.copy(batch)).await?;
    until_served(bench, count - 1).await?;
    let since = Timestamp::now();
    let side = async |side| match side {
        0 => restart(bench, &bench.settings.namespace, count).await,
        1 => restart(bench, "default", 0).await,
        _ => Ok(Restart { seconds: bare_lists(bench).await?.as_secs_f64(), memory: 0.0 }),
    };
    let (seconds, memory) = (|it: &Restart| it.seconds, |it: &Restart| it.memory);
    let mut table = Table::new("farm-idle");
    let work = format!("a restart with {count} idle projects, until each is reconciled");
    table
        .compare(3, side, |table, [full, empty, lists]| {
            let floor = "`kubectl get --raw` of their objects";
            table.row(&work, "s", &each(full, seconds), floor, &each(lists, seconds))?;
            table.row("the server's memory then", "MiB", &each(full, memory), "with no project", &each(empty, memory))
        })
        .await?;
    let writes = bench.cluster.audit().writes_by(CONTROLLER_MANAGER, since).await?;
    ensure!(writes.is_empty(), "a restart has written: {:?}", writes.first());
    table.print();
    Ok(())
}

#[derive(Debug)]
struct Restart {
    seconds: f64,
    /// In MiB.
    memory: f64,
}

/// Starts a server, and ends it when it has reconciled every project.
async fn restart(bench: &Bench, namespace: &str, projects: usize) -> anyhow::Result<Restart> {
    let begun = Instant::now();
    let server = bench.server(namespace, &[]).await?;
    while server.metric("buildkit_operator_reconciles_total").await? < projects as f64 {
        ensure!(begun.elapsed() < LIMIT, "not every project was reconciled");
        // Each scrape goes through all projects.
        sleep(Duration::from_millis(50)).await;
    }
    let seconds = begun.elapsed().as_secs_f64();
    eprintln!("a restart with {projects} projects: {:.2} s of our server", SERVER.cpu()?);
    sleep(Duration::from_secs(2)).await;
    let memory = SERVER.mebibytes("VmRSS")?;
    server.kill().await?;
    Ok(Restart { seconds, memory })
}

/// The least that a restart can take: the API server sends all objects, and nobody parses them.
async fn bare_lists(bench: &Bench) -> anyhow::Result<Duration> {
    let begun = Instant::now();
    let paths = [
        bench.api::<BuildProject>().resource_url().to_owned(),
        bench.api::<StatefulSet>().resource_url().to_owned(),
        bench.api::<Service>().resource_url().to_owned(),
        bench.api::<PersistentVolumeClaim>().resource_url().to_owned(),
    ];
    let list = async |path: String| {
        let mut kubectl = tokio::process::Command::from(bench.cluster.tools().command("kubectl"));
        kubectl.args(["get", "--disable-compression", "--raw", &path]).stdout(Stdio::null());
        ensure!(kubectl.status().await?.success(), "kubectl does not list {path}");
        Ok(())
    };
    try_join_all(paths.map(list)).await?;
    Ok(begun.elapsed())
}

/// Waits until the API server's own caches have the last copy.
async fn until_served(bench: &Bench, n: usize) -> anyhow::Result<()> {
    let (key, cached, begun) = (key(n), kube::api::GetParams::any(), Instant::now());
    while bench.api::<BuildProject>().get_with(key.as_str(), &cached).await.is_err()
        || bench.api::<StatefulSet>().get_with(&key.daemon(), &cached).await.is_err()
        || bench.api::<Service>().get_with(&key.daemon(), &cached).await.is_err()
        || bench.api::<PersistentVolumeClaim>().get_with(&key.cache_claim(), &cached).await.is_err()
    {
        ensure!(begun.elapsed() < Duration::from_secs(120), "the API server does not serve the copies");
        sleep(Duration::from_millis(200)).await;
    }
    sleep(Duration::from_secs(2)).await;
    Ok(())
}

/// The objects of project 0.
struct Original {
    /// Keys and values for etcd: fixed text, alternating with the index of something that differs in a copy.
    records: Vec<[Vec<String>; 2]>,
    /// The pod template, split at the project's key.
    template: Vec<String>,
}

impl Original {
    async fn make(bench: &Bench) -> anyhow::Result<Self> {
        let (key, namespace) = (key(0), &bench.settings.namespace);
        let server = bench.server(namespace, &["--idle-seconds=1"]).await?;
        let build = server.route(&repo(0)).await?;
        server.complete(&build).await?;
        let idle = |project: &BuildProject| project.status_or_default().phase == Some(Phase::Idle);
        let project = server::until(&bench.cluster, namespace, key.as_str(), "idle", idle).await?;
        sleep(Duration::from_secs(1)).await;
        server.kill().await?;
        let template = serde_json::to_string(&bench.objects(&project)?.stateful_set.spec.unwrap().template)?;
        let mut service = json!(bench.api::<Service>().get(&key.daemon()).await?);
        // Copies cannot share an address.
        (service["spec"]["clusterIP"], service["spec"]["clusterIPs"]) = (json!("None"), json!(["None"]));
        let objects = [
            (format!("{GROUP}/buildprojects"), json!(project)),
            ("statefulsets".into(), json!(bench.api::<StatefulSet>().get(&key.daemon()).await?)),
            ("services/specs".into(), service),
            (
                "persistentvolumeclaims".into(),
                json!(bench.api::<PersistentVolumeClaim>().get(&key.cache_claim()).await?),
            ),
        ];
        let mut varying = vec![key.to_string(), repo(0), digest(&template, 8)];
        varying.extend(objects.iter().map(|(_, object)| object["metadata"]["uid"].as_str().unwrap().to_owned()));
        let split = |text: String| -> Vec<String> {
            let marked = varying.iter().enumerate().fold(text, |text, (i, old)| text.replace(old, &format!("\0{i}\0")));
            marked.split('\0').map(str::to_owned).collect()
        };
        let mut records = Vec::new();
        for (folder, mut object) in objects {
            object["metadata"].as_object_mut().unwrap().remove("resourceVersion");
            let name = object["metadata"]["name"].as_str().context("no name")?;
            records.push([split(format!("/registry/{folder}/{namespace}/{name}")), split(object.to_string())]);
        }
        Ok(Self { records, template: template.split(key.as_str()).map(str::to_owned).collect() })
    }

    async fn copy(&self, numbers: Vec<usize>) -> anyhow::Result<()> {
        let mut puts = Vec::new();
        for n in numbers {
            let key = key(n).to_string();
            let hash = digest(&self.template.join(&key), 8);
            let mut varying = vec![key, repo(n), hash];
            varying.extend((0..self.records.len()).map(|object| digest(&format!("uid {n} {object}"), 18)));
            let fill = |parts: &[String]| {
                let part = |i: usize| {
                    if i.is_multiple_of(2) { &parts[i] } else { &varying[parts[i].parse::<usize>().unwrap()] }
                };
                BASE64_STANDARD.encode((0..parts.len()).map(|i| part(i).as_str()).collect::<String>())
            };
            for [key, value] in &self.records {
                puts.push(format!(r#"{{"requestPut":{{"key":"{}","value":"{}"}}}}"#, fill(key), fill(value)));
            }
        }
        let request =
            http::Request::post(format!("{ETCD}/v3/kv/txn")).body(format!(r#"{{"success":[{}]}}"#, puts.join(",")))?;
        let status = Client::builder(TokioExecutor::new()).build_http().request(request).await?.status();
        ensure!(status.is_success(), "etcd answered {status}");
        Ok(())
    }
}

fn digest(text: &str, bytes: usize) -> String {
    hex::encode(&Sha256::digest(text)[..bytes])
}
