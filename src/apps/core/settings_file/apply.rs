//! The settings of a file → an App. Every door of a deploy ends here. Pure.

use kube_core::ResourceExt as _;

use super::protections;
use crate::api::annotation::{ADDED_DOMAINS, INHERITED_EXPOSURE};
use crate::api::{Access, App, AppSpec, Exposure, Process};
use bko_base::error::{Problem, Reason};

/// Replaces what the file covers. What `scale`, `resize`, `attach` and `domains add` set stays, unless the file names it.
/// So do the protections that it leaves out.
pub fn apply(settings: &AppSpec, app: &mut App) {
    let mut spec = settings.clone();
    keep_added(app, &mut spec);
    protections::keep(&app.spec, &mut spec);
    // A file that is silent about these two must not open the app.
    if let Some(exposure) = spec.exposure {
        assign_exposure(app, exposure);
    }
    if let Some(access) = spec.access {
        assign_access(app, access);
    }
    if !spec.bindings.is_empty() {
        app.spec.bindings.clone_from(&spec.bindings);
    }
    let mut processes = spec.processes;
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

/// `external` is written out too, so that the controller does not close the app again for the release that still runs.
pub fn assign_exposure(app: &mut App, exposure: Exposure) {
    app.spec.exposure = Some(exposure);
    match exposure {
        Exposure::Internal => app.annotations_mut().insert(INHERITED_EXPOSURE.into(), "true".into()),
        Exposure::External => app.annotations_mut().remove(INHERITED_EXPOSURE),
    };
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
