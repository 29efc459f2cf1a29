//! Adds to a printed status what the status itself cannot report. Shell.
//!
//! A kubeconfig may lack the rights for these operations, which must not fail a verb.

use bko_api_client::Request;
use bko_engine::cli::report;

use crate::api::{Backend, Connection};
use crate::cli::session::age;
use crate::projects::api::health::{GET_CONTROLLER_STATE, LIST_FAILED_RESOURCES};
use crate::projects::ops::health::{ControllerState, FailedAddon};

/// Warns if the statuses of an app and its add-ons are stale, also with `--quiet`. Returns whether they are.
pub(crate) async fn warn_if_stale(app: &Backend) -> bool {
    check_controller(app.call(GET_CONTROLLER_STATE, &[])).await
}

async fn check_controller(call: Request<(), (), ControllerState>) -> bool {
    let Ok(ControllerState { stale_since: Some(since) }) = call.send().await else { return false };
    report::complain(&format!(
        "warning: this status is stale, because the controller has not run for {}. `bko-install app ps` shows \
             what is running now, and `bko-install cluster check` looks for the cause.",
        age(Some(&since))
    ));
    true
}

/// The health of all apps, for `app list`.
pub(crate) struct Health {
    is_stale: bool,
    failed: Vec<FailedAddon>,
}

impl Health {
    /// Reads the health, and warns if the statuses are stale.
    pub(crate) async fn read(connection: &Connection) -> Self {
        let failed = connection.call(LIST_FAILED_RESOURCES).send();
        let (is_stale, failed) = tokio::join!(check_controller(connection.call(GET_CONTROLLER_STATE)), failed);
        Self { is_stale, failed: failed.unwrap_or_default() }
    }

    /// Adds an app's faults to its JSON, and returns the words that follow its phase.
    pub(crate) fn mark(&self, app: &str, json: &mut serde_json::Value) -> String {
        let failed = Vec::from_iter(self.failed.iter().filter(|addon| addon.project == app));
        let mut words = Vec::from_iter(failed.iter().map(|addon| format!(", {} {} failed", addon.kind, addon.name)));
        if !failed.is_empty() {
            json["failedAddons"] = bko_base::json::to_value(&failed);
        }
        if self.is_stale {
            json["stale"] = true.into();
            words.push(" (stale)".into());
        }
        words.concat()
    }
}
