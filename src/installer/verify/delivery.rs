//! Whether the controller of delivery acts. A package would need a registry and a cell, which are the user's. Shell.

use std::time::Duration;

use bko_base::error::failed;
use bko_base::json;
use bko_delivery_core::api::{PackageDeployment, PackageDeploymentSpec, PackageRef};

use super::api;
use super::scratch::Scratch;
use super::trial::{Trial, persist};

const API_VERSION: &str = "datakit.infoblox.dev/v1alpha1";
/// Longer than a new leader waits for the Lease.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) async fn verify(trial: &Trial<'_>, scratch: &Scratch) {
    if !trial.tries("delivery") {
        return;
    }
    let work = async {
        let (name, all) =
            (scratch.app(), format!("/apis/{API_VERSION}/namespaces/{}/packagedeployments", scratch.namespace()));
        // No cell has this name, so nothing is pulled or run.
        let package = PackageRef {
            name: "verify".into(),
            version: "1.0.0".into(),
            registry: "registry.invalid/verify".into(),
            ..PackageRef::default()
        };
        let spec = PackageDeploymentSpec { cell: Some(name.clone()), package, ..PackageDeploymentSpec::default() };
        api::create(&trial.client, &all, &json::to_value(&PackageDeployment::new(&name, spec))).await?;
        persist(ANSWER_TIMEOUT, async || {
            let live: Option<PackageDeployment> = api::get(&trial.client, &format!("{all}/{name}")).await?.object()?;
            let status = live.and_then(|deployment| deployment.status).unwrap_or_default();
            if status.conditions.iter().any(|condition| condition.reason == "CellNotFound") {
                return Ok("the controller responds to a PackageDeployment; no package was run".to_owned());
            }
            let namespace = trial.installation.text("delivery.namespace");
            Err(failed(format!(
                "the controller did not respond to a PackageDeployment within {} s",
                ANSWER_TIMEOUT.as_secs()
            ))
            .hint(format!("read the log of the controller's pod in namespace {namespace}")))
        })
        .await
    };
    trial.step("delivery", &[], work).await;
}
