//! Decides about an object that is recorded and no longer wanted.
//!
//! In: [`Observed`]. Out: [`Step`], the verdict or the list that it still needs. No IO.

use std::collections::BTreeSet;

use bko_base::names::{COMPONENT_LABEL, INSTALLER_MANAGER};
use bko_base::object::{BOOTSTRAP, Live, ObjectId};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use serde_json::{Value, json};

use super::entry::InventoryEntry;
use super::ownership::{is_ours, tracker};
use super::prune::{Orphan, PruneGuard};

/// The annotation that keeps an object.
pub const KEEP: &str = "bko-install/keep";
/// With the value `uninstall`, this annotation limits [`KEEP`] to upgrades and rollbacks.
const KEEP_UNTIL: &str = "bko-install/keep-until";

/// How many foreign objects a message names.
const SHOWN: usize = 5;

/// What is known of a recorded object so far.
pub struct Observed<'a> {
    /// Its entry in the inventory.
    pub entry: &'a InventoryEntry,
    /// The live object, if there is one.
    pub live: Option<&'a Value>,
    /// The answer to [`Step::ListNamespace`].
    pub foreign: Option<Vec<ObjectId>>,
    /// The answer to [`Step::CountInstances`].
    pub instances: Option<usize>,
}

/// What the caller does next.
#[derive(Debug, PartialEq, Eq)]
pub enum Step<'a> {
    /// List the foreign objects in this namespace, and decide again.
    ListNamespace,
    /// Count the objects of this definition, and decide again.
    CountInstances(&'a Value),
    /// Refuse: this GitOps tool would bring the object back.
    Tracked(String),
    /// The verdict.
    Done(Orphan),
}

/// Decides whether the object may be deleted, and what needs consent.
pub fn decide<'a>(observed: &Observed<'a>) -> Step<'a> {
    let Some(live) = observed.live else { return Step::Done(Orphan::Gone) };
    let id = &observed.entry.id;
    match custody(observed.entry, live) {
        Custody::Foreign(why) => return Step::Done(Orphan::Foreign(why.into())),
        Custody::Kept => return Step::Done(Orphan::Kept),
        _ if Live(live).annotation(KEEP) == Some("true") => return Step::Done(Orphan::Kept),
        Custody::Tracked(owner) => return Step::Tracked(owner),
        Custody::Ours => {}
    }
    let guard = match (id.group.as_str(), id.kind.as_str()) {
        ("", "Namespace") => {
            let Some(foreign) = &observed.foreign else { return Step::ListNamespace };
            (!foreign.is_empty()).then(|| PruneGuard::Foreign { objects: excerpt(foreign) })
        }
        ("apiextensions.k8s.io", "CustomResourceDefinition") => {
            let Some(count) = observed.instances else { return Step::CountInstances(live) };
            (count > 0).then_some(PruneGuard::Instances { count })
        }
        ("", "PersistentVolumeClaim") => Some(PruneGuard::Volume),
        _ => None,
    };
    let uid = Live(live).uid().unwrap_or_default().to_owned();
    Step::Done(Orphan::Ours { uid, guards: guard.into_iter().collect() })
}

/// Whether a recorded object is still ours to delete. Prune and uninstall share this rule.
pub(super) enum Custody {
    Ours,
    Foreign(&'static str),
    Kept,
    Tracked(String),
}

pub(super) fn custody(entry: &InventoryEntry, live: &Value) -> Custody {
    if entry.uid.as_deref().is_some_and(|recorded| Some(recorded) != Live(live).uid()) {
        Custody::Foreign("the name now belongs to another object")
    } else if !is_ours(live) {
        Custody::Foreign("the object no longer has the installation's label")
    } else if Live(live).annotation(KEEP) == Some("true") && Live(live).annotation(KEEP_UNTIL) != Some("uninstall") {
        Custody::Kept
    } else {
        tracker(&entry.id, live).map_or(Custody::Ours, Custody::Tracked)
    }
}

fn excerpt(foreign: &[ObjectId]) -> Vec<String> {
    let mut names: Vec<String> = foreign.iter().map(|id| format!("{} {}", id.kind, id.name)).collect();
    names.sort();
    if foreign.len() > SHOWN {
        names.truncate(SHOWN);
        names.push(format!("and {} more", foreign.len() - SHOWN));
    }
    names
}

/// The uids of what the garbage collector takes from a namespace once `going` is deleted. `listed` are all objects of
/// that namespace, and `kinds` those that were listed. Any other owner may stay, and a claim is data.
pub fn collected<'a>(
    listed: &'a [(ObjectId, ObjectMeta)],
    kinds: &[ObjectId],
    going: &[InventoryEntry],
) -> BTreeSet<&'a str> {
    let all = || listed.iter().filter_map(|(id, metadata)| Some((id, metadata, metadata.uid.as_deref()?)));
    let present: BTreeSet<&str> = all().map(|(.., uid)| uid).collect();
    let is_gone = |owner: &OwnerReference| {
        let group = owner.api_version.split_once('/').map_or("", |(group, _)| group);
        !present.contains(&*owner.uid) && kinds.iter().any(|kind| kind.group == group && kind.kind == owner.kind)
    };
    let is_deleted = |id: &ObjectId, metadata: &ObjectMeta| {
        let entry = going.iter().find(|entry| entry.id.to_ref() == id.to_ref());
        entry.is_some_and(|entry| matches!(custody(entry, &json!({"metadata": metadata})), Custody::Ours))
    };
    let mut taken: BTreeSet<&str> =
        all().filter(|(id, metadata, _)| is_deleted(id, metadata)).map(|(.., uid)| uid).collect();
    loop {
        let before = taken.len();
        for (_, metadata, uid) in all().filter(|(id, ..)| id.kind != "PersistentVolumeClaim") {
            let owners = metadata.owner_references.as_deref().unwrap_or_default();
            if !owners.is_empty() && owners.iter().all(|owner| taken.contains(&*owner.uid) || is_gone(owner)) {
                taken.insert(uid);
            }
        }
        if taken.len() == before {
            return taken;
        }
    }
}

/// Whether an unrecorded object belongs to somebody else. `our_managers` are
/// the field managers of the installer and of the controllers that it runs.
pub fn is_foreign(id: &ObjectId, metadata: &ObjectMeta, our_managers: &[&str]) -> bool {
    !is_made_by_kubernetes(id, metadata) && !is_our_state(id, metadata, our_managers)
}

fn is_made_by_kubernetes(kind: &ObjectId, metadata: &ObjectMeta) -> bool {
    let name = metadata.name.as_deref().unwrap_or_default();
    let owned = metadata.owner_references.as_ref().is_some_and(|owners| !owners.is_empty());
    let by = |label: &str| metadata.labels.as_ref().and_then(|labels| labels.get(label)).map(String::as_str);
    match (kind.group.as_str(), kind.kind.as_str()) {
        ("" | "events.k8s.io", "Event") | ("", "Endpoints") | ("metrics.k8s.io", _) => true,
        ("", "ConfigMap") => name == "kube-root-ca.crt",
        ("", "ServiceAccount") => name == "default",
        ("", "Secret") => {
            let annotations = metadata.annotations.as_ref();
            annotations.is_some_and(|all| all.contains_key("kubernetes.io/service-account.name"))
        }
        ("discovery.k8s.io", "EndpointSlice") => by("endpointslice.kubernetes.io/managed-by").is_some(),
        // A claim is data, whoever owns it.
        ("", "PersistentVolumeClaim") => false,
        _ => owned,
    }
}

/// What this installation, or the controller that it runs, has made besides
/// what is recorded: the record itself, leases. And what the first step of an
/// export needed: it is over when an installation takes over from the export.
fn is_our_state(kind: &ObjectId, metadata: &ObjectMeta, our_managers: &[&str]) -> bool {
    let label = |name: &str| metadata.labels.as_ref().and_then(|labels| labels.get(name)).map(String::as_str);
    if label(COMPONENT_LABEL) == Some(BOOTSTRAP.1) && label("app.kubernetes.io/managed-by") == Some(INSTALLER_MANAGER) {
        return true;
    }
    let managers = metadata.managed_fields.iter().flatten().filter_map(|entry| entry.manager.as_deref());
    let mut ours = managers.filter(|manager| our_managers.contains(manager));
    kind.kind != "PersistentVolumeClaim" && ours.next().is_some()
}

#[cfg(test)]
mod tests {
    use bko_base::object::Runlevel;

    use super::*;

    fn entry(group: &str, kind: &str) -> InventoryEntry {
        let id = ObjectId::new(group, "v1", kind, None, "a");
        InventoryEntry {
            id,
            uid: Some("u".into()),
            component: "c".into(),
            runlevel: Runlevel::Rc0,
            digest: String::new(),
            added: None,
        }
    }

    fn live(uid: &str, manager: &str, keep: &str, tracker: Option<&str>) -> Value {
        let labels = json!({"app.kubernetes.io/managed-by": manager, "argocd.argoproj.io/instance": tracker});
        json!({"metadata": {"uid": uid, "labels": labels, "annotations": {KEEP: keep}}})
    }

    fn ours(guards: &[PruneGuard]) -> Step<'static> {
        Step::Done(Orphan::Ours { uid: "u".into(), guards: guards.to_vec() })
    }

    #[test]
    fn only_our_own_object_is_deleted() {
        let foreign = |why: &str| Step::Done(Orphan::Foreign(why.into()));
        let entry = &entry("", "Service");
        for (live, step) in [
            (None, Step::Done(Orphan::Gone)),
            (Some(live("v", "Helm", "true", Some("x"))), foreign("the name now belongs to another object")),
            (Some(live("u", "Helm", "true", Some("x"))), foreign("the object no longer has the installation's label")),
            (Some(live("u", INSTALLER_MANAGER, "true", Some("x"))), Step::Done(Orphan::Kept)),
            (Some(live("u", INSTALLER_MANAGER, "false", Some("x"))), Step::Tracked("Argo CD application x".into())),
            (Some(live("u", INSTALLER_MANAGER, "false", None)), ours(&[])),
        ] {
            assert_eq!(decide(&Observed { entry, live: live.as_ref(), foreign: None, instances: None }), step);
        }
    }

    #[test]
    fn an_object_with_content_needs_consent() {
        let live = live("u", INSTALLER_MANAGER, "", None);
        let namespace = entry("", "Namespace");
        let definition = entry("apiextensions.k8s.io", "CustomResourceDefinition");
        let pods = ["g", "f", "e", "d", "c", "b", "a"].map(|name| ObjectId::core("Pod", Some("a"), name)).to_vec();
        let objects = ["Pod a", "Pod b", "Pod c", "Pod d", "Pod e", "and 2 more"].map(String::from).to_vec();
        for (entry, foreign, instances, step) in [
            (&namespace, None, None, Step::ListNamespace),
            (&namespace, Some(Vec::new()), None, ours(&[])),
            (&namespace, Some(pods), None, ours(&[PruneGuard::Foreign { objects }])),
            (&definition, None, None, Step::CountInstances(&live)),
            (&definition, None, Some(0), ours(&[])),
            (&definition, None, Some(2), ours(&[PruneGuard::Instances { count: 2 }])),
            (&entry("", "PersistentVolumeClaim"), None, None, ours(&[PruneGuard::Volume])),
        ] {
            assert_eq!(decide(&Observed { entry, live: Some(&live), foreign, instances }), step);
        }
    }

    #[test]
    fn an_object_is_collected_only_if_all_its_owners_go() {
        let object = |kind: &str, uid: &str, owners: &[(&str, &str)]| -> (ObjectId, ObjectMeta) {
            let owner = |(kind, uid): &(&str, &str)| json!({"apiVersion": "v1", "kind": kind, "name": uid, "uid": uid});
            let metadata = json!({
                "uid": uid,
                "labels": {"app.kubernetes.io/managed-by": INSTALLER_MANAGER},
                "annotations": {KEEP: (uid == "kept").to_string()},
                "ownerReferences": Vec::from_iter(owners.iter().map(owner)),
            });
            (ObjectId::core(kind, Some("n"), uid), bko_base::json::from_value(&metadata).unwrap())
        };
        let listed = [
            object("ConfigMap", "ours", &[]),
            object("ConfigMap", "kept", &[]),
            object("ConfigMap", "theirs", &[]),
            object("Secret", "grandchild", &[("Secret", "child")]),
            object("Secret", "child", &[("ConfigMap", "ours")]),
            object("Secret", "left", &[("ConfigMap", "gone")]),
            object("Secret", "of-kept", &[("ConfigMap", "kept")]),
            object("Secret", "shared", &[("ConfigMap", "ours"), ("ConfigMap", "theirs")]),
            object("Secret", "of-the-cluster", &[("Node", "outside")]),
            object("Secret", "below-that", &[("Secret", "of-the-cluster")]),
            object("PersistentVolumeClaim", "data", &[("ConfigMap", "ours")]),
        ];
        let going = [0, 1].map(|at| InventoryEntry { id: listed[at].0.clone(), uid: None, ..entry("", "") });
        let kinds = ["ConfigMap", "Secret"].map(|kind| ObjectId::core(kind, None, ""));
        assert_eq!(Vec::from_iter(collected(&listed, &kinds, &going)), ["child", "grandchild", "left", "ours"]);
    }

    #[test]
    fn an_object_is_foreign_unless_kubernetes_or_we_made_it() {
        let by = |manager: &str| json!({"managedFields": [{"manager": manager}]});
        for (kind, metadata, foreign) in [
            ("ConfigMap", json!({"name": "kube-root-ca.crt"}), false),
            ("ConfigMap", by("kubectl"), true),
            ("ConfigMap", by("us"), false),
            ("PersistentVolumeClaim", by("us"), true),
            ("Event", by("kubelet"), false),
        ] {
            let parsed = bko_base::json::from_value(&metadata).unwrap();
            assert_eq!(is_foreign(&entry("", kind).id, &parsed, &["us"]), foreign, "{kind} {metadata}");
        }
    }
}
