//! Hands leadership from a predecessor's controller to ours. Both compete for one Lease. A
//! controller that exits without releasing it leaves no leader until it expires, so the installer
//! releases it once that pod is gone.

use std::collections::BTreeSet;
use std::time::Duration;

use bko_base::names::INSTALLER_MANAGER;
use bko_base::object::{Live, ObjectId};
use bko_core::family::Predecessor;
use kube::api::PostParams;
use serde_json::Value;

use super::request::{Target, now};
use super::{Cluster, RequestError};

/// Pause between two polls.
const PAUSE: Duration = Duration::from_millis(500);

/// How long a controller of ours may take to lead: three times the Lease's duration.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(45);

/// Who holds the Lease.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Leader {
    /// There is no Lease.
    NoLease,
    /// The Lease has no holder yet.
    Vacant,
    /// A pod that runs our image and is not terminating.
    Ours,
    /// Another pod, which ends or will.
    Other(String),
    /// A pod that was seen, and does not exist any more.
    Gone(String),
    /// A holder that was never seen as a pod here.
    Unknown(String),
}

/// A change of leaders.
pub(crate) struct Handover {
    lease: ObjectId,
    /// Label selector of the pods that may lead.
    pods: &'static str,
    /// The image of our controller.
    image: String,
    /// Pods that were seen.
    seen: BTreeSet<String>,
}

impl Handover {
    /// Notes the existing pods before anything changes.
    ///
    /// # Errors
    /// When the API server does not answer, or refuses.
    pub(crate) async fn begin(
        cluster: &Cluster,
        old: &Predecessor,
        namespace: &str,
        image: &str,
    ) -> Result<Self, RequestError> {
        let lease = id(namespace, "coordination.k8s.io", "Lease", old.lease);
        let mut handover = Self { lease, pods: old.leaders, image: image.to_owned(), seen: BTreeSet::new() };
        handover.look(cluster).await?;
        Ok(handover)
    }

    /// Gives the Lease back for whoever goes without doing so. Never ends.
    pub(crate) async fn tend(handovers: &mut [Self], cluster: &Cluster) -> std::convert::Infallible {
        loop {
            // What stands in the way is told by the run itself, or at its end.
            for handover in &mut *handovers {
                let _ = handover.look(cluster).await;
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Waits until a pod of ours leads.
    ///
    /// # Errors
    /// When none does in time.
    pub(crate) async fn done(&mut self, cluster: &Cluster) -> Result<(), RequestError> {
        let until = cluster.limits.deadline.min(now() + ELECTION_TIMEOUT);
        loop {
            let leader = self.look(cluster).await?;
            if matches!(leader, Leader::Ours | Leader::NoLease) {
                return Ok(());
            }
            if now() >= until {
                let request = format!("see the platform's controller become the leader of {}", self.lease);
                return Err(RequestError::Deadline { request, last: Some(leader.to_string()) });
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn look(&mut self, cluster: &Cluster) -> Result<Leader, RequestError> {
        let Some(lease) = cluster.get(&self.lease).await? else { return Ok(Leader::NoLease) };
        let namespace = self.lease.namespace.clone().unwrap_or_default();
        let pods = cluster.labelled(&id(&namespace, "", "Pod", ""), self.pods).await?;
        let pods: Vec<Value> = pods.into_iter().filter_map(|pod| serde_json::to_value(pod).ok()).collect();
        self.seen.extend(pods.iter().filter_map(name).map(str::to_owned));
        let leader = leader(&lease, &pods, &self.seen, &self.image);
        if matches!(leader, Leader::Gone(_)) {
            self.give_back(cluster, lease).await?;
        }
        Ok(leader)
    }

    /// Releases the Lease for its holder. A concurrent renewal wins.
    async fn give_back(&self, cluster: &Cluster, mut lease: Value) -> Result<(), RequestError> {
        lease["spec"]["holderIdentity"] = "".into();
        lease["spec"]["leaseDurationSeconds"] = 1.into();
        let resource = cluster.resource(&self.lease).await?;
        let target = Target { verb: "give back", object: &self.lease, resource: &resource };
        let params = PostParams { field_manager: Some(INSTALLER_MANAGER.into()), ..PostParams::default() };
        let body = serde_json::to_vec(&lease).unwrap_or_default();
        match cluster.send(&target, target.collection().replace(&self.lease.name, &params, body)).await {
            Ok(_) | Err(RequestError::Refused { code: 404 | 409, .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }
}

impl std::fmt::Display for Leader {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::NoLease => f.write_str("there is no leader election"),
            Self::Vacant => f.write_str("there is no leader"),
            Self::Ours => f.write_str("the platform's controller is the leader"),
            Self::Other(pod) => write!(f, "the leader is pod {pod}, which does not belong to this installation"),
            Self::Gone(pod) => write!(f, "the last leader was pod {pod}, which no longer exists"),
            Self::Unknown(holder) => write!(f, "the leader is {holder}, which is not a pod in this namespace"),
        }
    }
}

/// Classifies the holder. Its identity is its pod's name with a random suffix.
fn leader(lease: &Value, pods: &[Value], seen: &BTreeSet<String>, image: &str) -> Leader {
    let holder = lease.pointer("/spec/holderIdentity").and_then(Value::as_str).unwrap_or_default();
    if holder.is_empty() {
        return Leader::Vacant;
    }
    let host = holder.rsplit_once('_').map_or(holder, |(host, _)| host);
    match pods.iter().find(|pod| name(pod) == Some(host)) {
        None if seen.contains(host) => Leader::Gone(host.to_owned()),
        None => Leader::Unknown(holder.to_owned()),
        Some(pod) => {
            let ends = Live(pod).is_terminating();
            let ours = pod.pointer("/spec/containers/0/image").and_then(Value::as_str) == Some(image);
            if ours && !ends { Leader::Ours } else { Leader::Other(host.to_owned()) }
        }
    }
}

fn name(pod: &Value) -> Option<&str> {
    Live(pod).name()
}

fn id(namespace: &str, group: &str, kind: &str, name: &str) -> ObjectId {
    ObjectId::new(group, "v1", kind, Some(namespace), name)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_pod_of_ours_that_goes_on_leads_and_only_one_that_was_seen_has_gone() {
        let pod = |name: &str, image: &str, ends: bool| {
            let mut pod = json!({"metadata": {"name": name}, "spec": {"containers": [{"image": image}]}});
            if ends {
                pod["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z".into();
            }
            pod
        };
        let pods = [pod("old-a", "old:1", false), pod("old-b", "old:1", true), pod("new-a", "new:1", false)];
        let pods = [&pods[..], &[pod("new-b", "new:1", true)]].concat();
        let seen = BTreeSet::from(["old-c".to_owned()]);
        for (holder, wanted) in [
            ("", Leader::Vacant),
            ("new-a_1f", Leader::Ours),
            ("new-b_1f", Leader::Other("new-b".into())),
            ("old-a_1f-2e", Leader::Other("old-a".into())),
            ("old-b_1f", Leader::Other("old-b".into())),
            ("old-c_1f", Leader::Gone("old-c".into())),
            // Perhaps on the host's network, under the node's name: it may well be alive.
            ("node-1_1f", Leader::Unknown("node-1_1f".into())),
        ] {
            let lease = json!({"spec": {"holderIdentity": holder}});
            assert_eq!(leader(&lease, &pods, &seen, "new:1"), wanted, "{holder}");
        }
        assert_eq!(leader(&json!({}), &pods, &seen, "new:1"), Leader::Vacant);
    }
}
