//! Starts a Garage that was installed without a pod. IO: the API server.
//!
//! Nothing stops it again, because it frees the space of a deleted bucket only some time later.

use bko_apps_core::config::NAMESPACE;
use bko_base::json;
use bko_runtime::requests::{Error, Requests};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::autoscaling::v1::{Scale, ScaleSpec};
use kube::Resource as _;

const NAME: &str = "garage";

/// Scales Garage from zero to one pod. The installer leaves alone what was written through the subresource `scale`.
pub(super) async fn garage(requests: &Requests) -> Result<(), Error> {
    let path = StatefulSet::url_path(&(), Some(NAMESPACE));
    let scale: Scale = requests.get(&format!("{path}/{NAME}/scale")).await?.decode()?;
    if scale.spec.and_then(|spec| spec.replicas).unwrap_or(0) == 0 {
        let one = Scale { spec: Some(ScaleSpec { replicas: Some(1) }), ..Scale::default() };
        requests.at(path).patch(&scale.metadata, Some("scale"), json::to_value(&one)).await?;
        tracing::info!("started the bucket server, since a bucket needs it");
    }
    Ok(())
}
