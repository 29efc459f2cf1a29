//! The settings of a file → an App. Every door of a deploy ends here. Pure.

use kube_core::ResourceExt as _;

use crate::api::annotation::{ADDED_DOMAINS, INHERITED_EXPOSURE};
use crate::api::{Access, App, AppSpec, Exposure, Process};
use bko_base::error::{Problem, Reason};

/// Replaces what the file covers. What `scale`, `resize`, `attach` and `domains add` set stays, unless the file names it.
pub fn apply(settings: &AppSpec, app: &mut App) {
    let mut spec = settings.clone();
    keep_added(app, &mut spec);
    // A file that is silent about it must not open the app.
    if let Some(access) = spec.access {
        assign_access(app, access);
    }
    if !spec.bindings.is_empty() {
        app.spec.bindings.clone_from(&spec.bindings);
    }
    let (mut processes, exposure) = (spec.processes, exposure_after(app, spec.exposure));
    for (name, old) in &app.spec.processes {
        // A type that only an earlier file defined, or misspelt, goes with that file.
        let runs = app.status.as_ref().is_some_and(|status| status.processes.contains_key(name));
        if runs && old.command.is_empty() && (old.replicas.is_some() || old.size.is_some()) {
            processes.entry(name.clone()).or_default();
        }
        let Some(Process { replicas, autoscale, schedule, size, resources, .. }) = processes.get_mut(name) else {
            continue;
        };
        if replicas.is_none() && autoscale.is_none() && schedule.is_none() {
            *replicas = old.replicas;
        }
        if size.is_none() && resources.is_none() {
            size.clone_from(&old.size);
        }
    }
    let AppSpec { build, env, config, compatibility, globals, rollout, domains, tls, edge, allow, volumes, .. } = spec;
    let old = app.spec.clone();
    app.spec = AppSpec {
        build,
        processes,
        env,
        config,
        compatibility,
        globals,
        rollout,
        rehearsal: spec.rehearsal,
        domains,
        tls,
        edge,
        allow,
        volumes,
        exposure,
        ..old
    };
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
    Err(Problem::new(Reason::Forbidden, what).hint(format!("ask one to run `bko-install app access {wanted}`")))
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

/// The exposure after a deploy whose settings ask for this one. Only settings that name one change an inherited one.
fn exposure_after(app: &mut App, asked: Option<Exposure>) -> Option<Exposure> {
    if asked.is_none() && app.annotations().contains_key(INHERITED_EXPOSURE) {
        return app.spec.exposure;
    }
    if let Some(annotations) = &mut app.metadata.annotations {
        annotations.remove(INHERITED_EXPOSURE);
    }
    asked
}
