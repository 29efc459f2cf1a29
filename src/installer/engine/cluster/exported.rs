//! An export in the cluster: finds what it was made from, and marks the Secrets of its first step.

use std::collections::BTreeSet;

use bko_base::json::to_value;
use bko_base::names::{COMPONENT_LABEL, INSTALLER_MANAGER, OPERATOR_NAMESPACE};
use bko_base::object::{Live, ObjectId};
use bko_core::manifest::Declarations;
use bko_core::manifest::export::{Recipe, lacking_marks};
use bko_core::plan::is_applied;
use kube::api::{Patch, PatchParams};
use serde_json::{Map, Value, json};

use super::record::{self, RecordError};
use super::request::Target;
use super::{Cluster, RequestError};

/// Owns the marks. Under our usual name, the next renewal of a certificate would take them away.
const MARKER: &str = "bko-install-export";

/// An installation that was applied from an export.
#[derive(Debug)]
pub(crate) enum Exported {
    /// It says what it was made from.
    From(Recipe),
    /// It does not: an earlier version wrote it, or its ConfigMap is lost.
    Unknown,
}

fn recipe_id(namespace: Option<&str>) -> ObjectId {
    ObjectId::core("ConfigMap", namespace, Recipe::CONFIG_MAP)
}

/// The ConfigMap of an export's recipe: in this namespace, or, if that is the default, in any.
///
/// # Errors
/// When it cannot be looked for, or when there are several.
pub async fn recipe_map(cluster: &Cluster, namespace: &str) -> Result<Option<Value>, RecordError> {
    let found = permitted(cluster.get(&recipe_id(Some(namespace))).await)?;
    if found.is_some() || namespace != OPERATOR_NAMESPACE {
        return Ok(found);
    }
    let mut all = permitted(cluster.labelled(&recipe_id(None), Recipe::LABEL).await)?;
    if all.len() > 1 {
        let namespaces = all.into_iter().filter_map(|map| map.metadata.namespace).collect();
        return Err(RecordError::Several { namespaces });
    }
    Ok(all.pop().map(|map| to_value(&map)))
}

/// The recipe of an export that was applied over the installer's record in this namespace. Where there is one, it
/// says what is installed, and the record's profile and values are out of date.
///
/// # Errors
/// When either cannot be read.
pub async fn newer_recipe(cluster: &Cluster, namespace: &str) -> Result<Option<Recipe>, RecordError> {
    let Some(recipe) = permitted(cluster.get(&recipe_id(Some(namespace))).await)? else { return Ok(None) };
    let record = permitted(cluster.get(&ObjectId::core("ConfigMap", Some(namespace), record::NAME)).await)?;
    if !record.is_some_and(|record| Recipe::supersedes(&recipe, &record)) {
        return Ok(None);
    }
    Recipe::of(&recipe).map(Some).ok_or_else(|| RecordError::MalformedExport { namespace: namespace.to_owned() })
}

/// Notes that the installer has taken over the export in this namespace, if there is one: see [`Recipe::supersedes`].
pub(crate) async fn mark_taken_over(cluster: &Cluster, namespace: &str) -> Result<(), RequestError> {
    let id = recipe_id(Some(namespace));
    if cluster.get(&id).await?.is_some_and(|recipe| Live(&recipe).label(Recipe::LABEL).is_some()) {
        mark(cluster, &id, json!({"labels": {Recipe::LABEL: null}})).await?;
    }
    Ok(())
}

/// The export in this namespace, or, if that is the default, in any. What may not be read is not found.
pub(crate) async fn find(cluster: &Cluster, namespace: &str) -> Result<Option<Exported>, RecordError> {
    if let Some(live) = recipe_map(cluster, namespace).await? {
        return Ok(Some(Recipe::of(&live).map_or(Exported::Unknown, Exported::From)));
    }
    let ours = format!("app.kubernetes.io/managed-by={INSTALLER_MANAGER}");
    for (group, kind) in [("apps", "Deployment"), ("", "ServiceAccount")] {
        let kind = ObjectId::new(group, "v1", kind, Some(namespace), "");
        let objects = permitted(cluster.labelled(&kind, &ours).await)?;
        // The first object that we have applied ourselves makes it an installation that lost its record.
        if !objects.is_empty() {
            return Ok((!objects.iter().any(|object| is_applied(&to_value(object)))).then_some(Exported::Unknown));
        }
    }
    Ok(None)
}

/// The components that have a Deployment, since an export has no inventory. `None` if they may not be listed.
pub(crate) async fn components(cluster: &Cluster) -> Result<Option<BTreeSet<String>>, RecordError> {
    let listed = cluster.labelled(&ObjectId::new("apps", "v1", "Deployment", None, ""), COMPONENT_LABEL).await;
    let deployments = permitted(listed.map(Some))?;
    Ok(deployments.map(|all| all.into_iter().filter_map(|one| one.metadata.labels?.remove(COMPONENT_LABEL)).collect()))
}

fn permitted<T: Default>(answer: Result<T, RequestError>) -> Result<T, RecordError> {
    match answer {
        Err(RequestError::Forbidden { .. }) => Ok(T::default()),
        answer => answer.map_err(|source| RecordError::Request { what: "read", source }),
    }
}

/// Keeps Argo CD from pruning these Secrets. Writes only those that lack a mark.
///
/// # Errors
/// When the API server does not answer, or refuses.
pub async fn mark_secrets(cluster: &Cluster, declared: &Declarations) -> Result<(), RequestError> {
    for (namespace, name) in declared.places() {
        let id = ObjectId::core("Secret", Some(&namespace), &name);
        let marks = cluster.get(&id).await?.as_ref().map(lacking_marks).unwrap_or_default();
        if marks.is_empty() {
            continue;
        }
        let marks: Map<String, Value> = marks.into_iter().map(|(name, value)| (name.into(), value.into())).collect();
        mark(cluster, &id, json!({"annotations": marks})).await?;
    }
    Ok(())
}

async fn mark(cluster: &Cluster, id: &ObjectId, metadata: Value) -> Result<(), RequestError> {
    let patch = Patch::Merge(json!({"metadata": metadata}));
    let params = PatchParams { field_manager: Some(MARKER.into()), ..PatchParams::default() };
    let resource = cluster.resource(id).await?;
    let target = Target { verb: "mark", object: id, resource: &resource };
    cluster.send(&target, target.collection().patch(&id.name, &params, &patch)).await?;
    Ok(())
}
