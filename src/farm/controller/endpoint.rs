//! The Service of a daemon while its gate is closed: it selects nothing, so that nobody reaches the
//! daemon by its name any more, the gateway included. Streams that are open stay open; a new client
//! waits for the next pod, or for the gate to open again.
#![expect(clippy::disallowed_methods, reason = "shell: waits are measured")]

use std::time::Duration;

use bko_farm_core::build::{self, GATE, GATE_EPOCH};
use bko_farm_core::key::ProjectKey;
use bko_farm_core::pass::ServiceStep;
use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::{ListParams, Patch};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::dedup::Object;
use super::requests::{exists, patch_params, post_params};
use super::{Controller, ReconcileError};

/// How long the cluster may take to forget an endpoint. Usually some milliseconds.
const FORGETTING: Duration = Duration::from_secs(5);
/// How long the cluster may take to list an endpoint again.
const LISTING: Duration = Duration::from_secs(2);
const PAUSE: Duration = Duration::from_millis(20);
/// kube-proxy's default `minSyncPeriod`.
const NODES_FOLLOW: Duration = Duration::from_secs(1);

/// What has become of a Service that was to be shut.
pub(super) enum Shut {
    /// Nobody reaches the daemon by its name.
    Done,
    /// Its endpoints stay.
    Stays,
    /// Another replica has begun to reopen the gate.
    Reopened,
}

impl Controller {
    /// Carries out one step for the Service.
    pub(super) async fn apply_service(
        &self,
        key: &ProjectKey,
        desired: &Service,
        step: ServiceStep,
    ) -> Result<(), ReconcileError> {
        let name = key.daemon();
        match step {
            ServiceStep::Create => {
                let created = self.services.create(&post_params(), desired).await;
                if created.is_ok() {
                    self.memory().created(key.as_str(), Object::Service, self.settings.clock.now());
                }
                exists(created).map_err(Self::error("create", format!("Service {name}")))
            }
            ServiceStep::DropLoadBalancer => self.patch_service(&name, json!({"spec": {"type": "ClusterIP"}})).await,
            ServiceStep::Open(epoch) => self.open(key, epoch).await,
        }
    }

    /// Has the Service select nothing, and waits until it has no endpoints.
    ///
    /// The Service is read after the gate was closed, and written with that resourceVersion.
    /// Reopening the gate always writes the Service, so an older write fails. A Service that was
    /// reopened before the read is left alone: a replica that has just become leader may not know
    /// of that yet.
    pub(super) async fn shut(&self, key: &ProjectKey, epoch: i64) -> Result<Shut, ReconcileError> {
        let name = key.daemon();
        let Some(live) = self.services.get_opt(&name).await.map_err(Self::error("get", format!("Service {name}")))?
        else {
            return Ok(Shut::Done);
        };
        if build::epoch(&live) > epoch {
            return Ok(Shut::Reopened);
        }
        let change = json!({
            "metadata": {"resourceVersion": live.metadata.resource_version, "annotations": epoch_annotation(epoch)},
            "spec": {"selector": {GATE: "closed"}},
        });
        self.patch_service(&name, change).await?;
        Ok(if self.until_listed(&name, false, FORGETTING).await? { Shut::Done } else { Shut::Stays })
    }

    /// Waits until a daemon that stays as it is can be reached by its name again. The gateway
    /// follows the endpoints itself; nodes do so a moment later, and refuse clients until then.
    pub(super) async fn until_reachable(&self, key: &ProjectKey) -> Result<(), ReconcileError> {
        self.until_listed(&key.daemon(), true, LISTING).await?;
        if self.settings.gateway.is_none() {
            sleep(NODES_FOLLOW).await;
        }
        Ok(())
    }

    /// Waits until there are endpoints, or none; false when that takes too long.
    async fn until_listed(&self, name: &str, wanted: bool, limit: Duration) -> Result<bool, ReconcileError> {
        let slices = ListParams::default().labels(&format!("kubernetes.io/service-name={name}"));
        let begun = Instant::now();
        loop {
            let listed = self.slices.list(&slices).await;
            let listed = listed.map_err(Self::error("list", format!("EndpointSlices of {name}")))?;
            if listed.iter().all(is_empty) != wanted {
                return Ok(true);
            }
            if begun.elapsed() >= limit {
                return Ok(false);
            }
            sleep(PAUSE).await;
        }
    }

    /// Makes the Service select its daemon again. It always writes, so that a [`shut`](Self::shut)
    /// still under way fails. It uses the resourceVersion that it read, so that this write fails if
    /// it is delayed until the gate closes again.
    pub(super) async fn open(&self, key: &ProjectKey, epoch: i64) -> Result<(), ReconcileError> {
        let name = key.daemon();
        let live = self.services.get_opt(&name).await.map_err(Self::error("get", format!("Service {name}")))?;
        // Somebody deleted it, and the next pass makes it anew; or another replica has reached a later epoch.
        let Some(live) = live.filter(|live| build::epoch(live) <= epoch) else { return Ok(()) };
        let change = json!({
            "metadata": {"resourceVersion": live.metadata.resource_version, "annotations": epoch_annotation(epoch)},
            "spec": {"selector": {GATE: Value::Null}},
        });
        self.patch_service(&name, change).await
    }

    pub(super) async fn patch_service(&self, name: &str, change: Value) -> Result<(), ReconcileError> {
        let patched = self.services.patch(name, &patch_params(), &Patch::Merge(change)).await;
        patched.map(|_| ()).map_err(Self::error("patch", format!("Service {name}")))
    }
}

fn epoch_annotation(epoch: i64) -> Value {
    json!({GATE_EPOCH: epoch.to_string()})
}

fn is_empty(slice: &EndpointSlice) -> bool {
    slice.endpoints.iter().flatten().all(|endpoint| endpoint.addresses.is_empty())
}
