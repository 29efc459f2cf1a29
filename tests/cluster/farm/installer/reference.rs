//! An installation of the reference, as Helm and its own controller leave it.

use std::io::Write as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bko_testkit::await_condition;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{DeleteParams, Patch, PatchParams};
use kube::core::DynamicObject;
use kube::runtime::wait::conditions;
use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};

use super::*;

const OBJECTS: &str = include_str!("reference.yaml");
const MORE: &str = include_str!("reference-more.yaml");
const PROJECT: &str = include_str!("reference-project.yaml");
const DAEMON: &str = include_str!("reference-daemon.yaml");
const DEFINITION: &str = include_str!("reference-crd.json");
/// A secret value among those that were given to Helm.
pub(super) const HUSH: &str = "correct-horse";
pub(super) const CRD: &str = "buildprojects.buildkit-operator.socialgouv.github.io";
pub(crate) const KEY: &str = "p41bd34a2227aca39";

/// The two ways in which Helm manages fields.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Helm {
    /// Helm 4 applies.
    Applies,
    /// Helm 3 updates.
    Updates,
}

/// A release of the reference's chart.
pub(super) struct Release<'a> {
    pub(super) helm: Helm,
    pub(super) name: &'a str,
    /// What the user had set.
    pub(super) config: Value,
    /// Whether everything is there that the chart can make.
    pub(super) more: bool,
    pub(super) tier: &'a str,
}

impl Release<'_> {
    /// With some values that have no equal, or none that is valid.
    pub(super) fn named(helm: Helm, name: &str) -> Release<'_> {
        let config = json!({
            "maxColdStarts": 5, "gateway": {"image": {"tag": "dev"}},
            "resources": {"limits": {"memory": "300Mi"}}, "s3": {"secretKey": HUSH}, "buildkit": {"image": "latest"},
        });
        Release { helm, name, config, more: false, tier: "warm" }
    }

    /// The prefix of its objects.
    pub(super) fn prefix(&self) -> String {
        if self.name.contains("buildkit-operator") {
            self.name.to_owned()
        } else {
            format!("{}-buildkit-operator", self.name)
        }
    }

    fn fill(&self, farm: &Farm, text: &str) -> String {
        text.replace("PREFIX", &self.prefix())
            .replace("TIER", self.tier)
            .replace("namespace: OP", &format!("namespace: {}", farm.names.operator))
            .replace("=BU", &format!("={}", farm.names.builds))
            .replace("namespace: BU", &format!("namespace: {}", farm.names.builds))
            .replace("name: BU", &format!("name: {}", farm.names.builds))
            .replace("instance: REL", &format!("instance: {}", self.name))
            .replace("name: REL", &format!("name: {}", self.name))
    }

    /// Installs it, with a project whose daemon was made by the reference's controller.
    pub(super) async fn install(&self, farm: &Farm) -> anyhow::Result<()> {
        let namespace = json!({"metadata": {"name": farm.names.operator}});
        Api::<Namespace>::all(farm.client())
            .create(&PostParams::default(), &serde_json::from_value(namespace)?)
            .await?;
        definition(farm, self.helm).await?;
        let mut objects = self.fill(farm, OBJECTS);
        if self.more {
            objects += &format!("---\n{}", self.fill(farm, MORE));
        }
        kubectl(farm, &write_as_helm(self.helm), &objects).await?;
        certificates(farm, self.more).await?;
        kubectl(farm, &AS_CONTROLLER, &self.fill(farm, PROJECT)).await?;
        let projects = projects(farm);
        let uid = projects.get(KEY).await?.uid().context("no uid")?;
        kubectl(farm, &AS_CONTROLLER, &self.fill(farm, DAEMON).replace("UID", &uid)).await?;
        let status = json!({"status": {
            "inflight": [{"id": "0".repeat(64), "since": Timestamp::now().to_string()}], "inflightBuilds": 1,
            "lastBuildTime": Timestamp::now().to_string(), "phase": "Warm", "replicas": 1,
            "recentBuildTimes": [Timestamp::now().to_string()],
            "endpoint": format!("tcp://buildkitd-{KEY}.{}.svc:1234", farm.names.builds),
            "conditions": [{"type": "Ready", "status": "True", "reason": "Ready", "message": "daemon is ready",
                "lastTransitionTime": Timestamp::now().to_string(), "observedGeneration": 1}],
        }});
        let as_controller = PatchParams { field_manager: Some("buildd".into()), ..PatchParams::default() };
        projects.patch_status(KEY, &as_controller, &Patch::Merge(status)).await?;
        self.secret(farm, &objects).await
    }

    /// Helm's own state: base64 of compressed JSON.
    async fn secret(&self, farm: &Farm, manifest: &str) -> anyhow::Result<()> {
        let content = json!({
            "name": self.name, "namespace": farm.names.operator, "version": 1, "manifest": manifest,
            "chart": {
                "metadata": {"name": "buildkit-operator", "version": "0.21.0"},
                "values": {"buildkit": {"image": "moby/buildkit:v0.31.1-rootless", "port": 1234}},
            },
            "info": {"status": "deployed"},
            "config": self.config,
        });
        let mut packed = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
        packed.write_all(content.to_string().as_bytes())?;
        let secret: Secret = serde_json::from_value(json!({
            "metadata": {
                "name": format!("sh.helm.release.v1.{}.v1", self.name),
                "labels": {"owner": "helm", "name": self.name, "status": "deployed", "version": "1",
                    "modifiedAt": "1"},
            },
            "type": "helm.sh/release.v1",
            "stringData": {"release": STANDARD.encode(packed.finish()?)},
        }))?;
        let as_helm = PostParams { field_manager: Some("Helm".into()), ..PostParams::default() };
        Api::namespaced(farm.client(), &farm.names.operator).create(&as_helm, &secret).await?;
        Ok(())
    }
}

const AS_CONTROLLER: [&str; 3] = ["create", "--field-manager=buildd", "--filename=-"];

pub(super) fn projects(farm: &Farm) -> Api<DynamicObject> {
    let gvk = kube::core::GroupVersionKind::gvk("buildkit-operator.socialgouv.github.io", "v1alpha1", "BuildProject");
    let resource = kube::core::ApiResource::from_gvk_with_plural(&gvk, "buildprojects");
    Api::namespaced_with(farm.client(), &farm.names.builds, &resource)
}

fn write_as_helm(helm: Helm) -> [&'static str; 4] {
    match helm {
        Helm::Applies => ["apply", "--server-side", "--field-manager=helm", "--filename=-"],
        Helm::Updates => ["create", "--validate=true", "--field-manager=helm", "--filename=-"],
    }
}

pub(super) async fn kubectl(farm: &Farm, args: &[&str], input: &str) -> anyhow::Result<String> {
    use tokio::io::AsyncWriteExt;
    let mut kubectl = farm.cluster.tools().command("kubectl");
    kubectl.arg("--kubeconfig").arg(farm.cluster.kubeconfig()).args(args);
    kubectl.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = Command::from(kubectl).spawn()?;
    let mut stdin = child.stdin.take().context("no input")?;
    stdin.write_all(input.as_bytes()).await?;
    drop(stdin);
    let output = child.wait_with_output().await?;
    anyhow::ensure!(output.status.success(), "kubectl {args:?}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}

/// The reference's own definition as Helm leaves it: no labels, and all fields Helm's.
async fn definition(farm: &Farm, helm: Helm) -> anyhow::Result<()> {
    let api = Api::<CustomResourceDefinition>::all(farm.client());
    if let Some(live) = api.get_opt(CRD).await? {
        let uid = live.uid().context("no uid")?;
        api.delete(CRD, &DeleteParams::default()).await?;
        in_time("the definition goes", await_condition(api.clone(), CRD, conditions::is_deleted(&uid))).await??;
    }
    let definition: CustomResourceDefinition = serde_json::from_str(DEFINITION)?;
    match helm {
        Helm::Applies => drop(api.patch(CRD, &PatchParams::apply("helm"), &Patch::Apply(definition)).await?),
        Helm::Updates => {
            let manager = PostParams { field_manager: Some("helm".into()), ..PostParams::default() };
            api.create(&manager, &definition).await?;
        }
    }
    await_condition(api, CRD, conditions::is_crd_established()).await?;
    Ok(())
}

/// Certificates made by hand, or by cert-manager, of an authority whose key is elsewhere.
async fn certificates(farm: &Farm, cert_manager: bool) -> anyhow::Result<()> {
    let mut authority = CertificateParams::new(Vec::<String>::new())?;
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let authority = rcgen::CertifiedIssuer::self_signed(authority, KeyPair::generate()?)?;
    let builds = &farm.names.builds;
    let daemon = ["svc", "svc.cluster.local"].map(|rest| format!("*.{builds}.{rest}")).into_iter();
    let daemon = daemon.chain(["localhost", "127.0.0.1", "*.builds.example.org"].map(str::to_owned)).collect();
    let [ca, cert, key] =
        if cert_manager { ["ca.crt", "tls.crt", "tls.key"] } else { ["ca.pem", "cert.pem", "key.pem"] };
    for (name, dns, usage) in [
        ("buildkit-daemon-certs", daemon, rcgen::ExtendedKeyUsagePurpose::ServerAuth),
        ("buildkit-client-certs", vec!["client".to_owned()], rcgen::ExtendedKeyUsagePurpose::ClientAuth),
    ] {
        let pair = KeyPair::generate()?;
        let mut parameters = CertificateParams::new(dns)?;
        parameters.extended_key_usages = vec![usage];
        let certificate = parameters.signed_by(&pair, &authority)?;
        let secret: Secret = serde_json::from_value(json!({
            "metadata": {"name": name},
            "type": if cert_manager { "kubernetes.io/tls" } else { "Opaque" },
            "stringData": {ca: authority.pem(), cert: certificate.pem(), key: pair.serialize_pem()},
        }))?;
        Api::namespaced(farm.client(), builds).create(&PostParams::default(), &secret).await?;
    }
    Ok(())
}
