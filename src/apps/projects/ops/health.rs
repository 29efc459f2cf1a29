//! Finds the faults that an App's own status cannot report: a dead controller, and a failed add-on.

use bko_apps_core::api::MANAGER;
use bko_apps_core::config::NAMESPACE;
use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::{Api, Client, ResourceExt as _};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::data::ops::safety::Objects;
use crate::ops::context::{Outcome, ask, ready};

/// How long after the end of the Lease a restarting controller may take to acquire it.
const TAKEOVER_SECONDS: i64 = 45;

/// Whether a controller keeps the statuses of apps and add-ons current.
#[derive(Debug, Default, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ControllerState {
    /// When a controller last renewed its Lease, if that Lease has expired. No status has been updated since.
    pub(crate) stale_since: Option<Time>,
}

impl ControllerState {
    /// Judges the controller's Lease. A controller that runs without an election has none.
    pub(crate) fn of(lease: Option<&Lease>, now: Timestamp) -> Self {
        let stale_since = lease.and_then(|lease| lease.spec.as_ref()).and_then(|spec| {
            let renewed = spec.renew_time.as_ref()?.0;
            let allowed = i64::from(spec.lease_duration_seconds.unwrap_or_default()) + TAKEOVER_SECONDS;
            (now.duration_since(renewed).as_secs() > allowed).then_some(Time(renewed))
        });
        Self { stale_since }
    }

    /// Reads the Lease, and judges it by the API server's clock, since the user's may be wrong.
    pub(crate) async fn read(client: &Client) -> Outcome<Self> {
        let leases = Api::<Lease>::namespaced(client.clone(), NAMESPACE);
        let lease = ask("read the controller's Lease", leases.get_opt(MANAGER));
        let (lease, clock) = tokio::join!(lease, bko_runtime::cluster_time::follow(client.clone()));
        Ok(Self::of(lease?.as_ref(), clock.now()))
    }
}

/// An add-on that is attached to its app and has failed.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub(crate) struct FailedAddon {
    /// The project that it belongs to.
    pub(crate) project: String,
    /// `Postgres`, `MariaDB`, `Redis` or `ObjectBucket`.
    pub(crate) kind: String,
    /// The add-on's name.
    pub(crate) name: String,
    /// What is wrong.
    pub(crate) message: String,
}

pub(crate) fn failed_addons(objects: &Objects) -> Vec<FailedAddon> {
    let failed = objects.data.iter().filter(|one| one.phase.as_deref() == Some("Failed")).filter_map(|one| {
        let (kind, name, app) = (one.kind.addon()?, one.name().to_owned(), objects.app_in(one.namespace())?);
        let is_attached = app.spec.bindings.iter().any(|binding| binding.is_to(kind, &name));
        let message = ready(&one.conditions).1.to_owned();
        is_attached.then(|| FailedAddon { project: app.name_any(), kind: kind.to_string(), name, message })
    });
    failed.collect()
}

#[cfg(test)]
mod tests {
    use bko_base::json::from_value;
    use serde_json::json;

    use super::*;

    #[test]
    fn statuses_are_stale_once_no_controller_has_taken_over_the_lease() {
        let spec = json!({"renewTime": "2027-01-01T12:00:00.000000Z", "leaseDurationSeconds": 40});
        let lease: Lease = from_value(&json!({"spec": spec})).unwrap();
        let since = |now: &str| ControllerState::of(Some(&lease), now.parse().unwrap()).stale_since;
        assert_eq!(since("2027-01-01T12:01:25Z"), None);
        assert_eq!(since("2027-01-01T12:01:26Z"), Some(Time("2027-01-01T12:00:00Z".parse().unwrap())));
        assert_eq!(ControllerState::of(None, Timestamp::MAX).stale_since, None);
    }

    #[test]
    fn only_an_attached_add_on_that_has_failed_counts_against_its_app() {
        let bindings = json!([{"kind": "Postgres", "name": "db"}, {"kind": "Postgres", "name": "good"}]);
        let database = |project, name, phase: &str| ("Postgres", project, name, json!({"status": {"phase": phase}}));
        let failed = failed_addons(&Objects::of([
            ("App", "shop", "shop", json!({"spec": {"bindings": bindings}})),
            database("shop", "db", "Failed"),
            database("shop", "good", "Ready"),
            database("shop", "old", "Failed"),
            database("blog", "db", "Failed"),
        ]));
        assert_eq!(json!(failed), json!([{"project": "shop", "kind": "Postgres", "name": "db", "message": ""}]));
    }
}
