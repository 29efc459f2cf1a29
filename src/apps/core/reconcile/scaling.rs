//! Whether the processes with `autoscale` follow their load. It is a condition beside `Ready`, since they run anyhow.

use bko_base::{condition, json, printable};
use bko_workload::live;
use k8s_openapi::api::autoscaling::v2::HorizontalPodAutoscaler;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::context::Pass;
use super::replicas;
use crate::api::{AUTOSCALING, Process};
use crate::project;

/// Seconds that a metrics server gets to measure new instances, or to come back. It may look only once a minute.
const PATIENCE: i64 = 180;
/// The one reason that may pass by itself.
const NOT_MEASURED: &str = "NotMeasured";
const UNKNOWN: &str = "Unknown";

/// Sets the condition, or removes it while no such process has a ready instance.
pub(super) fn tell(pass: &mut Pass<'_>) {
    let scales = |name: &str| {
        pass.app.spec.processes.get(name).is_some_and(|settings| settings.autoscale.is_some())
            && pass.status.processes.get(name).is_some_and(|status| status.ready > 0)
    };
    let processes = pass.release(pass.status.target_release).into_iter().flat_map(|release| &release.spec.processes);
    let scaled = Vec::from_iter(processes.filter(|(name, _)| scales(name)));
    if scaled.is_empty() {
        return pass.status.conditions.retain(|condition| condition.type_ != AUTOSCALING);
    }
    let obstacles = scaled.into_iter().filter_map(|(name, process)| Some((name, obstacle(pass, name, process)?)));
    let worst = obstacles.min_by_key(|(_, (reason, _))| *reason == NOT_MEASURED);
    let waited = match condition::find(&pass.status.conditions, AUTOSCALING) {
        Some(before) if before.reason == NOT_MEASURED => PATIENCE,
        Some(before) if before.status == UNKNOWN => pass.age(Some(&before.last_transition_time)),
        _ => 0,
    };
    let now = pass.now;
    let said = |holds, reason: &str, message: &str| condition::new(AUTOSCALING, holds, reason, message, None, now);
    let new = match worst {
        None => said(true, "Measured", "autoscaling is active"),
        Some((name, (NOT_MEASURED, _))) if waited < PATIENCE => {
            pass.again((PATIENCE - waited).unsigned_abs());
            Condition {
                status: UNKNOWN.into(),
                ..said(false, "Measuring", &format!("the load of {name} has not been measured yet"))
            }
        }
        Some((name, (reason, why))) => said(false, reason, &format!("{name} cannot autoscale: {why}")),
    };
    condition::set(&mut pass.status.conditions, new);
}

/// Why a process does not follow its load, in one word and for people.
fn obstacle(pass: &Pass<'_>, name: &str, process: &Process) -> Option<(&'static str, String)> {
    if replicas::autoscale(pass, name, process).is_none() {
        let why = "the process mounts a volume that is not shared, so it is limited to one instance; remove \
                 `autoscale`, or use a shared volume";
        return Some(("VolumeNotShared", why.into()));
    }
    let found = live::find(&pass.observed.objects, "HorizontalPodAutoscaler", &project::workload(pass.name, name));
    let conditions =
        found.and_then(|found| json::from_value::<HorizontalPodAutoscaler>(found.0).ok()?.status?.conditions);
    let find = |kind: &str| conditions.iter().flatten().find(|one| one.type_ == kind);
    let said = match [find("AbleToScale"), find("ScalingActive")].into_iter().flatten().find(|one| one.status != "True")
    {
        Some(refusal) => refusal.message.as_deref().unwrap_or_default(),
        None if find("ScalingActive").is_some() => return None,
        None => "it has not checked the process yet",
    };
    Some(if said.contains("could not find the requested resource") {
        ("NoMetricsServer", "the cluster has no CPU metrics; ask its administrator to install metrics-server".into())
    } else if said.contains("missing request for cpu") {
        (
            "NoCpuRequest",
            "`cpuPercent` is relative to the CPU that the process requests, and it requests none; give it a `size`"
                .into(),
        )
    } else {
        let last = printable::line(said.rsplit(": ").next().unwrap_or(said), 300);
        let why = format!("the autoscaler reports \"{last}\"; ask the cluster's administrator to check metrics-server");
        (NOT_MEASURED, why)
    })
}
