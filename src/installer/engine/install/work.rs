//! Finds the running work and the data that a run would destroy. Shell.

use std::collections::BTreeSet;

use bko_base::object::ObjectId;
use bko_core::family::{Family, Work};
use bko_core::plan::{Plan, Record};
use serde_json::Value;

use super::error::InstallError;
use super::installation::Scope;
use crate::cluster::{Cluster, RequestError};

/// The name of the work that runs with a custom resource, unless `cut` consents to its end.
pub(super) fn in_use(cluster: &Cluster, id: &ObjectId, object: &Value, cut: &BTreeSet<String>) -> Option<&'static str> {
    let work = cluster.families().iter().find(|family| family.group == id.group)?.work?;
    (!cut.contains(work.plural) && (work.is_running)(object)).then_some(work.plural)
}

/// Refuses while work runs in the installation that has these objects.
pub(super) async fn refuse_if_running(
    cluster: &Cluster,
    families: &[Family],
    installed: &[ObjectId],
    cut: &BTreeSet<String>,
) -> Result<(), InstallError> {
    for family in families {
        let Some(work) = family.work.filter(|work| !cut.contains(work.plural)) else { continue };
        let objects =
            running(cluster, installed, family, work).await.map_err(|error| InstallError::Observe(vec![error]))?;
        if !objects.is_empty() {
            return Err(refusal(families, work.plural, objects));
        }
    }
    Ok(())
}

/// The error for these objects with work of this name.
pub(super) fn refusal(families: &[Family], work: &'static str, objects: Vec<String>) -> InstallError {
    let family = families.iter().find(|family| family.work.is_some_and(|own| own.plural == work));
    InstallError::InUse { work, objects, advice: family.map_or("end them", |family| family.how_work_ends) }
}

async fn running(
    cluster: &Cluster,
    installed: &[ObjectId],
    family: &Family,
    work: Work,
) -> Result<Vec<String>, RequestError> {
    // A definition is the whole cluster's, and so are its objects.
    let namespaces: BTreeSet<_> = installed.iter().filter_map(|id| id.namespace.as_ref()).collect();
    let mut running = Vec::new();
    for definition in installed.iter().filter(|id| defines(id, family.group)) {
        let Some(live) = cluster.get(definition).await? else { continue };
        for (id, object) in cluster.instances(&live).await? {
            let ours = family.controller.is_some()
                || id.namespace.as_ref().is_some_and(|namespace| namespaces.contains(namespace));
            running.extend((ours && (work.is_running)(&object.data)).then(|| id.to_string()));
        }
    }
    Ok(running)
}

/// A plan that leaves a family no definition removes that family. It needs the consents of an uninstall. One that
/// prunes only some kinds, as a rollback to a version without them does, ends only the work of those.
pub(super) async fn guard_removal(
    cluster: &Cluster,
    plan: &Plan,
    installed: Option<&Record>,
    scope: &Scope,
) -> Result<(), InstallError> {
    let going = || plan.deletions.iter().map(|deletion| &deletion.id);
    for family in cluster.families().iter().filter(|family| going().any(|id| defines(id, family.group))) {
        let inventory = installed.iter().flat_map(|record| &record.inventory);
        let is_unwanted = |id: &ObjectId| going().chain(plan.kept.iter().map(|entry| &entry.id)).any(|one| one == id);
        let ids = inventory.map(|entry| &entry.id).filter(|id| !defines(id, family.group) || is_unwanted(id));
        let installed: Vec<ObjectId> = ids.cloned().collect();
        refuse_if_running(cluster, &[*family], &installed, &scope.cut).await?;
        let Some(data) = family.data.filter(|data| !scope.delete.contains(data.plural)) else { continue };
        for namespace in going().filter(|id| id.kind == "Namespace") {
            let claims = ObjectId::core("PersistentVolumeClaim", Some(&namespace.name), "");
            if !cluster.labelled(&claims, data.selector).await.map_err(InstallError::Apply)?.is_empty() {
                return Err(InstallError::HoldsData { data: data.plural, namespace: namespace.name.clone() });
            }
        }
    }
    Ok(())
}

/// Why this object stays, if it is a family's key to data that outlives the installation.
pub(super) fn kept_key(cluster: &Cluster, id: &ObjectId) -> Option<String> {
    let mut keys = cluster.families().iter().flat_map(|family| family.kept_keys);
    let found = keys.find(|key| {
        let namespace = if key.namespace.is_empty() { id.namespace.as_deref() } else { Some(key.namespace) };
        *id == ObjectId::core("Secret", namespace, key.name)
    });
    found.map(|key| key.why.to_owned())
}

/// Why a prune leaves this object: it is a kept key, or a family's namespace of data or a Secret there while data is left.
pub(super) async fn stays_with_data(
    cluster: &Cluster,
    id: &ObjectId,
    scope: &Scope,
) -> Result<Option<String>, InstallError> {
    if let Some(why) = kept_key(cluster, id) {
        return Ok(Some(why));
    }
    let namespace = match id.kind.as_str() {
        "Namespace" => id.name.as_str(),
        "Secret" => id.namespace.as_deref().unwrap_or_default(),
        _ => return Ok(None),
    };
    let family = cluster.families().iter().find(|family| family.data_namespace == Some(namespace));
    let data = family.and_then(|family| family.data).filter(|data| !scope.delete.contains(data.plural));
    let Some(data) = data else { return Ok(None) };
    let claims = ObjectId::core("PersistentVolumeClaim", Some(namespace), "");
    let claims = cluster.labelled(&claims, data.selector).await.map_err(|error| InstallError::Observe(vec![error]))?;
    let why = format!("it is kept with the {} in {namespace}; --delete-{} deletes it", data.singular, data.plural);
    Ok((!claims.is_empty()).then_some(why))
}

pub(super) fn defines(id: &ObjectId, group: &str) -> bool {
    id.kind == "CustomResourceDefinition" && id.name.split_once('.').is_some_and(|(_, rest)| rest == group)
}
