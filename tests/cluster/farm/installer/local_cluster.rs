//! From `cluster create` to `cluster ca`. kind needs a container engine, so a script plays it, and hands out this
//! API server.

use bko_testkit::fake_kubelet::NODE;
use bko_testkit::pki::Authority;
use k8s_openapi::api::core::v1::{Node, Service};
use kube::api::{Patch, PatchParams};

use super::*;

const SCRIPT: &str = r#"#!/bin/sh
cd "${0%/*}"
echo "$1" >>calls
case $1 in
get) if [ -e configuration ]; then echo bko; fi ;;
create) cat >configuration; cp handed kubeconfig ;;
export) cp handed kubeconfig ;;
esac
"#;

/// Those of the profile, beside the farm's.
const NAMESPACES: [&str; 4] = ["bko-apps", "bko-apps-nodes", "bko-apps-edge", "bko-console"];

/// A developer's machine.
struct Machine {
    farm: Farm,
    folder: tempfile::TempDir,
}

impl Machine {
    /// The current context of what kind hands out leads nowhere.
    fn new(farm: Farm) -> anyhow::Result<Self> {
        let folder = tempfile::tempdir()?;
        let mut handed: Value = serde_yaml::from_str(&std::fs::read_to_string(farm.cluster.kubeconfig())?)?;
        handed["contexts"][0]["name"] = "kind-bko".into();
        handed["current-context"] = "production".into();
        std::fs::write(folder.path().join("handed"), handed.to_string())?;
        std::fs::write(folder.path().join("kind"), SCRIPT)?;
        executable::make_runnable(folder.path().join("kind"))?;
        Ok(Self { farm, folder })
    }

    fn read(&self, file: &str) -> anyhow::Result<String> {
        Ok(std::fs::read_to_string(self.folder.path().join(file))?)
    }

    async fn create(&self, flags: &[&str]) -> anyhow::Result<Run> {
        let mut command = bko_install();
        command.env("PATH", format!("{}:{}", self.folder.path().display(), std::env::var("PATH")?));
        command.env("KUBECONFIG", self.folder.path().join("kubeconfig")).stdin(Stdio::null()).kill_on_drop(true);
        command.args(["cluster", "create", "--image", IMAGE, "--optional-timeout=1s"]).args(self.farm.sets());
        Run::of(command.args(flags).output()).await
    }

    async fn ca(&self, output: &str) -> anyhow::Result<Run> {
        let mut command = bko_install();
        command.args(["cluster", "ca", "--output", output, "--kubeconfig"]).arg(self.farm.cluster.kubeconfig());
        Run::of(command.kill_on_drop(true).output()).await
    }

    async fn label_node(&self, labels: &Value) -> anyhow::Result<()> {
        let patch = Patch::Merge(json!({"metadata": {"labels": labels}}));
        Api::<Node>::all(self.farm.client()).patch(NODE, &PatchParams::default(), &patch).await?;
        Ok(())
    }
}

/// Owns the cluster: the namespaces of apps have fixed names, and the node is everybody's.
pub(crate) async fn create_installs_the_local_profile_and_ca_prints_its_authority(
    cluster: Arc<Cluster>,
) -> anyhow::Result<()> {
    let machine = Machine::new(Farm::alone(cluster, "kind").await?)?;
    let _pods = NAMESPACES.map(|namespace| FakeKubelet::start(machine.farm.client(), namespace, Duration::ZERO));
    machine.ca("text").await?.expect(1).says("this cluster has no edge");

    let architecture = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };
    machine.label_node(&json!({"kubernetes.io/os": "linux", "kubernetes.io/arch": architecture})).await?;
    let outcome = async {
        a_first_run_installs(&machine).await?;
        a_second_run_keeps_the_ports(&machine).await?;
        the_authority_is_printed_without_its_key(&machine).await
    };
    let outcome = outcome.await;
    machine.farm.found("uninstall", &["--delete-databases"]).await?.expect(0);
    machine.label_node(&Value::Null).await?;
    outcome
}

async fn a_first_run_installs(machine: &Machine) -> anyhow::Result<()> {
    let out = machine.create(&["--https-port=8443", "--domain=dev.localhost"]).await?.expect(0).out;
    assert!(out.starts_with("cluster bko created") && out.contains("installed profile local"), "{out}");
    let services = Api::<Service>::namespaced(machine.farm.client(), "bko-apps-edge");
    let ports = services.get("bko-edge").await?.spec.and_then(|spec| spec.ports).context("no ports")?;
    let configuration: Value = serde_json::from_str(&machine.read("configuration")?)?;
    for (at, port) in [80, 443].into_iter().enumerate() {
        let node_port = ports.iter().find(|it| it.port == port).and_then(|it| it.node_port).context("no node port")?;
        assert_eq!(configuration["nodes"][0]["extraPortMappings"][at]["containerPort"], node_port);
    }
    Ok(())
}

async fn a_second_run_keeps_the_ports(machine: &Machine) -> anyhow::Result<()> {
    machine.create(&["--no-init"]).await?.expect(0).says("was not created by this command");
    // As kind's kubelet would have.
    let configuration: Value = serde_json::from_str(&machine.read("configuration")?)?;
    machine.label_node(&configuration["nodes"][0]["labels"]).await?;

    std::fs::remove_file(machine.folder.path().join("kubeconfig"))?;
    let run = machine.create(&["--https-port=9443"]).await?.expect(0);
    run.says("keeps the settings that it was created with: --workers 0 --http-port 80 --https-port 8443");
    assert!(run.out.starts_with("cluster bko exists"), "{}", run.out);
    assert_eq!(machine.read("calls")?, "get\ncreate\nget\nexport\nget\nexport\n");
    let map = Api::<ConfigMap>::namespaced(machine.farm.client(), "bko-apps").get("bko-apps").await?;
    let settings = map.data.unwrap_or_default().remove("settings.json").context("no settings")?;
    assert!(
        settings.contains("dev.localhost") && settings.contains("8443") && !settings.contains("9443"),
        "{settings}"
    );
    Ok(())
}

/// No controller runs, so the test fills the Secret.
async fn the_authority_is_printed_without_its_key(machine: &Machine) -> anyhow::Result<()> {
    let early = machine.ca("text").await?.expect(4);
    early.says("waiting for the controller");
    early.says("has not been created yet");
    let secrets = Api::<Secret>::namespaced(machine.farm.client(), "bko-apps");
    Authority::new(machine.folder.path(), "ca")?;
    let (certificate, key) = (machine.read("ca.crt")?, machine.read("ca.key")?);
    let fill = async |text: String| {
        let data = Patch::Merge(json!({"stringData": {"tls.crt": text, "tls.key": key}}));
        secrets.patch("bko-edge-ca", &PatchParams::default(), &data).await
    };
    fill(key.clone()).await?;
    machine.ca("text").await?.expect(1).says("contains no PEM certificate");
    fill(format!("{key}{certificate}")).await?;

    let mut openssl = Command::new("openssl");
    openssl.args(["x509", "-noout", "-fingerprint", "-sha256", "-in"]).arg(machine.folder.path().join("ca.crt"));
    let fingerprint = Run::of(openssl.output()).await?.expect(0).out;
    let fingerprint = fingerprint.trim().split_once('=').context("no fingerprint")?.1;
    let text = machine.ca("text").await?.expect(0);
    assert_eq!(text.out, certificate);
    text.says(fingerprint);
    text.says("update-ca-certificates");
    let json: Value = serde_json::from_str(&machine.ca("json").await?.expect(0).out)?;
    assert_eq!([&json["certificate"], &json["sha256"], &json["subject"]], [certificate.as_str(), fingerprint, "CN=ca"]);
    Ok(())
}
