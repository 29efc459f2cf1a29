//! Removes a cache whose project no longer exists. IO: the API server.
//!
//! Only a project's status can request a discard, so a placeholder is created, which the controller deletes with the
//! cache. The console may not create projects, so this needs a kubeconfig.

use bko_base::error::{Code, Failure};
use bko_farm_core::api::BuildProject;
use bko_farm_core::build::PROJECT_KEY;
use bko_farm_core::discard;
use bko_farm_core::key::ProjectKey;
use bko_farm_core::settings::Settings;
use bko_farm_core::snapshot;
use bko_farm_dashboard::{Act, Acted};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::api::{Api, DeleteParams, DynamicObject, ListParams, PostParams};

use super::acts;
use super::objects::{self, in_time, unknown_project};

/// Requests the removal. A key without a claim or snapshots is an unknown project.
pub(super) async fn remove(client: &kube::Client, namespace: &str, key: &ProjectKey) -> Result<Acted, Failure> {
    if !has_data(client, namespace, key).await? {
        return Err(unknown_project(key.as_str()));
    }
    let api = Api::<BuildProject>::namespaced(client.clone(), namespace);
    let placeholder = discard::placeholder(key)?;
    let is_ours = match in_time(api.create(&PostParams::default(), &placeholder)).await? {
        Ok(_) => true,
        Err(kube::Error::Api(status)) if status.code == 409 => false,
        Err(error) => return Err(objects::failure(&error, format!("cannot request the removal of the cache {key}"))),
    };
    let acted = acts::act(&api, key.as_str(), Act::Remove, &Settings::default()).await;
    // After a refusal a build is using the project, and after a conflict or a timeout one may be.
    if is_ours && acted.as_ref().is_err_and(|failure| !matches!(failure.code, Code::Refused | Code::NotReady)) {
        let _ = in_time(api.delete(key.as_str(), &DeleteParams::default())).await;
    }
    acted
}

async fn has_data(client: &kube::Client, namespace: &str, key: &ProjectKey) -> Result<bool, Failure> {
    let failure = |error: kube::Error| objects::failure(&error, format!("cannot look for the cache of {key}"));
    let claims = Api::<PersistentVolumeClaim>::namespaced(client.clone(), namespace);
    if in_time(claims.get_opt(&key.cache_claim())).await?.map_err(failure)?.is_some() {
        return Ok(true);
    }
    let snapshots = Api::<DynamicObject>::namespaced_with(client.clone(), namespace, &snapshot::object::resource());
    match in_time(snapshots.list(&ListParams::default().labels(&format!("{PROJECT_KEY}={key}")))).await? {
        Ok(list) => Ok(!list.items.is_empty()),
        // The cluster has no snapshots at all.
        Err(kube::Error::Api(status)) if status.code == 404 => Ok(false),
        Err(error) => Err(failure(error)),
    }
}
