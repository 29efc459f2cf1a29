//! Holds a workload back until the processes that it starts `after` are ready or have finished.
//!
//! Only a start or a new pod template waits. Scaling, waking and the return from a failed rollout do not, and neither
//! does a pod that Kubernetes replaces.

use bko_base::object::Live;
use bko_workload::deployment::{self, Rollout};
use bko_workload::job;
use bko_workload::live::LiveExt as _;
use serde_json::Value;

use super::context::{Pass, Step};
use super::{once, prestart, workloads};
use crate::api::{Release, label};
use crate::validate::order;

/// The process type of a Deployment or a Job.
fn process(workload: &Value) -> Option<&str> {
    Live(workload).label(label::PROCESS).filter(|_| Live(workload).is("Deployment") || Live(workload).is("Job"))
}

/// Whether a process is ready as it is wanted, or has finished. Nothing waits for one that is not meant to run.
fn is_done(pass: &Pass<'_>, all: &[Value], name: &str) -> bool {
    let Some(wanted) = all.iter().find(|one| process(one) == Some(name)) else { return true };
    if Live(wanted).is("Job") {
        return once::live(pass, wanted).and_then(job::end).is_some_and(|end| end.failure.is_none());
    }
    workloads::live(pass, wanted).is_some_and(|live| workloads::is_current(live, wanted))
        && pass.deployment(name).is_some_and(|live| deployment::rollout(&live) == Rollout::Complete)
}

/// Whether writing this workload of a release would start its process.
fn would_start(pass: &Pass<'_>, wanted: &Value, release: &Release) -> bool {
    if Live(wanted).is("Job") {
        return once::live(pass, wanted).is_none();
    }
    let is_new = pass.status.live_release != Some(release.spec.number);
    wanted["spec"]["replicas"] != 0
        && workloads::live(pass, wanted).is_none_or(|live| is_new && workloads::differ_in_release(live, wanted))
}

/// The processes for which one of `all` wanted objects is held back.
pub(super) fn awaited(pass: &Pass<'_>, all: &[Value], wanted: &Value) -> Vec<String> {
    let Some(name) = process(wanted) else { return Vec::new() };
    let Some(release) = prestart::release_of(pass, name).filter(|release| would_start(pass, wanted, release)) else {
        return Vec::new();
    };
    let needed = order::needed(&release.spec.processes, name);
    needed.into_iter().filter(|other| !is_done(pass, all, other)).map(str::to_owned).collect()
}

/// The wanted objects that may be written now.
pub(super) fn due(pass: &Pass<'_>, all: &[Value]) -> Vec<Value> {
    all.iter().filter(|wanted| awaited(pass, all, wanted).is_empty()).cloned().collect()
}

/// Writes the wanted objects that are not held back.
pub(super) fn keep(pass: &mut Pass<'_>, all: &[Value]) -> Step {
    let (jobs, others): (Vec<Value>, Vec<Value>) = due(pass, all).into_iter().partition(|one| Live(one).is("Job"));
    workloads::keep(pass, &others);
    if workloads::is_outdated(pass) { Ok(()) } else { once::keep(pass, &jobs) }
}

/// The seconds that the start of a release may have taken so far. Each stage of its order adds one `rollout.deadline`.
pub(super) fn deadline(pass: &Pass<'_>, all: &[Value], release: &Release) -> i64 {
    let open = order::stages(&release.spec.processes).into_iter().filter(|(name, _)| !is_done(pass, all, name));
    let stage = open.map(|(_, stage)| stage).min().unwrap_or(0);
    pass.rollout_deadline() * (1 + i64::from(stage))
}
