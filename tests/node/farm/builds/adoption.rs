//! A release of a real Helm, old and new, is taken over under a running build:
//! its daemons, caches and clients notice nothing, and Helm cannot undo it.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use anyhow::{Context, ensure};
use bko_testkit::installation::{BUILDS, DOMAIN, Installation, OPERATOR, bko};
use bko_testkit::{Node, process};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{Namespace, Secret};
use kube::Api;
use kube::api::{Patch, PatchParams, PostParams};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, ExtendedKeyUsagePurpose, IsCa, KeyPair};
use serde_json::json;

use super::{daemon, projects, same_pod};
use crate::farm::installed;

const LEASE: &str = "buildkit-operator-buildd.buildkit-operator.socialgouv.github.io";

pub(super) async fn of_a_release(node: &Node, helm: &'static str) -> anyhow::Result<()> {
    installed::nothing(node).await?;
    let helm = Helm { node, program: helm };
    helm.install().await?;
    let farm = Installation::open(node).await?;
    let (hot, hot_pod) = a_hot_daemon(&farm).await?;
    let (route, uid) = daemon(&farm, "adopted").await?;
    let image = format!("{}/adopted/{}:1", node.registry_address(), helm.program);
    ensure!(!farm.buildctl(&route, &image).await?.cached(), "the first build came from a cache");
    let build = farm.hold(&route.endpoint, "adopted").await?;
    let certificates = certificates(node).await?;

    let plan = output(adopt(node, "plan")?).await?;
    ensure!(plan.status.code() == Some(3), "{}", text(&plan));
    ensure!(text(&plan).contains("removed from Helm's release history"), "{}", text(&plan));
    let said = process::combined_output(adopt(node, "init")?).await?;
    ensure!(said.contains("Helm no longer manages"), "{said}");
    ensure!(leader_is_ours(node).await?, "success was told before ours led");

    // Helm's own way to remove it finds nothing any more.
    let refused = output(helm.command(&["uninstall", OPERATOR])).await?;
    ensure!(!refused.status.success() && text(&refused).contains("not found"), "{}", text(&refused));
    build.succeeds("an adoption").await?;
    farm.complete(&route).await?;
    same_pod(&farm, &route, &uid).await?;
    same_pod(&farm, &hot, &hot_pod).await?;
    ensure!(certificates == self::certificates(node).await?, "other certificates");
    let warm = farm.route(&json!({"repo": "github.com/acme/adopted", "arch": "amd64"})).await?;
    ensure!(farm.buildctl(&warm, &image).await?.cached(), "its cache was lost");
    farm.complete(&warm).await?;
    process::combined_output(bko(node, &["cluster", "status"])?).await?;

    // And back: Helm knows it again.
    process::combined_output(bko(node, &["cluster", "unadopt", "--namespace", OPERATOR])?).await?;
    let known = process::combined_output(helm.command(&["status", OPERATOR])).await?;
    ensure!(known.contains("STATUS: deployed"), "{known}");
    Ok(())
}

/// A project whose daemon is kept, and is ready when the release is taken over.
async fn a_hot_daemon(farm: &Installation<'_>) -> anyhow::Result<(bko_testkit::installation::Route, String)> {
    let (route, uid) = daemon(farm, "hot").await?;
    let hot = json!({"spec": {"tier": "hot"}});
    projects(farm).patch(&route.key, &PatchParams::default(), &Patch::Merge(hot)).await?;
    farm.complete(&route).await?;
    Ok((route, uid))
}

fn adopt(node: &Node, verb: &str) -> anyhow::Result<Command> {
    bko(
        node,
        &[
            "cluster",
            verb,
            "--adopt",
            "--profile=dev",
            "--set=cache.sizeGi=1",
            "--set=daemon.requests.cpu=50m",
            "--timeout=5m",
        ],
    )
}

async fn output(command: Command) -> anyhow::Result<Output> {
    Ok(tokio::process::Command::from(command).kill_on_drop(true).output().await?)
}

fn text(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr)
}

/// Whether a pod of the present Deployment holds the Lease.
async fn leader_is_ours(node: &Node) -> anyhow::Result<bool> {
    let lease = Api::<Lease>::namespaced(node.client(), OPERATOR).get(LEASE).await?;
    let holder = lease.spec.and_then(|spec| spec.holder_identity).context("nobody leads")?;
    let pods = Api::<k8s_openapi::api::core::v1::Pod>::namespaced(node.client(), OPERATOR);
    let host = holder.rsplit_once('_').map_or("", |(host, _)| host);
    let pod = pods.get_opt(host).await?.with_context(|| format!("{holder} is no pod"))?;
    let args = pod.spec.and_then(|spec| spec.containers.into_iter().next()).and_then(|c| c.args).unwrap_or_default();
    Ok(pod.metadata.deletion_timestamp.is_none() && args.iter().any(|arg| arg.starts_with("--config=")))
}

async fn certificates(node: &Node) -> anyhow::Result<Vec<Option<Vec<u8>>>> {
    let secrets = Api::<Secret>::namespaced(node.client(), BUILDS);
    let mut all = Vec::new();
    for name in ["buildkit-daemon-certs", "buildkit-client-certs"] {
        let data = secrets.get(name).await?.data.unwrap_or_default();
        all.extend(["ca.pem", "cert.pem", "key.pem"].map(|key| data.get(key).map(|bytes| bytes.0.clone())));
    }
    Ok(all)
}

/// One of Helm's majors.
struct Helm<'a> {
    node: &'a Node,
    program: &'static str,
}

impl Helm<'_> {
    fn command(&self, args: &[&str]) -> Command {
        let mut helm = Command::new(self.node.tools().file(self.program));
        helm.args(args).args(["--namespace", OPERATOR]).env("KUBECONFIG", self.node.kubeconfig());
        helm.env("HOME", "/run/bko/helm").env("XDG_CACHE_HOME", "/run/bko/helm/cache");
        helm
    }

    async fn install(&self) -> anyhow::Result<()> {
        let program = self.node.tools().file(self.program);
        ensure!(program.is_file(), "\"{}\" is missing\n\nhint: run `make tools`", program.display());
        let image = self.node.own_image().await?.to_owned();
        let client = self.node.client();
        let namespace: Namespace = serde_json::from_value(json!({"metadata": {"name": OPERATOR}}))?;
        Api::<Namespace>::all(client.clone()).create(&PostParams::default(), &namespace).await?;
        let token = json!({"metadata": {"name": "buildkit-operator-token"}, "stringData": {"token": "of-the-farm"}});
        let token: Secret = serde_json::from_value(token)?;
        Api::<Secret>::namespaced(client, OPERATOR).create(&PostParams::default(), &token).await?;
        let chart = chart()?;
        let values = [
            format!("--set=image={image}"),
            format!("--set=gateway.host={DOMAIN}"),
            "--set=gateway.drainSeconds=300".to_owned(),
            "--set=gateway.service.type=ClusterIP".to_owned(),
            "--set=auth.tokenSecret=buildkit-operator-token".to_owned(),
            "--set=api.requireBuildId=true".to_owned(),
        ];
        let chart = chart.display().to_string();
        let mut install = self.command(&["install", OPERATOR, &chart, "--wait", "--timeout=5m"]);
        install.args(values);
        process::combined_output(install).await?;
        self.certificates().await
    }

    /// Made by hand, as the reference's script does.
    async fn certificates(&self) -> anyhow::Result<()> {
        let mut authority = CertificateParams::new(Vec::<String>::new())?;
        authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let authority = CertifiedIssuer::self_signed(authority, KeyPair::generate()?)?;
        let daemon = [
            format!("*.{BUILDS}.svc"),
            format!("*.{BUILDS}.svc.cluster.local"),
            "localhost".to_owned(),
            "127.0.0.1".to_owned(),
            format!("*.{DOMAIN}"),
        ];
        let secrets = Api::<Secret>::namespaced(self.node.client(), BUILDS);
        for (name, names, usage) in [
            ("buildkit-daemon-certs", daemon.to_vec(), ExtendedKeyUsagePurpose::ServerAuth),
            ("buildkit-client-certs", vec!["client".to_owned()], ExtendedKeyUsagePurpose::ClientAuth),
        ] {
            let key = KeyPair::generate()?;
            let mut parameters = CertificateParams::new(names)?;
            parameters.extended_key_usages = vec![usage];
            let certificate = parameters.signed_by(&key, &authority)?;
            let secret: Secret = serde_json::from_value(json!({
                "metadata": {"name": name},
                "stringData": {"ca.pem": authority.pem(), "cert.pem": certificate.pem(), "key.pem": key.serialize_pem()},
            }))?;
            secrets.create(&PostParams::default(), &secret).await?;
        }
        Ok(())
    }
}

/// The chart, with the definition of the reference, which tests without a node use, too.
fn chart() -> anyhow::Result<PathBuf> {
    let (from, to) = (Path::new("tests/node/farm/chart"), PathBuf::from("/run/bko/chart"));
    for folder in ["templates", "crds"] {
        std::fs::create_dir_all(to.join(folder))?;
    }
    for file in ["Chart.yaml", "values.yaml"] {
        std::fs::copy(from.join(file), to.join(file))?;
    }
    for entry in std::fs::read_dir(from.join("templates"))? {
        let path = entry?.path();
        std::fs::copy(&path, to.join("templates").join(path.file_name().context("no name")?))?;
    }
    std::fs::copy("tests/cluster/farm/installer/reference-crd.json", to.join("crds/buildprojects.yaml"))?;
    Ok(to)
}
