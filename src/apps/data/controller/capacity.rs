//! Reads what is free on the cluster's nodes. It is read only for a size that grows. IO: the API server.

use bko_apps_core::fit::{Capacity, Replaced, Resize};
use bko_runtime::requests::{Error, Requests};
use k8s_openapi::api::core::v1::{Node, Pod};

/// The capacity that is free once the `replaced` pods are gone, or `None` if that cannot be known. For a caller who may
/// not list all pods, the nodes count as empty. The capacity of a cluster that may grow is unknown.
///
/// # Errors
/// A request has failed for another reason than a missing right.
pub async fn read(requests: &Requests, replaced: &Replaced) -> Result<Option<Capacity>, Error> {
    read_nodes(requests, replaced, false).await
}

/// Like [`read`], for processes. No instance is stopped in the hope of a new node, so then the present ones count.
///
/// # Errors
/// As [`read`].
pub async fn read_for(requests: &Requests, resize: &Resize<'_>) -> Result<Option<Capacity>, Error> {
    read_nodes(requests, &resize.replaced(), resize.stops_instances()).await
}

async fn read_nodes(requests: &Requests, replaced: &Replaced, must_fit_now: bool) -> Result<Option<Capacity>, Error> {
    let nodes = unless_forbidden(requests.of::<Node>(None).list::<Node>("").await)?;
    let Some(capacity) = Capacity::of_nodes(&nodes).filter(|capacity| must_fit_now || !capacity.may_grow) else {
        return Ok(None);
    };
    let pods = unless_forbidden(requests.of::<Pod>(None).list::<Pod>("").await)?;
    Ok(Some(capacity.beside(&pods, replaced)))
}

fn unless_forbidden<T>(listed: Result<Vec<T>, Error>) -> Result<Vec<T>, Error> {
    match listed {
        Err(error) if error.code() == Some(403) => Ok(Vec::new()),
        other => other,
    }
}
