//! Decides whether a build can be sent to a daemon now.
//!
//! In: [`Observed`], the time. Out: [`Step`]. No IO.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;

use crate::api::BuildProject;
use crate::build::pod::{COMPANION, DAEMON};
use crate::cached::{CachedClaim, CachedPod, CachedService, CachedSet, ContainerStatus, Metadata};
use crate::event_hints::{EventHints, waits_since};
use crate::health::{self, DaemonFault, DaemonState, Evidence};
use crate::{build, lost_node, safeguards, status};

/// A fault by its reason, by the epoch of the gate, and by the pod: what was seen
/// before a daemon went to zero, or of an earlier pod, says nothing of the next.
pub type FaultId = (&'static str, i64, Option<String>);

/// What the caches hold of one daemon.
#[derive(Debug)]
pub struct Observed {
    /// Its project.
    pub project: Arc<BuildProject>,
    /// The project's StatefulSet.
    pub set: Option<Arc<CachedSet>>,
    /// The pod of its name, which may belong to an earlier StatefulSet.
    pub pod: Option<Arc<CachedPod>>,
    /// The claim of its cache.
    pub claim: Option<Arc<CachedClaim>>,
    /// The project's Service.
    pub service: Option<Arc<CachedService>>,
    /// What Events say.
    pub hints: EventHints,
}

/// The verdict, and what happens to the fault that the caller remembers.
#[derive(Debug, PartialEq, Eq)]
pub enum Step {
    /// It is too early to look for faults. A remembered fault stays.
    Wait(&'static str),
    /// Remember this fault, and judge it by its age.
    NoteFault(FaultId, DaemonFault),
    /// Nothing is wrong, and the daemon is in this state.
    ClearFault(DaemonState),
}

/// A daemon is ready when its gate is open, its StatefulSet asks for it, its
/// Service leads to it, and the pod of the current revision is ready and stays.
/// `unschedulable` is how long a pod may wait where no node can ever take it.
/// A volume may take `volume_wait` to be made, attached or mounted.
pub fn decide(observed: &Observed, unschedulable: Duration, volume_wait: Duration, now: Timestamp) -> Step {
    let (project, pod) = (&observed.project, observed.pod.as_deref());
    let gate = project.status.as_ref().map(|status| status.gate).unwrap_or_default();
    let unsafe_by = |message: String| {
        let fault =
            DaemonFault { reason: safeguards::DROPPED, message, tolerate_for: Some(Duration::ZERO), heard: None };
        Step::NoteFault((fault.reason, gate.epoch, None), fault)
    };
    let is_at_zero = observed.set.as_deref().is_none_or(|set| !set.asks_for_pod());
    if let Some(why) = safeguards::held(project).filter(|_| is_at_zero) {
        return unsafe_by(why.to_owned());
    }
    if gate.closed {
        return Step::Wait("waiting for the daemon to start again after scaling to zero");
    }
    let Some(set) = observed.set.as_deref() else { return Step::Wait("waiting for the StatefulSet") };
    // Each watch lags by itself: this copy may be older than the closing of the gate.
    if set.metadata.annotations.gate_epoch < gate.epoch {
        return Step::Wait("waiting for the StatefulSet's status to update");
    }
    if !set.asks_for_pod() {
        return Step::Wait("waiting for the daemon to scale up from zero");
    }
    if pod.is_some_and(|pod| owned_by_other_uid(&pod.metadata, set.metadata.uid.as_deref())) {
        return Step::Wait("waiting for the pod");
    }
    let stays = pod.filter(|pod| pod.metadata.deletion_timestamp.is_none());
    if let Some(why) = stays.and_then(|pod| safeguards::lost_by_pod(pod, project.spec.security_profile)) {
        return unsafe_by(why);
    }
    let evidence = Evidence {
        pod,
        set: &set.metadata,
        claim: observed.claim.as_deref(),
        hints: &observed.hints,
        waits_since: project.status.as_ref().and_then(waits_since),
        unschedulable,
        volume_wait,
    };
    match health::find(evidence, now).map(|fault| lost_node::explain(fault, project)) {
        Some(fault) => Step::NoteFault((fault.reason, gate.epoch, pod.and_then(|pod| pod.metadata.uid.clone())), fault),
        None => Step::ClearFault(progress(set, pod, observed.service.as_deref())),
    }
}

/// How far a daemon without a fault has come.
fn progress(set: &CachedSet, pod: Option<&CachedPod>, service: Option<&CachedService>) -> DaemonState {
    let starting = |why: &str| DaemonState::Starting(why.to_owned());
    let Some(pod) = pod else { return starting("waiting for the pod") };
    if pod.metadata.deletion_timestamp.is_some() {
        return starting("waiting for the old pod to terminate");
    }
    let current = is_current(set, pod);
    let ready = pod.status.conditions.holding("Ready").is_some();
    let reachable = service.is_some_and(|service| !build::is_shut(service));
    match (current, ready) {
        (true, true) if reachable => DaemonState::Ready,
        (true, true) => starting("waiting for the Service"),
        (false, _) => starting("waiting for the current revision of the pod"),
        (true, false) => DaemonState::Starting(status::pod_pending(pod)),
    }
}

fn is_current(set: &CachedSet, pod: &CachedPod) -> bool {
    set.metadata.generation == set.status.observed_generation
        && pod.metadata.labels.revision == set.status.update_revision
}

/// Whether the pod stays, and the kubelet has said nothing of its daemon's container yet.
fn is_unreported(pod: &Metadata, containers: &[ContainerStatus]) -> bool {
    let Some(daemon) = containers.iter().find(|container| container.name == DAEMON) else { return false };
    let reason = daemon.state.waiting.as_ref().and_then(|waiting| waiting.reason.as_deref());
    let has_run = daemon.restart_count > 0 || daemon.last_state.terminated.is_some();
    matches!(reason, Some("PodInitializing" | "ContainerCreating")) && !has_run && pod.deletion_timestamp.is_none()
}

fn is_initialized(pod: &CachedPod) -> bool {
    pod.status.conditions.holding("Initialized").is_some()
}

/// Where to ask whether a daemon serves, while the kubelet is starting it.
pub fn companion_to_ask(project: &BuildProject, pod: &CachedPod) -> Option<IpAddr> {
    // The builds of apps dial the Service even where there is a gateway, and would be refused.
    let passes_gateway = !project.spec.repo.starts_with("apps/");
    let has_companion = pod.spec.init_containers.iter().any(|container| container.name == COMPANION);
    let is_starting = is_initialized(pod) && is_unreported(&pod.metadata, &pod.status.container_statuses);
    pod.status.pod_ip.as_deref().filter(|_| passes_gateway && has_companion && is_starting)?.parse().ok()
}

/// Whether an open Service says that this pod's daemon serves. That counts until the kubelet reports its container.
pub fn announces(service: &CachedService, pod: &Metadata, containers: &[ContainerStatus]) -> bool {
    let is_named = pod.uid.is_some() && service.metadata.annotations.serving_pod == pod.uid;
    is_named && !build::is_shut(service) && is_unreported(pod, containers)
}

/// Whether a daemon serves through the gateway, and lacks only the kubelet's report to be ready. `step` is what
/// [`decide`] makes of the same observation.
pub fn is_announced(observed: &Observed, step: &Step) -> bool {
    let (Some(set), Some(pod), Some(service)) = (&observed.set, &observed.pod, &observed.service) else { return false };
    matches!(step, Step::ClearFault(DaemonState::Starting(_)))
        && is_current(set, pod)
        // An older copy of the pod lacks the report by which the cold cache is chosen.
        && is_initialized(pod)
        && announces(service, &pod.metadata, &pod.status.container_statuses)
}

/// Whether an object belongs to an earlier owner of the same name: a fork that
/// was reaped comes again under its key, while this copy is still of the last.
pub fn owned_by_other_uid(object: &Metadata, owner_uid: Option<&str>) -> bool {
    let controller = object.owner_references.iter().find(|owner| owner.controller == Some(true));
    controller.is_some_and(|controller| Some(controller.uid.as_str()) != owner_uid)
}

#[cfg(test)]
mod tests {
    use serde::de::DeserializeOwned;
    use serde_json::{Value, json};

    use super::*;
    use crate::lifecycle::tests::{at, project};

    fn typed<K: DeserializeOwned>(value: &Value) -> Option<Arc<K>> {
        bko_base::json::from_value::<Option<K>>(value).unwrap().map(Arc::new)
    }

    /// A ready daemon with one field changed.
    fn ready_but(path: &str, value: Value) -> Observed {
        let all = json!({
            "gate": {"closed": false, "epoch": 0},
            "set": {"metadata": {"uid": "s", "generation": 1}, "status": {"observedGeneration": 1}},
            "pod": {"metadata": {"uid": "p"}, "status": {"conditions": [{"type": "Ready", "status": "True"}]}},
            "service": {},
        });
        changed(all, path, value)
    }

    /// The same for one that was announced. A number in the path is an index.
    fn announced_but(path: &str, value: Value) -> Observed {
        let all = json!({
            "gate": {"closed": false, "epoch": 0},
            "set": {"metadata": {"uid": "s", "generation": 1}, "status": {"observedGeneration": 1}},
            "pod": {
                "metadata": {"uid": "p"},
                "spec": {"initContainers": [{"name": COMPANION}]},
                "status": {
                    "podIP": "10.0.0.1",
                    "conditions": [{"type": "Initialized", "status": "True"}],
                    "containerStatuses": [{"name": DAEMON, "state": {"waiting": {"reason": "PodInitializing"}}}],
                },
            },
            "service": {"metadata": {"annotations": {build::SERVING_POD: "p"}}},
        });
        changed(all, path, value)
    }

    fn changed(mut all: Value, path: &str, value: Value) -> Observed {
        *path.split('.').fold(&mut all, |part, key| match key.parse::<usize>() {
            Ok(index) => &mut part[index],
            Err(_) => &mut part[key],
        }) = value;
        let mut project = project("p1", &[], None);
        project.status.as_mut().unwrap().gate = *typed(&all["gate"]).unwrap();
        let (set, pod, service) = (typed(&all["set"]), typed(&all["pod"]), typed(&all["service"]));
        Observed { project: Arc::new(project), set, pod, claim: None, service, hints: EventHints::default() }
    }

    #[test]
    fn any_unmet_condition_keeps_builds_away() {
        let starting = |what: &str| Step::ClearFault(DaemonState::Starting(format!("waiting for the {what}")));
        for (path, value, step) in [
            ("gate.closed", json!(false), Step::ClearFault(DaemonState::Ready)),
            ("gate.closed", json!(true), Step::Wait("waiting for the daemon to start again after scaling to zero")),
            ("set", Value::Null, Step::Wait("waiting for the StatefulSet")),
            ("gate.epoch", json!(1), Step::Wait("waiting for the StatefulSet's status to update")),
            ("set.spec.replicas", json!(0), Step::Wait("waiting for the daemon to scale up from zero")),
            (
                "pod.metadata.ownerReferences",
                json!([{"uid": "x", "controller": true}]),
                Step::Wait("waiting for the pod"),
            ),
            ("pod", Value::Null, starting("pod")),
            ("pod.metadata.deletionTimestamp", json!(at(0)), starting("old pod to terminate")),
            ("set.metadata.generation", json!(2), starting("current revision of the pod")),
            ("set.status.updateRevision", json!("next"), starting("current revision of the pod")),
            ("service", Value::Null, starting("Service")),
            ("service.spec.selector", json!({build::GATE: "closed"}), starting("Service")),
        ] {
            assert_eq!(decide(&ready_but(path, value), Duration::ZERO, Duration::from_secs(30), at(0)), step, "{path}");
        }
    }

    #[test]
    fn an_announcement_replaces_only_the_first_report_of_the_kubelet() {
        for (path, value, is_asked, counts) in [
            ("gate.closed", json!(false), true, true),
            ("gate.closed", json!(true), true, false),
            ("gate.epoch", json!(1), true, false),
            ("set.status.updateRevision", json!("next"), true, false),
            ("service.metadata", json!({}), true, false),
            ("service.spec.selector", json!({build::GATE: "closed"}), true, false),
            ("pod.metadata.uid", json!("next"), true, false),
            ("pod.status.phase", json!("Failed"), true, false),
            ("pod.metadata.deletionTimestamp", json!(at(0)), false, false),
            ("pod.status.conditions", json!([]), false, false),
            ("pod.status.containerStatuses.0.state", json!({"running": {}}), false, false),
            ("pod.status.containerStatuses.0.state.waiting.reason", json!("PostStartHookError"), false, false),
            ("pod.status.containerStatuses.0.lastState", json!({"terminated": {"exitCode": 1}}), false, false),
            ("pod.status.containerStatuses.0.restartCount", json!(1), false, false),
        ] {
            let observed = announced_but(path, value);
            let address = companion_to_ask(&observed.project, observed.pod.as_deref().unwrap());
            assert_eq!(address.is_some(), is_asked, "{path}");
            assert_eq!(
                is_announced(&observed, &decide(&observed, Duration::ZERO, Duration::from_secs(30), at(0))),
                counts,
                "{path}"
            );
        }
    }

    #[test]
    fn neither_the_daemon_of_an_app_nor_one_without_a_companion_is_asked() {
        let pod = |path, value| announced_but(path, value).pod.unwrap();
        let (usual, alone) = (pod("gate.closed", json!(false)), pod("pod.spec", json!({})));
        let mut project = project("p1", &[], None);
        assert_eq!(companion_to_ask(&project, &usual), Some(IpAddr::from([10, 0, 0, 1])));
        assert_eq!(companion_to_ask(&project, &alone), None);
        project.spec.repo = "apps/app-shop/build-1".to_owned();
        assert_eq!(companion_to_ask(&project, &usual), None);
    }

    #[test]
    fn a_failed_pod_is_a_fault_and_an_unready_one_is_not() {
        let step = |status| decide(&ready_but("pod.status", status), Duration::ZERO, Duration::from_secs(30), at(0));
        assert!(matches!(step(json!({"phase": "Failed"})), Step::NoteFault(("PodFailed", 0, Some(_)), _)));
        assert!(matches!(step(json!({"phase": "Running"})), Step::ClearFault(DaemonState::Starting(_))));
    }

    #[test]
    fn a_pod_of_an_earlier_set_of_the_same_name_is_told_apart() {
        let owned = |uid: &str, controller: bool| -> Metadata {
            bko_base::json::from_value(&serde_json::json!({"name": "buildkitd-p1-0", "ownerReferences": [
                {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "buildkitd-p1", "uid": uid, "controller": controller}
            ]}))
            .unwrap()
        };
        let owner = Some("now");
        assert!(owned_by_other_uid(&owned("before", true), owner));
        assert!(!owned_by_other_uid(&owned("now", true), owner));
        assert!(!owned_by_other_uid(&owned("before", false), owner), "an owner that does not control it says nothing");
        assert!(!owned_by_other_uid(&Metadata::default(), owner), "adopted objects may have no owner");
    }
}
