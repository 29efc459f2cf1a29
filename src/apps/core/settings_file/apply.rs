//! The settings of a file → an App. Every door of a deploy ends here. Pure.

use std::collections::BTreeMap;

use kube_core::ResourceExt as _;

use super::protections;
use crate::api::annotation::ADDED_DOMAINS;
use crate::api::{Access, App, AppSpec, Exposure, Process};
use crate::sites;
use bko_base::error::{Problem, Reason};

/// Replaces what the file covers. What `scale`, `resize`, `attach` and `domains add` set stays, unless the file names it.
/// So do the protections that it leaves out.
pub fn apply(settings: &AppSpec, app: &mut App) {
    let mut spec = settings.clone();
    keep_added(app, &mut spec);
    protections::keep(&app.spec, &mut spec);
    // A file that is silent about these two must not open the app.
    app.spec.exposure = spec.exposure.or(app.spec.exposure);
    if let Some(access) = spec.access {
        assign_access(app, access);
    }
    keep_scaling(app, &mut spec.processes, !settings.has_only_own_images());
    sites::keep_access(&app.spec, &mut spec.processes);

    // Every field is named, so that a new key does not compile until it is taken from one side. Sections are moved
    // whole, and so no key below them can be dropped.
    let present = std::mem::take(&mut app.spec);
    app.spec = AppSpec {
        build: spec.build,
        processes: spec.processes,
        env: spec.env,
        config: spec.config,
        compatibility: spec.compatibility,
        globals: spec.globals,
        rollout: spec.rollout,
        rehearsal: spec.rehearsal,
        updates: spec.updates,
        domains: spec.domains,
        tls: spec.tls,
        edge: spec.edge,
        allow: spec.allow,
        volumes: spec.volumes,
        bindings: if spec.bindings.is_empty() { present.bindings } else { spec.bindings },
        exposure: present.exposure,
        access: present.access,
        id: present.id,
        source: present.source,
        connection: present.connection,
        image: present.image,
        image_pull_secret: present.image_pull_secret,
        review: present.review,
        maintenance: present.maintenance,
        switched_off: present.switched_off,
    };
}

/// Gives the file's process types the instances and sizes that `scale` and `resize` have set, unless it names others.
/// Only with `has_app_image` can a process type run that the file does not name.
fn keep_scaling(app: &App, processes: &mut BTreeMap<String, Process>, has_app_image: bool) {
    for (name, old) in &app.spec.processes {
        // A type that only an earlier file defined, or misspelt, goes with that file.
        let runs = app.status.as_ref().is_some_and(|status| status.processes.contains_key(name));
        let is_of_app_image = has_app_image && !old.has_own_image() && old.command.is_empty();
        if runs && is_of_app_image && (old.replicas.is_some() || old.size.is_some()) {
            processes.entry(name.clone()).or_default();
        }
        let Some(Process { replicas, autoscale, schedule, once, size, resources, .. }) = processes.get_mut(name) else {
            continue;
        };
        if replicas.is_none() && autoscale.is_none() && schedule.is_none() && !*once {
            *replicas = old.replicas;
        }
        if size.is_none() && resources.is_none() {
            size.clone_from(&old.size);
        }
    }
}

/// Before the first release `public` is written out too, since the controller must see that somebody has chosen it.
pub fn assign_access(app: &mut App, access: Access) {
    let is_released = app.status.as_ref().is_some_and(|status| status.latest_release.is_some());
    app.spec.access = Some(access).filter(|access| *access != Access::Public || !is_released);
}

/// Whether a file at `place` may say `wanted` although its deployer may not set the access: only if that is no change.
///
/// # Errors
/// It is one.
pub fn check_access(place: &str, present: Access, wanted: Access) -> Result<(), Problem> {
    if wanted == present {
        return Ok(());
    }
    let (wanted, present) = (wanted.as_str(), present.as_str());
    let what = format!("{place}: access: the app is {present}, and only an admin may make it {wanted}");
    Err(Problem::new(Reason::Forbidden, what).hint(format!("ask an admin to run `bko-install app access {wanted}`")))
}

/// Checks the `exposure` of a file at `place` whose deployer may not open the app.
///
/// # Errors
/// It would make an internal app external.
pub fn check_exposure(place: &str, app: &App, wanted: Option<Exposure>) -> Result<(), Problem> {
    if app.spec.exposure != Some(Exposure::Internal) || wanted != Some(Exposure::External) {
        return Ok(());
    }
    let what = format!("{place}: exposure: the app is internal, and only an admin may make it external");
    let hint =
        format!("remove the key, or ask an admin to run `bko-install app exposure external -a {}`", app.name_any());
    Err(Problem::new(Reason::Forbidden, what).hint(hint))
}

/// Checks the sites in the settings of a file at `place` whose deployer may not open the app.
///
/// # Errors
/// They would open a site.
pub fn check_sites(place: &str, app: &App, settings: &AppSpec) -> Result<(), Problem> {
    let mut changed = app.clone();
    apply(&AppSpec { access: None, exposure: None, ..settings.clone() }, &mut changed);
    let Some((name, access)) = sites::opened(&app.spec, &changed.spec).into_iter().next() else { return Ok(()) };
    let what = if app.spec.exposure == Some(Exposure::Internal) {
        format!("the app is internal, and only an admin may open a site of it as {}", access.as_str())
    } else {
        format!("only an admin may make this site {}, which is more open than it or the app is", access.as_str())
    };
    let hint = "remove the site or its access, or ask an admin to deploy this file once";
    Err(Problem::new(Reason::Forbidden, format!("{place}: sites.{name}: {what}")).hint(hint))
}

/// The hosts that `app domains add` has given an App.
pub fn added_domains(app: &App) -> Vec<String> {
    let listed = app.annotations().get(ADDED_DOMAINS).into_iter().flat_map(|hosts| hosts.split(',')).map(String::from);
    listed.filter(|host| app.spec.domains.contains(host)).collect()
}

/// Puts what `domains add` has given the App into the spec of a deploy. A certificate that the deploy names wins.
fn keep_added(app: &App, spec: &mut AppSpec) {
    for host in added_domains(app) {
        if !spec.tls.iter().any(|one| one.host == host) {
            spec.tls.extend(app.spec.tls.iter().find(|one| one.host == host).cloned());
        }
        if !spec.domains.contains(&host) {
            spec.domains.push(host);
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::settings_file::COVERED;

    #[test]
    fn every_key_of_the_file_reaches_the_app() {
        let file = json!({
            "build": {"target": "web"},
            "processes": {"web": {"healthCheck": {"path": "/up"}}},
            "env": [{"name": "A", "value": "a"}],
            "config": {"KEY": {"required": true}},
            "compatibility": "heroku",
            "globals": {"disabled": true},
            "rollout": {"backup": false},
            "rehearsal": {"enabled": true},
            "updates": {"schedule": "@daily"},
            "domains": ["example.org"],
            "tls": [crate::api::HostCertificate::default()],
            "edge": {"hsts": true},
            "allow": ["other"],
            "exposure": "internal",
            "access": "authenticated",
            "bindings": [{"kind": "Postgres", "name": "db"}],
            "volumes": {"files": {"size": "1Gi"}},
        });
        let mut app = App::default();
        apply(&bko_base::json::from_value(&file).unwrap(), &mut app);
        let applied = json!(app.spec);
        for key in COVERED {
            assert_eq!(file.get(key), Some(&applied[key]), "{key}");
        }
    }
}
