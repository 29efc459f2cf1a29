//! Conditions by the rules of kstatus: `Ready` always, `Reconciling` or `Stalled` only while true.

use bko_base::printable;

use super::observed::Observed;
use super::plan::Plan;
use super::verdict::{State, Verdict};
use crate::api::PackageDeploymentStatus;
use crate::api::condition::{
    self, MIGRATIONS_APPLIED, READY, RECONCILING, RESOLVED, STALLED, STORES_RESOLVED, VERIFIED, WORKLOAD_READY,
};

const OURS: [&str; 8] =
    [READY, RECONCILING, STALLED, RESOLVED, VERIFIED, STORES_RESOLVED, MIGRATIONS_APPLIED, WORKLOAD_READY];
const LONGEST_MESSAGE: usize = 1000;

/// Records where the workload goes, and remembers where it was.
pub fn move_to(namespace: &str, status: &mut PackageDeploymentStatus) {
    status.former_namespaces.extend(status.namespace.replace(namespace.to_owned()));
    status.former_namespaces.retain(|former| former != namespace);
}

/// Writes phase and conditions. A step that the pass has not reached has no condition.
pub(crate) fn conclude(observed: &Observed, verdict: &Verdict, plan: &mut Plan) {
    let mut stated = vec![(READY, verdict.state == State::Ready, verdict)];
    stated.extend(plan.conditions.iter().map(|(type_, step)| (*type_, step.state == State::Ready, step)));
    match verdict.state {
        State::Ready => {}
        State::Reconciling => stated.push((RECONCILING, true, verdict)),
        State::Stalled => stated.push((STALLED, true, verdict)),
    }
    let status = &mut plan.status;
    status.phase = Some(verdict.phase);
    status.observed_generation = observed.object.metadata.generation;
    status.conditions.retain(|old| !OURS.contains(&old.type_.as_str()) || stated.iter().any(|new| new.0 == old.type_));
    for (type_, holds, verdict) in stated {
        // Registries, kubelets and packages have a say in it.
        let message = printable::line(&verdict.message, LONGEST_MESSAGE);
        let new = condition::new(type_, holds, verdict.reason, &message, status.observed_generation, observed.now);
        condition::set(&mut status.conditions, new);
    }
}
