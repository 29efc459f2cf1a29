//! Collects what apps contribute to a backup of the cluster: each project's objects, sources, images and dumps.
//!
//! In: an installation. Out: a `Contribution`.
//! IO: the API server, the registry, the source store and the backup location.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result};
use bko_apps_core::api::{API_VERSION, MANAGER, label};
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::config::NAMESPACE;
use bko_apps_core::data_kind::DataKind;
use bko_apps_core::edge::{self, CertificateRecord};
use bko_apps_core::{preview, project};
use bko_apps_data_core::dump::listing;
use bko_backup_cluster::{Contribution, Installation, Saved, api};
use bko_base::error::one_line;
use bko_base::object::Live;
use bko_base::printable;
use k8s_openapi::api::rbac::v1::RoleBinding;
use kube::api::ObjectMeta;
use serde_json::Value;

use super::dumps::{self, Dumps};
use super::objects::{decode, section};
use super::project_state::ProjectState;
use super::{changes, images, scratch, sources, summary};

/// How much is copied.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    Everything,
    /// No dumps, which are in the backup location anyway, and each source only once.
    Changes,
}

/// The objects of apps in the cluster.
#[derive(Default)]
struct Inventory {
    /// The objects that belong to no project.
    shared: Vec<Value>,
    /// The objects of each project, or why they cannot be read.
    projects: Vec<(String, Result<Vec<Value>>)>,
    not_held: Vec<String>,
}

/// Collects the contribution. An unreadable project is left out, so that it does not cost the others their backup.
pub(super) async fn contribution(installation: &Installation, scope: Scope) -> Result<Contribution<'_>> {
    let Inventory { shared, projects, not_held } = inventory(installation).await?;
    let key = sources::key(&installation.client).await?;
    let mut dumps = Dumps::new(installation, &key).await?;
    let mut all = Contribution::default();
    all.objects.extend(shared.into_iter().map(|object| Saved { project: None, object }));
    for (name, objects) in projects {
        let planned = async {
            let (objects, mut part) = (objects?, Contribution::default());
            let state = ProjectState::decode(&name, &objects)?;
            sources::save(&installation.client, &key, &state, scope, &mut part).await?;
            images::save(installation, &key, &state, scope == Scope::Everything, &mut part).await?;
            anyhow::Ok((objects, state, part))
        };
        let (mut objects, state, mut part) = match planned.await {
            Ok(planned) => planned,
            Err(error) => {
                let why = printable::line(&one_line(&error), 500);
                let failed = vec![format!("the current state of the project {name}, which cannot be read: {why}")];
                all.append(&name, Contribution { failed, ..Contribution::default() });
                all.left_out.push(name);
                continue;
            }
        };
        // So far these are about images in general, so they belong to no project and are listed once.
        part.not_held.retain(|what| !all.not_held.contains(what));
        all.not_held.append(&mut part.not_held);
        match scope {
            Scope::Everything => dumps.save(&state, &mut part).await?,
            // The archive's images are taken only if the save has none, as after the registry has lost them.
            Scope::Changes => part.borrowed.extend(dumps::folders(&state).chain([format!("{}{name}", images::IMAGES)])),
        }
        summary::mark_opted_out(&state, &mut objects);
        summary::add(&state, why_volumes_are_off(installation), &mut part);
        all.append(&name, part);
        if state.app.is_some_and(|app| app.metadata.deletion_timestamp.is_none()) {
            all.projects.push(name.clone());
        }
        all.objects.extend(objects.into_iter().map(|object| Saved { project: Some(name.clone()), object }));
    }
    all.not_held.extend(not_held);
    Ok(all)
}

/// What a save is compared by. A project that cannot be read is represented by its name.
pub(super) async fn observe(installation: &Installation) -> Result<Vec<Saved>> {
    let Inventory { shared, projects, .. } = inventory(installation).await?;
    let of_projects = projects.into_iter().flat_map(|(name, objects)| objects.unwrap_or_else(|_| vec![name.into()]));
    let objects = shared.into_iter().chain(of_projects).map(changes::significant);
    Ok(objects.map(|object| Saved { project: None, object }).collect())
}

fn why_volumes_are_off(installation: &Installation) -> Option<&'static str> {
    if installation.text("backup.url").is_empty() {
        return Some("nothing is backed up without backup.url");
    }
    installation.values.get("backup.volumes").is_none_or(|value| *value != true).then_some("backup.volumes is off")
}

async fn inventory(installation: &Installation) -> Result<Inventory> {
    let (client, mut spaces) = (&installation.client, read(installation).await?);
    let mut all = Inventory { shared: own_secrets(installation).await?, ..Inventory::default() };
    let (mut certificates, mut has_previews) = (certificates(installation).await?, false);
    for namespace in api::list(client, &format!("/api/v1/namespaces?labelSelector={}", label::APP)).await? {
        let name = Live(&namespace).label(label::APP).unwrap_or_default().to_owned();
        let space = project::namespace(&name);
        if Live(&namespace).name() != Some(&space) {
            continue;
        }
        let resources = spaces.remove(&space).unwrap_or_default();
        if Live(&namespace).is_terminating() {
            continue;
        }
        let of_project =
            Vec::from_iter(certificates.extract_if(.., |secret| Live(secret).label(label::APP) == Some(&name)));
        if Live(&namespace).label(preview::PARENT).is_some() {
            has_previews = true;
            continue;
        }
        if resources.iter().any(scratch::is_app) {
            continue;
        }
        let secrets = secrets(installation, &name).await;
        let objects = secrets.map(|secrets| [vec![namespace], secrets, resources, of_project].into_iter().flatten());
        all.projects.push((name, objects.map(Iterator::collect)));
    }
    all.shared.extend(certificates);
    all.not_held.extend(has_previews.then(|| "the previews of pull requests, which are recreated".to_owned()));
    all.not_held.extend(spaces.keys().map(|space| format!("the objects of apps in {space}, which is not a project")));
    Ok(all)
}

/// Our objects by namespace, and who may work there. A restore makes a project's other rights anew.
async fn read(installation: &Installation) -> Result<BTreeMap<String, Vec<Value>>> {
    let (client, mut objects) = (&installation.client, Vec::new());
    // A status names only what was made before it, and so is found.
    let addons = AddonKind::ALL.map(AddonKind::plural);
    for plural in [&["apps", "builds", "releases", DataKind::Volume.row().plural][..], &addons, &["logdrains"]].concat()
    {
        let path = format!("/apis/{API_VERSION}/{plural}");
        // An installation that is about to be upgraded may not serve this kind yet.
        if plural == AddonKind::MariaDb.plural() && api::get(client, &format!("{path}?limit=1")).await?.is_none() {
            continue;
        }
        // The copies of a rehearsal are temporary, and the archive has no Rehearsal that would delete them.
        let listed = api::list(client, &path).await?;
        objects.extend(listed.into_iter().filter(|object| Live(object).label(label::REHEARSAL).is_none()));
    }
    for binding in api::list(client, "/apis/rbac.authorization.k8s.io/v1/rolebindings").await? {
        let role = decode::<RoleBinding>(&binding)?.role_ref;
        objects.extend((role.kind == "Role" && role.name == "bko-developer").then_some(binding));
    }
    let mut spaces = BTreeMap::<_, Vec<_>>::new();
    for object in objects {
        spaces.entry(Live(&object).namespace().unwrap_or_default().to_owned()).or_default().push(object);
    }
    Ok(spaces)
}

/// The keys of the edge, and the receivers of notifications.
async fn own_secrets(installation: &Installation) -> Result<Vec<Value>> {
    let wildcard = installation.text("edge.certificates.wildcardSecret");
    let names = [edge::AUTHORITY_SECRET, edge::ACCOUNT_SECRET, wildcard, bko_apps_notify::NAME];
    let mut objects = api::list(&installation.client, &format!("/api/v1/namespaces/{NAMESPACE}/secrets")).await?;
    objects.retain(|secret| !secret["data"].is_null() && Live(secret).name().is_some_and(|name| names.contains(&name)));
    Ok(objects)
}

/// The Secrets with the edge's certificates, which are saved so that no authority has to issue them again.
async fn certificates(installation: &Installation) -> Result<Vec<Value>> {
    if installation.text("apps.routing.mode") != "edge" {
        return Ok(Vec::new());
    }
    let path = format!("/api/v1/namespaces/{}/secrets?labelSelector={}", edge::NAMESPACE, CertificateRecord::LABEL);
    api::list(&installation.client, &path).await
}

/// All Secrets of a project but those that are made again.
async fn secrets(installation: &Installation, name: &str) -> Result<Vec<Value>> {
    let (client, space) = (installation.acting_as(NAMESPACE, MANAGER), project::namespace(name));
    let unread = || format!("if its permissions are missing, `bko-install app create {name}` restores them");
    let mut secrets = api::list(&client, &format!("/api/v1/namespaces/{space}/secrets")).await.with_context(unread)?;
    secrets.retain(is_saved);
    Ok(secrets)
}

/// Whether a Secret belongs in the archive, because nothing creates it again. In doubt it does.
fn is_saved(secret: &Value) -> bool {
    let metadata: ObjectMeta = section(secret, "metadata").unwrap_or_default();
    let mut owners = metadata.owner_references.iter().flatten();
    !matches!(Live(secret).name(), Some(project::PULL_SECRET | project::PUSH_SECRET | listing::SECRET))
        && Live(secret).label(label::DATA).is_none()
        && secret["type"] != "kubernetes.io/service-account-token"
        && !owners.any(|owner| owner.api_version == "postgresql.cnpg.io/v1" || owner.kind == "Job")
        && Live(secret).label(label::REHEARSAL).is_none()
}

#[cfg(test)]
mod tests {
    use bko_apps_core::credentials;
    use serde_json::json;

    use super::*;

    #[test]
    fn the_credentials_of_people_are_saved_and_those_of_the_platform_are_not() {
        let saves = |name: &str| {
            let metadata = json!({"name": name, "ownerReferences": [{"apiVersion": API_VERSION, "kind": "App"}]});
            is_saved(&json!({"metadata": metadata, "type": "kubernetes.io/dockerconfigjson"}))
        };
        assert!(saves(credentials::SECRET) && !saves(project::PULL_SECRET));
    }
}
