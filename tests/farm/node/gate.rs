//! The gateway beside a real cluster: it wakes what is dialled, serves the
//! routing API over TLS, and is neither missed while it is rolled nor silent
//! when a daemon dies or is cut off.

use std::net::{IpAddr, SocketAddr};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use bko_farm_core::api::{BuildProject, Phase};
use bko_testkit::installation::{BUILDS, DOMAIN, Installation, OPERATOR, Route};
use bko_testkit::{Node, node, process, with_slack};
use futures::future::try_join_all;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{Node as NodeObject, Pod};
use kube::api::{Patch, PatchParams};
use kube::runtime::wait::await_condition;
use kube::{Api, ResourceExt};
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, RootCertStore};
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::builds::servers::{own_pods, restart};

const SOON: Duration = Duration::from_secs(60);

/// A client that is refused at 18 s, or that gives up by itself at 20 s.
const ONE_ATTEMPT: Duration = Duration::from_secs(23);

pub(crate) async fn what_is_dialled_wakes(node: Arc<Node>) -> anyhow::Result<()> {
    let farm = Installation::install(&node).await?;
    let names = ["a", "b", "c", "d", "e", "f", "g", "h"].map(|name| format!("wake-{name}"));
    let mut routes = try_join_all(names.iter().map(|name| asleep(&farm, name))).await?;
    told(&farm, "a dial during a scale-down", a_dial_during_a_scale_down(&farm)).await?;
    told(&farm, "a project that was routed long ago", a_project_of_long_ago_stays_asleep(&farm)).await?;
    for seconds in [5, 15, 30, 60] {
        let pair = (routes.pop().context("no project")?, routes.pop().context("no project")?);
        told(&farm, &format!("ready after {seconds} s"), ready_after(&farm, seconds, pair)).await?;
    }
    let woken = farm.gateway_metric("buildkit_operator_gateway_wakes_total{verdict=\"starting\"}").await?;
    ensure!(woken >= 9.0, "{woken} wakes");
    Ok(())
}

pub(crate) async fn the_gateway_serves_the_api_and_is_not_missed(node: Arc<Node>) -> anyhow::Result<()> {
    let farm = Installation::install(&node).await?;
    told(&farm, "the routing API over TLS", the_routing_api(&farm)).await?;
    told(&farm, "a rolling update", nobody_is_refused_during_a_rolling_update(&farm)).await?;
    told(&farm, "a killed daemon", a_killed_daemon_is_told_within_two_seconds(&farm)).await?;
    told(&farm, "a black hole", a_black_hole_is_found_within_the_user_timeout(&farm)).await
}

async fn told(
    farm: &Installation<'_>,
    what: &str,
    story: impl Future<Output = anyhow::Result<()>>,
) -> anyhow::Result<()> {
    let begun = Instant::now();
    if let Err(error) = story.await {
        for component in ["gateway", "buildd"] {
            for pod in own_pods(farm, component).await? {
                let lines = farm.node.logs(OPERATOR, &pod).await.unwrap_or_default();
                let lines: Vec<_> = lines.lines().collect();
                eprintln!("{pod}:\n{}", lines[lines.len().saturating_sub(60)..].join("\n"));
            }
        }
        return Err(error.context(what.to_owned()));
    }
    eprintln!("gateway: {what} ({:.0?})", begun.elapsed());
    Ok(())
}

fn phase(project: &BuildProject) -> Option<Phase> {
    project.status.as_ref().and_then(|status| status.phase)
}

async fn route(farm: &Installation<'_>, repo: &str) -> anyhow::Result<Route> {
    farm.route(&json!({"repo": format!("github.com/acme/{repo}"), "arch": "amd64"})).await
}

/// A project that was routed a moment ago, and whose daemon is at zero.
async fn asleep(farm: &Installation<'_>, repo: &str) -> anyhow::Result<Route> {
    let route = route(farm, repo).await?;
    farm.complete(&route).await?;
    farm.until(&route.key, "idle", SOON, |p| phase(p) == Some(Phase::Idle)).await?;
    Ok(route)
}

fn pods(farm: &Installation<'_>) -> Api<Pod> {
    Api::namespaced(farm.node.client(), BUILDS)
}

fn pod_name(route: &Route) -> String {
    format!("buildkitd-{}-0", route.key)
}

/// How a client that tries until it succeeds fared.
#[derive(Debug)]
struct Fared {
    /// Of the attempts that failed.
    failed: Vec<Duration>,
    took: Duration,
}

async fn until_built(farm: &Installation<'_>, route: &Route, buildx: bool) -> anyhow::Result<Fared> {
    let (begun, mut failed) = (Instant::now(), Vec::new());
    let image = format!("{}/{}:1", farm.node.registry_address(), route.key);
    loop {
        let attempt = Instant::now();
        let built = if buildx { farm.buildx(route, &image).await } else { farm.buildctl(route, &image).await };
        match built {
            Ok(_) => return Ok(Fared { failed, took: begun.elapsed() }),
            Err(error) if begun.elapsed() > Duration::from_secs(120) => return Err(error),
            Err(error) => {
                eprintln!("{} after {:.1?}: {error:#}", if buildx { "buildx" } else { "buildctl" }, attempt.elapsed());
                failed.push(attempt.elapsed());
            }
        }
    }
}

/// Whether new pods may run on the node.
async fn cordon(farm: &Installation<'_>, closed: bool) -> anyhow::Result<()> {
    let nodes = Api::<NodeObject>::all(farm.node.client());
    let patch = Patch::Merge(json!({"spec": {"unschedulable": closed}}));
    nodes.patch(node::NAME, &PatchParams::default(), &patch).await?;
    Ok(())
}

/// buildx and buildctl dial daemons at zero, which no node takes for a while.
async fn ready_after(farm: &Installation<'_>, seconds: u64, pair: (Route, Route)) -> anyhow::Result<()> {
    // About what a daemon takes from a node to its readiness here.
    const START: u64 = 5;
    cordon(farm, true).await?;
    let begun = Instant::now();
    let opening = async {
        tokio::time::sleep(Duration::from_secs(seconds.saturating_sub(START))).await;
        cordon(farm, false).await
    };
    let all = tokio::try_join!(
        until_built(farm, &pair.0, true),
        until_built(farm, &pair.1, false),
        ready_at(farm, &pair.0, begun),
        ready_at(farm, &pair.1, begun),
        opening
    );
    cordon(farm, false).await?;
    let (buildx, buildctl, ready_x, ready_ctl, ()) = all?;
    for (client, ready, fared) in [("buildx", ready_x, buildx), ("buildctl", ready_ctl, buildctl)] {
        eprintln!("{client}, ready after {ready:.1?}: {fared:.1?}");
        // Attempts of 18 to 20 s each end unserved before the daemon is ready.
        // The gateway hears of that a little later than this test does.
        let most = (ready + with_slack(Duration::ZERO)).as_secs() / 18;
        // buildx dials again by itself, and may be held three times within one attempt.
        let held = if client == "buildx" { 3 } else { 1 };
        let longest = with_slack(ONE_ATTEMPT * held);
        let least = ready.saturating_sub(Duration::from_secs(2)).as_secs() / longest.as_secs();
        ensure!((least..=most).contains(&(fared.failed.len() as u64)), "{client}: {fared:?}, ready after {ready:?}");
        let attempt = Duration::from_secs(17)..longest;
        ensure!(fared.failed.iter().all(|took| attempt.contains(took)), "{client}: {fared:?}");
        // The attempt that is under way when it is ready succeeds, or the next.
        ensure!(fared.took < ready + with_slack(Duration::from_secs(25)), "{client}: {fared:?}, ready after {ready:?}");
    }
    Ok(())
}

/// How long after `begun` the daemon was ready.
async fn ready_at(farm: &Installation<'_>, route: &Route, begun: Instant) -> anyhow::Result<Duration> {
    let ready = |pod: Option<&Pod>| {
        let status = pod.and_then(|pod| pod.status.as_ref());
        status.iter().flat_map(|s| s.conditions.iter().flatten()).any(|c| c.type_ == "Ready" && c.status == "True")
    };
    tokio::time::timeout(2 * SOON, await_condition(pods(farm), &pod_name(route), ready))
        .await
        .context("never ready")??;
    Ok(begun.elapsed())
}

async fn a_dial_during_a_scale_down(farm: &Installation<'_>) -> anyhow::Result<()> {
    let route = route(farm, "going").await?;
    let uid = pods(farm).get(&pod_name(&route)).await?.uid();
    farm.complete(&route).await?;
    let ending = |pod: Option<&Pod>| pod.is_none_or(|pod| pod.metadata.deletion_timestamp.is_some());
    tokio::time::timeout(SOON, await_condition(pods(farm), &pod_name(&route), ending)).await.context("it stays")??;
    let fared = until_built(farm, &route, false).await?;
    ensure!(fared.failed.is_empty(), "{fared:?}");
    let next = pods(farm).get(&pod_name(&route)).await?.uid();
    ensure!(next.is_some() && next != uid, "the same pod");
    let wake = Api::<BuildProject>::namespaced(farm.node.client(), BUILDS).get(&route.key).await?;
    ensure!(wake.status_or_default().wake_until.is_some(), "not woken: {:?}", wake.status);
    Ok(())
}

async fn a_project_of_long_ago_stays_asleep(farm: &Installation<'_>) -> anyhow::Result<()> {
    let route = asleep(farm, "forgotten").await?;
    let long_ago = (Timestamp::now() - SignedDuration::from_hours(25)).to_string();
    let long_ago = Patch::Merge(json!({"status": {"lastBuildTime": long_ago, "recentBuildTimes": [long_ago]}}));
    let projects = Api::<BuildProject>::namespaced(farm.node.client(), BUILDS);
    projects.patch_status(&route.key, &PatchParams::default(), &long_ago).await?;
    // Timed at the gateway itself, without what a client does before it dials.
    let mut dial = TcpStream::connect((farm.gateway, 1234)).await?;
    let (begun, mut alert) = (Instant::now(), Vec::new());
    dial.write_all(&hello(&format!("buildkitd-{}.{DOMAIN}", route.key))?).await?;
    dial.read_to_end(&mut alert).await?;
    ensure!(alert == [21, 3, 3, 0, 2, 2, 80], "no internal_error: {alert:?}");
    ensure!(begun.elapsed() < with_slack(Duration::from_secs(5)), "it was held for {:?}", begun.elapsed());
    let begun = Instant::now();
    let refused = farm.buildctl(&route, "unused").await;
    let error = format!("{:#}", refused.err().context("it was woken")?);
    ensure!(error.contains("remote error: tls: internal error"), "{error}");
    eprintln!("buildctl ended after {:.1?}", begun.elapsed());
    let status = projects.get(&route.key).await?.status_or_default();
    ensure!(status.phase == Some(Phase::Idle) && status.wake_until.is_none(), "{status:?}");
    Ok(())
}

async fn the_routing_api(farm: &Installation<'_>) -> anyhow::Result<()> {
    let name = format!("api.{DOMAIN}");
    farm.node.add_host(farm.gateway, &[&name])?;
    let curl = |path: &str, options: &[&str]| {
        let mut curl = Command::new("curl");
        curl.args(["--silent", "--show-error", "--fail", "--max-time", "60", "--cacert"]);
        curl.arg(farm.certificates.join("ca.pem")).args(options).arg(format!("https://{name}:1234{path}"));
        process::output(curl)
    };
    curl("/healthz", &[]).await?;
    let token = format!("authorization: Bearer {}", farm.token);
    let body = json!({"repo": "github.com/acme/over-tls", "arch": "amd64"}).to_string();
    let answer = curl("/route", &["--header", &token, "--data", &body]).await?;
    let answer: serde_json::Value = serde_json::from_str(&answer)?;
    ensure!(answer["endpoint"].as_str().is_some_and(|e| e.ends_with(&format!(".{DOMAIN}:1234"))), "{answer}");
    let refused = curl("/route", &["--data", &body]).await;
    ensure!(format!("{:#}", refused.err().context("without a token")?).contains("401"));
    Ok(())
}

async fn nobody_is_refused_during_a_rolling_update(farm: &Installation<'_>) -> anyhow::Result<()> {
    let route = route(farm, "rolled-gateway").await?;
    let build = farm.begin(&route.endpoint, "rolled-gateway", 20).await?;
    let (stop, dials) = (AtomicBool::new(false), AtomicU32::new(0));
    let before = own_pods(farm, "gateway").await?;
    let dialling = async {
        while !stop.load(Ordering::Relaxed) {
            answered((farm.gateway, 1234).into())
                .await
                .with_context(|| format!("dial {}", dials.load(Ordering::Relaxed)))?;
            dials.fetch_add(1, Ordering::Relaxed);
        }
        anyhow::Ok(())
    };
    let rolling = async {
        restart(farm, "buildkit-operator-gateway").await?;
        build.succeeds("a rolling update of the gateway").await?;
        // Beyond the accept window of the old pod.
        tokio::time::sleep(Duration::from_secs(5)).await;
        stop.store(true, Ordering::Relaxed);
        Ok(())
    };
    tokio::try_join!(dialling, rolling)?;
    ensure!(own_pods(farm, "gateway").await?.iter().all(|pod| !before.contains(pod)), "not rolled");
    eprintln!("{} dials, none refused", dials.load(Ordering::Relaxed));
    farm.complete(&route).await
}

/// Whoever speaks no TLS is told so by an alert: somebody accepted and read.
async fn answered(gateway: SocketAddr) -> anyhow::Result<()> {
    let mut stream = tokio::time::timeout(with_slack(Duration::from_secs(5)), TcpStream::connect(gateway)).await??;
    stream.write_all(b"GET / HTTP/1.1\r\n").await?;
    let mut alert = [0; 7];
    tokio::time::timeout(with_slack(Duration::from_secs(5)), stream.read_exact(&mut alert)).await??;
    ensure!(alert == [21, 3, 3, 0, 2, 2, 80], "{alert:?}");
    Ok(())
}

const RESET: &str = "buildkit_operator_gateway_close_total{cause=\"daemon_reset\"}";

/// A stream that its daemon has answered, in the middle of its handshake.
async fn opened(farm: &Installation<'_>, route: &Route) -> anyhow::Result<TcpStream> {
    let mut stream = TcpStream::connect((farm.gateway, 1234)).await?;
    stream.write_all(&hello(&format!("buildkitd-{}.{DOMAIN}", route.key))?).await?;
    ensure!(stream.read_u8().await? == 22, "the daemon does not answer");
    Ok(stream)
}

/// The kernel resets a killed process's socket only if it has unread bytes, and else closes it in
/// order. So the gateway may count either cause, and this test looks at what clients see.
async fn a_killed_daemon_is_told_within_two_seconds(farm: &Installation<'_>) -> anyhow::Result<()> {
    let route = route(farm, "killed-stream").await?;
    let build = farm.begin(&route.endpoint, "killed-stream", 120).await?;
    // buildctl takes seconds of its own to end, so a bare stream is timed.
    let mut stream = opened(farm, &route).await?;
    farm.node.kill(BUILDS, &pod_name(&route), "buildkitd").await?;
    let (begun, limit) = (Instant::now(), with_slack(Duration::from_secs(2)));
    let end = tokio::time::timeout(limit, stream.read_to_end(&mut Vec::new())).await.context("the stream stays")?;
    eprintln!("the stream ended {:.1?} after the daemon was killed: {end:?}", begun.elapsed());
    drop(stream);
    let (code, printed) = tokio::time::timeout(SOON, build.ends()).await.context("the build hangs")??;
    ensure!(code != Some(0), "{printed}");
    farm.complete(&route).await
}

/// A client in the middle of its handshake: what it sends is never acknowledged.
async fn a_black_hole_is_found_within_the_user_timeout(farm: &Installation<'_>) -> anyhow::Result<()> {
    let route = route(farm, "black-hole").await?;
    let address =
        pods(farm).get(&pod_name(&route)).await?.status.and_then(|status| status.pod_ip).context("no address")?;
    // What is slow comes first: the handshake's own limit is only ten seconds above the user timeout.
    let network = network_of(address.parse()?).await?;
    let before = farm.gateway_metric(RESET).await?;
    let mut stream = opened(farm, &route).await?;
    swallow(&network).await?;
    let begun = Instant::now();
    stream.write_all(&[22; 600]).await?;
    let limit = with_slack(Duration::from_secs(28));
    let end = tokio::time::timeout(limit, stream.read_to_end(&mut Vec::new())).await.context("it hangs")?;
    let took = begun.elapsed();
    ensure!(end.is_err(), "{end:?}");
    ensure!(took > Duration::from_secs(15), "found after {took:?}");
    // The gateway counts an end before it closes the socket.
    ensure!(farm.gateway_metric(RESET).await? > before, "it ended for another cause, after {took:?}");
    eprintln!("the black hole was found after {took:.1?}");
    // The daemon still waits for this handshake. That would hold up its pod's end, and the next test, for two minutes.
    farm.node.kill(BUILDS, &pod_name(&route), "buildkitd").await
}

/// What a client of these days sends first.
fn hello(name: &str) -> anyhow::Result<Vec<u8>> {
    let config = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
        .with_safe_default_protocol_versions()?
        .with_root_certificates(RootCertStore::empty())
        .with_no_client_auth();
    let mut client = ClientConnection::new(Arc::new(config), ServerName::try_from(name.to_owned())?)?;
    let mut hello = Vec::new();
    client.write_tls(&mut hello)?;
    Ok(hello)
}

/// The name of a pod's network namespace.
async fn network_of(pod: IpAddr) -> anyhow::Result<String> {
    for entry in std::fs::read_dir("/run/netns")? {
        let name = entry?.file_name().into_string().unwrap_or_default();
        let mut show = Command::new("ip");
        show.args(["-netns", &name, "-oneline", "-4", "address"]);
        if process::output(show).await.is_ok_and(|text| text.contains(&format!(" {pod}/"))) {
            return Ok(name);
        }
    }
    bail!("no network namespace has the address {pod}")
}

/// Drops what comes to the daemon in this network, and what it says.
async fn swallow(network: &str) -> anyhow::Result<()> {
    for (chain, port) in [("INPUT", "--dport"), ("OUTPUT", "--sport")] {
        let mut drop = Command::new("ip");
        drop.args(["netns", "exec", network, "iptables", "-I", chain, "-p", "tcp", port, "1234", "-j", "DROP"]);
        process::output(drop).await?;
    }
    Ok(())
}
