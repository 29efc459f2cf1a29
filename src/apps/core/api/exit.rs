//! Why and when an instance exited, as its pod reports it.

use bko_base::printable;
use k8s_openapi::api::core::v1::{ContainerStateTerminated, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube_core::ResourceExt as _;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{EPHEMERAL_STORAGE, label};

pub(crate) const OUT_OF_MEMORY: &str = "OOMKilled";
const EVICTED: &str = "Evicted";
/// Parts of the kubelet's messages for a pod and for a container above its limit. It sets no field for this cause.
const OVER_LIMIT: [&str; 2] = ["ephemeral local storage usage exceeds", "exceeded its local ephemeral storage limit"];
/// A runtime reports a process that a signal has killed with this exit code plus the signal's number.
const SIGNAL_BASE: i32 = 128;
/// Linux's signals 1 to 15, which have the same numbers on amd64 and arm64.
const SIGNALS: [&str; 15] =
    ["HUP", "INT", "QUIT", "ILL", "TRAP", "ABRT", "BUS", "FPE", "KILL", "USR1", "SEGV", "USR2", "PIPE", "ALRM", "TERM"];

/// One exit of an instance.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct InstanceExit {
    /// The instance's process type.
    pub process: String,
    /// The instance's pod.
    pub pod: String,
    /// The release that the instance ran.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub release: Option<u32>,
    /// When it exited.
    pub at: Time,
    /// Kubernetes' reason, such as `OOMKilled`, `Evicted`, `Error` or `Completed`.
    pub reason: String,
    /// The exit code.
    pub exit_code: i32,
    /// The signal that the exit code stands for, such as `SIGSEGV`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub signal: Option<String>,
    /// The instance's memory limit, if it ran out of memory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory_limit: Option<String>,
    /// The instance's limit for temporary files, if it was stopped for exceeding that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub temporary_size: Option<String>,
    /// The cause for people, such as `exited with code 3`.
    pub message: String,
}

impl InstanceExit {
    /// The last exit of a pod's container. An exit that follows the pod's deletion was asked for, and does not count.
    pub fn last_of(pod: &Pod) -> Option<Self> {
        if let Some(exit) = Self::for_temporary_files(pod) {
            return Some(exit);
        }
        let status = pod.status.as_ref()?;
        let container = status.container_statuses.as_ref()?.first()?;
        // The timestamp is the end of the grace period.
        let grace = pod.metadata.deletion_grace_period_seconds.unwrap_or(0);
        let deleted = pod.metadata.deletion_timestamp.as_ref().map(|end| end.0.as_second().saturating_sub(grace));
        let current = container.state.as_ref().filter(|_| deleted.is_none()).and_then(|it| it.terminated.as_ref());
        let exit = current.or(container.last_state.as_ref().and_then(|state| state.terminated.as_ref()))?;
        let at = exit.finished_at.clone().filter(|at| deleted.is_none_or(|deleted| at.0.as_second() < deleted))?;

        let is_evicted = current.is_some() && status.reason.as_deref() == Some(EVICTED);
        let reason = if is_evicted { EVICTED.to_owned() } else { reason(exit) };
        let memory_limit = memory_limit(pod).filter(|_| reason == OUT_OF_MEMORY);
        let (exit_code, signal) = (exit.exit_code, signal(exit.exit_code).filter(|_| reason != "StartError"));
        let message = match (reason.as_str(), &memory_limit, &signal) {
            (OUT_OF_MEMORY, Some(limit), _) => format!("ran out of memory (limit {limit})"),
            (OUT_OF_MEMORY, None, _) => "ran out of memory".to_owned(),
            (EVICTED, ..) => "was evicted from its node".to_owned(),
            ("StartError", ..) => "could not start its command".to_owned(),
            (.., Some(signal)) => format!("exited with code {exit_code} ({signal})"),
            (.., None) => format!("exited with code {exit_code}"),
        };
        let process = pod.labels().get(label::PROCESS)?.clone();
        let release = pod.labels().get(label::RELEASE).and_then(|number| number.parse().ok());
        let (pod, temporary_size) = (pod.name_any(), None);
        Some(Self { process, pod, release, at, reason, exit_code, signal, memory_limit, temporary_size, message })
    }

    /// The exit of a pod that its node has evicted for exceeding its limit for temporary files.
    pub fn for_temporary_files(pod: &Pod) -> Option<Self> {
        let status = pod.status.as_ref().filter(|status| status.reason.as_deref() == Some(EVICTED))?;
        let said = status.message.as_deref()?;
        let limit = limit(pod, EPHEMERAL_STORAGE).filter(|_| OVER_LIMIT.iter().any(|words| said.contains(words)))?;
        let container = status.container_statuses.iter().flatten().next();
        let exit = container.and_then(|container| container.state.as_ref()?.terminated.as_ref());
        // The kubelet often deletes the container before it has read its exit.
        let changed = status.conditions.iter().flatten().filter_map(|one| one.last_transition_time.clone()).max();
        let exit_code = exit.map_or(SIGNAL_BASE + 9, |exit| exit.exit_code);
        Some(Self {
            process: pod.labels().get(label::PROCESS)?.clone(),
            pod: pod.name_any(),
            release: pod.labels().get(label::RELEASE).and_then(|number| number.parse().ok()),
            at: exit.and_then(|exit| exit.finished_at.clone()).or(changed).or(status.start_time.clone())?,
            reason: EVICTED.to_owned(),
            exit_code,
            signal: signal(exit_code),
            memory_limit: None,
            message: format!("was stopped for too many temporary files (limit {limit})"),
            temporary_size: Some(limit),
        })
    }

    /// What helps a process that writes more temporary files than it may.
    pub fn temporary_files_hint(process: &str) -> String {
        format!(
            "delete files that are no longer needed, write large ones to a volume, or raise \
             processes.{process}.temporarySize in shpyrd.yaml"
        )
    }

    /// Whether the kernel killed the instance for lack of memory.
    pub fn is_out_of_memory(&self) -> bool {
        self.reason == OUT_OF_MEMORY
    }
}

pub(crate) fn reason(exit: &ContainerStateTerminated) -> String {
    // With a very low limit, the runtime's own process is killed before the command starts.
    if bko_workload::pod::start_error(exit).is_some_and(|error| error.contains("OOM-killed")) {
        return OUT_OF_MEMORY.to_owned();
    }
    printable::line(exit.reason.as_deref().unwrap_or("Error"), 60)
}

pub(crate) fn memory_limit(pod: &Pod) -> Option<String> {
    limit(pod, "memory")
}

fn limit(pod: &Pod, resource: &str) -> Option<String> {
    let limits = pod.spec.as_ref()?.containers.first()?.resources.as_ref()?.limits.as_ref()?;
    Some(limits.get(resource)?.0.clone())
}

pub(crate) fn signal(exit_code: i32) -> Option<String> {
    let index = usize::try_from(exit_code.checked_sub(SIGNAL_BASE + 1)?).ok()?;
    SIGNALS.get(index).map(|name| format!("SIG{name}"))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn terminated(reason: &str, code: i32) -> Value {
        json!({"terminated": {"reason": reason, "exitCode": code, "finishedAt": "2026-01-01T00:01:00Z"}})
    }

    fn pod(state: Value, last_state: Value) -> Value {
        let status = json!({
            "name": "web", "image": "", "imageID": "", "ready": true, "restartCount": 1,
            "state": state, "lastState": last_state,
        });
        json!({
            "metadata": {"name": "a", "labels": {label::PROCESS: "web", label::RELEASE: "2"}},
            "spec": {"containers": [{"name": "web", "resources": {"limits": {"memory": "512Mi"}}}]},
            "status": {"containerStatuses": [status]},
        })
    }

    fn message(pod: &Value) -> Option<String> {
        InstanceExit::last_of(&bko_base::json::from_value(pod).unwrap()).map(|exit| exit.message)
    }

    #[test]
    fn an_exit_names_the_memory_limit_the_code_or_the_signal() {
        for (reason, code, want) in [
            ("OOMKilled", 137, "ran out of memory (limit 512Mi)"),
            ("Error", 3, "exited with code 3"),
            ("Error", 137, "exited with code 137 (SIGKILL)"),
            ("Error", 139, "exited with code 139 (SIGSEGV)"),
            ("Error", 128, "exited with code 128"),
            ("Unknown", 255, "exited with code 255"),
            ("Completed", 0, "exited with code 0"),
            ("StartError", 128, "could not start its command"),
        ] {
            assert_eq!(message(&pod(json!({"running": {}}), terminated(reason, code))).unwrap(), want);
        }
        assert_eq!(message(&pod(json!({"running": {}}), json!({}))), None);
        let mut evicted = pod(terminated("Error", 137), terminated("Error", 3));
        evicted["status"]["reason"] = json!("Evicted");
        assert_eq!(message(&evicted).unwrap(), "was evicted from its node");
    }

    #[test]
    fn an_eviction_for_temporary_files_names_their_limit_even_without_the_time_of_an_exit() {
        let mut evicted = pod(json!({"terminated": {"reason": "ContainerStatusUnknown", "exitCode": 137}}), json!({}));
        evicted["spec"]["containers"][0]["resources"]["limits"]["ephemeral-storage"] = json!("2Gi");
        evicted["status"]["reason"] = json!("Evicted");
        evicted["status"]["conditions"] =
            json!([{"type": "Ready", "status": "False", "lastTransitionTime": "2026-01-01T00:01:00Z"}]);
        for (said, is_over_limit) in [
            ("Pod ephemeral local storage usage exceeds the total limit of containers 2Gi. ", true),
            ("Container web exceeded its local ephemeral storage limit \"2Gi\". ", true),
            ("The node was low on resource: ephemeral-storage. ", false),
        ] {
            evicted["status"]["message"] = json!(said);
            let want = is_over_limit.then_some("was stopped for too many temporary files (limit 2Gi)");
            assert_eq!(message(&evicted).as_deref(), want, "{said}");
        }
    }

    #[test]
    fn the_shutdown_of_a_deleted_pod_is_no_exit_but_an_earlier_crash_is() {
        let deleted = |mut pod: Value, grace: i64| {
            pod["metadata"]["deletionTimestamp"] = json!("2026-01-01T00:01:20Z");
            pod["metadata"]["deletionGracePeriodSeconds"] = json!(grace);
            message(&pod)
        };
        assert_eq!(deleted(pod(terminated("Error", 143), json!({})), 0), None);
        assert_eq!(deleted(pod(json!({}), terminated("Error", 143)), 30), None);
        assert_eq!(deleted(pod(terminated("Error", 143), terminated("Error", 3)), 10).unwrap(), "exited with code 3");
    }
}
