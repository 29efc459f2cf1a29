//! What the last controller does as it ends: it leads the routes with affinity back to their Services. Nobody would
//! take an ended instance off such a route, or add a new one. IO: the API server.

use std::sync::Arc;
use std::time::Duration;

use bko_apps_core::api::{MANAGER, label};
use bko_apps_core::config::NAMESPACE;
use bko_apps_core::{edge, kinds, project, reconcile};
use bko_base::json;
use bko_base::object::Live;
use bko_runtime::requests::{Error, Requests};
use bko_runtime::server::Server;
use bko_runtime::writer::Writer;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use serde_json::Value;

use crate::caches::ours;

/// The time for a standby to take the Lease. Instances that end with this process serve for five seconds by default.
const SUCCESSION: Duration = Duration::from_secs(1);
/// Well within the time from SIGTERM to SIGKILL.
const LONGEST: Duration = Duration::from_secs(10);

/// Runs once this process has left the election. A controller that leads later finds the routes, and follows their
/// instances again.
pub(crate) async fn run(server: &Server) {
    match tokio::time::timeout(LONGEST, hand_back_all(server)).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => tracing::warn!(%error, "routes with sticky sessions may still point to old instances"),
        Err(_) => tracing::warn!("routes with sticky sessions may still point to old instances: no response"),
    }
}

async fn hand_back_all(server: &Server) -> Result<(), Error> {
    let requests = Requests::new(server.client.clone(), MANAGER);
    if following(&requests).await?.is_empty() {
        return Ok(());
    }
    if let Some(candidate) = &server.candidate {
        tokio::time::sleep(SUCCESSION).await;
        let lease = requests.of::<Lease>(Some(NAMESPACE)).get::<Lease>(MANAGER).await?;
        if is_held_by_another(&lease.unwrap_or_default(), &candidate.identity) {
            return Ok(());
        }
    }
    // Read again, since the last write of a pass may have arrived meanwhile.
    let slices = following(&requests).await?;
    let outcomes = futures::future::join_all(slices.into_iter().map(|slice| hand_back(&requests, slice))).await;
    outcomes.into_iter().collect()
}

/// The EndpointSlices of the routes that follow instances.
async fn following(requests: &Requests) -> Result<Vec<Value>, Error> {
    let mut slices = requests.of::<EndpointSlice>(Some(edge::NAMESPACE)).list::<Value>(&ours()).await?;
    slices.retain(|slice| Live(slice).annotation(edge::annotation::INSTANCES).is_some());
    Ok(slices)
}

fn is_held_by_another(lease: &Lease, own: &str) -> bool {
    let holder = lease.spec.as_ref().and_then(|spec| spec.holder_identity.as_deref());
    holder.is_some_and(|holder| !holder.is_empty() && holder != own)
}

async fn hand_back(requests: &Requests, slice: Value) -> Result<(), Error> {
    let Some(app) = Live(&slice).label(label::APP).map(String::from) else { return Ok(()) };
    let services = requests.of::<Service>(Some(&project::namespace(&app))).list::<Service>(&ours()).await?;
    let objects = || services.iter().map(json::to_value).map(Arc::new).collect();
    // Where no instance is known, the Service stands in.
    let plan = reconcile::follow_instances(&app, &[Arc::new(slice)], objects);
    for write in plan.unwrap_or_default().writes {
        match Writer::new(requests, &kinds::WRITTEN).send(&write).await {
            Ok(_) => tracing::info!(
                app = app.as_str(),
                "the route points to the Service until a controller is elected leader"
            ),
            // Another controller has written it, which either leads or ends too.
            Err(Error::Overtaken) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_lease_that_names_another_process_has_a_successor() {
        let lease = |holder: &str| json::from_value::<Lease>(&json!({"spec": {"holderIdentity": holder}})).unwrap();
        let held = |holder: &str| is_held_by_another(&lease(holder), "own");
        assert_eq!(["other", "own", ""].map(held), [true, false, false]);
        assert!(!is_held_by_another(&Lease::default(), "own"));
    }
}
