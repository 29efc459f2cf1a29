//! `cluster init --push-image`, with a registry that has TLS and a password. No node has the images of these executables.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, ensure};
use bko_testkit::installation::{BUILDS, FLAGS, Installation, OPERATOR};
use bko_testkit::registries::{Kind, PASSWORD, Registry};
use bko_testkit::{Node, Part, executable};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{ConfigMap, Pod, Secret};
use kube::Api;
use kube::api::ListParams;
use serde_json::json;
use tokio::process::Command;

use crate::farm::installed::{self, Left, SLOW_VOLUMES};

pub(crate) async fn one_command_installs_and_a_later_executable_needs_no_flag(node: Arc<Node>) -> anyhow::Result<()> {
    installed::nothing(&node).await?;
    let registry = Registry::start_on(Kind::Distribution2, node.address().parse()?)?;
    node.trust_registry(&registry.host(), &registry.ca().context("no authority")?)?;
    let repository = format!("{}/bko-install", registry.prefix());
    let first = executable::another(Path::new("/run/bko/first-executable"))?;
    let second = executable::another(Path::new("/run/bko/second-executable"))?;
    let run = async |program: &Path, words: &[&str], code: i32| {
        let mut command = Command::new(program);
        command.arg("cluster").args(words).env("KUBECONFIG", node.kubeconfig()).envs(registry.environment());
        let output = command.kill_on_drop(true).output().await?;
        let said = String::from_utf8([output.stdout, output.stderr].concat())?;
        ensure!(output.status.code() == Some(code) && !said.contains(PASSWORD), "{words:?}: {}\n{said}", output.status);
        Ok(said)
    };
    let init = [&["init", SLOW_VOLUMES, "--push-image", &repository], &FLAGS[..]].concat();

    let said = run(&first, &init, 4).await?;
    ensure!(said.contains("node \"node1\" cannot pull image") && said.contains("--make-pull-secret"), "{said}");
    let maps = Api::<ConfigMap>::namespaced(node.client(), OPERATOR);
    ensure!(maps.get_opt("bko-install").await?.is_none() && image(&node).await.is_err(), "it has begun to install");

    run(&first, &[&init[..], &["--make-pull-secret"]].concat(), 0).await?;
    let pushed = image(&node).await?;
    ensure!(pushed.starts_with(&format!("{repository}:")) && pushed.contains("@sha256:"), "{pushed}");
    for namespace in [OPERATOR, BUILDS] {
        Api::<Secret>::namespaced(node.client(), namespace).get("bko-install-pull").await?;
    }
    let trial = "bko-install-image-trial";
    ensure!(Api::<Secret>::namespaced(node.client(), OPERATOR).get_opt(trial).await?.is_none());
    ensure!(Api::<Pod>::namespaced(node.client(), OPERATOR).get_opt(trial).await?.is_none());
    let farm = Installation::open(&node).await?;
    build(&farm, "first").await?;
    run(&first, &["plan"], 0).await?;
    // The verdict on a login takes the kubelet's second attempt.
    if Part::is_soak() {
        let secrets = Api::<Secret>::namespaced(node.client(), OPERATOR);
        let (file, stored) = (registry.docker_config().join("config.json"), secrets.get("bko-install-pull").await?);
        let right = std::fs::read(&file)?;
        let wrong = json!({"auths": {registry.host(): {"username": "somebody", "password": "else"}}});
        std::fs::write(&file, wrong.to_string())?;
        let said = run(&first, &["init", "--make-pull-secret"], 4).await?;
        ensure!(said.contains("node \"node1\" cannot pull image"), "{said}");
        ensure!(secrets.get("bko-install-pull").await?.data == stored.data, "the login that works is gone");
        std::fs::write(&file, right)?;
    }

    run(&second, &["init", "--timeout=5m"], 0).await?;
    let upgraded = image(&node).await?;
    ensure!(upgraded.starts_with(&format!("{repository}:")) && upgraded != pushed, "{upgraded}");
    build(&farm, "second").await?;

    run(&second, &["rollback", "--timeout=5m"], 0).await?;
    ensure!(image(&node).await? == pushed, "the server was not rolled back");
    build(&farm, "third").await?;
    let records = serde_json::to_string(&maps.list(&ListParams::default()).await?.items)?;
    ensure!(!records.contains(PASSWORD));
    installed::leaves(Left::Changed).await;
    Ok(())
}

async fn build(farm: &Installation<'_>, name: &str) -> anyhow::Result<()> {
    let route = farm.route(&json!({"repo": "github.com/acme/pushed", "arch": "amd64"})).await?;
    farm.begin(&route.endpoint, name, 0).await?.succeeds("a pushed image").await?;
    farm.complete(&route).await
}

async fn image(node: &Node) -> anyhow::Result<String> {
    let server = Api::<Deployment>::namespaced(node.client(), OPERATOR).get("buildkit-operator-buildd").await?;
    let pod = server.spec.and_then(|spec| spec.template.spec).context("no pod")?;
    pod.containers.into_iter().next().and_then(|container| container.image).context("no image")
}
