//! Which builds run, for what would be in their way.

use std::collections::BTreeSet;

use serde_json::Value;

use super::error::InstallError;
use crate::cluster::{Cluster, RequestError};
use crate::manifest::ObjectId;

/// Whether builds are registered with a custom resource.
pub(super) fn has_builds(object: &Value) -> bool {
    object.pointer("/status/inflight").and_then(Value::as_array).is_some_and(|running| !running.is_empty())
}

/// Refuses while builds of an installation run, of which these are the objects.
pub(super) async fn brake(cluster: &Cluster, installed: &[ObjectId]) -> Result<(), InstallError> {
    let running = running(cluster, installed).await.map_err(|error| InstallError::Observe(vec![error]))?;
    if running.is_empty() { Ok(()) } else { Err(InstallError::Builds(running)) }
}

async fn running(cluster: &Cluster, installed: &[ObjectId]) -> Result<Vec<String>, RequestError> {
    // A definition is the whole cluster's, and so are its objects.
    let namespaces: BTreeSet<_> = installed.iter().filter_map(|id| id.namespace.as_ref()).collect();
    let mut running = Vec::new();
    for definition in installed.iter().filter(|id| id.kind == "CustomResourceDefinition") {
        let Some(live) = cluster.get(definition).await? else { continue };
        for (id, object) in cluster.instances(&live).await? {
            let ours = id.namespace.as_ref().is_some_and(|namespace| namespaces.contains(namespace));
            running.extend((ours && has_builds(&object.data)).then(|| id.to_string()));
        }
    }
    Ok(running)
}
