//! The first step of `cluster verify`: describes the cluster, and checks that the installation's servers run.
//!
//! In: the installation. Out: the head of the report, and the step `installation`. IO: reads of the API server.

use std::collections::BTreeMap;
use std::sync::Arc;

use bko_base::error::failed;
use bko_base::json;
use bko_engine::cluster::{Cluster, Limits};
use bko_engine::inspect::{Request, inspect};
use bko_workload::node_fields::{capacity, system_info};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Node;
use k8s_openapi::apimachinery::pkg::version::Info;
use serde::Deserialize;
use tokio_util::sync::CancellationToken;

use super::api::{self, Reply};
use super::report::About;
use super::trial::{Trial, now};

/// The fields of the installer's inspection that decide this step.
#[derive(Deserialize)]
struct Inspection {
    version: String,
    attention: Vec<Concern>,
    components: Vec<Component>,
    drift: Vec<Drift>,
}

/// A warning or a failure that the inspection found.
#[derive(Deserialize)]
struct Concern {
    verdict: String,
    section: String,
    message: String,
    hint: String,
}

/// A part of the installation, such as the edge.
#[derive(Deserialize)]
struct Component {
    workloads: Vec<Workload>,
}

/// An object that runs pods, and the number of pods that it asks for.
#[derive(Deserialize)]
struct Workload {
    object: String,
    wanted: u64,
}

/// An object that somebody has changed since it was installed.
#[derive(Deserialize)]
struct Drift {
    object: String,
}

/// The head of the report. It leaves out what cannot be read, and the names and addresses of nodes.
pub(super) async fn about(trial: &Trial<'_>) -> About {
    let version =
        api::get(&trial.client, "/version").await.and_then(Reply::object::<Info>).ok().flatten().unwrap_or_default();
    let mut kinds = BTreeMap::<String, usize>::new();
    for node in api::get(&trial.client, "/api/v1/nodes").await.and_then(Reply::items::<Node>).unwrap_or_default() {
        *kinds.entry(kind_of(&node)).or_default() += 1;
    }
    let rendered = &trial.installation.rendered;
    About {
        executable: option_env!("BKO_VERSION_LINE").unwrap_or(bko_base::VERSION).into(),
        profile: rendered.profile.clone(),
        families: rendered.families.iter().map(ToString::to_string).collect(),
        kubernetes: version.git_version,
        nodes: kinds.into_iter().map(|(kind, count)| format!("{count} x {kind}")).collect(),
    }
}

/// A node's size, provider and software, in a line that is the same for similar nodes.
fn kind_of(node: &Node) -> String {
    let provider = node.spec.as_ref().and_then(|spec| spec.provider_id.as_ref()?.split_once("://"));
    let mut facts = Vec::from_iter(provider.map(|(name, _)| name.to_owned()));
    let info = system_info(node).cloned().unwrap_or_default();
    facts.extend([
        info.architecture,
        info.os_image,
        info.kernel_version,
        info.container_runtime_version,
        info.kubelet_version,
    ]);
    let [cpus, memory] = ["cpu", "memory"].map(|resource| capacity(node, resource).unwrap_or_default());
    let kib: f64 = memory.strip_suffix("Ki").and_then(|kib| kib.parse().ok()).unwrap_or_default();
    let memory = if kib > 0.0 { format!("{:.1} GiB", kib / f64::from(1 << 20)) } else { memory.into() };
    format!("{cpus} CPUs, {memory}, {}", facts.join(", "))
}

/// Returns whether all components are ready.
#[expect(clippy::disallowed_methods, reason = "certificates are judged by the time")]
pub(super) async fn check(trial: &Trial<'_>) -> bool {
    let work = async {
        let limits = Limits { concurrency: 8, deadline: now() + trial.args.timeout };
        let (platform, writers) = (trial.global.platform, [bko_apps::APPS.family.name]);
        let cluster = Cluster::new(trial.client.clone(), limits, CancellationToken::new(), Arc::new(drop));
        let request = Request { platform, namespace: &trial.namespace, writers: &writers, now: Timestamp::now() };
        let inspection = inspect(&cluster.with_families(platform.families()), request).await?;
        // The inspection's fields are private, and its JSON is the interface.
        let seen: Inspection = json::from_value(&json::to_value(&inspection))?;
        for concern in seen.attention.iter().filter(|concern| !is_fatal(concern)) {
            trial.warn("installation", failed(&concern.message).hint(&concern.hint));
        }
        let faults = faults(&seen);
        if !faults.is_empty() {
            let hint = "nothing else was tested; see `bko-install cluster status`, and run `cluster init` again";
            return Err(failed(faults.join("\n")).hint(hint));
        }
        Ok(format!("all {} components of version {} are ready", seen.components.len(), seen.version))
    };
    trial.step("installation", &[], work).await
}

/// Whether a concern stops the run. The later steps show whether a finding of `cluster check` matters to them.
fn is_fatal(concern: &Concern) -> bool {
    concern.verdict == "fail" && matches!(concern.section.as_str(), "components" | "certificates")
}

/// A message for each fault that stops the run.
fn faults(seen: &Inspection) -> Vec<String> {
    let fatal = seen.attention.iter().filter(|concern| is_fatal(concern));
    // The inspection counts a workload as ready when somebody has scaled it to zero.
    let is_stopped =
        |workload: &&Workload| workload.wanted == 0 && seen.drift.iter().any(|drift| drift.object == workload.object);
    let stopped = seen.components.iter().flat_map(|component| &component.workloads).filter(is_stopped);
    let stopped = stopped.map(|workload| format!("{} is scaled to zero", workload.object));
    fatal.map(|concern| concern.message.clone()).chain(stopped).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_server_that_is_down_stops_the_run_and_an_overdue_backup_does_not() {
        let workloads =
            [json!({"object": "Deployment a", "wanted": 0}), json!({"object": "Deployment b", "wanted": 0})];
        let seen = json!({
            "version": "1.0.0",
            "attention": [
                {"verdict": "fail", "section": "components", "message": "the edge is not ready", "hint": ""},
                {"verdict": "fail", "section": "findings", "message": "a backup is overdue", "hint": ""},
                {"verdict": "warn", "section": "components", "message": "another version", "hint": ""},
            ],
            "components": [{"workloads": workloads}],
            "drift": [{"object": "Deployment b"}],
        });
        let seen: Inspection = json::from_value(&seen).unwrap();
        assert_eq!(faults(&seen), ["the edge is not ready", "Deployment b is scaled to zero"]);
    }
}
