//! What a caller may write into an App, and the marks that a limited caller leaves. Pure.
//!
//! A caller is *limited* if it has only the role `deployer`. The API and the controller both ask [`check`], so it does
//! not matter whether a setting comes in a request or in the `shpyrd.yaml` of a source.

mod compare;
#[cfg(test)]
mod tests;

use bko_base::error::{Problem, Reason};
use bko_base::printable;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube_core::ResourceExt as _;

use self::compare::{Excess, compare};
use crate::api::annotation::{LIMITED, LIMITED_DEPLOY};
use crate::api::{App, AppSpec, Process, Release, ReleaseSpec, Volume};
use crate::attempt::ReleaseSettings;
use crate::backup_source::BackupSource;
use crate::sites;
use crate::validate::WEB;

/// The App's reason if its source asks for more than its deployer may set.
pub(crate) const SETTINGS_FORBIDDEN: &str = "SettingsForbidden";
/// So many settings fit into a refusal.
const NAMED: usize = 12;

/// How much a caller may change in a project.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rights {
    /// Nothing that stops the app, detaches data, weakens a protection or publishes something.
    Deployer,
    /// Everything here but switching backups off.
    Developer,
    /// Everything.
    Admin,
}

/// Whether a Release, or the last change of a Secret with config vars, comes from a limited caller.
pub fn is_marked(metadata: &ObjectMeta) -> bool {
    metadata.annotations.as_ref().is_some_and(|all| all.contains_key(LIMITED))
}

/// Whether a limited caller has chosen the App's source or image.
pub(crate) fn has_deployed(app: &App) -> bool {
    app.annotations().contains_key(LIMITED_DEPLOY)
}

/// The spec with which a change is compared. The settings of a failed first deploy stay, since there are none to return
/// to, so a limited caller may correct its mounts until a release has been live.
pub fn established(app: &App) -> AppSpec {
    let mut spec = app.spec.clone();
    if has_deployed(app) && app.status.as_ref().is_none_or(|status| status.live_release.is_none()) {
        spec.processes.values_mut().for_each(|process| process.volumes.clear());
    }
    spec
}

/// Checks a change of an App's spec. `volumes` are those that the project has.
///
/// # Errors
/// It needs more rights. `names` has the keys of the settings.
pub fn check<'a>(
    rights: Rights,
    before: &AppSpec,
    after: &AppSpec,
    volumes: impl IntoIterator<Item = &'a Volume>,
) -> Result<(), Problem> {
    match rights {
        Rights::Admin => Ok(()),
        Rights::Developer => {
            let stops = |one: &BackupSource| one.is_opted_out(Some(after)) && !one.is_opted_out(Some(before));
            let stopped = volumes.into_iter().map(BackupSource::from).filter(stops);
            let names = Vec::from_iter(stopped.map(|one| format!("volumes.{}.backups", one.name())));
            if names.is_empty() {
                return Ok(());
            }
            let why = format!("only an admin of the project may switch backups off: {}", names.join(", "));
            let hint = "remove `backups: false`, or ask an admin of the project to deploy this once";
            Err(Problem { names, ..Problem::new(Reason::Forbidden, why).hint(hint) })
        }
        Rights::Deployer => refuse(
            &compare(before, after),
            "keep these settings as the app has them, or ask a person with the role developer to set them or to deploy \
             this once; after that a deployer may repeat them",
        ),
    }
}

/// Checks the rollback of a limited caller from the `live` release to an earlier one, with `images` as in its options.
///
/// # Errors
/// That release has never been live, or has settings that the caller could not deploy.
pub fn check_rollback(app: &App, live: &ReleaseSpec, to: &Release, images: bool) -> Result<(), Problem> {
    // A rollback is not rehearsed, so it would be a way to accept a held release.
    if to.status.as_ref().is_none_or(|status| status.live_at.is_none()) {
        return Err(forbidden(&format!("roll back to v{}, which has never been live", to.spec.number)));
    }
    if images {
        return Err(forbidden("return a process that writes to a volume to an older image"));
    }
    let (before, mut after) = (with_content(&app.spec, live), with_content(&app.spec, &to.spec));
    if let Some(ReleaseSettings { spec, .. }) = ReleaseSettings::recorded(to) {
        (after.build, after.globals) = (spec.build, spec.globals);
    }
    let mut found = compare(&before, &after);
    if removes_web(live, &to.spec) {
        found.push(Excess { key: format!("processes.{WEB}"), effect: compare::REMOVES_SERVER.into() });
    }
    refuse(
        &found,
        "deploy the earlier code with today's settings, or ask a person with the role developer to roll back",
    )
}

/// Only releases can tell, since an image or a Procfile can define `web` without the App naming it.
pub(crate) fn removes_web(live: &ReleaseSpec, new: &ReleaseSpec) -> bool {
    live.processes.contains_key(WEB) && !new.processes.contains_key(WEB)
}

/// The refusal of something that is no setting. `what` follows "may not".
pub fn forbidden(what: &str) -> Problem {
    Problem::new(Reason::Forbidden, format!("the role deployer may not {what}"))
        .hint("nothing was changed; ask a person with the role developer to do this")
}

/// The spec with the processes and add-ons of a release. What a rollback leaves to the App is the same for any release.
fn with_content(spec: &AppSpec, release: &ReleaseSpec) -> AppSpec {
    let (known, mut processes) = (sites::declared(&spec.processes), release.processes.clone());
    for Process { replicas, autoscale, sleep, sites, .. } in processes.values_mut() {
        (*replicas, *autoscale, *sleep) = (None, None, None);
        for (name, site) in sites {
            if let Some(present) = known.get(name.as_str()) {
                (site.access, site.domains) = (present.site.access, present.site.domains.clone());
            }
        }
    }
    AppSpec { processes, bindings: release.bindings.clone(), ..spec.clone() }
}

fn refuse(found: &[Excess], hint: &str) -> Result<(), Problem> {
    if found.is_empty() {
        return Ok(());
    }
    let described = |Excess { key, effect }: &Excess| printable::line(&format!("{key} ({effect})"), 200);
    let mut list = Vec::from_iter(found.iter().take(NAMED).map(described));
    list.extend((found.len() > NAMED).then(|| format!("and {} more", found.len() - NAMED)));
    let mut names = Vec::from_iter(found.iter().map(|excess| printable::line(&excess.key, 200)));
    names.dedup();
    Err(Problem { names, ..forbidden(&format!("change {}", list.join(", "))).hint(hint) })
}
