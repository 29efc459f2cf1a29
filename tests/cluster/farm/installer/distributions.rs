//! Values that are read from the cluster, through the life of an installation. The played node is k3s's for a while.

use bko_testkit::fake_kubelet::NODE;
use k8s_openapi::api::core::v1::{Node, Service};
use kube::api::{DeleteParams, Patch, PatchParams};

use super::*;

/// The exit code of a plan that has any.
const CHANGES: i32 = 3;
const FOLDER: &str = "apps.nodes.containerdPath";
const K3S: &str = "/var/lib/rancher/k3s/agent/etc/containerd/certs.d";
const RKE2: &str = "/var/lib/rancher/rke2/agent/etc/containerd/certs.d";

async fn play(farm: &Farm, version: &str) -> anyhow::Result<()> {
    let runtime = if version.is_empty() { "" } else { "containerd://2.1.5" };
    let info = json!({"kubeletVersion": version, "containerRuntimeVersion": runtime});
    let patch = Patch::Merge(json!({"status": {"nodeInfo": info}}));
    let nodes = Api::<Node>::all(farm.client());
    nodes.patch_status(NODE, &PatchParams::default(), &patch).await?;
    let labels = json!({"kubernetes.io/os": (!version.is_empty()).then_some("linux")});
    nodes.patch(NODE, &PatchParams::default(), &Patch::Merge(json!({"metadata": {"labels": labels}}))).await?;
    Ok(())
}

/// The checks would let the node try the image.
async fn init(farm: &Farm, flags: &[&str]) -> anyhow::Result<Run> {
    farm.run_profile("init", &[&["--profile=local", "--optional-timeout=1s", "--skip-checks"], flags].concat()).await
}

/// The folder that a plan says it has read.
async fn planned(farm: &Farm, flags: &[&str], code: i32) -> anyhow::Result<Value> {
    let run = farm.run_profile("plan", &[&["--profile=local", "--output=json"], flags].concat()).await?.expect(code);
    Ok(serde_json::from_str::<Value>(&run.out)?["derived"][FOLDER].clone())
}

/// Owns the cluster: the namespaces of apps have fixed names, and the node is everybody's.
pub(crate) async fn values_are_read_from_the_cluster_once_and_yield_to_the_user(
    cluster: Arc<Cluster>,
) -> anyhow::Result<()> {
    let farm = Farm::alone(cluster, "derived").await?;
    let namespaces = ["bko-apps", "bko-apps-nodes", "bko-apps-edge", "bko-console"];
    let _pods = namespaces.map(|namespace| FakeKubelet::start(farm.client(), namespace, Duration::ZERO));
    play(&farm, "v1.34.3+k3s1").await?;
    let outcome = async {
        traefik_is_refused_before_any_write(&farm).await?;
        the_first_run_reads_and_later_ones_remember(&farm).await?;
        an_installation_that_read_nothing_stays_as_it_is(&farm).await
    };
    let outcome = outcome.await;
    play(&farm, "").await?;
    outcome?;
    farm.found("uninstall", &["--delete-databases"]).await?.expect(0);
    Ok(())
}

async fn traefik_is_refused_before_any_write(farm: &Farm) -> anyhow::Result<()> {
    let services = Api::<Service>::namespaced(farm.client(), "kube-system");
    let spec = json!({"type": "LoadBalancer", "ports": [{"name": "web", "port": 80}, {"name": "tls", "port": 443}]});
    let traefik = serde_json::from_value(json!({"metadata": {"name": "traefik"}, "spec": spec}))?;
    services.create(&PostParams::default(), &traefik).await?;
    let flags = ["--profile=apps", "--set=apps.routing.domain=apps.example.com"];
    let runs = (farm.run_profile("init", &flags).await, farm.run_profile("check", &flags).await);
    services.delete("traefik", &DeleteParams::default()).await?;
    runs.0?.expect(1).says("--disable=traefik");
    let out = runs.1?.expect(1).out;
    assert!(out.contains("fail  ports: k3s's own Traefik") && !out.contains("load-balancer:"), "{out}");
    assert_eq!(texts(&farm.writes().await?), [""; 0]);
    Ok(())
}

async fn the_first_run_reads_and_later_ones_remember(farm: &Farm) -> anyhow::Result<()> {
    let out = farm.run_profile("plan", &["--profile=local"]).await?.expect(CHANGES).out;
    assert!(out.starts_with("read from the cluster") && out.contains(K3S), "{out}");
    let out = init(farm, &[]).await?.expect(0).out;
    assert!(out.contains(&format!("derived  {FOLDER}")), "{out}");

    play(farm, "v1.34.3+rke2r1").await?;
    assert_eq!(planned(farm, &[], 0).await?, K3S);
    let (export, kubeconfig) = (tempfile::tempdir()?, format!("--kubeconfig={}", farm.cluster.kubeconfig().display()));
    farm.export_profile(export.path(), &["--from-cluster", "--format=kustomize", &kubeconfig]).await?;
    let built = farm.kubectl(&["kustomize", &export.path().display().to_string()]).await?.expect(0).out;
    assert!(built.contains(&format!("path: {K3S}")) && !built.contains(RKE2), "the export lacks the derived folder");
    assert_eq!(planned(farm, &[&format!("--set={FOLDER}=/mine")], CHANGES).await?, Value::Null);
    assert_eq!(planned(farm, &[&format!("--unset={FOLDER}")], CHANGES).await?, RKE2);
    Ok(())
}

async fn an_installation_that_read_nothing_stays_as_it_is(farm: &Farm) -> anyhow::Result<()> {
    play(farm, "v1.34.3").await?;
    init(farm, &["--unset=apps.nodes"]).await?.expect(0);
    play(farm, "v1.34.3+k3s1").await?;
    assert_eq!(planned(farm, &[], 0).await?, Value::Null);
    let changing = farm.run_profile("plan", &["--set=server.replicas=2"]).await?;
    changing.expect(CHANGES).says(&format!("--set {FOLDER}={K3S}"));
    Ok(())
}
