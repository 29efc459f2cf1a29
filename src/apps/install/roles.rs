//! Updates the Roles of existing projects with the rights of whoever runs `cluster init`, so that no server needs the
//! right to do it. IO: the API server, in [`renew`].

use std::time::Duration;

use anyhow::Context as _;
use bko_apps_core::api::label;
use bko_apps_core::config::Config;
use bko_apps_core::project;
use bko_base::json;
use bko_base::names::INSTALLER_MANAGER;
use bko_base::object::Live;
use bko_engine::cluster::Cluster;
use k8s_openapi::api::rbac::v1::Role;
use kube::api::{ListParams, Patch, PatchParams};
use kube::{Api, ResourceExt as _};
use serde_json::Value;
use tokio::time::timeout;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns a warning if a Role may be outdated still.
pub(super) async fn renew(cluster: &Cluster) -> Option<String> {
    let error = apply_all(cluster).await.err()?;
    Some(format!("{error:#}; run `bko-install app create NAME` again for each app to update its Roles"))
}

async fn apply_all(cluster: &Cluster) -> anyhow::Result<()> {
    let (all, of_projects) = (Api::<Role>::all(cluster.client()), ListParams::default().labels(label::APP));
    let roles = ask(all.list(&of_projects)).await.context("cannot list the Roles of projects")?;
    let params = PatchParams::apply(INSTALLER_MANAGER).force();
    for role in &roles.items {
        let Some(wanted) = renewed(role) else { continue };
        let (namespace, name) = (role.namespace().unwrap_or_default(), role.name_any());
        let api = Api::<Role>::namespaced(cluster.client(), &namespace);
        let applied = ask(api.patch(&name, &params, &Patch::Apply(&wanted))).await;
        applied.with_context(|| format!("cannot update Role {namespace}/{name}"))?;
    }
    Ok(())
}

async fn ask<T>(request: impl Future<Output = kube::Result<T>>) -> anyhow::Result<T> {
    Ok(timeout(REQUEST_TIMEOUT, request).await.context("the API server is not responding")??)
}

/// Today's form of one of the platform's Roles in a project, if its rules differ.
fn renewed(role: &Role) -> Option<Value> {
    let app = role.labels().get(label::APP).filter(|app| role.namespace() == Some(project::namespace(app)))?;
    let mut objects = project::objects(app, &Config::default()).into_iter().chain(project::console_access(app));
    let wanted =
        objects.find(|it| Live(it).kind() == Some("Role") && Live(it).name() == role.metadata.name.as_deref())?;
    (wanted["rules"] != json::to_value(role)["rules"]).then_some(wanted)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn empty_role(namespace: &str, name: &str) -> Role {
        let metadata = json!({"namespace": namespace, "name": name, "labels": {label::APP: "shop"}});
        json::from_value(&json!({"metadata": metadata})).unwrap()
    }

    #[test]
    fn only_an_outdated_role_of_the_platform_in_its_own_project_is_renewed() {
        for name in ["bko-developer", project::CONSOLE_ROLE] {
            let wanted = renewed(&empty_role("app-shop", name)).unwrap();
            assert!(wanted["rules"].to_string().contains("mariadbs"), "{name}");
            assert_eq!(renewed(&json::from_value(&wanted).unwrap()), None);
        }
        assert_eq!(renewed(&empty_role("app-shop", "team")), None);
        assert_eq!(renewed(&empty_role("app-blog", "bko-developer")), None);
    }
}
