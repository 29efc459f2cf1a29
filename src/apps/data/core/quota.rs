//! Checks that an add-on's servers and disks fit the resource quotas of its project, before anything is changed.
//!
//! In: the live quotas and pods, and the desired amounts. Out: nothing, or the state `QuotaExceeded`. IO: none.

use bko_apps_core::api::Resources;
use bko_apps_core::quantity::show;
use bko_workload::capacity::{Limit, limits};
use k8s_openapi::api::core::v1::ResourceQuota;

use crate::pass::{Pass, State};
use crate::size;

/// The hint for a server that exceeds a quota.
pub(crate) const SIZE_HINT: &str = "choose a smaller size, or ask for a higher quota";

/// Fails if the servers' resources change from `old` to `new`, and then exceed a quota. Kubernetes would stop a running
/// server first, and only then refuse its replacement.
pub(crate) fn check_servers(pass: &Pass<'_>, old: &[Resources], new: &[Resources]) -> Result<(), State> {
    let quotas: Vec<ResourceQuota> = if old == new { Vec::new() } else { pass.list()? };
    let containers = pass.project.pods.iter().flat_map(|pod| &pod.spec).flat_map(|spec| &spec.containers);
    let running = Vec::from_iter(containers.filter_map(size::of_container));
    for Limit { quota, resource, hard, used, is_scoped } in quotas.iter().flat_map(limits) {
        let sum = |servers: &[Resources]| servers.iter().filter_map(|server| server.amount(resource)).sum::<i128>();
        let (needed, freed) = (sum(new), sum(&running));
        let others = (used - freed).max(0);
        if !is_scoped && needed > freed && needed + others > hard {
            let [needed, others, hard] = [needed, others, hard].map(|amount| show(resource, amount));
            let amounts = format!("the add-on needs {needed} of {resource} in addition to the {others} in use");
            return Err(exceeded(&amounts, quota, &hard, SIZE_HINT));
        }
    }
    Ok(())
}

/// Fails if new disks with this total size, in thousandths of a byte, would exceed a quota.
pub(crate) fn check_disks(pass: &Pass<'_>, needed: i128) -> Result<(), State> {
    for Limit { quota, resource, hard, used, .. } in pass.list::<ResourceQuota>()?.iter().flat_map(limits) {
        if resource == "requests.storage" && needed > 0 && needed + used > hard {
            let [needed, used, hard] = [needed, used, hard].map(|amount| show(resource, amount));
            let amounts = format!("the new disks need {needed} in addition to the {used} in use");
            return Err(exceeded(&amounts, quota, &hard, "request less, or ask for a higher quota"));
        }
    }
    Ok(())
}

fn exceeded(amounts: &str, quota: &str, hard: &str, hint: &str) -> State {
    State::failed("QuotaExceeded", format!("{amounts}, but quota \"{quota}\" allows {hard}: {hint}"))
}
