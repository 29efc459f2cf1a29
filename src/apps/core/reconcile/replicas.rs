//! How many instances of a process the App asks for.

use super::context::Pass;
use super::volumes;
use crate::api::{Autoscale, Process};
use crate::render;
use crate::validate::{WEB, order};

/// A restore drill runs no workers, since they would act on the real world with the app's credentials.
fn is_stopped(pass: &Pass<'_>, name: &str) -> bool {
    pass.config.drill && name != WEB && !serves_pages(pass, name)
}

/// Whether a process has a site, or is a lasting service that `web` or a process with a site starts after.
fn serves_pages(pass: &Pass<'_>, name: &str) -> bool {
    let Some(all) = pass.release(pass.status.target_release).map(|release| &release.spec.processes) else {
        return false;
    };
    let mut public = all.iter().filter(|(one, process)| *one == WEB || !process.sites.is_empty());
    all.get(name).is_some_and(|process| !process.once)
        && public.any(|(one, _)| one == name || order::needed(all, one).contains(name))
}

pub(super) fn autoscale<'a>(pass: &Pass<'a>, name: &str, process: &Process) -> Option<&'a Autoscale> {
    let asked = pass.app.spec.processes.get(name)?.autoscale.as_ref();
    asked.filter(|_| !volumes::is_single(pass, process) && !is_stopped(pass, name))
}

/// With autoscaling, the least.
pub(super) fn wanted(pass: &Pass<'_>, name: &str, process: &Process) -> i32 {
    if is_stopped(pass, name) {
        return 0;
    }
    let fixed = render::instances(pass.app, name, process);
    let wanted = autoscale(pass, name, process).map_or(fixed, |scale| scale.min);
    if volumes::is_single(pass, process) { wanted.min(1) } else { wanted }
}

/// With autoscaling, the most.
pub(super) fn most(pass: &Pass<'_>, name: &str, process: &Process) -> i32 {
    autoscale(pass, name, process).map_or_else(|| wanted(pass, name, process), |scale| scale.max)
}
