//! Settings of the servers' timers take effect. Those of the installer are in `installer/faults.rs` and `installer/runs.rs`.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};
use bko_farm_core::api::{BuildProject, Phase};
use bko_farm_core::names::LEASE;
use bko_farm_core::settings::Settings;
use bko_testkit::server::{self, KEY, REPO, Server};
use bko_testkit::{Cluster, ROOT, executable, in_time};
use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{Namespace, Pod};
use kube::api::PostParams;
use kube::{Api, ResourceExt};
use serde_json::json;
use tokio::process::Command;

use crate::farm::lifecycle::{reason, volume_fails};
use crate::farm::routes::{POD, farm, phase};
use crate::farm::waiting::until_object;

pub(crate) async fn the_server_of_every_family_takes_the_timers_of_its_election(
    cluster: Arc<Cluster>,
) -> anyhow::Result<()> {
    let farm = farm(&cluster, "election").await?;
    let apps: Namespace = serde_json::from_value(json!({"metadata": {"name": "bko-apps"}}))?;
    Api::all(cluster.client()).create(&PostParams::default(), &apps).await?;
    let folder = tempfile::tempdir()?;
    std::fs::write(folder.path().join("key"), [7; 32])?;
    std::fs::write(folder.path().join("config"), "{}")?;
    let own = farm.operator.as_str();
    let of_farm =
        format!("--roles=controller --companion=false --shutdown-delay-seconds=0 {}", farm.flags(&[]).join(" "));
    for (flags, namespace, name) in [
        (of_farm, own, LEASE),
        (format!("--roles=packages --key-file=key --namespace={own}"), own, "bko-delivery-packages"),
        (
            format!("--roles=apps-controller --key-file=key --config=config --ca-file={ROOT}/pki/ca.crt"),
            "bko-apps",
            "bko-apps",
        ),
    ] {
        let server = |timer: &str| {
            let mut command = Command::new(executable::executable()?);
            command.arg("server").args(flags.split(' ')).args(["--metrics-addr=127.0.0.1:0", timer]);
            command.arg("--kubeconfig").arg(cluster.kubeconfig()).current_dir(folder.path()).kill_on_drop(true);
            anyhow::Ok(command)
        };
        let refused = in_time("the refusal", server("--leader-elect-renew-deadline=15s")?.output()).await??;
        let said = String::from_utf8_lossy(&refused.stderr);
        ensure!(refused.status.code() == Some(2) && said.contains("could lead at once"), "{flags}: {refused:?}");

        let log = std::fs::File::create(format!("{ROOT}/logs/election-{name}.log"))?;
        let _running = server("--leader-elect-lease-duration=77s")?.stderr(log).spawn()?;
        let leases = Api::<Lease>::namespaced(cluster.client(), namespace);
        let spec = until_object(leases, name, "taken", |lease| lease.is_some()).await?.and_then(|lease| lease.spec);
        ensure!(spec.as_ref().and_then(|spec| spec.lease_duration_seconds) == Some(77), "{flags}: {spec:?}");
    }
    Ok(())
}

pub(crate) async fn a_volume_is_waited_for_as_long_as_it_is_set(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = farm(&cluster, "volume-wait").await?;
    farm.play.switch_off();
    let start = async |wait| Server::start(&cluster, &farm.flags(&["--leader-elect=false", wait])).await;
    let body = json!({"repo": REPO, "arch": "amd64"});
    let patient = start("--volume-wait-seconds=3600").await?;
    ensure!(patient.post("/prewarm", &body).await?.0 == 202);
    volume_fails(&cluster, &farm, "FailedMount", "the disk is not formatted yet").await?;
    let troubled = |p: &BuildProject| reason(p, "Progressing") == "VolumeNotMounted";
    server::until(&cluster, &farm.namespace, KEY, "waiting for its volume", troubled).await?;
    tokio::time::sleep(Settings::default().volume_wait + Duration::from_secs(2)).await;
    let project = Api::<BuildProject>::namespaced(cluster.client(), &farm.namespace).get(KEY).await?;
    ensure!(troubled(&project) && phase(&project) != Some(Phase::Failed), "{:?}", project.status);
    patient.kill().await?;

    let _impatient = start("--volume-wait-seconds=1").await?;
    let failed = |p: &BuildProject| reason(p, "Degraded") == "VolumeNotMounted";
    server::until(&cluster, &farm.namespace, KEY, "failed", failed).await.map(drop)
}

/// The companion says for ever that the last build ended five seconds ago, which is too recent by default.
pub(crate) async fn memory_is_judged_as_soon_after_a_build_as_it_is_set(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = farm(&cluster, "settle").await?;
    let server = Server::start(&cluster, &farm.flags(&["--memory-settle-seconds=5"])).await?;
    let build = server.route(REPO).await?;
    let pods = Api::<Pod>::namespaced(cluster.client(), &farm.namespace);
    let first = pods.get(POD).await?.uid().context("no uid")?;
    farm.play.builds().end(json!({"ref": "b", "started": Timestamp::now(), "completed": Timestamp::now(),
        "error": null, "stepsTotal": 1, "stepsCached": 0, "stepsCompleted": 1}));
    farm.play.builds().rest(Duration::from_secs(5), 3 << 30);
    server.complete(&build).await?;
    let is_another = |pod: Option<&Pod>| pod.and_then(ResourceExt::uid).is_some_and(|uid| uid != first);
    until_object(pods, POD, "restarted", is_another).await.map(drop)
}
