//! The add-ons of a project: databases, key-value stores and buckets. Nothing here waits for one to be ready. Shell.

pub mod deletion;
mod external;
pub mod import;
pub mod server;
pub mod spec;
pub(crate) mod upgrade;
pub(crate) mod wake;

use std::collections::BTreeSet;

use bko_apps_core::api::{AddonStatus, App, Binding, RESTORED_EARLIER};
use bko_apps_core::bindings::AddonKind;
use bko_apps_data_core::resize;
use bko_base::condition;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt as _;
use kube::api::{DynamicObject, ListParams};
use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::backups::history;
use super::objects::{self, api, existing, request};
use crate::ops::context::{Context, Outcome, ready, unless_unknown};

/// The phase of an add-on that is bound, and does not exist.
const MISSING: &str = "Missing";

/// An add-on of any kind. It holds no credentials.
#[derive(Clone, Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Resource {
    /// Its kind.
    pub kind: AddonKind,
    /// Its name.
    pub name: String,
    /// `Pending`, `Restoring`, `Ready`, `Failed` or `Deleting`; or `Missing`, if only a binding names it.
    pub phase: String,
    /// Why, in one word.
    pub reason: String,
    /// Why, for people.
    pub message: String,
    /// Where it listens.
    pub endpoint: Option<String>,
    /// Whether the app or its live release has a binding to it.
    pub attached: bool,
    /// The names of the variables that these give.
    pub variables: Vec<String>,
    /// The spec of its object.
    pub spec: Map<String, Value>,
    /// The status of its object.
    pub status: Map<String, Value>,
    /// The requests for a backup or an upgrade that have not begun yet.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pending_requests: Vec<String>,
    /// When it was made.
    pub created_at: Option<Time>,
}

impl Resource {
    pub(super) fn new(kind: AddonKind, object: &DynamicObject, bindings: &[Binding]) -> Self {
        let (name, part) = (object.name_any(), |key: &str| object.data[key].as_object().cloned().unwrap_or_default());
        let status = objects::status(object);
        // What a status says of an earlier spec would end a wait too soon.
        let is_current = status.observed_generation >= object.metadata.generation
            && !resize::is_retry_unseen(&object.metadata, &status);
        let (phase, (reason, message)) = match status.phase.as_deref() {
            Some(phase) if is_current => (phase, ready(&status.conditions)),
            _ if object.metadata.deletion_timestamp.is_some() => ("Deleting", ("Unseen", "waiting to be deleted")),
            Some(_) => ("Pending", ("Unseen", "waiting for the change to be applied")),
            None => ("Pending", ("Unseen", "waiting to be set up")),
        };
        let phase = if object.metadata.deletion_timestamp.is_some() { "Deleting" } else { phase };
        let own = bindings.iter().filter(|binding| binding.is_to(kind, &name));
        let is_public = object.data["status"]["publicEndpoint"].is_string();
        let public = own.clone().filter(|_| is_public).filter_map(Binding::public_variable);
        let variables = Vec::from_iter(own.flat_map(Binding::variables).chain(public).collect::<BTreeSet<_>>());
        Self {
            kind,
            name,
            phase: phase.into(),
            reason: reason.into(),
            message: message.into(),
            endpoint: status.endpoint.clone(),
            attached: !variables.is_empty(),
            variables,
            spec: part("spec"),
            status: part("status"),
            pending_requests: objects::pending_requests(object),
            created_at: object.creation_timestamp(),
        }
    }

    fn missing(kind: AddonKind, name: &str, bindings: &[Binding]) -> Self {
        let message = format!("the add-on is attached, but does not exist: run `app {} create {name}`", kind.verb());
        let empty = Self::new(kind, &DynamicObject::new(name, &kind.resource()), bindings);
        Self { phase: MISSING.into(), reason: MISSING.into(), message, ..empty }
    }

    /// For a database that was restored to an earlier time than was asked for: a sentence with both times.
    pub(crate) fn shortfall(&self) -> Option<String> {
        let status: AddonStatus = self.status_as();
        condition::find_true(&status.conditions, RESTORED_EARLIER).map(|found| found.message.clone())
    }

    /// Whether a database can be backed up at all. Its condition `Backups` says if the installation has no location.
    pub(crate) fn has_backup_location(&self) -> bool {
        let status: AddonStatus = self.status_as();
        condition::find(&status.conditions, "Backups").is_none_or(|backups| backups.reason != "NoPlace")
    }

    /// The message of one of its conditions.
    pub(crate) fn condition(&self, type_: &str) -> Option<String> {
        condition::find(&self.status_as::<AddonStatus>().conditions, type_).map(|found| found.message.clone())
    }

    /// Why the list of a database's backups may be out of date.
    pub(crate) fn backups_warning(&self) -> Option<String> {
        self.status.get(history::WARNING)?.as_str().map(Into::into)
    }

    /// Its spec as the type of its kind. The API server holds it to that type's schema.
    pub(crate) fn spec_as<T: Default + DeserializeOwned>(&self) -> T {
        bko_base::json::from_value(&Value::Object(self.spec.clone())).unwrap_or_default()
    }

    /// Its status as the type of its kind.
    pub(crate) fn status_as<T: Default + DeserializeOwned>(&self) -> T {
        bko_base::json::from_value(&Value::Object(self.status.clone())).unwrap_or_default()
    }

    /// Whether more than a binding has its name.
    pub fn exists(&self) -> bool {
        self.phase != MISSING
    }
}

async fn objects_of(ctx: &Context, kind: AddonKind) -> Outcome<Vec<DynamicObject>> {
    let what = format!("list {} in {}", kind.plural(), ctx.namespace);
    let (api, params) = (api(ctx, kind.into()), ListParams::default());
    let listed = request(ctx, what, unless_unknown(kind.plural(), api.list(&params))).await?;
    Ok(listed.map(|list| list.items).unwrap_or_default())
}

/// The bindings of the App and of its live release. An app that was destroyed has none, and its add-ons are still there.
pub(super) async fn bindings(ctx: &Context) -> Outcome<Vec<Binding>> {
    let Some(app) = ctx.get::<App>(&ctx.name).await? else { return Ok(Vec::new()) };
    let live = ctx.release(app.status.and_then(|status| status.live_release)).await?;
    Ok(app.spec.bindings.into_iter().chain(live.into_iter().flat_map(|live| live.spec.bindings)).collect())
}

/// All of them, by kind and name.
pub async fn list(ctx: &Context) -> Outcome<Vec<Resource>> {
    let (bindings, mut all) = (bindings(ctx).await?, Vec::new());
    for kind in AddonKind::ALL {
        let objects = objects_of(ctx, kind).await?;
        all.extend(objects.iter().map(|object| Resource::new(kind, object, &bindings)));
        let mut named = BTreeSet::from_iter(bindings.iter().filter(|it| it.is_to(kind, &it.name)).map(|it| &it.name));
        named.retain(|name| objects.iter().all(|object| object.name_any() != **name));
        all.extend(named.into_iter().map(|name| Resource::missing(kind, name, &bindings)));
    }
    if all.is_empty() {
        ctx.app().await?;
    }
    Ok(all)
}

/// One, which must exist.
pub async fn get(ctx: &Context, kind: AddonKind, name: &str) -> Outcome<Resource> {
    let object = existing(ctx, kind.into(), name).await?;
    let addon = Resource::new(kind, &object, &bindings(ctx).await?);
    Ok(if kind.is_database() { history::complete(ctx, addon, &object).await } else { addon })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_request_is_pending_until_the_controller_has_begun_it() {
        let upgrade = json!({"format": bko_apps_data_core::postgres::upgrade::FORMAT, "id": "u", "action": "cancel"});
        let annotations = json!({
            "shpyrd.io/backup-at": "b", bko_apps_data_core::postgres::upgrade::REQUEST: upgrade.to_string(),
        });
        for (begun, want) in [("a", &["b", "u"][..]), ("b", &["u"])] {
            let status = json!({"observedBackupRequest": begun});
            let object = json!({"metadata": {"name": "db", "annotations": annotations}, "status": status});
            let object: DynamicObject = bko_base::json::from_value(&object).unwrap();
            assert_eq!(Resource::new(AddonKind::Postgres, &object, &[]).pending_requests, want);
        }
    }

    #[test]
    fn the_status_of_an_earlier_spec_is_not_believed() {
        let phase = |metadata: Value| {
            let object = json!({"metadata": metadata, "status": {"phase": "Ready", "observedGeneration": 1}});
            Resource::new(AddonKind::Redis, &bko_base::json::from_value(&object).unwrap(), &[]).phase
        };
        assert_eq!(phase(json!({"generation": 1})), "Ready");
        assert_eq!(phase(json!({"generation": 2})), "Pending");
        assert_eq!(phase(json!({"generation": 1, "deletionTimestamp": "2026-01-01T00:00:00Z"})), "Deleting");
    }

    #[test]
    fn only_a_new_one_is_about_to_be_set_up() {
        let message = |status: Value| {
            let object = json!({"metadata": {"generation": 2}, "status": status});
            Resource::new(AddonKind::Redis, &bko_base::json::from_value(&object).unwrap(), &[]).message
        };
        assert_eq!(message(json!({})), "waiting to be set up");
        assert_eq!(message(json!({"phase": "Ready", "observedGeneration": 1})), "waiting for the change to be applied");
    }
}
