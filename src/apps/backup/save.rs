//! Finds what there is to save. IO: the API server, the registry, the source store and the place for backups.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result};
use bko_apps_addons_core::dump::listing;
use bko_apps_core::api::{API_VERSION, MANAGER, label};
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::config::NAMESPACE;
use bko_apps_core::edge::{self, CertificateRecord};
use bko_apps_core::{preview, project};
use bko_backup_cluster::{Contribution, Installation, Saved, api};
use bko_base::object::Live;
use serde_json::Value;

use super::dumps::Dumps;
use super::{data, images, sources};

pub(super) async fn contribution(installation: &Installation) -> Result<Contribution<'_>> {
    let (client, mut all) = (&installation.client, Contribution::default());
    let mut spaces = read(installation).await?;
    let off = if installation.text("backup.url").is_empty() {
        Some("nothing is backed up without backup.url")
    } else {
        installation.values.get("backup.volumes").is_none_or(|value| *value != true).then_some("backup.volumes is off")
    };
    let key = sources::key(client).await?;
    let mut dumps = Dumps::new(installation, &key).await?;
    all.objects.extend(own_secrets(installation).await?.into_iter().map(|object| Saved { project: None, object }));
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
        let mut objects = vec![namespace];
        objects.extend(secrets(installation, &name).await?.into_iter().chain(resources));
        sources::save(client, &key, &name, &objects, &mut all).await?;
        dumps.save(&name, &objects, &mut all).await?;
        images::save(installation, &key, &name, &objects, &mut all).await?;
        data::save(&name, &mut objects, off, &mut all);
        objects.extend(of_project);
        all.objects.extend(objects.into_iter().map(|object| Saved { project: Some(name.clone()), object }));
    }
    all.objects.extend(certificates.into_iter().map(|object| Saved { project: None, object }));
    all.not_held.extend(has_previews.then(|| "the previews of pull requests, which are made again".to_owned()));
    all.not_held.extend(spaces.keys().map(|space| format!("the objects of apps in {space}, which is no project")));
    Ok(all)
}

/// Our objects by namespace, and who may work there. A restore makes a project's other rights anew.
async fn read(installation: &Installation) -> Result<BTreeMap<String, Vec<Value>>> {
    let (client, mut objects) = (&installation.client, Vec::new());
    // A status names only what was made before it, and so is found.
    let addons = AddonKind::ALL.map(AddonKind::plural);
    for plural in [&["apps", "builds", "releases", "volumes"][..], &addons, &["logdrains"]].concat() {
        objects.extend(api::list(client, &format!("/apis/{API_VERSION}/{plural}")).await?);
    }
    let bindings = api::list(client, "/apis/rbac.authorization.k8s.io/v1/rolebindings").await?;
    let is_of_people =
        |binding: &Value| binding["roleRef"]["kind"] == "Role" && binding["roleRef"]["name"] == "bko-developer";
    let mut spaces = BTreeMap::<_, Vec<_>>::new();
    for object in objects.into_iter().chain(bindings.into_iter().filter(is_of_people)) {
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

/// With them no host has to be proved to an authority again.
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
    let unread = || format!("cannot save the project {name}; hint: `bko-install app create {name}` mends its rights");
    let mut secrets = api::list(&client, &format!("/api/v1/namespaces/{space}/secrets")).await.with_context(unread)?;
    secrets.retain(is_saved);
    Ok(secrets)
}

fn is_saved(secret: &Value) -> bool {
    let mut owners = secret["metadata"]["ownerReferences"].as_array().into_iter().flatten();
    !matches!(Live(secret).name(), Some(project::PULL_SECRET | project::PUSH_SECRET | listing::SECRET))
        && Live(secret).label(label::DATA).is_none()
        && secret["type"] != "kubernetes.io/service-account-token"
        && !owners.any(|owner| owner["apiVersion"] == "postgresql.cnpg.io/v1" || owner["kind"] == "Job")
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
