//! Announces a daemon that serves before the kubelet reports it, which takes up to a second before Kubernetes 1.36.
//!
//! The leader asks the companion, and names the pod on the daemon's Service, which servers and gateways watch. The name
//! counts only until the kubelet's next report, so nobody removes it. After any failure, builds wait for that report.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use bko_farm_core::availability;
use bko_farm_core::build::SERVING_POD;
use bko_farm_core::build::pod::COMPANION_PORT;
use bko_farm_core::health::DaemonState;
use bko_farm_core::validate::Valid;
use bko_runtime::internal::{AskError, ask};
use serde_json::json;
use tokio::time::{sleep, timeout};

use super::Controller;

/// How long a pass waits for a daemon to start.
const LIMIT: Duration = Duration::from_millis(1500);
/// How long one answer may take. A new pod's network may drop the first connection.
const DEADLINE: Duration = Duration::from_millis(250);
const PAUSE: Duration = Duration::from_millis(25);

/// The companion of a daemon that the kubelet is starting.
#[derive(PartialEq, Eq)]
struct Companion {
    /// The uid of its pod.
    pod: String,
    address: IpAddr,
}

impl Controller {
    /// Waits a moment for a daemon that the kubelet is starting, and announces it. Each pod is tried once.
    pub(super) async fn announce(&self, valid: &Valid<'_>) {
        let Some(companion) = self.companion_to_ask(valid) else { return };
        if !self.memory().is_new_pod(valid.key.as_str(), &companion.pod) {
            return;
        }
        let has_started = timeout(LIMIT, self.has_started(valid, &companion)).await.unwrap_or(false);
        if !has_started || !matches!(self.view.daemon(&valid.key), DaemonState::Starting(_)) {
            return;
        }
        let change = json!({"metadata": {"annotations": {SERVING_POD: companion.pod}}});
        if let Err(error) = self.patch_service(&valid.key.daemon(), change).await {
            tracing::warn!(project.key = valid.key.as_str(), %error, "builds wait until the daemon's pod is ready");
        }
    }

    fn companion_to_ask(&self, valid: &Valid<'_>) -> Option<Companion> {
        // Without a gateway clients dial the Service, which leads only to a ready pod.
        self.settings.gateway.as_ref()?;
        let pod = self.view.pod(&valid.key)?;
        let address = availability::companion_to_ask(valid.project, &pod)?;
        Some(Companion { pod: pod.metadata.uid.clone()?, address })
    }

    /// Asks until the daemon serves, or the kubelet has reported it.
    async fn has_started(&self, valid: &Valid<'_>, companion: &Companion) -> bool {
        let address = SocketAddr::new(companion.address, COMPANION_PORT);
        while self.companion_to_ask(valid).as_ref() == Some(companion) {
            match ask::<bool>(address, "/started", None, DEADLINE).await {
                Ok(true) => return true,
                // A companion of an earlier release lacks the path.
                Err(AskError::Status(..) | AskError::Body(..)) => return false,
                Ok(false) | Err(_) => sleep(PAUSE).await,
            }
        }
        false
    }
}
