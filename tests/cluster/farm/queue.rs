//! The cold-start queue, judged by the API server's own order of StatefulSets and pods.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use bko_farm_core::api::{BuildProject, Phase};
use bko_farm_core::build::PROJECT_KEY;
use bko_farm_core::key::Project;
use bko_farm_core::queue;
use bko_testkit::server::{self, REPO, Server};
use bko_testkit::{Cluster, Late, eventually, repetitions};
use futures::TryStreamExt;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{ListParams, PostParams, WatchEvent, WatchParams};
use kube::{Api, Resource, ResourceExt};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::sleep;

use crate::farm::routes::{farm, until_metric};
use crate::farm::waiting::{until_object, until_some, until_true};

const CAP: usize = 4;
const MATRICES: usize = 3;
const PAUSE: Duration = Duration::from_millis(100);

/// Records, for `count` projects, the first version of their object that `matches`.
async fn first<K>(
    api: Api<K>,
    count: usize,
    matches: fn(&K) -> bool,
) -> anyhow::Result<JoinHandle<anyhow::Result<BTreeMap<String, K>>>>
where
    K: Resource + Clone + Debug + DeserializeOwned + Send + Sync + 'static,
{
    let mut from = api.list(&ListParams::default()).await?.metadata.resource_version.context("no version")?;
    Ok(tokio::spawn(async move {
        let mut found = BTreeMap::new();
        loop {
            let mut events = pin!(api.watch(&WatchParams::default(), &from).await?);
            while let Some(event) = events.try_next().await? {
                ensure!(!matches!(event, WatchEvent::Error(_)), "{event:?}");
                let (WatchEvent::Added(object) | WatchEvent::Modified(object)) = event else { continue };
                from = version(&object).to_string();
                if matches(&object) {
                    let key = object.labels().get(PROJECT_KEY).cloned().unwrap_or_else(|| object.name_any());
                    found.entry(key).or_insert(object);
                }
                if found.len() == count {
                    return Ok(found);
                }
            }
        }
    }))
}

/// One etcd numbers the writes of all kinds.
fn version(object: &impl Resource) -> u64 {
    object.resource_version().unwrap().parse().unwrap()
}

/// A start that lasts for [`queue::SLOT_LIMIT`] gives its slot up, and then the cap rightly does not hold. The
/// test must let pods become ready well before that.
fn slots_have_lasted(held: Instant) -> Result<(), Late> {
    let in_time = held.elapsed() < queue::SLOT_LIMIT * 3 / 4;
    in_time.then_some(()).ok_or_else(|| Late("pods are let go before their slots run out".into()))
}

/// A client that tries one replica after the other.
async fn route(servers: Arc<[Server; 3]>, mut turn: usize, body: Value) {
    loop {
        match servers[turn % 3].post("/route", &body).await {
            Ok((200, _)) => return,
            Ok((503 | 504, _)) | Err(_) => turn += 1,
            Ok(other) => panic!("{body}: {other:?}"),
        }
        sleep(PAUSE).await;
    }
}

pub(crate) async fn cap_and_order_hold_over_three_replicas_and_the_death_of_the_leader(
    cluster: Arc<Cluster>,
) -> anyhow::Result<()> {
    let (keys, routes) = (repetitions(300), repetitions(1000));
    let farm = farm(&cluster, "queue").await?;
    farm.play.switch_off();
    let cap = format!("--max-cold-starts={CAP}");
    let common = [&cap, "--api-rate-limit=0", "--max-projects-per-repository=0", "--cache-kind=emptyDir"];
    let start =
        async |wait| Server::start(&cluster, &[farm.flags(&common), vec!["--companion=false", wait]].concat()).await;
    let leader = start("--route-wait=10m").await?;
    let leases = Api::<k8s_openapi::api::coordination::v1::Lease>::namespaced(cluster.client(), &farm.operator);
    until_object(leases, bko_farm_core::names::LEASE, "taken", |lease| lease.is_some()).await?;
    let servers = Arc::new([leader, start("--route-wait=10m").await?, start("--route-wait=3s").await?]);
    let sets = Api::<StatefulSet>::namespaced(cluster.client(), &farm.namespace);
    let started = first(sets.clone(), keys, |set| set.spec.as_ref().unwrap().replicas == Some(1)).await?;
    let pods = Api::<Pod>::namespaced(cluster.client(), &farm.namespace);
    let is_ready = |pod: &Pod| {
        let mut conditions = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
        conditions.any(|condition| condition.type_ == "Ready" && condition.status == "True")
    };
    let ready = first(pods, keys, is_ready).await?;

    let held = Instant::now();
    // Three matrices arrive job by job, and a single job comes last.
    let repo = |n: usize| if n + 1 == keys { REPO.to_owned() } else { format!("acme/matrix{}", n % MATRICES) };
    let body = |n: usize| json!({"repo": repo(n), "name": format!("job{n}"), "arch": "amd64"});
    let key = |n: usize| Project::new(&repo(n), &format!("job{n}"), "", "amd64", false).unwrap().key().to_string();
    let projects = Api::<BuildProject>::namespaced(cluster.client(), &farm.namespace);
    let (mut clients, mut order) = (JoinSet::new(), Vec::new());
    for wave in (0..keys).step_by(MATRICES) {
        for n in wave..wave + MATRICES {
            clients.spawn(route(servers.clone(), n + wave / MATRICES, body(n)));
        }
        for n in wave..wave + MATRICES {
            let key = key(n);
            let seen = until_some("the leader queues or starts the daemon", async || {
                let ticket = projects.get_opt(&key).await?.as_ref().and_then(queue::ticket);
                let is_seen = ticket.is_some() || sets.get_opt(&format!("buildkitd-{key}")).await?.is_some();
                Ok(is_seen.then_some(ticket))
            });
            order.push((seen.await?, n));
        }
    }
    slots_have_lasted(held)?;
    order.sort();
    ensure!(order.iter().filter(|(ticket, _)| ticket.is_none()).count() == CAP, "{order:?}");
    for matrix in 0..MATRICES {
        ensure!(order.iter().map(|(_, n)| *n).filter(|n| repo(*n) == repo(matrix)).is_sorted(), "{order:?}");
    }
    let place = order.iter().position(|(_, n)| n + 1 == keys).unwrap() + 1 - CAP;
    ensure!(place <= 2 * MATRICES + 1, "the single job is at place {place}: {order:?}");
    let refusal = (503, json!(format!("too many cold starts: position {place} in the queue for {CAP} slots\n")));
    eventually("the single job is told its place", async || {
        let answer = servers[2].post("/route", &body(keys - 1)).await?;
        ensure!(answer == refusal, "{answer:?}, not {refusal:?}");
        Ok(())
    })
    .await?;

    for n in keys..routes {
        clients.spawn(route(servers.clone(), n / keys + n, body(n % keys)));
    }
    farm.play.switch_on();
    slots_have_lasted(held)?;
    for answered in 0..routes {
        if answered == routes / 2 {
            // The next leader finds starts under way.
            farm.play.switch_off();
            let held = Instant::now();
            servers[0].killer()?();
            let starting = async |n: usize| servers[n].metric("buildkit_operator_daemons_starting").await;
            let all_ready = || (0..keys).all(|n| farm.play.ready(&format!("buildkitd-{}-0", key(n))).is_some());
            let taken_over = async || Ok(starting(1).await? + starting(2).await? >= 1.0 || all_ready());
            until_true("another leader takes over the queue", taken_over).await?;
            slots_have_lasted(held)?;
            farm.play.switch_on();
        }
        clients.join_next().await.context("a client is missing")??;
    }

    // A daemon starts only when so many are ready that it is among the next `CAP`.
    let (started, ready) = (started.await??, ready.await??);
    for (rank, (_, n)) in order.iter().enumerate() {
        let at = version(&started[&key(*n)]);
        let done = ready.values().filter(|pod| version(*pod) < at).count();
        let begun = started.values().filter(|set| version(*set) <= at).count();
        ensure!(begun - done <= CAP, "{} daemons started at once", begun - done);
        ensure!(rank < done + CAP, "number {rank} in the order started when only {done} were ready");
    }
    for server in &servers[1..] {
        until_metric(server, "buildkit_operator_daemons_starting", |starting| starting == 0.0).await?;
    }
    Ok(())
}

pub(crate) async fn a_daemon_that_does_not_wait_never_has_a_ticket(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = farm(&cluster, "unqueued").await?;
    let server = Server::start(&cluster, &farm.flags(&["--max-cold-starts=1"])).await?;
    let projects = Api::<BuildProject>::namespaced(cluster.client(), &farm.namespace);
    let either = |p: &BuildProject| queue::ticket(p).is_some() || p.status_or_default().phase == Some(Phase::Warm);
    let seen = first(projects, 1, either).await?;
    server.route(REPO).await?;
    let seen = seen.await??;
    ensure!(seen.values().all(|project| queue::ticket(project).is_none()), "{seen:?}");
    Ok(())
}

pub(crate) async fn a_refused_route_keeps_its_place_beyond_the_idle_time(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = farm(&cluster, "held-place").await?;
    farm.play.switch_off();
    let flags = ["--max-cold-starts=1", "--route-wait=2s", "--idle-seconds=1", "--adaptive-idle-max-seconds=0"];
    let server = Server::start(&cluster, &farm.flags(&flags)).await?;
    let projects = Api::<BuildProject>::namespaced(cluster.client(), &farm.namespace);
    let key = |repo| Project::new(repo, "", "", "amd64", false).unwrap().key().to_string();

    // A hot daemon that never gets ready has the only slot.
    let hot = key("acme/hot");
    let spec = json!({"key": hot, "repo": "acme/hot", "arch": "amd64", "tier": "hot"});
    projects.create(&PostParams::default(), &BuildProject::new(&hot, serde_json::from_value(spec)?)).await?;
    server::until(&cluster, &farm.namespace, &hot, "starting", |p: &BuildProject| p.status_or_default().replicas == 1)
        .await?;
    eventually("the route is told its place", async || {
        let (status, said) = server.post("/route", &json!({"repo": REPO, "arch": "amd64"})).await?;
        ensure!(said.to_string().contains("position 1 in the queue"), "{status} {said}");
        Ok(())
    })
    .await?;
    let released = |p: &BuildProject| p.status_or_default().inflight.is_empty();
    server::until(&cluster, &farm.namespace, &key(REPO), "released", released).await?;
    sleep(Duration::from_secs(3)).await;

    // No client has come back, and the daemon starts in its turn.
    farm.play.switch_on();
    farm.play.until_ready(&format!("buildkitd-{}-0", key(REPO))).await.map(drop)
}
