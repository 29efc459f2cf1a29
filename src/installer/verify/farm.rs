//! A build from this machine through the gateway, as CI makes it, and the daemons of a run. Shell.
#![expect(clippy::disallowed_methods, reason = "it writes a Dockerfile")]

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Stdio;

use bko_base::error::failed;
use bko_base::mask::Masker;
use bko_farm::client::builder::{Wanted, find};
use bko_farm::environment::Surroundings;
use bko_farm::ops::credentials::{self, Credentials, Handover, Request};
use bko_workload::fields::MetadataExt as _;
use bko_workload::node_fields::system_info;
use k8s_openapi::api::core::v1::Node;
use kube::Client;
use kube::api::ObjectMeta;
use serde::Deserialize;
use serde_json::Value;
use tokio::process::Command;

use super::Outcome;
use super::api;
use super::obstacles::Watched;
use super::scratch::{Scratch, until_gone};
use super::trial::Trial;

pub(super) const STEP: &str = "farm";
const GROUP: &str = "buildkit-operator.socialgouv.github.io";
const PREFIX: &str = "BUILDKIT_OPERATOR_";
const LAST_LINES: usize = 8;

/// The fields that identify a BuildProject. Other fields of other people's projects must not fail a run.
#[derive(Deserialize)]
struct Project {
    metadata: ObjectMeta,
    #[serde(default)]
    spec: ProjectSpec,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ProjectSpec {
    repo: String,
}

fn projects(namespace: &str) -> String {
    format!("/apis/{GROUP}/v1alpha1/namespaces/{namespace}/buildprojects")
}

/// The keys of the projects whose repository begins so.
pub(super) async fn keys(client: &Client, namespace: &str, repo: &str) -> Outcome<Vec<String>> {
    let all: Vec<Project> = api::get(client, &projects(namespace)).await?.items()?;
    let matching = all.iter().filter(|project| project.spec.repo.starts_with(repo));
    Ok(matching.map(|project| project.metadata.name().to_owned()).collect())
}

pub(super) fn selector(key: &str) -> String {
    format!("{GROUP}/project-key%3D{key}")
}

pub(super) fn claim(key: &str) -> String {
    format!("cache-buildkitd-{key}-0")
}

/// Deletes a project with its daemon and its cache. The claim is first, since only the project tells whose it is.
pub(super) async fn remove(trial: &Trial<'_>, namespace: &str, key: &str) -> Outcome {
    let claim = format!("/api/v1/namespaces/{namespace}/persistentvolumeclaims/{}", claim(key));
    let paths = [
        claim.clone(),
        format!("{}/{key}", projects(namespace)),
        format!("/apis/apps/v1/namespaces/{namespace}/statefulsets/buildkitd-{key}"),
        format!("/api/v1/namespaces/{namespace}/pods/buildkitd-{key}-0?gracePeriodSeconds=1"),
        // A daemon without a pod has made its claim again meanwhile.
        claim.clone(),
    ];
    for path in &paths {
        api::delete(&trial.client, path).await?;
    }
    until_gone(trial, &claim).await
}

/// Whether the farm has a gateway, through which this machine can build.
pub(super) fn has_gateway(trial: &Trial<'_>) -> bool {
    trial.installation.values.get("gateway.domains").and_then(Value::as_array).is_some_and(|all| !all.is_empty())
}

/// The credentials that CI would get.
pub(super) async fn handover(trial: &Trial<'_>) -> Outcome<Handover> {
    let request = Request {
        url: None,
        gateway_host: None,
        gateway_port: None,
        operator_namespace: trial.installation.rendered.operator_namespace.clone(),
        namespace: None,
        token_secret: None,
        client_secret: "buildkit-client-certs".into(),
    };
    credentials::of_cluster(&trial.client, &request).await
}

/// The flag `--arch` for a Linux node that also has these labels, or no flag if there is no such node.
/// The default is the architecture of this machine, which no node may have.
pub(super) async fn arch_flag(trial: &Trial<'_>, labels: &BTreeMap<String, String>) -> Outcome<Vec<String>> {
    let more = String::from_iter(labels.iter().map(|(name, value)| format!(",{name}%3D{value}")));
    let path = format!("/api/v1/nodes?labelSelector=kubernetes.io/os%3Dlinux{more}&limit=1");
    let nodes: Vec<Node> = api::get(&trial.client, &path).await?.items()?;
    Ok(Vec::from_iter(nodes.first().and_then(system_info).map(|info| format!("--arch={}", info.architecture))))
}

pub(super) async fn verify(trial: &Trial<'_>, scratch: &Scratch) {
    if !trial.tries("farm") {
        return;
    }
    if !has_gateway(trial) {
        // The app's build goes the only way that there is.
        if !trial.tries("apps") {
            trial.skip(STEP, "the farm has no gateway, so this machine cannot build on it", None);
        }
        return;
    }
    if let Err(why) = find(Wanted::Auto, &Surroundings::default()).await {
        return trial.skip(STEP, &why.to_string(), Some("install docker buildx or buildctl on this machine"));
    }
    let work = async {
        let (handover, folder) = (handover(trial).await?, tempfile::tempdir()?);
        let flags = arch_flag(trial, &BTreeMap::new()).await?;
        let image = trial.installation.text("daemon.image");
        std::fs::write(folder.path().join("Dockerfile"), format!("FROM {image}\nRUN echo built >/tmp/verify\n"))?;
        let build = async || {
            let built = build(scratch, &handover.credentials, folder.path(), &flags).await;
            built.map_err(|failure| match &handover.forward {
                Some(forward) => {
                    failure.hint(format!("the gateway's domain resolves to this machine, so run `{forward}`"))
                }
                None => failure,
            })
        };
        build().await?;
        if !build().await?.contains("CACHED") {
            return Err(failed("the second build found nothing in the cache"));
        }
        Ok("built through the gateway, and again from the cache".into())
    };
    let daemons = Watched::Daemons(trial.installation.text("namespaces.builds").into(), scratch.repo());
    trial.step(STEP, &[daemons], work).await;
}

/// Runs the verb `build` in a folder, and returns its progress.
pub(super) async fn build(
    scratch: &Scratch,
    credentials: &Credentials,
    folder: &Path,
    flags: &[String],
) -> Outcome<String> {
    let mut command = Command::new(std::env::current_exe()?);
    command.args(["build", "--progress", "plain", "--repo", &scratch.repo()]).args(flags).current_dir(folder);
    // The user's own settings could push the result, or choose another farm.
    for (variable, _) in std::env::vars_os() {
        if variable.to_string_lossy().strip_prefix(PREFIX).is_some_and(|rest| rest != "GATEWAY_IP") {
            command.env_remove(variable);
        }
    }
    let Credentials { url, token, ca, cert, key, gateway_host, gateway_port, .. } = credentials.clone();
    let masker = Masker::new(token.as_deref().into_iter().chain([key.as_str()]));
    let variables = [
        ("BUILDD_URL", Some(url)),
        ("TOKEN", token),
        ("CA", Some(ca)),
        ("CERT", Some(cert)),
        ("KEY", Some(key)),
        ("GATEWAY_HOST", gateway_host),
        ("GATEWAY_PORT", gateway_port.map(|port| port.to_string())),
    ];
    command.envs(variables.into_iter().filter_map(|(name, value)| Some((format!("{PREFIX}{name}"), value?))));
    let ended = command.stdin(Stdio::null()).kill_on_drop(true).output().await?;
    let printed = masker.text(&String::from_utf8_lossy(&[ended.stdout, ended.stderr].concat()));
    if ended.status.success() {
        return Ok(printed);
    }
    let lines = Vec::from_iter(printed.lines().filter(|line| !line.trim().is_empty()));
    let last = &lines[lines.len().saturating_sub(LAST_LINES)..];
    Err(failed(format!("`bko-install build` failed:\n  | {}", last.join("\n  | "))))
}
