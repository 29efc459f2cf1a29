//! The routing mode of apps from run to run, and what a change of it leaves.

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use k8s_openapi::api::networking::v1::Ingress;
use kube::api::{Patch, PatchParams};

use super::*;

const EDGE: &str = "bko-apps-edge";
const CONSOLE: &str = "bko-console";
const NO_WAIT: &str = "--optional-timeout=1s";

/// Owns the cluster: the namespaces of apps have fixed names.
pub(crate) async fn apps_keep_their_routing_mode_and_a_change_of_it_keeps_their_keys(
    cluster: Arc<Cluster>,
) -> anyhow::Result<()> {
    let farm = Farm::alone(cluster, "modes").await?;
    let _pods = ["bko-apps", EDGE, CONSOLE].map(|name| FakeKubelet::start(farm.client(), name, Duration::ZERO));
    let outcome = async {
        an_earlier_installation_gets_no_edge(&farm).await?;
        the_edge_comes_and_goes(&farm).await
    };
    let outcome = outcome.await;
    farm.found("uninstall", &["--delete-databases"]).await?.expect(0);
    outcome?;
    anyhow::ensure!(!has_namespaces(&farm).await?, "the uninstall has left a namespace of the edge");
    let key = Api::<Secret>::namespaced(farm.client(), "bko-apps").get_opt("bko-apps-key").await?;
    anyhow::ensure!(key.is_some(), "the uninstall has deleted the key of all dumps");
    Ok(())
}

async fn run(farm: &Farm, verb: &str, flags: &[&str]) -> anyhow::Result<Run> {
    let mut command = bko_install();
    command.args(["cluster", verb, "--profile=apps", "--image", IMAGE, "--kubeconfig"]).arg(farm.cluster.kubeconfig());
    command.args(farm.sets()).arg("--set=apps.registry.external=registry.example/team,server.replicas=1");
    Run::of(command.args(flags).stdin(Stdio::null()).kill_on_drop(true).output()).await
}

async fn has_namespaces(farm: &Farm) -> anyhow::Result<bool> {
    let all = Api::<Namespace>::all(farm.client());
    Ok(all.get_opt(EDGE).await?.is_some() || all.get_opt(CONSOLE).await?.is_some())
}

async fn an_earlier_installation_gets_no_edge(farm: &Farm) -> anyhow::Result<()> {
    run(farm, "init", &[NO_WAIT, "--set=apps.routing.mode=none"]).await?.expect(0);
    // The record becomes that of 6ca6f3f with its default.
    let maps = Api::<ConfigMap>::namespaced(farm.client(), &farm.names.operator);
    let mut map = maps.get("bko-install").await?;
    let text = map.data.as_mut().and_then(|data| data.get_mut("record.json")).context("no record")?;
    let mut record: Value = serde_json::from_str(text)?;
    record.as_object_mut().and_then(|record| record.remove("defaults")).context("no defaults")?;
    record["overrides"].as_object_mut().and_then(|all| all.remove("apps.routing.mode")).context("no mode")?;
    *text = record.to_string();
    maps.replace("bko-install", &PostParams::default(), &map).await?;

    let status = farm.found("status", &[]).await?;
    anyhow::ensure!(status.out.contains("apps") && !status.out.contains("console"), "{}{}", status.out, status.err);
    run(farm, "init", &[NO_WAIT]).await?.expect(0);
    run(farm, "plan", &[]).await?.expect(0);
    anyhow::ensure!(!has_namespaces(farm).await?, "the edge was installed unasked");
    Ok(())
}

async fn the_edge_comes_and_goes(farm: &Farm) -> anyhow::Result<()> {
    run(farm, "init", &[NO_WAIT, "--set=apps.routing.mode=edge"]).await?.expect(0);
    let keys = Api::<Secret>::namespaced(farm.client(), "bko-apps");
    let filled = Patch::Merge(json!({"stringData": {"tls.key": "kept"}}));
    let filled = keys.patch("bko-edge-ca", &PatchParams::default(), &filled).await?.data;
    leave_what_the_controller_makes(farm).await?;
    run(farm, "plan", &[]).await?.expect(0);
    inspection::the_console_sees_what_was_installed(farm).await?;
    // As `cluster token --disable` does.
    let disabled = Patch::Merge(json!({"stringData": {"token": "replaced", "disabled": "true"}}));
    let secrets = Api::<Secret>::namespaced(farm.client(), CONSOLE);
    secrets.patch("shpyrd-admin-token", &PatchParams::default(), &disabled).await?;
    let stored = what_the_console_stores(farm).await?;
    let newer = run(farm, "init", &[NO_WAIT, "--set=console.database.image=registry.example/postgres:99.1"]).await?;
    anyhow::ensure!(newer.err.contains("and version 99 cannot read it"), "{}", newer.err);

    run(farm, "init", &[NO_WAIT, "--unset=apps.routing.mode", "--confirm-prune"]).await?.expect(0);
    let edge = Api::<Namespace>::all(farm.client()).get_opt(EDGE).await?;
    anyhow::ensure!(edge.is_none(), "the change of mode has left the namespace of the edge");
    // Insight has gone with the console, and its Secrets with it. Going back makes them anew.
    let own = Api::<Secret>::namespaced(farm.client(), &farm.names.operator);
    let of_insight = [("buildkit-operator-insight-token", "token"), ("buildkit-operator-insight-tls", "key.pem")];
    anyhow::ensure!(own.get_opt(of_insight[0].0).await?.is_none(), "insight's token has stayed");
    farm.found("rollback", &[NO_WAIT]).await?.expect(0);
    for (name, key) in of_insight {
        let data = own.get(name).await?.data.unwrap_or_default();
        anyhow::ensure!(data.get(key).is_some_and(|bytes| bytes.0.len() > 32), "{name} has no {key}");
    }
    leave_what_the_controller_makes(farm).await?;
    anyhow::ensure!(keys.get("bko-edge-ca").await?.data == filled, "the authority has changed");
    anyhow::ensure!(what_the_console_stores(farm).await? == stored, "the console has lost its volume or a Secret");
    Ok(())
}

async fn what_the_console_stores(farm: &Farm) -> anyhow::Result<Value> {
    let claim = Api::<PersistentVolumeClaim>::namespaced(farm.client(), CONSOLE).get("data-control-plane-db-0").await?;
    let mut all = vec![json!(claim.uid())];
    for name in ["shpyrd-admin-token", "bko-console-key", "control-plane-db"] {
        all.push(json!(Api::<Secret>::namespaced(farm.client(), CONSOLE).get(name).await?.data));
    }
    Ok(all.into())
}

/// A certificate and its record, which belong to the Ingress that asks for them, and the account's thumbprint.
async fn leave_what_the_controller_makes(farm: &Farm) -> anyhow::Result<()> {
    let uid = Api::<Ingress>::namespaced(farm.client(), EDGE).get("loaded").await?.uid();
    let owner = json!({"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "name": "loaded", "uid": uid});
    let object = json!({"metadata": {"name": "wildcard-tls", "ownerReferences": [owner]}});
    let (secret, record) = (serde_json::from_value(object.clone())?, serde_json::from_value(object)?);
    Api::<Secret>::namespaced(farm.client(), EDGE).create(&PostParams::default(), &secret).await?;
    let maps = Api::<ConfigMap>::namespaced(farm.client(), EDGE);
    maps.create(&PostParams::default(), &record).await?;
    maps.patch("acme-account", &PatchParams::default(), &Patch::Merge(json!({"data": {"thumbprint": "t"}}))).await?;
    Ok(())
}
