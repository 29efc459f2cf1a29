//! `cluster verify` with a RuntimeClass that is no sandbox. Neither Kata nor gVisor runs on the test node.

use std::process::Command;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use bko_farm_core::api::BuildProject;
use bko_testkit::installation::{BUILDS, DOMAIN, bko};
use bko_testkit::node::BUILDKIT;
use bko_testkit::{Node, ROOT, process};
use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::api::node::v1::RuntimeClass;
use kube::Api;
use kube::api::{ListParams, Patch, PatchParams, PostParams};
use serde_json::{Value, json};

use crate::farm::installed;

pub(crate) async fn verify_fails_when_the_runtime_class_is_plain_runc(node: Arc<Node>) -> Result<()> {
    import_rootful_buildkit(&node).await?;
    let class = serde_json::from_value(json!({"metadata": {"name": "no-sandbox"}, "handler": "runc"}))?;
    Api::<RuntimeClass>::all(node.client()).create(&PostParams::default(), &class).await?;
    let farm = installed::changed(&node, &["--set=forks.sandbox.runtimeClass=no-sandbox"]).await?;
    configure_daemons(&node).await?;
    node.add_host(farm.gateway, &[&format!("api.{DOMAIN}")])?;

    let mut verify = tokio::process::Command::from(bko(&node, &["cluster", "verify", "--json", "--timeout=5m"])?);
    let ended =
        verify.env("BUILDKIT_OPERATOR_GATEWAY_IP", farm.gateway.to_string()).kill_on_drop(true).output().await?;
    let report: Value = serde_json::from_slice(&ended.stdout).with_context(|| format!("{ended:?}"))?;
    let steps = report["steps"].as_array().context("the report has no steps")?;
    let failed = Vec::from_iter(steps.iter().filter(|step| step["verdict"] == "fail"));
    ensure!(ended.status.code() == Some(1) && failed.len() == 1 && failed[0]["step"] == "sandbox", "{report:#}");

    // The build has run in a pod with the class, so only the comparison of the kernels can have failed the step.
    let release = std::fs::read_to_string("/proc/sys/kernel/osrelease")?;
    let message = failed[0]["message"].as_str().unwrap_or_default();
    for words in [format!("ran on its node's kernel {}", release.trim()).as_str(), "\"no-sandbox\"", "same boot ID"] {
        ensure!(message.contains(words), "{words:?} is not in {report:#}");
    }
    let projects = Api::<BuildProject>::namespaced(node.client(), BUILDS).list(&ListParams::default()).await?;
    ensure!(!projects.iter().any(|project| project.spec.repo.starts_with("bko-verify/")), "a project is left");
    Ok(())
}

/// Sandboxed daemons run BuildKit's image for root. This one has the rootless image's files and another entry point.
async fn import_rootful_buildkit(node: &Node) -> Result<()> {
    let (folder, archive) = (tempfile::tempdir()?, format!("{ROOT}/buildkit-rootful.tar"));
    let mut extract = Command::new("tar");
    extract.arg("-xf").arg(node.archive("buildkit-rootless.tar")?.path()).current_dir(folder.path());
    process::output(extract).await?;

    let read = |name: &str| -> Result<Value> { Ok(serde_json::from_slice(&std::fs::read(folder.path().join(name))?)?) };
    let mut config = read(read("manifest.json")?[0]["Config"].as_str().context("the image has no configuration")?)?;
    config["config"] = json!({"Entrypoint": ["buildkitd"], "Env": ["PATH=/usr/sbin:/usr/bin:/sbin:/bin"]});
    let reference = BUILDKIT.trim_end_matches("-rootless");
    let manifest = json!([{"Config": "config.json", "RepoTags": [reference], "Layers": ["layer.tar"]}]);
    std::fs::write(folder.path().join("config.json"), config.to_string())?;
    std::fs::write(folder.path().join("manifest.json"), manifest.to_string())?;

    let mut create = Command::new("tar");
    create.args(["-cf", &archive, "config.json", "layer.tar", "manifest.json"]).current_dir(folder.path());
    process::output(create).await?;
    node.import(archive.as_ref()).await?;
    Ok(std::fs::remove_file(archive)?)
}

/// The node's registry stands for Docker Hub. The steps of a privileged daemon get cgroups below the test's own, which
/// are removed with the node.
async fn configure_daemons(node: &Node) -> Result<()> {
    node.push(&node.archive("buildkit-rootless.tar")?, BUILDKIT.trim_start_matches("docker.io/")).await?;
    let toml = format!(
        "{}[registry.\"docker.io\"]\nmirrors = [\"{}\"]\n[worker.oci]\ndefaultCgroupParent = \"/{}/steps\"\n",
        node.buildkitd_toml(),
        node.registry_address(),
        bko_testkit::sandbox::cgroup().trim_start_matches('/'),
    );
    let patch = Patch::Merge(json!({"data": {"buildkitd.toml": toml}}));
    let maps = Api::<ConfigMap>::namespaced(node.client(), BUILDS);
    maps.patch("buildkitd-config", &PatchParams::default(), &patch).await?;
    Ok(())
}
