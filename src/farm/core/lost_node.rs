//! A daemon whose volume is bound to a node that does not take it: what to say, and when to give the volume up.
//!
//! In: a project, its pod and claim, and the volume's node. Out: a [`Verdict`], a [`Step`]. No IO.
//!
//! A volume is given up by the annotation [`LOST_CLAIM`], which the controller or a person sets. It holds the uid of
//! the claim, so it outlasts a leader and never hits the next claim. No pod is ever deleted by force: Kubernetes alone
//! decides that a daemon has ended.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{Node, PersistentVolume, PersistentVolumeClaim};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use kube_core::ResourceExt;

use crate::api::BuildProject;
use crate::cached::{CachedClaim, CachedPod};
use crate::health::DaemonFault;
use crate::silent_node::{self, NODE_LOST, OUT_OF_SERVICE, RESTART};
use crate::snapshot::Snapshot;
use crate::status::UndatedCondition;
use crate::validate::Valid;
use crate::{build, volume};

/// Annotation of a project, with the uid of a claim whose volume is given up.
pub const LOST_CLAIM: &str = "buildkit-operator.socialgouv.github.io/lost-claim";

/// False while the daemon cannot get to its volume, and absent otherwise. Replicas that do not lead learn it so.
pub const VOLUME_REACHABLE: &str = "VolumeReachable";

const NODE_CORDONED: &str = "NodeCordoned";
const UNSCHEDULABLE: &str = "Unschedulable";

/// The one node that can mount a volume, by a label that it has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Home {
    /// The key of the label.
    pub label: String,
    /// Its value, which is the name of the node or of its host.
    pub name: String,
}

impl Home {
    /// `None` for a volume that other nodes could mount. A zone without nodes may get one at any time.
    pub fn of(volume: &PersistentVolume, claim: &CachedClaim) -> Option<Self> {
        let required = volume.spec.as_ref()?.node_affinity.as_ref()?.required.as_ref()?;
        let [term] = &required.node_selector_terms[..] else { return None };
        let made_on = claim.metadata.annotations.selected_node.as_ref();
        term.match_expressions.iter().flatten().find_map(|rule| {
            let [name] = rule.values.as_deref()? else { return None };
            let names_a_node = rule.key == "kubernetes.io/hostname" || Some(name) == made_on;
            (rule.operator == "In" && names_a_node).then(|| Self { label: rule.key.clone(), name: name.clone() })
        })
    }
}

/// A daemon that has a volume, and that no node takes.
#[derive(Clone, Copy, Debug)]
pub struct Stranded<'a> {
    project: &'a BuildProject,
    claim: &'a CachedClaim,
    /// The scheduler's message.
    refusal: &'a str,
}

/// What follows for a [`Stranded`] daemon.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Its volume is not to blame.
    Unrelated,
    /// It waits, with this condition.
    Wait(UndatedCondition),
    /// Its volume is given up, for this reason.
    GiveUp(String),
}

impl<'a> Stranded<'a> {
    /// `None` unless the daemon is stranded.
    pub fn find(project: &'a BuildProject, pod: &'a CachedPod, claim: &'a CachedClaim) -> Option<Self> {
        let waits = pod.spec.node_name.is_none() && pod.metadata.deletion_timestamp.is_none();
        let refusal = pod.status.unscheduled().filter(|_| waits && volume::is_bound(claim))?;
        Some(Self { project, claim, refusal })
    }

    /// Judges by the nodes that have the label or the name of the volume's home.
    pub fn judge(self, home: &Home, nodes: &[Node]) -> Verdict {
        let gone =
            |how| Verdict::GiveUp(format!("node {} {how}, so the cache volume on that node is abandoned", home.name));
        let Some(node) = nodes.iter().find(|node| is_ready(node) || !is_out_of_service(node)) else {
            return gone(if nodes.is_empty() { "was deleted" } else { "is out of service" });
        };
        let name = node.name_any();
        if !is_ready(node) {
            Verdict::Wait(unreachable(NODE_LOST, silent_node::message(&name)))
        } else if node.spec.as_ref().is_some_and(|spec| spec.unschedulable == Some(true)) {
            let message = format!(
                "node {name} has the cache's volume and is cordoned; to start the daemon, run: kubectl uncordon \
                     {name}; {}",
                self.way_out()
            );
            Verdict::Wait(unreachable(NODE_CORDONED, message))
        } else {
            self.guess()
        }
    }

    /// Judges by the scheduler's words alone. They never suffice to give a volume up.
    pub fn guess(self) -> Verdict {
        let says = |words: &[&str]| words.iter().any(|words| self.refusal.contains(words));
        let is_confined = says(&["volume node affinity conflict", "PersistentVolume's node affinity"]);
        if !is_confined || says(&["Insufficient", "Too many pods"]) {
            return Verdict::Unrelated;
        }
        let place = match &self.claim.metadata.annotations.selected_node {
            Some(node) => format!("was created on node {node}"),
            None => format!("is {}", self.claim.spec.volume_name.as_deref().unwrap_or_default()),
        };
        let refusal = self.refusal.split(". ").next().unwrap_or_default();
        let message = format!(
            "the cache's volume {place}, and the daemon is waiting for a node that can mount it ({refusal}); {}",
            self.way_out()
        );
        Verdict::Wait(unreachable(UNSCHEDULABLE, message))
    }

    fn way_out(self) -> String {
        format!(
            "to abandon the volume: kubectl -n {} annotate --overwrite buildproject {} {LOST_CLAIM}={}",
            self.project.namespace().unwrap_or_default(),
            self.project.name_any(),
            self.claim.metadata.uid.as_deref().unwrap_or_default()
        )
    }
}

fn is_ready(node: &Node) -> bool {
    let mut conditions = node.status.iter().flat_map(|status| status.conditions.iter().flatten());
    conditions.any(|condition| condition.type_ == "Ready" && condition.status == "True")
}

fn is_out_of_service(node: &Node) -> bool {
    node.spec.iter().flat_map(|spec| spec.taints.iter().flatten()).any(|taint| taint.key == OUT_OF_SERVICE)
}

fn unreachable(reason: &'static str, message: String) -> UndatedCondition {
    UndatedCondition { type_: VOLUME_REACHABLE, holds: false, reason, message }
}

/// The condition while a claim that was given up is still there.
pub fn being_replaced(project: &BuildProject, claim: &CachedClaim) -> Option<UndatedCondition> {
    let message = || format!("the daemon starts when claim {} has been replaced", claim.metadata.name);
    (claim.metadata.uid.as_ref() == Some(project.annotations().get(LOST_CLAIM)?))
        .then(|| unreachable("VolumeGivenUp", message()))
}

/// Replaces the scheduler's words by what the leader has found out.
pub(crate) fn explain(fault: DaemonFault, project: &BuildProject) -> DaemonFault {
    let found = project.status.iter().flat_map(|status| &status.conditions).find(|c| c.type_ == VOLUME_REACHABLE);
    let Some(found) = found.filter(|_| fault.reason == UNSCHEDULABLE) else { return fault };
    let (reason, tolerate_for) = match found.reason.as_str() {
        NODE_LOST => (NODE_LOST, Some(RESTART)),
        NODE_CORDONED => (NODE_CORDONED, None),
        _ => (UNSCHEDULABLE, fault.tolerate_for),
    };
    DaemonFault { reason, message: found.message.clone(), tolerate_for, heard: None }
}

/// The next step from a claim that was given up to a new one.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Step<'a> {
    /// Take the daemon to zero, or its StatefulSet would make an empty claim at once.
    TakeDown,
    /// Delete the claim, when the daemon is at rest.
    Delete(&'a CachedClaim),
    /// Make the new claim, and remove the annotation.
    Replace,
    /// Remove the annotation: it is of another claim, or the volume works after all.
    Forget,
}

/// `None` unless a claim was given up, and while a node has the daemon's pod.
pub fn next<'a>(
    project: &BuildProject,
    asks_for_pod: bool,
    pod: Option<&CachedPod>,
    claim: Option<&'a CachedClaim>,
) -> Option<Step<'a>> {
    let lost = project.annotations().get(LOST_CLAIM)?;
    let is_another = claim.is_some_and(|claim| claim.metadata.uid.as_ref() != Some(lost));
    if is_another || pod.is_some_and(|pod| pod.status.conditions.holding("Ready").is_some()) {
        Some(Step::Forget)
    } else if pod.is_some_and(|pod| pod.spec.node_name.is_some()) {
        None
    } else if asks_for_pod {
        Some(Step::TakeDown)
    } else {
        Some(claim.map_or(Step::Replace, Step::Delete))
    }
}

/// The claim that a StatefulSet would make, but from a snapshot. Its own template cannot be changed.
pub fn claim_from(valid: &Valid<'_>, set: &StatefulSet, snapshot: &Snapshot) -> Option<PersistentVolumeClaim> {
    let mut claim = set.spec.as_ref()?.volume_claim_templates.as_ref()?.first()?.clone();
    claim.metadata.name = Some(valid.key.cache_claim());
    claim.metadata.labels = Some(build::labels(valid));
    let spec = claim.spec.as_mut()?;
    spec.data_source = Some(build::snapshot_source(snapshot.name.clone()));
    let size = Quantity(format!("{}Gi", snapshot.size_gi.max(valid.spec.cache_volume_gi)));
    spec.resources.as_mut()?.requests.as_mut()?.insert("storage".to_owned(), size);
    Some(claim)
}

#[cfg(test)]
mod tests;
