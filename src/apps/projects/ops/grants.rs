//! Ties the permission for root and the public ports of a namespace to its App, lists them and ends them. Shell.

use bko_apps_core::api::App;
use bko_apps_core::grants::{self, GRANTED_TO};
use bko_apps_core::{public_ports, root};
use k8s_openapi::api::core::v1::Namespace;
use kube::{Api, ResourceExt as _};
use schemars::JsonSchema;
use serde::Serialize;
use serde_json::{Map, Value, json};

use crate::ops::context::{Context, Outcome, ask};

/// What an administrator has allowed an app.
#[derive(Debug, Default, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "AppPermissions")]
pub(crate) struct Permissions {
    /// Whether its images may run as root.
    allows_root: bool,
    /// Its public ports, each as `1883` or `53/udp`.
    ports: Vec<String>,
}

impl Permissions {
    fn of(namespace: &Namespace, app: &App) -> Self {
        if !grants::are_for(&namespace.metadata, app) {
            return Self::default();
        }
        Self {
            allows_root: root::Offer::new(namespace.labels(), "", false).allowed,
            ports: public_ports::grants(&namespace.metadata).keys().map(ToString::to_string).collect(),
        }
    }
}

/// The permissions of the app that exists now.
pub(crate) async fn read(ctx: &Context) -> Outcome<Permissions> {
    let (app, namespaces) = (ctx.app().await?, Api::<Namespace>::all(ctx.client.clone()));
    let namespace = ask(format!("read namespace {}", ctx.namespace), namespaces.get(&ctx.namespace)).await?;
    Ok(Permissions::of(&namespace, &app))
}

/// The patch of a namespace's metadata that sets these labels for `app`, and removes the grants of an earlier App.
pub(crate) fn patch(namespace: &Namespace, app: &App, labels: Value) -> Value {
    let mut all = if grants::are_for(&namespace.metadata, app) { Map::new() } else { withdrawal(namespace) };
    all.extend(labels.as_object().cloned().unwrap_or_default());
    json!({"labels": all, "annotations": {GRANTED_TO: grants::holder(app)}})
}

/// The labels of a patch that ends every grant.
pub(crate) fn withdrawal(namespace: &Namespace) -> Map<String, Value> {
    let ports = namespace.labels().keys().filter(|key| public_ports::is_label(key));
    let mut labels = Map::from_iter(ports.map(|key| (key.clone(), Value::Null)));
    if root::Offer::new(namespace.labels(), "", false).allowed {
        labels.extend([root::ENFORCE, root::WARN].map(|key| (key.to_owned(), json!("restricted"))));
    }
    labels
}

#[cfg(test)]
mod tests {
    use bko_base::json::from_value;

    use super::*;

    #[test]
    fn a_grant_to_a_new_app_does_not_revive_those_of_the_earlier_one() {
        let labels = json!({root::ENFORCE: "baseline", "shpyrd.io/port-53-udp": "1"});
        let app = |created: &str| App {
            metadata: from_value(&json!({"creationTimestamp": created})).unwrap(),
            ..App::default()
        };
        let metadata =
            json!({"labels": labels, "annotations": {GRANTED_TO: grants::holder(&app("2026-01-01T00:00:00Z"))}});
        let namespace: Namespace = from_value(&json!({"metadata": metadata})).unwrap();
        let granted = |created: &str| {
            let patch = patch(&namespace, &app(created), json!({"new": "2"}));
            assert_eq!(patch["annotations"][GRANTED_TO], json!(grants::holder(&app(created))));
            patch["labels"].clone()
        };
        assert_eq!(granted("2026-01-01T00:00:00Z"), json!({"new": "2"}));
        let ended =
            json!({"new": "2", "shpyrd.io/port-53-udp": null, root::ENFORCE: "restricted", root::WARN: "restricted"});
        assert_eq!(granted("2026-01-02T00:00:00Z"), ended);
        let listed = |created: &str| json!(Permissions::of(&namespace, &app(created)));
        assert_eq!(listed("2026-01-01T00:00:00Z"), json!({"allowsRoot": true, "ports": ["53/udp"]}));
        assert_eq!(listed("2026-01-02T00:00:00Z"), json!({"allowsRoot": false, "ports": []}));
    }
}
