//! Quotas and limit ranges, checked before anything changes, with the exact numbers.

use std::collections::BTreeMap;

use super::context::Pass;
use super::{replicas, sizes};
use crate::api::{Process, Resources};
use crate::quantity::{millis, show};
use crate::render;
use crate::validate::{Problem, RELEASE};

/// A way to count the instances of a process type.
type ReplicaCount = fn(&Pass<'_>, &str, &Process) -> i32;

/// What the servers of add-ons take.
fn of_addons(pass: &Pass<'_>, resource: &str) -> i128 {
    let addons = pass.observed.answers.addons.iter().flat_map(BTreeMap::values).flatten();
    addons.flat_map(|addon| &addon.status.servers).filter_map(|server| server.amount(resource)).sum()
}

/// Whether these processes fit, with the App's instances of them. The one more pod of a rollout is not counted.
pub(super) fn check(pass: &Pass<'_>, processes: &BTreeMap<String, Process>) -> Result<(), Problem> {
    for (name, process) in processes {
        let Some(resources) = &process.resources else { continue };
        within_range(pass, &format!("an instance of {name}"), resources)?;
    }
    for (quota, resource, hard, _) in limits(pass) {
        let single = processes.values().map(|process| one(process, resource));
        let need = single.fold(lasting(pass, processes, resource, replicas::wanted), i128::max);
        let addons = of_addons(pass, resource);
        if need + addons > hard {
            let (need, hard) = (show(resource, need), show(resource, hard));
            let beside = match addons {
                0 => String::new(),
                _ => format!(" in addition to the {} that add-ons use", show(resource, addons)),
            };
            let message = format!(
                "the processes need {need} of {resource}{beside}, but quota \"{quota}\" allows {hard}: scale \
                     them down or choose smaller sizes"
            );
            return Err(Problem::new("QuotaExceeded", message));
        }
    }
    Ok(())
}

/// The same for a new release, whose release command runs beside the instances of the live one.
pub(super) fn check_release(pass: &Pass<'_>, processes: &BTreeMap<String, Process>) -> Result<(), Problem> {
    check(pass, processes)?;
    sizes::check_fit(pass, processes)?;
    let (Some(command), Some(live)) = (processes.get(RELEASE), pass.release(pass.status.live_release)) else {
        return Ok(());
    };
    for (quota, resource, hard, _) in limits(pass) {
        let used = lasting(pass, &live.spec.processes, resource, replicas::wanted) + of_addons(pass, resource);
        let need = one(command, resource);
        if need > 0 && used + need > hard {
            let [need, used, hard] = [need, used, hard].map(|amount| show(resource, amount));
            let message = format!(
                "the release command needs {need} of {resource} in addition to the {used} in use, but quota \
                     \"{quota}\" allows {hard}"
            );
            return Err(Problem::new("QuotaExceeded", message));
        }
    }
    Ok(())
}

/// Whether all instances of these processes fit beside those that they replace. What is used just now does not count,
/// so that the answer holds for the whole rollout, whatever an autoscaler does meanwhile.
pub(super) fn fits_twice(pass: &Pass<'_>, processes: &BTreeMap<String, Process>) -> bool {
    let live = pass.release(pass.status.live_release).map_or(processes, |live| &live.spec.processes);
    limits(pass).into_iter().all(|(_, resource, hard, _)| {
        let both = [processes, live].map(|each| lasting(pass, each, resource, replicas::most));
        both.iter().sum::<i128>() + of_addons(pass, resource) <= hard
    })
}

fn one(process: &Process, resource: &str) -> i128 {
    process.resources.as_ref().and_then(|all| all.amount(resource)).unwrap_or(0)
}

/// What the processes take that run all the time, with so many instances.
fn lasting(pass: &Pass<'_>, processes: &BTreeMap<String, Process>, resource: &str, count: ReplicaCount) -> i128 {
    let lasting =
        processes.iter().filter(|(name, process)| *name != RELEASE && process.schedule.is_none() && !process.once);
    lasting.map(|(name, process)| one(process, resource) * i128::from(count(pass, name, process))).sum()
}

/// Whether the pod of a build fits beside what runs.
pub(super) fn check_build(pass: &Pass<'_>) -> Result<(), Problem> {
    let resources = render::build_resources();
    within_range(pass, "a build pod", &resources)?;
    for (quota, resource, hard, used) in limits(pass) {
        if let Some(need) = resources.amount(resource).filter(|need| used + need > hard) {
            let [need, used, hard] = [need, used, hard].map(|amount| show(resource, amount));
            let message = format!(
                "a build pod needs {need} of {resource}, but {used} of the {hard} in quota \"{quota}\" are in use"
            );
            return Err(Problem::new("QuotaExceeded", message));
        }
    }
    Ok(())
}

/// Quota, resource, its limit, and what is used of it. A quota with scopes may not count our pods.
fn limits<'a>(pass: &Pass<'a>) -> Vec<(&'a str, &'a str, i128, i128)> {
    let mut all = Vec::new();
    for quota in &pass.observed.quotas {
        let spec = quota.spec.iter().filter(|spec| spec.scopes.is_none() && spec.scope_selector.is_none());
        for (resource, hard) in spec.flat_map(|spec| spec.hard.iter().flatten()) {
            let used = quota.status.as_ref().and_then(|status| millis(&status.used.as_ref()?.get(resource)?.0));
            let name = quota.metadata.name.as_deref().unwrap_or_default();
            all.extend(millis(&hard.0).map(|hard| (name, resource.as_str(), hard, used.unwrap_or(0))));
        }
    }
    all
}

fn within_range(pass: &Pass<'_>, what: &str, resources: &Resources) -> Result<(), Problem> {
    for range in &pass.observed.limit_ranges {
        let items =
            range.spec.iter().flat_map(|spec| &spec.limits).filter(|item| item.type_ != "PersistentVolumeClaim");
        for (resource, most) in items.flat_map(|item| item.max.iter().flatten()) {
            let limit = resources.amount(&format!("limits.{resource}"));
            if let Some(need) = limit.filter(|need| Some(*need) > millis(&most.0)) {
                let (need, name) = (show(resource, need), range.metadata.name.as_deref().unwrap_or_default());
                let message =
                    format!("{what} needs {need} of {resource}, but limit range \"{name}\" allows {}", most.0);
                return Err(Problem::new("QuotaExceeded", message));
            }
        }
    }
    Ok(())
}
