//! What a gateway asks of a server when a client dials a daemon at zero.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use bko_core::names::CONTROLLER_MANAGER;
use bko_engine::runtime::internal::{AskError, tell};
use bko_farm::gateway::wake::{Dialled, PATH, WakeOutcome, WakeResponse};
use bko_farm_core::activity::QUIET;
use bko_farm_core::api::Phase;
use bko_testkit::Cluster;
use bko_testkit::server::{self, KEY, REPO, Server};
use bko_testkit::with_slack;
use futures::future::try_join_all;
use jiff::Timestamp;

use crate::routes::{SOON, farm, phase};

const TOKEN: &str = "between us";
const ENVIRONMENT: [(&str, &str); 2] =
    [("BUILDKIT_OPERATOR_INTERNAL_TOKEN", TOKEN), ("BUILDKIT_OPERATOR_AUTH_TOKEN", "for callers")];

async fn dial(server: &Server, daemon: &str, token: &str) -> Result<WakeOutcome, AskError> {
    let said = Dialled { daemon: daemon.parse().unwrap() };
    let token = token.parse().unwrap();
    let (begun, limit) = (Instant::now(), Duration::from_secs(30));
    loop {
        match tell::<WakeResponse>(server.admin, PATH, &said, Some(&token), limit).await {
            // The API server was slow. A gateway asks again, too.
            Err(AskError::Status(_, status)) if status == 503 && begun.elapsed() < limit => {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
            told => return told.map(|told| told.verdict),
        }
    }
}

pub(crate) async fn a_dial_wakes_what_was_routed_lately(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = farm(&cluster, "dialled").await?;
    let daemon = format!("buildkitd-{KEY}");
    let server = Server::with(&cluster, &farm.flags(&["--idle-seconds=1"]), &ENVIRONMENT).await?;
    let stranger = dial(&server, &daemon, "something else").await;
    ensure!(matches!(stranger, Err(AskError::Status(_, status)) if status == 401), "{stranger:?}");
    ensure!(dial(&server, &daemon, TOKEN).await? == WakeOutcome::Unknown, "nobody has routed it");
    let answer = server.route(REPO).await?;
    server.complete(&answer).await?;
    server::until(&cluster, &farm.namespace, KEY, "idle", |p| phase(p) == Some(Phase::Idle)).await?;
    let before = server::status(&cluster, &farm.namespace, KEY).await.context("no project")?;

    let since = Timestamp::now();
    let dials = (0..50).map(|_| dial(&server, &daemon, TOKEN));
    let verdicts = try_join_all(dials).await?;
    ensure!(verdicts.iter().all(|verdict| *verdict == WakeOutcome::Starting), "{verdicts:?}");
    server::until(&cluster, &farm.namespace, KEY, "warm", |p| phase(p) == Some(Phase::Warm)).await?;
    let woken = server::status(&cluster, &farm.namespace, KEY).await.context("no project")?;
    ensure!(woken.wake_until.as_ref().is_some_and(|until| until.0 > since + Duration::from_secs(120)), "{woken:?}");
    ensure!(
        woken.last_build_time == before.last_build_time && woken.inflight.is_empty(),
        "a wake is no route: {woken:?}"
    );
    let writes = cluster.audit().writes_by(CONTROLLER_MANAGER, since).await?;
    let statuses =
        writes.iter().filter(|w| w.namespace == farm.namespace && w.resource == "buildprojects/status").count();
    ensure!((1..=10).contains(&statuses), "{statuses} writes of the status for 50 dials: {writes:?}");
    // Beyond the idle time and several looks: the wake keeps it.
    tokio::time::sleep(Duration::from_secs(5)).await;
    ensure!(server::replicas(&cluster, &farm.namespace, KEY).await? == 1, "taken down in spite of the wake");

    let strict = Server::with(&cluster, &farm.flags(&["--idle-seconds=1", "--wake-window=0s"]), &ENVIRONMENT).await?;
    let other = strict.route("acme/other").await?;
    strict.complete(&other).await?;
    let key = other["key"].as_str().context("no key")?;
    server::until(&cluster, &farm.namespace, key, "idle", |p| phase(p) == Some(Phase::Idle)).await?;
    ensure!(dial(&strict, &format!("buildkitd-{key}"), TOKEN).await? == WakeOutcome::Asleep);
    ensure!(server::replicas(&cluster, &farm.namespace, key).await? == 0);
    Ok(())
}

pub(crate) async fn a_dial_ends_a_scale_down_at_once(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = farm(&cluster, "dialled-late").await?;
    let server =
        Server::with(&cluster, &farm.flags(&["--idle-seconds=0", "--gateway-host=builds.example.test"]), &ENVIRONMENT)
            .await?;
    // After a stall the dial comes when the scale-down is over. Then another project is tried.
    for attempt in 0..4 {
        let answer = server.route(&format!("acme/late{attempt}")).await?;
        let key = answer["key"].as_str().context("no key")?;
        let name = format!("buildkitd-{key}-0");
        let pod = farm.play.wait_ready(&name, SOON).await?;
        let released = Instant::now();
        server.complete(&answer).await?;
        server::until(&cluster, &farm.namespace, key, "asked", |p| p.status_or_default().gate.closed).await?;
        // In the middle of the two seconds that it must be quiet for.
        tokio::time::sleep(Duration::from_millis(500)).await;
        let begun = Instant::now();
        ensure!(dial(&server, &format!("buildkitd-{key}"), TOKEN).await? == WakeOutcome::Starting);
        server::until(&cluster, &farm.namespace, key, "open", |p| !p.status_or_default().gate.closed).await?;
        let took = begun.elapsed();
        if farm.play.ready(&name).as_ref() != Some(&pod) {
            ensure!(released.elapsed() >= QUIET, "another pod");
            continue;
        }
        ensure!(took < with_slack(Duration::from_secs(1)), "{took:?}");
        tokio::time::sleep(Duration::from_secs(4)).await;
        ensure!(server::replicas(&cluster, &farm.namespace, key).await? == 1, "taken down in spite of the wake");
        return Ok(());
    }
    anyhow::bail!("another pod, every time")
}
