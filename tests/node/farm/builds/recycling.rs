//! Daemons restart for new certificates and for their memory, but never under a build.

use std::process::Command;
use std::time::Duration;

use anyhow::{Context, ensure};
use bko_testkit::installation::{BUILDS, Installation, Route, bko};
use bko_testkit::{eventually, process};
use k8s_openapi::api::core::v1::{Event, Pod, Secret};
use kube::api::{ListParams, Patch, PatchParams};
use kube::{Api, ResourceExt};
use serde_json::json;

use super::{daemon, lasting, pod_name, pods, projects, same_pod};
use crate::farm::installed::until;

/// The farm's bound of memory is below what any daemon has.
pub(super) async fn for_certificates_and_memory(farm: &Installation<'_>) -> anyhow::Result<()> {
    let ((busy, busy_pod), (idle, idle_pod)) = tokio::try_join!(hot(farm, "rotated-busy"), hot(farm, "rotated-idle"))?;
    let build = farm.hold(&busy.endpoint, "rotated").await?;
    farm.complete(&idle).await?;
    let (old_idle, old_busy) = (presented(farm, &idle).await?, presented(farm, &busy).await?);
    for command in [&["certs", "rotate"][..], &["certs", "issue", "--renew=daemon"]] {
        process::combined_output(bko(farm.node, command)?).await?;
    }

    // The build is held until the controller has acted on the rotation.
    replaced(farm, &idle, &idle_pod).await?;
    for_its_certificates(farm, &idle).await?;

    let of_busy = async {
        tokio::time::sleep(Duration::from_secs(lasting(180, 5).into())).await;
        build.succeeds("a rotation").await?;
        same_pod(farm, &busy, &busy_pod).await?;
        farm.complete(&busy).await?;
        replaced(farm, &busy, &busy_pod).await?;
        // Its memory would have it replaced too, later.
        for_its_certificates(farm, &busy).await?;
        let (again, _) = daemon(farm, "rotated-busy").await?;
        ensure!(presented(farm, &again).await? != old_busy, "the drained daemon has the old certificate");
        farm.complete(&again).await
    };
    let of_idle = async {
        let (again, pod) = daemon(farm, "rotated-idle").await?;
        ensure!(presented(farm, &again).await? != old_idle, "the idle daemon has the old certificate");
        farm.begin(&again.endpoint, "large", 0).await?.succeeds("nothing").await?;
        farm.complete(&again).await?;
        replaced(farm, &idle, &pod).await.context("above its bound of memory")?;
        let (again, _) = daemon(farm, "rotated-idle").await?;
        let (code, printed) = farm.build(&again.endpoint, "large", 0)?.ends().await?;
        ensure!(code == Some(0) && !printed.contains("begun large"), "the cache was lost:\n{printed}");
        farm.complete(&again).await
    };
    tokio::try_join!(of_busy, of_idle)?;
    process::combined_output(bko(farm.node, &["certs", "rotate", "--abort"])?).await.map(drop)
}

/// A daemon that never goes to zero by itself.
async fn hot(farm: &Installation<'_>, repo: &str) -> anyhow::Result<(Route, String)> {
    let (route, uid) = daemon(farm, repo).await?;
    projects(farm).patch(&route.key, &PatchParams::default(), &Patch::Merge(json!({"spec": {"tier": "hot"}}))).await?;
    Ok((route, uid))
}

async fn replaced(farm: &Installation<'_>, route: &Route, uid: &str) -> anyhow::Result<()> {
    let other = |pod: Option<&Pod>| pod.is_some_and(|pod| pod.uid().as_deref() != Some(uid));
    until(&pods(farm), &pod_name(route), "is recycled", other).await.map(drop)
}

/// Waits for the Event that gives this reason.
async fn for_its_certificates(farm: &Installation<'_>, route: &Route) -> anyhow::Result<()> {
    let of_project = ListParams::default().fields(&format!("involvedObject.name={}", route.key));
    eventually("an Event names the certificates", async || {
        let events = Api::<Event>::namespaced(farm.node.client(), BUILDS).list(&of_project).await?;
        let told: Vec<_> = events.into_iter().filter_map(|event| event.message).collect();
        ensure!(told.iter().any(|message| message.contains("its certificates changed")), "{told:?}");
        Ok(())
    })
    .await
}

/// The daemon's certificate, which must be that of its Secret.
async fn presented(farm: &Installation<'_>, route: &Route) -> anyhow::Result<String> {
    let mut dial = Command::new("openssl");
    dial.args(["s_client", "-alpn", "h2", "-connect", route.endpoint.trim_start_matches("tcp://")]);
    dial.args(["-cert", "cert.pem", "-key", "key.pem"]).current_dir(farm.certificates_for(&route.endpoint));
    let output = tokio::process::Command::from(dial).stdin(std::process::Stdio::null()).output().await?;
    let printed = String::from_utf8_lossy(&output.stdout).into_owned();
    let secret =
        Api::<Secret>::namespaced(farm.node.client(), BUILDS).get(&format!("buildkitd-{}-certs", route.key)).await?;
    let own = String::from_utf8(secret.data.and_then(|mut data| data.remove("cert.pem")).context("no cert.pem")?.0)?;
    ensure!(printed.contains(own.trim()), "{printed}{}", String::from_utf8_lossy(&output.stderr));
    Ok(own)
}
