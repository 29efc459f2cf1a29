//! Finds out why the pods of a step of `cluster verify` do not start, so that the step fails early and says why.
//!
//! In: the pods to watch. Out: a failure, once an obstacle has lasted too long. IO: reads of the API server.

use std::collections::BTreeMap;
use std::time::Duration;

use bko_base::error::{Failure, failed};
use bko_base::json;
use bko_base::readiness::{Why, trouble};
use bko_workload::fields::{MetadataExt as _, is_pod_ready};
use k8s_openapi::api::core::v1::{Event, PersistentVolumeClaim, Pod};
use kube::api::{LogParams, ObjectMeta};
use kube::{Api, Client};
use serde::Deserialize;
use tokio::time::{Instant, sleep, timeout};

use super::api;
use super::trial::now;
use super::{Outcome, farm};

const POLL_INTERVAL: Duration = Duration::from_secs(3);
/// The time limit for an obstacle that does not pass by itself, unless it is a race at the start.
const SHORT: Option<Duration> = Some(Duration::from_secs(15));
/// The time limit for an autoscaler to announce a node.
const MEDIUM: Option<Duration> = Some(Duration::from_secs(45));
/// The time limit for an operation that the drivers of clouds retry.
const LONG: Option<Duration> = Some(Duration::from_secs(120));
const WORKLOADS: [(&str, &str, &str); 3] =
    [("apps", "statefulsets", "StatefulSet"), ("apps", "replicasets", "ReplicaSet"), ("batch", "jobs", "Job")];

/// Pods, with their workloads and claims, by their namespace.
#[derive(Clone)]
pub(super) enum Watched {
    /// A namespace, and a URL-encoded label selector.
    Labelled(String, String),
    /// The namespace of BuildKit daemons, and a prefix of their repositories.
    Daemons(String, String),
}

/// The fields of a StatefulSet, ReplicaSet or Job that show whether it should have a pod.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Workload {
    metadata: ObjectMeta,
    spec: WorkloadSpec,
    status: WorkloadStatus,
}

#[derive(Default, Deserialize)]
struct WorkloadSpec {
    replicas: Option<i32>,
}

#[derive(Default, Deserialize)]
struct WorkloadStatus {
    succeeded: Option<i32>,
    failed: Option<i32>,
}

/// A reason why a pod is not created or does not start.
#[derive(Debug, PartialEq)]
struct Obstacle {
    why: String,
    hint: &'static str,
    /// How long it may last. Without a limit it only explains another failure.
    time_limit: Option<Duration>,
}

/// Polls the watched pods, and remembers since when each has had an obstacle.
pub(super) struct Lookout<'a> {
    client: &'a Client,
    watched: &'a [Watched],
    /// The obstacle of each object at the last poll.
    seen: BTreeMap<String, Obstacle>,
    since: BTreeMap<String, Instant>,
}

impl<'a> Lookout<'a> {
    pub(super) fn new(client: &'a Client, watched: &'a [Watched]) -> Self {
        Self { client, watched, seen: BTreeMap::new(), since: BTreeMap::new() }
    }

    /// Returns only once an obstacle has outlasted its time limit.
    pub(super) async fn stuck(&mut self) -> Failure {
        loop {
            sleep(POLL_INTERVAL).await;
            // The step's own requests tell of an API server that is away.
            let Ok(seen) = self.look().await else { continue };
            self.seen = seen;
            self.since.retain(|object, _| self.seen.contains_key(object));
            for (object, Obstacle { why, hint, time_limit }) in &self.seen {
                if let Some(time_limit) = time_limit
                    && self.since.entry(object.clone()).or_insert_with(now).elapsed() >= *time_limit
                {
                    return failed(format!("{object}: {why}")).hint(*hint);
                }
            }
        }
    }

    /// The message of a failure, and below it the obstacles that it does not name.
    pub(super) fn explain(&self, message: String) -> String {
        let others = self.seen.iter().filter(|(object, _)| !message.contains(*object));
        let others = String::from_iter(others.map(|(object, obstacle)| format!("\n{object}: {}", obstacle.why)));
        message + &others
    }

    async fn look(&self) -> Outcome<BTreeMap<String, Obstacle>> {
        let mut found = BTreeMap::new();
        for watched in self.watched {
            match watched {
                Watched::Labelled(namespace, labels) => found.extend(self.among(namespace, labels).await?),
                Watched::Daemons(namespace, repo) => {
                    for key in farm::keys(self.client, namespace, repo).await? {
                        found.extend(self.among(namespace, &farm::selector(&key)).await?);
                    }
                }
            }
        }
        Ok(found)
    }

    /// The obstacles of the workloads and pods with these labels, and of their claims, by object.
    async fn among(&self, namespace: &str, labels: &str) -> Outcome<Vec<(String, Obstacle)>> {
        let core = format!("/api/v1/namespaces/{namespace}");
        let events = async |object: &ObjectMeta| -> Outcome<Vec<Event>> {
            let uid = object.uid.as_deref().unwrap_or_default();
            api::get(self.client, &format!("{core}/events?fieldSelector=involvedObject.uid%3D{uid}")).await?.items()
        };
        let pods: Vec<Pod> = api::get(self.client, &format!("{core}/pods?labelSelector={labels}")).await?.items()?;
        let mut found = Vec::new();
        let mut note = |kind: &str, object: &ObjectMeta, obstacle: Option<Obstacle>| {
            found.extend(obstacle.map(|obstacle| (format!("{kind} {namespace}/{}", object.name()), obstacle)));
        };
        for (group, plural, kind) in WORKLOADS {
            let path = format!("/apis/{group}/v1/namespaces/{namespace}/{plural}?labelSelector={labels}");
            let workloads: Vec<Workload> = api::get(self.client, &path).await?.items()?;
            for workload in workloads.iter().filter(|workload| lacks_pods(workload, &pods)) {
                note(kind, &workload.metadata, of_workload(&events(&workload.metadata).await?));
            }
        }
        for pod in pods.iter().filter(|pod| is_starting(pod)) {
            let mut obstacle = of_pod(pod, &events(&pod.metadata).await?);
            if let Some(obstacle) = &mut obstacle {
                obstacle.why += &self.crash_log(namespace, pod).await.unwrap_or_default();
            }
            note("pod", &pod.metadata, obstacle);
            for name in claim_names(pod) {
                let reply = api::get(self.client, &format!("{core}/persistentvolumeclaims/{name}")).await?;
                let Some(claim) = reply.object::<PersistentVolumeClaim>()? else { continue };
                if claim.status.is_some_and(|status| status.phase.as_deref() == Some("Pending")) {
                    note("claim", &claim.metadata, of_claim(&events(&claim.metadata).await?));
                }
            }
        }
        Ok(found)
    }

    /// The end of the log of a container that crashes.
    async fn crash_log(&self, namespace: &str, pod: &Pod) -> Option<String> {
        let container = trouble(&json::to_value(pod)).filter(|trouble| matches!(trouble.why, Why::Crash(_)))?.container;
        let params = LogParams { container, tail_lines: Some(5), limit_bytes: Some(2000), ..LogParams::default() };
        let pods = Api::<Pod>::namespaced(self.client.clone(), namespace);
        let log = timeout(POLL_INTERVAL, pods.logs(pod.metadata.name(), &params)).await.ok()?.ok()?;
        Some(log.lines().map(|line| format!("\n  | {line}")).collect())
    }
}

/// The names of the claims that a pod mounts.
fn claim_names(pod: &Pod) -> Vec<&str> {
    let volumes = pod.spec.iter().flat_map(|spec| spec.volumes.iter().flatten());
    let claims = volumes.filter_map(|volume| volume.persistent_volume_claim.as_ref());
    claims.map(|claim| claim.claim_name.as_str()).collect()
}

/// Whether a workload should have a pod, and has none.
fn lacks_pods(workload: &Workload, pods: &[Pod]) -> bool {
    let has_ended = workload.status.succeeded.is_some() || workload.status.failed.is_some();
    let uid = workload.metadata.uid.as_deref().unwrap_or_default();
    let mut owners = pods.iter().flat_map(|pod| pod.metadata.owner_references.iter().flatten());
    let has_pods = owners.any(|owner| owner.controller == Some(true) && owner.uid == uid);
    workload.spec.replicas != Some(0) && !has_ended && !has_pods
}

/// Whether a pod has yet to become ready. A pod that has terminated is left to its controller to explain.
fn is_starting(pod: &Pod) -> bool {
    let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref());
    let has_ended = matches!(phase, Some("Succeeded" | "Failed"));
    !is_pod_ready(pod) && !has_ended && pod.metadata.deletion_timestamp.is_none()
}

/// The newest event. The old and the new API of events keep the time in different fields.
fn latest<'a>(events: impl Iterator<Item = &'a Event>) -> Option<&'a Event> {
    events.max_by_key(|event| {
        let last_seen = event.last_timestamp.as_ref().map(|time| time.0);
        last_seen.or(event.event_time.as_ref().map(|time| time.0))
    })
}

fn reason(event: &Event) -> &str {
    event.reason.as_deref().unwrap_or_default()
}

fn is_warning(event: &Event) -> bool {
    event.type_.as_deref() == Some("Warning")
}

fn describe(event: &Event) -> String {
    format!("{}: {}", reason(event), event.message.as_deref().unwrap_or_default())
}

/// The obstacle of a workload without pods, given the workload's events.
fn of_workload(events: &[Event]) -> Option<Obstacle> {
    let refusal = latest(events.iter().filter(|event| reason(event) == "FailedCreate"))?;
    let hint = "a quota or an admission policy of the cluster rejects the pod; make an exception for this namespace";
    Some(Obstacle { why: describe(refusal), hint, time_limit: SHORT })
}

/// The obstacle of a pending claim, given the claim's events.
fn of_claim(events: &[Event]) -> Option<Obstacle> {
    let event = latest(events.iter().filter(|event| is_warning(event))).or(latest(events.iter()))?;
    let why = describe(event);
    let lacks_class =
        why.contains("no storage class is set") || (why.contains("storageclass.") && why.ends_with("not found"));
    let (hint, time_limit) = match (lacks_class, is_warning(event)) {
        (true, _) => {
            ("`kubectl get storageclass` must show the class that your values specify, or a default one", SHORT)
        }
        (false, is_warning) => ("read the log of the storage class's provisioner", LONG.filter(|_| is_warning)),
    };
    Some(Obstacle { why, hint, time_limit })
}

/// The obstacle of a starting pod, given the pod's events.
fn of_pod(pod: &Pod, events: &[Event]) -> Option<Obstacle> {
    let trouble = trouble(&json::to_value(pod))?;
    let why = trouble.describe();
    let (hint, time_limit) = match trouble.why {
        Why::Image(_) | Why::ImagePending(_) => (
            "the node must be able to reach and trust that registry; `bko-install cluster check` tests the \
                 bundled one",
            SHORT,
        ),
        Why::Config | Why::Crash(_) => ("`bko-install cluster check` shows what the nodes must allow", SHORT),
        Why::Unschedulable => {
            let is_announced = |event: &Event| matches!(reason(event), "TriggeredScaleUp" | "Nominated");
            let is_nominated = pod.status.as_ref().is_some_and(|status| status.nominated_node_name.is_some());
            let gets_node = events.iter().any(is_announced) || is_nominated;
            // Its claim says more.
            let awaits_claim = why.contains("PersistentVolumeClaim");
            ("free up capacity on a node, or add a node", MEDIUM.filter(|_| !gets_node && !awaits_claim))
        }
        Why::Failed | Why::Unready | Why::SlowNode => {
            if let Some(event) = latest(events.iter()).filter(|event| is_warning(event)) {
                return Some(Obstacle {
                    why: describe(event),
                    hint: "read the kubelet's log on the pod's node",
                    time_limit: LONG,
                });
            }
            ("", None)
        }
    };
    Some(Obstacle { why, hint, time_limit })
}

#[cfg(test)]
mod tests {
    use serde::de::DeserializeOwned;
    use serde_json::{Value, json};

    use super::*;

    fn typed<T: DeserializeOwned>(object: Value) -> T {
        bko_base::json::from_value(&object).unwrap()
    }

    fn event(kind: &str, reason: &str, message: &str) -> Event {
        typed(json!({"type": kind, "reason": reason, "message": message, "lastTimestamp": "2026-01-01T00:00:00Z"}))
    }

    fn waiting(reason: &str) -> Pod {
        let container =
            json!({"name": "web", "ready": false, "state": {"waiting": {"reason": reason, "message": "x509"}}});
        typed(json!({"status": {"phase": "Pending", "containerStatuses": [container]}}))
    }

    #[test]
    fn a_pod_without_a_node_is_waited_for_while_one_comes() {
        let time_limit = |message: &str, events: &[Event]| {
            let unplaced =
                json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": message});
            let pod: Pod = typed(json!({"status": {"phase": "Pending", "conditions": [unplaced]}}));
            of_pod(&pod, events).unwrap().time_limit
        };
        assert_eq!(time_limit("Insufficient memory", &[]), MEDIUM);
        assert_eq!(time_limit("Insufficient memory", &[event("Normal", "TriggeredScaleUp", "")]), None);
        assert_eq!(time_limit("pod has unbound immediate PersistentVolumeClaims", &[]), None);
    }

    #[test]
    fn a_refused_pull_ends_a_step_and_a_slow_one_does_not() {
        let refused = of_pod(&waiting("ErrImagePull"), &[]).unwrap();
        assert_eq!((refused.why.as_str(), refused.time_limit), ("container \"web\": ErrImagePull: x509", SHORT));
        let (mount, mut pull) = (event("Warning", "FailedMount", "no"), event("Normal", "Pulling", ""));
        pull.last_timestamp = typed(json!("2026-01-01T00:00:05Z"));
        let time_limit = |events: &[Event]| of_pod(&waiting("ContainerCreating"), events).and_then(|it| it.time_limit);
        assert_eq!([time_limit(std::slice::from_ref(&mount)), time_limit(&[pull, mount])], [LONG, None]);
    }

    #[test]
    fn a_claim_without_a_class_is_hopeless_and_a_driver_may_try_again() {
        for (kind, message, want) in [
            ("Warning", "storageclass.storage.k8s.io \"fast\" not found", SHORT),
            ("Normal", "no persistent volumes available for this claim and no storage class is set", SHORT),
            ("Warning", "rpc error: code = DeadlineExceeded", LONG),
            ("Normal", "Waiting for a volume to be created", None),
        ] {
            assert_eq!(of_claim(&[event(kind, "Any", message)]).unwrap().time_limit, want, "{message}");
        }
    }

    #[test]
    fn an_old_refusal_counts_only_while_there_is_no_pod() {
        let set = typed(json!({"metadata": {"uid": "1"}, "spec": {"replicas": 1}}));
        let pod = typed(json!({"metadata": {"ownerReferences": [{"uid": "1", "controller": true}]}}));
        assert!(lacks_pods(&set, &[]) && !lacks_pods(&set, &[pod]));
        assert!(!lacks_pods(&typed(json!({"spec": {"replicas": 0}})), &[]));
    }
}
