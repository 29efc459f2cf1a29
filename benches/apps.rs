//! A thousand apps on a real API server, beside bare Deployments. Images come from a registry on loopback. No pod runs.

#![allow(clippy::disallowed_methods, reason = "a benchmark measures time")]
#![allow(clippy::unwrap_used, clippy::print_stderr, reason = "speaks to a person")]

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{Seek as _, SeekFrom};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bko_apps_core::api::{MANAGER, label};
use bko_testkit::bench::report;
use bko_testkit::{Cluster, audit, control_plane, eventually};
use futures::future::try_join_all;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use http_body_util::BodyExt as _;
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::Deployment;
use kube::api::{ListParams, WatchEvent, WatchParams};
use kube::core::PartialObjectMeta;
use kube::{Api, ResourceExt as _};
use serde_json::{Value, json};
use tokio::time::sleep;

use bko_testkit::apps::platform::{Platform, path};
use bko_testkit::apps::project::{Project, text, token};
use bko_testkit::bench::process::Process;
use bko_testkit::bench::report::{Table, each, median, percentile, rounds};

const APPS: u64 = 1000;
const AT_ONCE: usize = 100;
/// The apps whose bytes are counted.
const SAMPLES: usize = 3;
const LIMIT: Duration = Duration::from_secs(300);
const SERVER: Process = Process("--roles=apps-controller");
const API_SERVER: Process = Process("--etcd-servers=");
const PASSES: &str = "bko_apps_passes_total";
const PATCHING: &str = "patching a bare Deployment";

/// Projects with an App, or with only a Deployment and its Service.
#[derive(Clone, Copy)]
enum Side<'a> {
    Apps(&'a [Project]),
    Bare(&'a [Project]),
}

async fn measure(cluster: &Cluster) -> Result<()> {
    let (platform, mut table) = (Platform::shared(cluster).await?, Table::new("apps"));
    let count = usize::try_from(APPS / report::divisor())?.max(SAMPLES);
    let (at_once, mut empty) = (count.min(AT_ONCE), Vec::new());
    for _ in 0..rounds(3) {
        empty.push(restart(cluster, platform, 0).await?.memory);
    }
    let mut apps = create_apps(cluster, 0..SAMPLES).await?;
    let model = apps[0].get("Deployment", &apps[0].workload("web")).await?["spec"].take();
    let mut bare = create_bare(cluster, 0..SAMPLES, &model).await?;
    sizes(cluster, &mut table, &apps, &bare).await?;

    let begun = Instant::now();
    apps.extend(create_apps(cluster, SAMPLES..count).await?);
    apps.truncate(at_once);
    bare.extend(create_bare(cluster, SAMPLES..at_once, &model).await?);
    settle(platform).await?;
    eprintln!("{count} apps were made in {:.0?}", begun.elapsed());

    let sides = |count: usize| [Side::Apps(&apps[..count]), Side::Bare(&bare[..count])];
    let alone = async |side: usize| deploy(cluster, sides(1)[side]).await;
    table
        .compare(5, alone, |table, [ours, theirs]| {
            let [ours, theirs] = [ours, theirs].map(|all| each(all, |one| one.median * 1e3));
            table.row("a deploy, until its Deployment changes", "ms", &ours, PATCHING, &theirs)
        })
        .await?;

    let together = async |side: usize| deploy(cluster, sides(at_once)[side]).await;
    table
        .compare(3, together, |table, [ours, bare]| {
            let mut row = |work: &str, unit, figure: fn(&Deploys) -> f64| {
                table.row(work, unit, &each(ours, figure), PATCHING, &each(bare, figure))
            };
            row(&format!("{at_once} deploys at once, median"), "s", |it| it.median)?;
            row("their 99th percentile", "s", |it| it.worst)?;
            row("requests of each, with the client's", "", |it| it.requests)?;
            row("the API server's processor time for each, until it is live", "ms", |it| it.api_server * 1e3)?;
            let (own, theirs) = (each(ours, |it| it.controller * 1e3), each(ours, |it| it.api_server * 1e3));
            table.row("the controller's processor time for each", "ms", &own, "the API server", &theirs)
        })
        .await?;

    let start = async |side| if side == 0 { restart(cluster, platform, count).await } else { list_all(platform).await };
    table
        .compare(3, start, |table, [ours, theirs]| {
            let (seconds, floor) = (each(ours, |it| it.seconds), each(theirs, |it| it.seconds));
            table.row(&format!("a restart with {count} apps"), "s", &seconds, "one list of each kind", &floor)?;
            table.row("the controller's memory after it", "MiB", &each(ours, |it| it.memory), "without an app", &empty)
        })
        .await?;
    table.print();
    Ok(())
}

async fn create_apps(cluster: &Cluster, numbers: std::ops::Range<usize>) -> Result<Vec<Project>> {
    let image = &Platform::shared(cluster).await?.image("bench", "first").await?;
    let create = |number| async move {
        let project = Project::named(cluster, &format!("p{number}")).await?;
        project.grant(|_| true).await?;
        project.put("App", &project.name, json!({"spec": {"image": image}})).await?;
        // Looking often would only slow it down.
        sleep(Duration::from_secs(2)).await;
        project.live(1).await.map(|_| project)
    };
    stream::iter(numbers).map(create).buffered(32).try_collect().await
}

async fn create_bare(cluster: &Cluster, numbers: std::ops::Range<usize>, spec: &Value) -> Result<Vec<Project>> {
    let create = |number| async move {
        let project = Project::named(cluster, &format!("b{number}")).await?;
        project.grant(|kind| kind == "Namespace").await?;
        let metadata = json!({"name": project.workload("web"), "namespace": project.namespace});
        let service = json!({"selector": spec["selector"]["matchLabels"], "ports": [{"port": 80}]});
        for (version, kind, spec) in [("v1", "Service", &service), ("apps/v1", "Deployment", spec)] {
            let object = json!({"apiVersion": version, "kind": kind, "metadata": metadata, "spec": spec});
            project.platform.put(&object).await?;
        }
        rolled_out(&project).await.map(|()| project)
    };
    stream::iter(numbers).map(create).buffered(32).try_collect().await
}

async fn rolled_out(project: &Project) -> Result<()> {
    eventually("a Deployment is complete", async || {
        let live = project.get("Deployment", &project.workload("web")).await?;
        let is_complete =
            ["replicas", "updatedReplicas", "availableReplicas"].iter().all(|it| live["status"][*it] == 1);
        ensure!(is_complete && live["status"]["observedGeneration"] == live["metadata"]["generation"], "{live}");
        Ok(())
    })
    .await
}

/// Waits for a second without a pass.
async fn settle(platform: &Platform) -> Result<()> {
    let (begun, mut passes) = (Instant::now(), -1.0);
    while std::mem::replace(&mut passes, platform.metric(PASSES).await?) != passes {
        ensure!(begun.elapsed() < LIMIT, "the controller does not come to rest");
        sleep(Duration::from_secs(1)).await;
    }
    Ok(())
}

async fn sizes(cluster: &Cluster, table: &mut Table, apps: &[Project], bare: &[Project]) -> Result<()> {
    let (ours, theirs) = (stored(apps).await?, stored(bare).await?);
    table.row("an app in etcd", "kB", &ours, "a bare Deployment with a Service", &theirs)?;
    deploy(cluster, Side::Apps(apps)).await?;
    deploy(cluster, Side::Bare(bare)).await?;
    let growth = |new: Vec<f64>, old: &[f64]| Vec::from_iter(new.iter().zip(old).map(|(new, old)| new - old));
    let (ours, theirs) = (growth(stored(apps).await?, &ours), growth(stored(bare).await?, &theirs));
    table.row("each further release that it keeps", "kB", &ours, "an old ReplicaSet", &theirs)
}

/// The kilobytes of each project's objects, without Events and without etcd's history.
async fn stored(projects: &[Project]) -> Result<Vec<f64>> {
    let range = json!({"key": BASE64_STANDARD.encode("/registry/"), "range_end": BASE64_STANDARD.encode("/registry0")});
    let request = http::Request::post(format!("{}/v3/kv/range", control_plane::ETCD)).body(range.to_string())?;
    let answer = Client::builder(TokioExecutor::new()).build_http().request(request).await?;
    let answer: Value = serde_json::from_slice(&answer.into_body().collect().await?.to_bytes())?;
    let mut sizes = vec![0.0; projects.len()];
    for pair in answer["kvs"].as_array().context("etcd lists nothing")? {
        let key = String::from_utf8(BASE64_STANDARD.decode(text(&pair["key"]))?)?;
        let owner = projects.iter().position(|project| key.split('/').any(|part| part == project.namespace));
        if let Some(at) = owner.filter(|_| !key.starts_with("/registry/events/")) {
            sizes[at] += (key.len() + BASE64_STANDARD.decode(text(&pair["value"]))?.len()) as f64 / 1e3;
        }
    }
    Ok(sizes)
}

/// Times are in seconds. The last three are for one deploy.
#[derive(Debug)]
struct Deploys {
    median: f64,
    worst: f64,
    requests: f64,
    controller: f64,
    api_server: f64,
}

/// Changes all at once, watches their Deployments, and waits until the change is live.
async fn deploy(cluster: &Cluster, side: Side<'_>) -> Result<Deploys> {
    let (platform, Side::Apps(projects) | Side::Bare(projects)) = (Platform::shared(cluster).await?, side);
    let (tag, mut generations) = (token(), BTreeMap::new());
    let image = platform.image("bench", &tag).await?;
    for project in projects {
        let live = project.get("Deployment", &project.workload("web")).await?;
        generations.insert(project.namespace.clone(), live["metadata"]["generation"].as_i64());
        // Real pods are not ready at once, and their kubelets have other processors.
        project.kubelet.switch_off();
    }
    let api = Api::<PartialObjectMeta<Deployment>>::all(platform.client.clone());
    let from = api.list(&ListParams::default().limit(1)).await?.metadata.resource_version.unwrap_or_default();
    let mut events = api.watch(&WatchParams::default(), &from).await?.boxed();
    let (offset, before) = (std::fs::metadata(audit::LOG)?.len(), (SERVER.cpu()?, API_SERVER.cpu()?));
    let (begun, mut times) = (Instant::now(), Vec::new());
    let write = async |project: &Project| match side {
        Side::Apps(_) => project.deploy(json!({"image": image})).await,
        Side::Bare(_) => {
            let patch = json!({"spec": {"template": {"metadata": {"labels": {label::RELEASE: tag}}}}});
            project.patch("Deployment", &project.workload("web"), patch).await.map(drop)
        }
    };
    let watch = async {
        while !generations.is_empty() {
            match events.try_next().await?.context("the watch has ended")? {
                WatchEvent::Error(status) => bail!("the watch has failed: {status}"),
                WatchEvent::Modified(new) => {
                    let namespace = new.namespace().unwrap_or_default();
                    if generations.get(&namespace).is_some_and(|old| *old < new.metadata.generation) {
                        generations.remove(&namespace);
                        times.push(begun.elapsed().as_secs_f64());
                    }
                }
                _ => {}
            }
        }
        Ok(())
    };
    tokio::try_join!(try_join_all(projects.iter().map(write)), watch)?;
    projects.iter().for_each(|project| project.kubelet.switch_on());
    for project in projects {
        if matches!(side, Side::Apps(_)) {
            project.reaches("Running").await?;
        }
        rolled_out(project).await?;
    }
    settle(platform).await?;
    let count = projects.len() as f64;
    let (controller, api_server) = ((SERVER.cpu()? - before.0) / count, (API_SERVER.cpu()? - before.1) / count);
    let requests = requests(offset)?;
    Ok(Deploys { median: median(&times), worst: percentile(&times, 99), requests, controller, api_server })
}

/// The mean count of requests in a namespace, from the client's patch to the write of the Deployment. The audit log
/// leaves out those of Kubernetes itself.
fn requests(offset: u64) -> Result<f64> {
    let mut log = File::open(audit::LOG)?;
    // The API server begins a new file now and then.
    let start = if log.metadata()?.len() < offset { 0 } else { offset };
    log.seek(SeekFrom::Start(start))?;
    let (mut counts, mut ended, mut all) = (BTreeMap::new(), BTreeSet::new(), BTreeMap::<_, usize>::new());
    for line in std::io::read_to_string(log)?.split_inclusive('\n').filter(|line| line.ends_with('\n')) {
        let event: Value = serde_json::from_str(line)?;
        let (verb, object) = (text(&event["verb"]), &event["objectRef"]);
        let (namespace, resource) = (text(&object["namespace"]).to_owned(), text(&object["resource"]));
        if text(&event["userAgent"]).contains(MANAGER) {
            *all.entry(format!("{verb} {resource}")).or_default() += 1;
        }
        if verb == "patch" && ["apps", "deployments"].contains(&resource) {
            counts.entry(namespace.clone()).or_insert(0.0);
        }
        if let Some(count) = counts.get_mut(&namespace).filter(|_| verb != "watch" && !ended.contains(&namespace)) {
            *count += 1.0;
            ended.extend((resource == "deployments").then_some(namespace));
        }
    }
    eprintln!("the controller's requests until all are live: {all:?}");
    Ok(counts.values().sum::<f64>() / counts.len() as f64)
}

#[derive(Debug)]
struct Start {
    seconds: f64,
    /// In MiB.
    memory: f64,
}

/// Starts the controller anew, and waits until it has had a pass for each app.
async fn restart(cluster: &Cluster, platform: &Platform, apps: usize) -> Result<Start> {
    let (begun, since) = (Instant::now(), Timestamp::now());
    platform.restart(&Platform::account()).await?;
    while platform.metric(PASSES).await? < apps as f64 {
        ensure!(begun.elapsed() < LIMIT, "not every app had a pass");
        sleep(Duration::from_millis(50)).await;
    }
    let seconds = begun.elapsed().as_secs_f64();
    settle(platform).await?;
    let requests = cluster.audit().requests_by(MANAGER, since).await?;
    eprintln!("a restart takes {:.2} s of processor time, and {requests:?}", SERVER.cpu()?);
    ensure!(requests.keys().all(|verb| ["get", "list", "watch"].contains(&verb.as_str())), "a restart writes");
    Ok(Start { seconds, memory: SERVER.mebibytes("VmRSS")? })
}

/// The least that the API server must do for a restart.
async fn list_all(platform: &Platform) -> Result<Start> {
    let list = async |kind: &str| {
        let request = http::Request::get(path(kind, "")).body(Vec::new())?;
        anyhow::Ok(platform.client.request_text(request).await?.len())
    };
    let (begun, kinds) = (Instant::now(), "App Release Secret Deployment Service ServiceAccount NetworkPolicy");
    try_join_all(kinds.split(' ').map(list)).await?;
    Ok(Start { seconds: begun.elapsed().as_secs_f64(), memory: 0.0 })
}

fn main() -> ExitCode {
    bko_runtime::descriptors::raise();
    bko_testkit::enter::<Cluster>(|cluster, runtime| report::exit(runtime.block_on(measure(&cluster))))
}
