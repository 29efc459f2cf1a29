//! Decides whether a build can be sent to a daemon now.
//!
//! In: [`Observed`], the time. Out: [`Step`]. No IO.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;

use crate::api::BuildProject;
use crate::cached::{CachedClaim, CachedPod, CachedService, CachedSet, Metadata};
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
pub fn decide(observed: &Observed, unschedulable: Duration, now: Timestamp) -> Step {
    decide_with(observed, unschedulable, health::PROVISIONING, now)
}

/// Like [`decide`], where a volume may take `volume_wait` to be made, attached or mounted.
pub fn decide_with(observed: &Observed, unschedulable: Duration, volume_wait: Duration, now: Timestamp) -> Step {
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
    let current = set.metadata.generation == set.status.observed_generation
        && pod.metadata.labels.revision == set.status.update_revision;
    let ready = pod.status.conditions.holding("Ready").is_some();
    let reachable = service.is_some_and(|service| !build::is_shut(service));
    match (current, ready) {
        (true, true) if reachable => DaemonState::Ready,
        (true, true) => starting("waiting for the Service"),
        (false, _) => starting("waiting for the current revision of the pod"),
        (true, false) => DaemonState::Starting(status::pod_pending(pod)),
    }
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
        let mut all = json!({
            "gate": {"closed": false, "epoch": 0},
            "set": {"metadata": {"uid": "s", "generation": 1}, "status": {"observedGeneration": 1}},
            "pod": {"metadata": {"uid": "p"}, "status": {"conditions": [{"type": "Ready", "status": "True"}]}},
            "service": {},
        });
        *path.split('.').fold(&mut all, |part, key| &mut part[key]) = value;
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
            assert_eq!(decide(&ready_but(path, value), Duration::ZERO, at(0)), step, "{path}");
        }
    }

    #[test]
    fn a_failed_pod_is_a_fault_and_an_unready_one_is_not() {
        let step = |status| decide(&ready_but("pod.status", status), Duration::ZERO, at(0));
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
