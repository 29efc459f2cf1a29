//! Removes the repository ids that a project in a cluster is pinned to. IO: the API server.

use bko_base::error::Failure;
use bko_farm_core::api::BuildProject;
use bko_farm_core::tenancy::{self, OWNER_ID, REPOSITORY_ID};
use kube::api::{Api, Patch, PatchParams};
use serde_json::json;

use super::objects::{self, in_time, unknown_project};

/// Gives a project to the next verified repository of its name. Returns whether it was pinned.
pub(super) async fn remove(api: &Api<BuildProject>, key: &str) -> Result<bool, Failure> {
    let mut project = objects::get(api, key).await?.ok_or_else(|| unknown_project(key))?;
    if !tenancy::unpin(&mut project.metadata) {
        return Ok(false);
    }
    let patch = json!({"metadata": {"annotations": {REPOSITORY_ID: null, OWNER_ID: null}}});
    let written = in_time(api.patch(key, &PatchParams::default(), &Patch::Merge(patch))).await?;
    written.map(|_| true).map_err(|error| {
        let failure = objects::failure(&error, format!("cannot change the project {key:?}"));
        failure.hint("check that the kubeconfig may patch buildprojects in the daemons' namespace")
    })
}
