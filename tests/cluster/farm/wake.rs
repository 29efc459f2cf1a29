//! What a gateway asks of a server when a client dials a daemon at zero, and how soon a woken daemon takes builds.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use bko_base::names::CONTROLLER_MANAGER;
use bko_farm::gateway::wake::{Dialled, PATH, WakeOutcome, WakeResponse};
use bko_farm_core::activity::QUIET;
use bko_farm_core::api::Phase;
use bko_farm_core::key::Project;
use bko_runtime::internal::{AskError, tell};
use bko_testkit::server::{self, KEY, REPO, Server};
use bko_testkit::{Cluster, DEADLINE, Late};
use futures::future::try_join_all;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::Api;

use crate::farm::routes::{Farm, farm, phase};
use crate::farm::waiting::{until_object, until_some, until_true};

const TOKEN: &str = "between us";
const ENVIRONMENT: [(&str, &str); 2] =
    [("BUILDKIT_OPERATOR_INTERNAL_TOKEN", TOKEN), ("BUILDKIT_OPERATOR_AUTH_TOKEN", "for callers")];

async fn dial(server: &Server, daemon: &str, token: &str) -> anyhow::Result<WakeOutcome> {
    let (said, token) = (Dialled { daemon: daemon.parse().unwrap() }, token.parse().unwrap());
    until_some("a dial is answered", async || {
        match tell::<WakeResponse>(server.admin, PATH, &said, Some(&token), DEADLINE).await {
            // The API server was slow. A gateway asks again, too.
            Err(AskError::Status(_, status)) if status == 503 => Ok(None),
            told => Ok(Some(told?.verdict)),
        }
    })
    .await
}

pub(crate) async fn a_dial_wakes_what_was_routed_lately(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = farm(&cluster, "dialled").await?;
    let daemon = format!("buildkitd-{KEY}");
    let server = Server::with(&cluster, &farm.flags(&["--idle-seconds=1"]), &ENVIRONMENT).await?;
    let stranger = dial(&server, &daemon, "something else").await.err().context("a stranger is answered")?;
    ensure!(matches!(stranger.downcast_ref(), Some(AskError::Status(_, status)) if *status == 401), "{stranger:?}");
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

pub(crate) async fn a_dial_ends_a_scale_down_and_keeps_the_pod(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = farm(&cluster, "dialled-late").await?;
    let server =
        Server::with(&cluster, &farm.flags(&["--idle-seconds=0", "--gateway-host=builds.example.test"]), &ENVIRONMENT)
            .await?;
    // After a stall the dial comes when the scale-down is over. Then another project is tried.
    let mut attempt = 0;
    until_true("a dial comes during a scale-down", async || {
        attempt += 1;
        let answer = server.route(&format!("acme/late{attempt}")).await?;
        let key = answer["key"].as_str().context("no key")?;
        let name = format!("buildkitd-{key}-0");
        let pod = farm.play.until_ready(&name).await?;
        let released = Instant::now();
        server.complete(&answer).await?;
        server::until(&cluster, &farm.namespace, key, "asked", |p| p.status_or_default().gate.closed).await?;
        // In the middle of the two seconds that it must be quiet for.
        tokio::time::sleep(Duration::from_millis(500)).await;
        ensure!(dial(&server, &format!("buildkitd-{key}"), TOKEN).await? == WakeOutcome::Starting);
        server::until(&cluster, &farm.namespace, key, "open", |p| !p.status_or_default().gate.closed).await?;
        if farm.play.ready(&name).as_ref() != Some(&pod) {
            ensure!(released.elapsed() >= QUIET, "another pod");
            return Ok(false);
        }
        tokio::time::sleep(Duration::from_secs(4)).await;
        ensure!(server::replicas(&cluster, &farm.namespace, key).await? == 1, "taken down in spite of the wake");
        Ok(true)
    })
    .await
}

/// How long a route is given: twice as long as a server asks a companion.
const WATCHED: Duration = Duration::from_secs(3);

/// Routes a new project and initializes its pod. Returns whether the route is answered then.
async fn is_answered(cluster: &Cluster, farm: &Farm, server: &Server, repo: &str) -> anyhow::Result<bool> {
    let pods = Api::<Pod>::namespaced(cluster.client(), &farm.namespace);
    let name = format!("buildkitd-{}-0", Project::new(repo, "", "", "amd64", false)?.key());
    let start = async {
        until_object(pods, &name, "there", |pod| pod.is_some()).await?;
        farm.play.initialize(&name).await?;
        tokio::time::sleep(WATCHED).await;
        anyhow::Ok(false)
    };
    tokio::select! {
        answer = server.route(repo) => answer.map(|_| true),
        unanswered = start => unanswered,
    }
}

/// No pod becomes ready here.
pub(crate) async fn a_waiting_route_is_answered_when_the_companion_says_so(
    cluster: Arc<Cluster>,
) -> anyhow::Result<()> {
    let farm = farm(&cluster, "announced").await?;
    farm.play.switch_off();
    let server = Server::start(&cluster, &farm.flags(&["--gateway-host=builds.example.test"])).await?;
    let too_early = is_answered(&cluster, &farm, &server, "github.com/acme/slow").await?;
    ensure!(!too_early, "answered before the daemon has started");

    farm.play.builds().start_early();
    // After a stall the server has stopped asking. Then another project is tried.
    for attempt in 0..5 {
        let repo = format!("github.com/acme/early{attempt}");
        if is_answered(&cluster, &farm, &server, &repo).await? {
            let retry = tokio::time::timeout(WATCHED, server.route(&repo)).await;
            ensure!(retry.is_err(), "a later route has not waited for the kubelet: {retry:?}");
            let key = Project::new(&repo, "", "", "amd64", false)?.key();
            let status = server::status(&cluster, &farm.namespace, key.as_str()).await.context("no project")?;
            ensure!(status.phase != Some(Phase::Warm), "the phase has not waited for the kubelet: {status:?}");
            return Ok(());
        }
    }
    Err(Late("a route is answered before its pod is ready".to_owned()).into())
}
