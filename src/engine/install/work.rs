//! Finds the running work that an uninstall or a rollback would cut. Shell.

use std::collections::BTreeSet;

use bko_core::family::Work;
use bko_core::object::ObjectId;
use serde_json::Value;

use super::error::InstallError;
use crate::cluster::{Cluster, RequestError};

/// The name of the work that runs with a custom resource, unless `cut` consents to its end.
pub(super) fn in_use(cluster: &Cluster, id: &ObjectId, object: &Value, cut: &BTreeSet<String>) -> Option<&'static str> {
    let work = cluster.families().iter().find(|family| family.group == id.group)?.work?;
    (!cut.contains(work.plural) && (work.is_running)(object)).then_some(work.plural)
}

/// Refuses while work runs in the installation that has these objects.
pub(super) async fn refuse_if_running(
    cluster: &Cluster,
    installed: &[ObjectId],
    cut: &BTreeSet<String>,
) -> Result<(), InstallError> {
    for family in cluster.families() {
        let Some(work) = family.work.filter(|work| !cut.contains(work.plural)) else { continue };
        let objects = running(cluster, installed, family.group, work)
            .await
            .map_err(|error| InstallError::Observe(vec![error]))?;
        if !objects.is_empty() {
            return Err(InstallError::InUse { work: work.plural, objects });
        }
    }
    Ok(())
}

async fn running(
    cluster: &Cluster,
    installed: &[ObjectId],
    group: &str,
    work: Work,
) -> Result<Vec<String>, RequestError> {
    let is_of_group = |id: &ObjectId| id.name.split_once('.').is_some_and(|(_, rest)| rest == group);
    // A definition is the whole cluster's, and so are its objects.
    let namespaces: BTreeSet<_> = installed.iter().filter_map(|id| id.namespace.as_ref()).collect();
    let mut running = Vec::new();
    for definition in installed.iter().filter(|id| id.kind == "CustomResourceDefinition" && is_of_group(id)) {
        let Some(live) = cluster.get(definition).await? else { continue };
        for (id, object) in cluster.instances(&live).await? {
            let ours = id.namespace.as_ref().is_some_and(|namespace| namespaces.contains(namespace));
            running.extend((ours && (work.is_running)(&object.data)).then(|| id.to_string()));
        }
    }
    Ok(running)
}
