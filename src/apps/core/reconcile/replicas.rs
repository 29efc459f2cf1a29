//! How many instances of a process the App asks for.

use super::context::Pass;
use super::volumes;
use crate::api::{Autoscale, Process};
use crate::render;

pub(super) fn autoscale<'a>(pass: &Pass<'a>, name: &str, process: &Process) -> Option<&'a Autoscale> {
    pass.app.spec.processes.get(name)?.autoscale.as_ref().filter(|_| !volumes::is_single(pass, process))
}

/// With autoscaling, the least.
pub(super) fn wanted(pass: &Pass<'_>, name: &str, process: &Process) -> i32 {
    let fixed = render::instances(pass.app, name, process);
    let wanted = autoscale(pass, name, process).map_or(fixed, |scale| scale.min);
    if volumes::is_single(pass, process) { wanted.min(1) } else { wanted }
}

/// With autoscaling, the most.
pub(super) fn most(pass: &Pass<'_>, name: &str, process: &Process) -> i32 {
    autoscale(pass, name, process).map_or_else(|| wanted(pass, name, process), |scale| scale.max)
}
