//! Leaders, nodes, volumes and managed pods. IO: lists Leases, nodes, claims and pods, and keeps only their sums.

use std::collections::{BTreeMap, BTreeSet};

use bko_base::json::from_value;
use bko_base::object::{Object, ObjectId};
use bko_base::quantity::Quantity;
use bko_core::first_use;
use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{Node as ClusterNode, PersistentVolumeClaim, Pod};
use k8s_openapi::api::rbac::v1::PolicyRule;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity as QuantityText;
use kube::ResourceExt as _;
use serde_json::Value;

use super::view::{Leader, Managed, Node, Unchecked, Volumes};
use crate::cluster::{Cluster, RequestError, record};

/// Seconds that a Lease may seem overdue, since its holder has another clock.
const LEEWAY: i64 = 60;

#[derive(Default)]
pub(super) struct Surroundings {
    pub(super) leaders: Vec<Leader>,
    pub(super) nodes: Vec<Node>,
    pub(super) volumes: Vec<Volumes>,
    pub(super) managed: Vec<Managed>,
    pub(super) unchecked: Vec<Unchecked>,
}

pub(super) async fn look(
    cluster: &Cluster,
    objects: &[Object],
    image: &str,
    now: Timestamp,
) -> Result<Surroundings, RequestError> {
    let (mut all, mut volumes) = (Surroundings::default(), BTreeMap::new());
    let nodes = ObjectId::core("Node", None, "");
    let see = |live: &Value| from_value(live).map(|live| all.nodes.push(node(live)));
    all.unchecked.extend(list(cluster, &nodes, see).await?);
    // Those in which it has settings, servers or their StatefulSets, and not those in which it only grants other rights.
    let is_own = |it: &Object| it.id.kind == "ConfigMap" || it.id.group == "apps" || lets_make_stateful_sets(&it.body);
    for namespace in namespaces(objects, is_own) {
        let leases = ObjectId::new("coordination.k8s.io", "v1", "Lease", Some(namespace), "");
        let see = |live: &Value| from_value(live).map(|lease| all.leaders.push(leader(lease, now)));
        all.unchecked.extend(list(cluster, &leases, see).await?);
        let claims = ObjectId::core("PersistentVolumeClaim", Some(namespace), "");
        let see = |live: &Value| from_value(live).map(|claim| count(&mut volumes, claim));
        all.unchecked.extend(list(cluster, &claims, see).await?);
    }
    let mut images = BTreeMap::new();
    for namespace in namespaces(objects, |object| lets_make_stateful_sets(&object.body)) {
        let pods = ObjectId::core("Pod", Some(namespace), "");
        let see = |live: &Value| from_value::<Pod>(live).map(|pod| count_images(&mut images, objects, &pod));
        all.unchecked.extend(list(cluster, &pods, see).await?);
    }
    let managed =
        |(found, pods): (String, usize)| Managed { is_skewed: is_other_version(&found, image), image: found, pods };
    all.managed = images.into_iter().map(managed).collect();
    // That is the lock of a run.
    all.leaders.retain(|leader| leader.lease != record::NAME);
    Ok(Surroundings { volumes: volumes.into_values().collect(), ..all })
}

fn namespaces(objects: &[Object], fits: impl Fn(&Object) -> bool) -> BTreeSet<&str> {
    objects.iter().filter(|object| fits(object)).filter_map(|object| object.id.namespace.as_deref()).collect()
}

fn lets_make_stateful_sets(object: &Value) -> bool {
    let rules: Vec<PolicyRule> = from_value(&object["rules"]).unwrap_or_default();
    rules.iter().any(|rule| {
        rule.resources.iter().flatten().any(|resource| resource == "statefulsets")
            && rule.verbs.iter().any(|verb| verb == "create")
    })
}

/// Only of a pod whose StatefulSet was not installed.
fn count_images(all: &mut BTreeMap<String, usize>, installed: &[Object], pod: &Pod) {
    let is_installed = |name: &str| installed.iter().any(|it| it.id.kind == "StatefulSet" && it.id.name == name);
    if pod.owner_references().iter().any(|owner| owner.kind == "StatefulSet" && !is_installed(&owner.name)) {
        let containers = pod.spec.iter().flat_map(|spec| &spec.containers);
        for image in BTreeSet::from_iter(containers.filter_map(|container| container.image.clone())) {
            *all.entry(image).or_default() += 1;
        }
    }
}

/// Admission may put another registry before an image, or pin its tag to a digest.
fn is_other_version(found: &str, installed: &str) -> bool {
    let [found, installed] = [found, installed].map(|image| image.rsplit('/').next().unwrap_or_default());
    let is_pinned = found.split('@').next() == Some(installed);
    found != installed && !is_pinned && found.split([':', '@']).next() == installed.split([':', '@']).next()
}

/// Calls `see` with each object of a kind. The kind is unchecked if it may not be listed, or `see` cannot decode one.
async fn list(
    cluster: &Cluster,
    kind: &ObjectId,
    mut see: impl FnMut(&Value) -> serde_json::Result<()>,
) -> Result<Option<Unchecked>, RequestError> {
    let Some(resource) = cluster.find_resource(kind).await? else { return Ok(None) };
    let mut is_decoded = true;
    let listed = cluster.each(kind, &resource, false, |live| is_decoded &= see(&live).is_ok()).await;
    let why = match listed {
        Ok(()) if is_decoded => return Ok(None),
        Ok(()) => "some of them cannot be decoded",
        Err(RequestError::Forbidden { .. }) => "this account may not list them",
        Err(error) => return Err(error),
    };
    let place = kind.namespace.as_ref().map(|name| format!(" -n {name}")).unwrap_or_default();
    let command = format!("kubectl get {}{place}", resource.plural);
    Ok(Some(Unchecked::new(&resource.plural, why, &command)))
}

fn amount(resources: &BTreeMap<String, QuantityText>, name: &str) -> Quantity {
    resources.get(name).and_then(|text| Quantity::parse(&text.0)).unwrap_or_default()
}

fn bytes(resources: &BTreeMap<String, QuantityText>, name: &str) -> u64 {
    amount(resources, name).units().try_into().unwrap_or(u64::MAX)
}

fn node(live: ClusterNode) -> Node {
    let status = live.status.unwrap_or_default();
    let system = status.node_info.unwrap_or_default();
    let allocatable = status.allocatable.unwrap_or_default();
    let conditions = status.conditions.into_iter().flatten();
    let holding = Vec::from_iter(conditions.filter(|it| it.status == "True").map(|it| it.type_));
    Node {
        name: live.metadata.name.unwrap_or_default(),
        ready: holding.iter().any(|name| name == "Ready"),
        cordoned: live.spec.is_some_and(|spec| spec.unschedulable == Some(true)),
        pressures: holding
            .into_iter()
            .filter(|name| name.ends_with("Pressure") || name == "NetworkUnavailable")
            .collect(),
        version: system.kubelet_version,
        arch: system.architecture,
        cpus: amount(&allocatable, "cpu").millis() as f64 / 1000.0,
        memory: bytes(&allocatable, "memory"),
    }
}

fn leader(lease: Lease, now: Timestamp) -> Leader {
    let spec = lease.spec.unwrap_or_default();
    let lasts = i64::from(spec.lease_duration_seconds.unwrap_or(0));
    let is_renewed = spec.renew_time.is_some_and(|at| now.duration_since(at.0).as_secs() <= lasts + LEEWAY);
    let holder = spec.holder_identity.filter(|holder| !holder.is_empty());
    Leader {
        namespace: lease.metadata.namespace.unwrap_or_default(),
        lease: lease.metadata.name.unwrap_or_default(),
        leading: holder.is_some() && is_renewed,
        holder,
        // With microseconds, as the API server writes it.
        since: spec.acquire_time.map(|at| format!("{:.6}", at.0)),
    }
}

fn count(all: &mut BTreeMap<(String, String), Volumes>, claim: PersistentVolumeClaim) {
    let may_be_unused = claim.annotations().contains_key(first_use::ANNOTATION);
    let namespace = claim.metadata.namespace.unwrap_or_default();
    let storage_class = claim.spec.and_then(|spec| spec.storage_class_name).unwrap_or_default();
    let status = claim.status.unwrap_or_default();
    let key = (namespace.clone(), storage_class.clone());
    let sum = all.entry(key).or_insert(Volumes { namespace, storage_class, ..Volumes::default() });
    sum.claims += 1;
    sum.pending += usize::from(status.phase.as_deref() == Some("Pending") && !may_be_unused);
    sum.lost += usize::from(status.phase.as_deref() == Some("Lost"));
    sum.capacity = sum.capacity.saturating_add(bytes(&status.capacity.unwrap_or_default(), "storage"));
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_lease_leads_while_it_is_held_and_renewed() {
        let leads = |holder: &str, now| {
            let spec = json!({"holderIdentity": holder, "renewTime": "1970-01-01T00:00:00.000000Z", "leaseDurationSeconds": 15});
            leader(from_value(&json!({"spec": spec})).unwrap(), Timestamp::from_second(now).unwrap()).leading
        };
        assert_eq!([leads("a", 75), leads("a", 76), leads("", 0)], [true, false, false]);
    }

    #[test]
    fn a_node_that_does_not_report_is_not_ready() {
        let conditions = json!([{"type": "Ready", "status": "Unknown"}, {"type": "DiskPressure", "status": "True"}]);
        let status = json!({"conditions": conditions, "allocatable": {"cpu": "1500m", "memory": "2Ki"}});
        let told = node(from_value(&json!({"status": status})).unwrap());
        assert_eq!((told.ready, told.cpus, told.memory), (false, 1.5, 2048));
        assert_eq!(told.pressures, ["DiskPressure"]);
    }

    #[test]
    fn claims_are_summed_by_their_class() {
        let mut all = BTreeMap::new();
        for (class, phase, size) in [("a", "Bound", "1Ki"), ("a", "Lost", "2Ki"), ("b", "Pending", "")] {
            let status = json!({"phase": phase, "capacity": {"storage": size}});
            let claim = json!({"spec": {"storageClassName": class}, "status": status});
            count(&mut all, from_value(&claim).unwrap());
        }
        let sums = Vec::from_iter(all.values().map(|sum| (sum.claims, sum.pending, sum.lost, sum.capacity)));
        assert_eq!(sums, [(2, 0, 1, 3072), (1, 1, 0, 0)]);
    }

    #[test]
    fn a_namespace_is_ours_where_a_server_may_make_stateful_sets() {
        let role = |verb: &str| json!({"rules": [{"resources": ["statefulsets"], "verbs": ["get", verb]}]});
        assert_eq!(
            [role("create"), role("list"), json!({})].each_ref().map(lets_make_stateful_sets),
            [true, false, false]
        );
    }

    #[test]
    fn managed_pods_are_counted_by_image_and_only_our_own_image_can_be_skewed() {
        let mut all = BTreeMap::new();
        for (kind, image) in [("StatefulSet", "r/own:1"), ("StatefulSet", "r/own:1"), ("Job", "r/own:0")] {
            let spec = json!({"containers": [{"image": image}, {"image": image}]});
            let pod = json!({"metadata": {"ownerReferences": [{"kind": kind}]}, "spec": spec});
            count_images(&mut all, &[], &from_value(&pod).unwrap());
        }
        assert_eq!(Vec::from_iter(all), [("r/own:1".to_owned(), 2)]);
        let found = ["r/own:1", "r/own@sha256:a", "mirror/r/own:2", "r/own:2@sha256:a", "r/other:1"];
        assert_eq!(found.map(|image| is_other_version(image, "r/own:2")), [true, true, false, false, false]);
    }
}
