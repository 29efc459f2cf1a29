//! The gateway beside a real cluster: it wakes what is dialled, serves the
//! routing API over TLS, and is neither missed while it is rolled nor silent
//! when a daemon dies or is cut off.

use std::cell::Cell;
use std::net::{IpAddr, SocketAddr};
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use bko_farm_core::api::Phase;
use bko_testkit::installation::{BUILDS, DOMAIN, Installation, Route};
use bko_testkit::{Late, in_time, node, process};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{Node as NodeObject, PersistentVolumeClaim, Pod};
use kube::api::{DeleteParams, Patch, PatchParams};
use kube::{Api, ResourceExt};
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, RootCertStore};
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::Notify;

use crate::farm::builds::servers::own_pods;
use crate::farm::builds::{daemon, is_ready, pod_name, pods, projects};
use crate::farm::installed::until;

/// The gateway holds a client for 18 s, so no attempt fails sooner.
const HELD: Duration = Duration::from_secs(17);

const STARTING: &str = "buildkit_operator_gateway_wakes_total{verdict=\"starting\"}";
const ASLEEP: &str = "buildkit_operator_gateway_wakes_total{verdict=\"asleep\"}";
const RESET: &str = "buildkit_operator_gateway_close_total{cause=\"daemon_reset\"}";
const HANDSHAKE_TIMEOUT: &str = "buildkit_operator_gateway_close_total{cause=\"handshake_timeout\"}";

#[derive(Clone, Copy, Debug)]
enum Client {
    Buildx,
    Buildctl,
}

/// When a node takes the pod of a daemon that was woken.
#[derive(Clone, Copy)]
enum Placed {
    After(Duration),
    WhenTheClientHasFailed,
}

pub(crate) async fn what_is_dialled_wakes(farm: &Installation<'_>) -> anyhow::Result<()> {
    both_are_served_while_held(farm, "wake", Duration::ZERO).await
}

pub(crate) async fn a_daemon_that_is_ready_late_in_the_hold_is_waited_for(
    farm: &Installation<'_>,
) -> anyhow::Result<()> {
    both_are_served_while_held(farm, "wake-late", Duration::from_secs(10)).await
}

/// buildx meanwhile dials a second time by itself.
pub(crate) async fn a_client_that_was_held_in_vain_builds_at_its_next_attempt(
    farm: &Installation<'_>,
) -> anyhow::Result<()> {
    tokio::try_join!(
        ready_after(farm, "in-vain-ctl", Client::Buildctl, Placed::WhenTheClientHasFailed),
        ready_after(farm, "in-vain-x", Client::Buildx, Placed::After(Duration::from_secs(25))),
    )
    .map(drop)
}

pub(crate) async fn buildx_gives_up_and_then_builds(farm: &Installation<'_>) -> anyhow::Result<()> {
    ready_after(farm, "given-up", Client::Buildx, Placed::WhenTheClientHasFailed).await.map(drop)
}

async fn both_are_served_while_held(farm: &Installation<'_>, name: &str, pause: Duration) -> anyhow::Result<()> {
    let served = async |client: Client| {
        let round =
            async |round| ready_after(farm, &format!("{name}-{client:?}-{round}"), client, Placed::After(pause)).await;
        is_served_while_held(round).await
    };
    tokio::try_join!(served(Client::Buildx), served(Client::Buildctl)).map(drop)
}

/// The first attempt must succeed. A busy machine may start a daemon later than the gateway holds its client; such
/// a round shows nothing, and is played again.
async fn is_served_while_held(round: impl AsyncFn(usize) -> anyhow::Result<Fared>) -> anyhow::Result<()> {
    for number in 0..4 {
        if round(number).await?.failed.is_empty() {
            return Ok(());
        }
    }
    Err(Late("a daemon serves a client that the gateway holds".to_owned()).into())
}

async fn route(farm: &Installation<'_>, repo: &str) -> anyhow::Result<Route> {
    Ok(daemon(farm, repo).await?.0)
}

/// A project that was routed a moment ago, and whose daemon is at zero.
async fn asleep(farm: &Installation<'_>, repo: &str) -> anyhow::Result<Route> {
    let route = route(farm, repo).await?;
    farm.complete(&route).await?;
    farm.goes_idle(&route.key).await?;
    until(&pods(farm), &pod_name(&route), "has gone", |pod: Option<&Pod>| pod.is_none()).await?;
    Ok(route)
}

/// How a client that tries until it succeeds fared.
#[derive(Debug)]
struct Fared {
    /// When each attempt began that failed.
    failed: Vec<Instant>,
}

async fn until_built(farm: &Installation<'_>, route: &Route, client: Client, fails: &Notify) -> anyhow::Result<Fared> {
    let image = format!("{}/{}:1", farm.node.registry_address(), route.key);
    let attempts = async {
        let mut failed = Vec::new();
        loop {
            let begun = Instant::now();
            let built = match client {
                Client::Buildx => farm.buildx(route, &image).await,
                Client::Buildctl => farm.buildctl(route, &image).await,
            };
            let Err(error) = built else { return Ok(Fared { failed }) };
            ensure!(begun.elapsed() >= HELD, "{client:?} was held for only {:?}: {error:#}", begun.elapsed());
            failed.push(begun);
            fails.notify_one();
        }
    };
    in_time("the client builds", attempts).await?
}

/// Gives the node the label that a daemon's volume avoids, so that its next pod waits. Returns the label.
async fn keep_off_the_node(farm: &Installation<'_>, route: &Route) -> anyhow::Result<String> {
    let claims = Api::<PersistentVolumeClaim>::namespaced(farm.node.client(), BUILDS);
    let claim = claims.get(&format!("cache-{}", pod_name(route))).await?;
    let volume = claim.spec.and_then(|spec| spec.volume_name).context("no volume")?;
    let label = format!("bko.test/no-{volume}");
    let patch = Patch::Merge(json!({"metadata": {"labels": {&label: ""}}}));
    Api::<NodeObject>::all(farm.node.client()).patch(node::NAME, &PatchParams::default(), &patch).await?;
    Ok(label)
}

/// A client dials a daemon at zero, which no node takes for a while.
async fn ready_after(farm: &Installation<'_>, repo: &str, client: Client, placed: Placed) -> anyhow::Result<Fared> {
    let route = asleep(farm, repo).await?;
    let label = keep_off_the_node(farm, &route).await?;
    let (wakes, fails) = (farm.gateway_metric(STARTING).await?, Notify::new());
    let placing = async {
        until(&pods(farm), &pod_name(&route), "is woken", |pod: Option<&Pod>| pod.is_some()).await?;
        match placed {
            Placed::After(pause) => tokio::time::sleep(pause).await,
            Placed::WhenTheClientHasFailed => fails.notified().await,
        }
        let unlabelled = Patch::Merge(json!({"metadata": {"labels": {label: null}}}));
        Api::<NodeObject>::all(farm.node.client()).patch(node::NAME, &PatchParams::default(), &unlabelled).await?;
        until(&pods(farm), &pod_name(&route), "is ready", is_ready).await?;
        Ok(Instant::now())
    };
    let (fared, ready) = tokio::try_join!(until_built(farm, &route, client, &fails), placing)?;
    // The attempt that is under way when it is ready succeeds, or the next.
    ensure!(fared.failed.iter().all(|begun| *begun < ready), "{client:?} failed on a ready daemon");
    ensure!(farm.gateway_metric(STARTING).await? > wakes, "no wake was counted");
    was_woken(farm, &route).await?;
    Ok(fared)
}

/// Also deletes the project, since its wake would keep the daemon for minutes.
async fn was_woken(farm: &Installation<'_>, route: &Route) -> anyhow::Result<()> {
    let status = projects(farm).get(&route.key).await?.status_or_default();
    ensure!(status.wake_until.is_some(), "not woken: {status:?}");
    projects(farm).delete(&route.key, &DeleteParams::default()).await?;
    Ok(())
}

pub(crate) async fn a_dial_during_a_scale_down(farm: &Installation<'_>) -> anyhow::Result<()> {
    is_served_while_held(async |round| {
        let (route, uid) = daemon(farm, &format!("going-{round}")).await?;
        farm.complete(&route).await?;
        let ending = |pod: Option<&Pod>| pod.is_none_or(|pod| pod.metadata.deletion_timestamp.is_some());
        until(&pods(farm), &pod_name(&route), "ends", ending).await?;
        let fared = until_built(farm, &route, Client::Buildctl, &Notify::new()).await?;
        ensure!(pods(farm).get(&pod_name(&route)).await?.uid() != Some(uid), "the same pod");
        was_woken(farm, &route).await?;
        Ok(fared)
    })
    .await
}

pub(crate) async fn a_project_of_long_ago_stays_asleep(farm: &Installation<'_>) -> anyhow::Result<()> {
    let route = asleep(farm, "long-ago").await?;
    let long_ago = (Timestamp::now() - SignedDuration::from_hours(25)).to_string();
    let long_ago = Patch::Merge(json!({"status": {"lastBuildTime": long_ago, "recentBuildTimes": [long_ago]}}));
    let projects = projects(farm);
    projects.patch_status(&route.key, &PatchParams::default(), &long_ago).await?;
    let before = farm.gateway_metric(ASLEEP).await?;
    let mut dial = TcpStream::connect((farm.gateway, 1234)).await?;
    let mut alert = Vec::new();
    dial.write_all(&hello(&format!("buildkitd-{}.{DOMAIN}", route.key))?).await?;
    dial.read_to_end(&mut alert).await?;
    ensure!(alert == [21, 3, 3, 0, 2, 2, 80], "no internal_error: {alert:?}");
    ensure!(farm.gateway_metric(ASLEEP).await? > before, "it was refused for another cause");
    let refused = farm.buildctl(&route, "unused").await;
    let error = format!("{:#}", refused.err().context("it was woken")?);
    ensure!(error.contains("remote error: tls: internal error"), "{error}");
    let status = projects.get(&route.key).await?.status_or_default();
    ensure!(status.phase == Some(Phase::Idle) && status.wake_until.is_none(), "{status:?}");
    Ok(())
}

pub(crate) async fn the_gateway_serves_the_api(farm: &Installation<'_>) -> anyhow::Result<()> {
    let name = format!("api.{DOMAIN}");
    farm.node.add_host(farm.gateway, &[&name])?;
    let curl = |path: &str, options: &[&str]| {
        let mut curl = Command::new("curl");
        curl.args(["--silent", "--show-error", "--fail", "--cacert"]);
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
    let (status, text) = farm.post("/complete", &json!({"key": answer["key"], "buildId": answer["buildId"]})).await?;
    ensure!(status == 204, "{status} {text}");
    Ok(())
}

/// Dials the gateway again and again, until `rolling` has replaced its pods.
pub(crate) async fn nobody_is_refused_during_a_rolling_update(
    farm: &Installation<'_>,
    rolling: impl Future<Output = anyhow::Result<()>>,
) -> anyhow::Result<()> {
    let (before, is_rolled) = (own_pods(farm, "gateway").await?, Cell::new(false));
    let dialling = async {
        let mut dials = 0;
        while !is_rolled.get() {
            let answer = in_time("the gateway answers", answered((farm.gateway, 1234).into())).await?;
            answer.with_context(|| format!("dial {dials}"))?;
            dials += 1;
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        Ok(dials)
    };
    let (dials, ()) = tokio::try_join!(dialling, async { rolling.await.map(|()| is_rolled.set(true)) })?;
    ensure!(own_pods(farm, "gateway").await?.iter().all(|pod| !before.contains(pod)), "not rolled");
    eprintln!("{dials} dials, none refused");
    Ok(())
}

/// Whoever speaks no TLS is told so by an alert: somebody accepted and read.
async fn answered(gateway: SocketAddr) -> anyhow::Result<()> {
    let mut stream = TcpStream::connect(gateway).await?;
    stream.write_all(b"GET / HTTP/1.1\r\n").await?;
    let mut alert = [0; 7];
    stream.read_exact(&mut alert).await?;
    ensure!(alert == [21, 3, 3, 0, 2, 2, 80], "{alert:?}");
    Ok(())
}

/// A stream that its daemon has answered, in the middle of its handshake.
async fn opened(farm: &Installation<'_>, route: &Route) -> anyhow::Result<TcpStream> {
    let mut stream = TcpStream::connect((farm.gateway, 1234)).await?;
    stream.write_all(&hello(&format!("buildkitd-{}.{DOMAIN}", route.key))?).await?;
    ensure!(stream.read_u8().await? == 22, "the daemon does not answer");
    Ok(stream)
}

/// The kernel resets a killed process's socket only if it has unread bytes, and else closes it in
/// order. So the gateway may count either cause, and this test looks at what clients see.
pub(crate) async fn a_killed_daemon_is_told_to_its_clients(farm: &Installation<'_>) -> anyhow::Result<()> {
    let route = route(farm, "killed-stream").await?;
    let build = farm.hold(&route.endpoint, "killed-stream").await?;
    // buildctl might find out by itself. A bare stream has only the gateway's timer for handshakes.
    let timeouts = farm.gateway_metric(HANDSHAKE_TIMEOUT).await?;
    let mut stream = opened(farm, &route).await?;
    farm.node.kill(BUILDS, &pod_name(&route), "buildkitd").await?;
    drop(in_time("the stream ends", stream.read_to_end(&mut Vec::new())).await?);
    ensure!(farm.gateway_metric(HANDSHAKE_TIMEOUT).await? <= timeouts, "only a timer ended the stream");
    drop(stream);
    let (code, printed) = in_time("the client ends", build.ends()).await??;
    ensure!(code != Some(0), "{printed}");
    farm.complete(&route).await
}

/// A client in the middle of its handshake: what it sends is never acknowledged.
pub(crate) async fn a_black_hole_is_found_by_the_user_timeout(farm: &Installation<'_>) -> anyhow::Result<()> {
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
    let end = in_time("the stream ends", stream.read_to_end(&mut Vec::new())).await?;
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
