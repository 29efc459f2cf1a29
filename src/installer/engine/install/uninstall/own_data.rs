//! Decides which objects of own components an uninstallation keeps. IO: lists claims and custom resources.

use std::collections::BTreeSet;

use bko_base::object::Live;
use bko_core::manifest::OWN_LABEL;
use bko_core::plan::orphan::{self, Observed, Step};
use bko_core::plan::removal::Kept;
use bko_core::plan::{InventoryEntry, Orphan};
use kube::core::ObjectMeta;
use serde_json::Value;

use crate::cluster::{Cluster, RequestError};

/// The objects of own components whose deletion would lose data, and the definitions of objects that stay.
pub(super) async fn kept(cluster: &Cluster, recorded: &[(InventoryEntry, Value)]) -> Result<Vec<Kept>, RequestError> {
    let (mut kept, mut deleted, mut definitions) = (Vec::new(), BTreeSet::new(), Vec::new());
    for (entry, live) in recorded {
        if entry.id.kind == "CustomResourceDefinition" && Live(live).label(OWN_LABEL).is_some() {
            definitions.push((entry, cluster.instances(live).await?));
        } else if cluster.holds_own_data(&entry.id, live).await? {
            kept.push(Kept { id: entry.id.clone(), why: "it may contain data".to_owned() });
        } else {
            deleted.extend(uid_to_delete(entry, live));
        }
    }
    let instances = definitions.iter().flat_map(|(_, instances)| instances);
    let instances: Vec<&ObjectMeta> = instances.map(|(_, object)| &object.metadata).collect();
    add_dependents(&mut deleted, &instances);
    for (entry, instances) in &definitions {
        let stays = |metadata: &ObjectMeta| metadata.uid.as_ref().is_none_or(|uid| !deleted.contains(uid));
        if let Some((id, _)) = instances.iter().find(|(_, object)| stays(&object.metadata)) {
            kept.push(Kept { id: entry.id.clone(), why: format!("{id} stays, and needs it") });
        }
    }
    Ok(kept)
}

/// The UID of a recorded object, unless it is protected, is no longer ours, or stays if it has contents.
fn uid_to_delete(entry: &InventoryEntry, live: &Value) -> Option<String> {
    match orphan::decide(&Observed { entry, live: Some(live), foreign: None, instances: None }) {
        Step::Done(Orphan::Ours { uid, .. }) => Some(uid),
        _ => None,
    }
}

/// Adds the UIDs of the objects that the garbage collector takes, because all their owners are deleted.
fn add_dependents(deleted: &mut BTreeSet<String>, objects: &[&ObjectMeta]) {
    loop {
        let before = deleted.len();
        for object in objects {
            let owners = object.owner_references.as_deref().unwrap_or_default();
            if !owners.is_empty() && owners.iter().all(|owner| deleted.contains(&owner.uid)) {
                deleted.extend(object.uid.clone());
            }
        }
        if deleted.len() == before {
            return;
        }
    }
}
