//! The lifetime and reach of a route's certificate with real daemons, and a pod that has only its service account.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};
use bko_testkit::installation::{DOMAIN, Installation, OPERATOR};
use bko_testkit::node::BUILDKIT;
use bko_testkit::{Node, executable, process};
use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use kube::api::PostParams;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep_until};

use crate::farm::builds::servers::own_pods;
use crate::farm::installed::{self, Left, init, until};

const REPO: &str = "github.com/acme/shop";
const SCRATCH: &str = "/run/bko/identity";
/// Of a pair, in seconds. Each use that must succeed comes right after its route.
const LIFETIME: u64 = 25;

pub(crate) async fn each_daemon_has_clients_of_its_own(node: Arc<Node>) -> anyhow::Result<()> {
    installed::nothing(&node).await?;
    let others = node.namespaces("ci");
    others.create(&node.client()).await?;
    story(&node, &others.builds).await
}

async fn story(node: &Node, namespace: &str) -> anyhow::Result<()> {
    let rule = json!({"namespace": namespace, "serviceAccount": "*", "repo": "github.com/acme/{serviceAccount}"});
    let providers = json!([{"type": "kubernetes", "audience": DOMAIN, "rules": [rule]}]);
    let providers = format!("--set=oidc.providers={providers}");
    let lifetime = format!("--set=identity.certificateLifetime={LIFETIME}s");
    init(node, &[&providers, &lifetime]).await?;
    installed::leaves(Left::Changed).await;
    let farm = Installation::open(node).await?;
    tokio::try_join!(
        async { a_pair_opens_one_daemon_for_a_while(&farm).await.context("pairs") },
        async { a_pod_builds(&farm, namespace).await.context("the pod") },
        async { the_script_builds(&farm).await.context("build-curl.sh") },
    )?;
    Ok(())
}

/// A daemon, and the folder with the pair that its route brought.
struct Routed {
    key: String,
    pair: PathBuf,
}

/// Routes a build, and checks that its pair opens its daemon.
async fn route(farm: &Installation<'_>, repo: &str, untrusted: bool) -> anyhow::Result<Routed> {
    let (status, answer) = farm.post("/route", &json!({"repo": repo, "arch": "amd64", "untrusted": untrusted})).await?;
    ensure!(status == 200, "{status} {answer}");
    let text = |name: &'static str| answer[name].as_str().context(name);
    let routed = Routed { key: text("key")?.to_owned(), pair: Path::new(SCRATCH).join(text("buildId")?) };
    std::fs::create_dir_all(&routed.pair)?;
    std::fs::write(routed.pair.join("cert.pem"), text("clientCert")?)?;
    std::fs::write(routed.pair.join("key.pem"), text("clientKey")?)?;
    dial(farm, &routed, &routed.pair).await.context("its own pair")?;
    Ok(routed)
}

/// A handshake in TLS 1.2, where the daemon's verdict on the client is part of it.
async fn dial(farm: &Installation<'_>, daemon: &Routed, pair: &Path) -> anyhow::Result<String> {
    let mut openssl = Command::new("openssl");
    openssl.args(["s_client", "-tls1_2", "-brief", "-alpn", "h2", "-connect", &format!("{}:1234", farm.gateway)]);
    openssl.args(["-servername", &format!("buildkitd-{}.{DOMAIN}", daemon.key)]);
    openssl.arg("-cert").arg(pair.join("cert.pem")).arg("-key").arg(pair.join("key.pem"));
    let output = tokio::process::Command::from(openssl).stdin(std::process::Stdio::null()).output().await?;
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    ensure!(said.contains("CONNECTION ESTABLISHED"), "{said}");
    Ok(said)
}

async fn refused(farm: &Installation<'_>, daemon: &Routed, pair: &Path, alert: &str) -> anyhow::Result<()> {
    let error = dial(farm, daemon, pair).await.err().with_context(|| format!("{} accepts it", daemon.key))?;
    ensure!(error.to_string().contains(alert), "expected {alert:?}: {error}");
    Ok(())
}

async fn a_pair_opens_one_daemon_for_a_while(farm: &Installation<'_>) -> anyhow::Result<()> {
    let (shop, cart, fork) = tokio::try_join!(
        route(farm, REPO, false),
        route(farm, "github.com/acme/cart", false),
        route(farm, REPO, true)
    )?;
    let expired = Instant::now() + Duration::from_secs(LIFETIME + 2);
    for (what, untrusted, daemon) in
        [("another project", false, &cart), ("its fork", false, &fork), ("its parent", true, &shop)]
    {
        refused(farm, daemon, &route(farm, REPO, untrusted).await?.pair, "unknown ca").await.context(what)?;
    }
    refused(farm, &shop, &farm.certificates, "unknown ca").await.context("the shared certificate")?;
    sleep_until(expired).await;
    refused(farm, &shop, &shop.pair, "certificate expired").await
}

/// A build that ends after its pair.
fn context(farm: &Installation<'_>, name: &str) -> anyhow::Result<PathBuf> {
    let folder = Path::new(SCRATCH).join(name);
    std::fs::create_dir_all(&folder)?;
    let step = format!("sleep {} && echo {name} \"out\"lived its pair", LIFETIME + 1);
    std::fs::write(folder.join("Dockerfile"), format!("FROM {}\nRUN {step}\n", farm.base()))?;
    Ok(folder)
}

async fn a_pod_builds(farm: &Installation<'_>, namespace: &str) -> anyhow::Result<()> {
    let ca = format!("--from-file={}", farm.certificates.join("ca.pem").display());
    for object in [&["serviceaccount", "shop"][..], &["configmap", "farm-ca", &ca]] {
        let mut kubectl = farm.node.tools().command("kubectl");
        kubectl.args(["--namespace", namespace, "create"]).args(object);
        process::output(kubectl).await?;
    }
    let example = std::fs::read_to_string("examples/kubernetes.yaml")?;
    let example = example.replace("builds.example.org", DOMAIN).replace("registry.example.org/ci:1", BUILDKIT);
    let mut pod: Value = serde_yaml::from_str(&example)?;
    // What the user's image and DNS would have.
    let mut add = |list: &str, item: Value| pod.pointer_mut(list).unwrap().as_array_mut().unwrap().push(item);
    let bin = format!("{SCRATCH}/bin");
    let program = Path::new(&bin).join("bko-install");
    std::fs::create_dir_all(&bin)?;
    bko_engine::image::transplant(&executable::executable()?, &program)?;
    let (libraries, source) =
        (("libraries", bin.as_str().into(), bin.as_str()), ("src", context(farm, "pod")?, "/src"));
    for (name, from, to) in [("program", program, "/usr/bin/bko-install"), libraries, source] {
        add("/spec/volumes", json!({"name": name, "hostPath": {"path": from}}));
        add("/spec/containers/0/volumeMounts", json!({"name": name, "mountPath": to}));
    }
    add("/spec/containers/0/env", json!({"name": "BUILDKIT_OPERATOR_GATEWAY_IP", "value": farm.gateway}));
    let pods = Api::<Pod>::namespaced(farm.node.client(), namespace);
    pods.create(&PostParams::default(), &serde_json::from_value(pod)?).await?;
    let ended = |pod: Option<&Pod>| matches!(json!(pod)["status"]["phase"].as_str(), Some("Succeeded" | "Failed"));
    let placed = |pod: Option<&Pod>| json!(pod)["status"]["podIP"].is_string() || ended(pod);
    let address = json!(until(&pods, "build", "has an address", placed).await?)["status"]["podIP"].take();
    let status = json!(until(&pods, "build", "has ended", ended).await?)["status"].take();
    let printed = farm.node.logs(namespace, "build").await?;
    ensure!(status["phase"] == "Succeeded" && printed.contains("pod outlived its pair"), "{status}\n{printed}");

    // The audit log has the account, and the pod's address instead of the gateway's.
    let log = farm.node.logs(OPERATOR, &own_pods(farm, "buildd").await?[0]).await?;
    let account = format!("system:serviceaccount:{namespace}:shop");
    let parts = ["/route", REPO, &account, address.as_str().context("no address")?];
    ensure!(log.lines().any(|line| parts.iter().all(|part| line.contains(part))), "no line with {parts:?}:\n{log}");
    ensure!(!log.contains("PRIVATE KEY") && !printed.contains("PRIVATE KEY"), "a key was printed");
    Ok(())
}

async fn the_script_builds(farm: &Installation<'_>) -> anyhow::Result<()> {
    let (context, scratch) = (context(farm, "script")?, Path::new(SCRATCH));
    let buildx = farm.node.tools().file("buildx");
    std::fs::write(scratch.join("docker"), format!("#!/bin/sh\nshift && exec '{}' \"$@\"\n", buildx.display()))?;
    bko_testkit::executable::make_runnable(scratch.join("docker"))?;
    std::fs::write(scratch.join("token"), &farm.token)?;
    let mut script = Command::new("sh");
    script.args(["examples/ci/build-curl.sh", "--progress=plain"]);
    // Export and metadata come after the pair's end.
    script.args([format!("--output=type=tar,dest={SCRATCH}/out.tar"), format!("--metadata-file={SCRATCH}/out.json")]);
    script.arg(context).env_clear().env("PATH", format!("{SCRATCH}:/usr/local/bin:/usr/bin:/bin")).env("HOME", SCRATCH);
    script.env("BUILDKIT_OPERATOR_BUILDD_URL", format!("https://api.{DOMAIN}:1234"));
    script.env("BUILDKIT_OPERATOR_GATEWAY_IP", farm.gateway.to_string()).env("BUILDKIT_OPERATOR_REPO", REPO);
    script.env("BUILDKIT_OPERATOR_CA", farm.certificates.join("ca.pem"));
    script.env("BUILDKIT_OPERATOR_ID_TOKEN_FILE", scratch.join("token"));
    let printed = process::combined_output(script).await?;
    ensure!(printed.contains("script outlived its pair"), "{printed}");
    Ok(())
}
