//! What helps a cold daemon, in one installation: the mirror, the warm pool and the bucket.

use std::sync::Arc;

use anyhow::{Context, ensure};
use bko_testkit::installation::{BUILDS, FLAGS, Installation, Route, bko};
use bko_testkit::process::{self, Process};
use bko_testkit::s3::{BUCKET, CREDENTIALS, Mode, S3};
use bko_testkit::{DEADLINE, Node, eventually, node};
use k8s_openapi::api::core::v1::{Event, Pod};
use kube::Api;
use kube::api::ListParams;
use serde_json::json;

use crate::farm::installed::{self, Left};

const MIRROR: &str = "deployment/buildkit-operator-mirror";

pub(crate) async fn a_daemon_takes_a_placeholders_room_and_pulls_from_the_mirror(
    node: Arc<Node>,
) -> anyhow::Result<()> {
    installed::nothing(&node).await?;
    story(&node).await
}

async fn story(node: &Node) -> anyhow::Result<()> {
    let upstream = upstream(node).await?;
    let s3 = S3::start(node.tools(), node.address()).await?;
    s3.set(Mode::Lifecycle);
    let farm = install(node, &s3).await?;
    installed::leaves(Left::Changed).await;
    ensure!(s3.rules().len() == 1, "the Job wrote {:?}", s3.rules());
    the_placeholder_is(node, "Running").await?;

    let small = farm.route(&json!({"repo": "github.com/cold/small", "arch": "amd64"})).await?;
    let printed = build(&farm, &small, &s3).await?;
    ensure!(s3.objects.join("manifests").join(&small.key).exists(), "{printed}");
    // The mirror stores the image's configuration and layer after it has served them.
    let stored = format!("exec {MIRROR} -- find /var/lib/registry -path */_layers/*/link");
    eventually("the mirror has the image", async || {
        let links = kubectl(node, &stored).await?;
        ensure!(links.lines().count() >= 2, "{links}");
        Ok(())
    })
    .await?;
    upstream.kill()?;

    let large = farm.route(&json!({"repo": "github.com/cold/large", "arch": "amd64"})).await?;
    let preempted = ListParams::default().fields("reason=Preempted");
    eventually("the placeholder is preempted", async || {
        let events = Api::<Event>::namespaced(node.client(), BUILDS).list(&preempted).await?;
        let mut names = events.into_iter().filter_map(|event| event.involved_object.name);
        names.find(|name| name.contains("warm-pool")).context("no Event")
    })
    .await?;
    the_placeholder_is(node, "Pending").await?;
    build(&farm, &large, &s3).await.context("with the upstream gone")?;
    // A placeholder without room is no fault of the installation.
    process::combined_output(bko(node, &[&["cluster", "init"], &FLAGS[..]].concat())?).await?;
    process::combined_output(bko(node, &["cluster", "status"])?).await?;
    farm.complete(&small).await?;
    farm.complete(&large).await
}

/// Stands for Docker Hub: the node's registry on another port, where it can be ended.
async fn upstream(node: &Node) -> anyhow::Result<Process> {
    let mut command = node.tools().command("docker-registry");
    command.args(["serve", "/run/bko/registry.yaml"]).env("REGISTRY_HTTP_ADDR", format!("{}:5001", node.address()));
    let (upstream, url) = (Process::spawn("upstream", command)?, format!("http://{}:5001/v2/", node.address()));
    upstream.wait_until(DEADLINE, async || process::answers(&url).await).await?;
    Ok(upstream)
}

async fn install<'a>(node: &'a Node, s3: &S3) -> anyhow::Result<Installation<'a>> {
    node.own_image().await?;
    let registry = node.archive("registry.tar")?;
    node.import(registry.path()).await?;
    // The node has room for the placeholder or for the large daemon, never for both.
    let memory = kubectl(node, &format!("get node {} -o jsonpath={{.status.allocatable.memory}}", node::NAME)).await?;
    let half = format!("{}Mi", memory.trim_end_matches("Ki").parse::<u64>()? / 2048 + 1);
    let rules = json!([{"match": {"repo": "github.com/cold/large"}, "resources": {"requests": {"memory": half}}}]);
    let values = json!({
        "mirror": {"enabled": true, "image": registry.reference(), "upstream": format!("http://{}:5001", node.address())},
        "warmPool": {"replicas": 1, "requests": {"cpu": "100m", "memory": half}},
        "projects": {"defaults": rules},
        "s3": {"bucket": BUCKET, "endpoint": format!("http://{}", s3.address), "sharedKey": true},
    });
    let file = "/run/bko/cold-start.json";
    std::fs::write(file, values.to_string())?;
    let init = |lifecycle: &str| {
        bko(node, &[&["cluster", "init", "-f", file, "--set=s3.credsSecret=s3", lifecycle], &FLAGS[..]].concat())
    };
    // The Job needs the Secret, and the Secret needs the namespace.
    process::combined_output(init("--set=s3.lifecycle.enabled=false")?).await?;
    let keys = CREDENTIALS.map(|(name, value)| format!("--from-literal={name}={value}")).join(" ");
    kubectl(node, &format!("create secret generic s3 {keys}")).await?;
    process::combined_output(init("--set=s3.lifecycle.enabled=true")?).await?;
    Installation::open(node).await
}

/// Builds on a base image of Docker Hub, which the node cannot reach, and exports with the daemon's credentials.
async fn build(farm: &Installation<'_>, route: &Route, s3: &S3) -> anyhow::Result<String> {
    let mut build = farm.node.tools().command("buildctl");
    build.arg("--addr").arg(&route.endpoint).arg("--tlsdir").arg(farm.certificates_for(&route.endpoint));
    build.args(["build", "--progress=plain", "--frontend=dockerfile.v0", "--opt=build-arg:BASE=busybox:1"]);
    build.args(["--local=context=examples/hello", "--local=dockerfile=examples/hello"]);
    let place = format!("region=us-east-1,bucket={BUCKET},endpoint_url=http://{},use_path_style=true", s3.address);
    build.arg(format!("--export-cache=type=s3,{place},name={}", route.key));
    let printed = process::combined_output(build).await?;
    ensure!(printed.contains("docker.io/library/busybox:1") && printed.contains("Built in step 1"), "{printed}");
    Ok(printed)
}

async fn kubectl(node: &Node, line: &str) -> anyhow::Result<String> {
    let mut kubectl = node.tools().command("kubectl");
    kubectl.args(["--namespace", BUILDS]).args(line.split(' '));
    process::output(kubectl).await
}

async fn the_placeholder_is(node: &Node, phase: &str) -> anyhow::Result<()> {
    let selector = ListParams::default().labels("app.kubernetes.io/component=warm-pool");
    eventually(&format!("the placeholder is {phase}"), async || {
        let pods = Api::<Pod>::namespaced(node.client(), BUILDS).list(&selector).await?;
        let phases: Vec<_> = pods.into_iter().filter_map(|pod| pod.status?.phase).collect();
        ensure!(phases == [phase], "{phases:?}");
        Ok(())
    })
    .await
}
