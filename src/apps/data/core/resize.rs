//! Keeps an add-on's server at its last size while a new size fits no node.
//!
//! In: the desired size, the status, and the nodes' capacity. Out: the size to run, and conditions. IO: none.
//!
//! The capacity is costly to read. So a pass is first planned without it, and again with it if [`needs_capacity`].

use bko_apps_core::api::{AddonStatus, Resources, SizeTrial};
use bko_apps_core::config::Config;
use bko_apps_core::fit::{self, DOES_NOT_FIT};
use bko_apps_core::quantity::Amounts;
use bko_base::write::Write;
use bko_base::{condition, json};
use bko_workload::fields::{node_name, pod_condition};
use jiff::SignedDuration;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use crate::pass::{Pass, Plan, State, WHILE_UNWATCHED};
use crate::size::{self, Wanted};

/// The condition of an add-on that runs with another size than its spec names.
pub const SIZE_REFUSED: &str = "SizeRefused";
/// The condition in whose message releases up to 0.3.0 stored a [`SizeTrial`] as JSON.
const OLD_TRIAL: &str = "SizeTrial";
/// The annotation that gets a new text whenever somebody asks for a size, so that a failed one is tried again.
pub const REQUEST: &str = "shpyrd.io/size-request";
/// How long a larger server may wait for a node, which an autoscaler may be adding.
const SCHEDULING_TIMEOUT: SignedDuration = SignedDuration::from_mins(5);

/// The size that is being tried, or has failed.
fn trial(status: &AddonStatus) -> Option<SizeTrial> {
    let stored_as_text = || json::from_slice(condition::find(&status.conditions, OLD_TRIAL)?.message.as_bytes()).ok();
    status.size_trial.clone().or_else(stored_as_text)
}

fn request(metadata: &ObjectMeta) -> Option<String> {
    metadata.annotations.as_ref()?.get(REQUEST).cloned()
}

/// Whether a failed size was asked for again, and the status does not show that yet.
pub fn is_retry_unseen(metadata: &ObjectMeta, status: &AddonStatus) -> bool {
    trial(status).is_some_and(|trial| trial.has_failed && trial.request != request(metadata))
}

/// The resources of a server of this size, if the installation has the size.
pub fn resources(size: Option<&String>, config: &Config) -> Option<Resources> {
    Wanted::new(String::new(), size, 0, None, config).ok().map(|wanted| wanted.resources())
}

/// Whether there are more servers, or larger ones.
pub fn grows(old: &[Resources], new: &[Resources]) -> bool {
    new.len() > old.len() || old.iter().zip(new).any(|(old, new)| fit::grows(old, new))
}

/// Whether a plan reserves more than the servers in the `old` status do.
pub fn needs_capacity(plan: &Plan, old: &AddonStatus) -> bool {
    plan.writes.iter().any(|write| match write {
        Write::Status(new) => {
            json::from_value::<AddonStatus>(&new["status"]).is_ok_and(|new| grows(&old.servers, &new.servers))
        }
        _ => false,
    })
}

fn refusal(pass: &Pass<'_>, new: &Resources, count: usize) -> Option<String> {
    let mut capacity = pass.project.capacity.clone()?;
    capacity.place(&format!("{} {}", pass.kind, pass.name), new, count).err()
}

/// The server to run `count` times: the `wanted` one, or the same with its last size. Fails if it has no other size.
pub(crate) fn choose(
    pass: &mut Pass<'_>,
    wanted: Wanted,
    count: usize,
    status: &mut AddonStatus,
) -> Result<Wanted, State> {
    let new = wanted.resources();
    let (stored, request) = (trial(status), request(pass.metadata));
    let last = stored.as_ref().map(|trial| &trial.last).or(status.servers.first()).cloned();
    let stored = stored.filter(|trial| trial.new == new && trial.request == request);
    let has_failed = stored.is_some_and(|trial| trial.has_failed || is_stuck(pass, &new));
    let timeout = || format!("no node had capacity for the new size within {} minutes", SCHEDULING_TIMEOUT.as_mins());
    let refusal = has_failed.then(timeout).or_else(|| refusal(pass, &new, count));

    let is_tried = has_failed || (refusal.is_none() && !is_scheduled(pass, &new, count));
    let smaller = last.clone().filter(|last| is_tried && fit::grows(last, &new));
    status.size_trial = smaller.map(|last| SizeTrial { last, new: new.clone(), has_failed, request });
    status.conditions.retain(|condition| condition.type_ != OLD_TRIAL);
    let (message, chosen) = match (refusal, last.filter(|last| *last != new)) {
        (None, _) => (None, Ok(wanted)),
        (Some(why), None) => {
            (None, Err(State::failed(DOES_NOT_FIT, format!("{why}; choose a smaller size, or add a node"))))
        }
        (Some(why), Some(last)) => {
            pass.again(WHILE_UNWATCHED);
            let wanted = Wanted { requests: amounts(&last, "requests"), limits: amounts(&last, "limits"), ..wanted };
            // A failed trial is not repeated by itself, since each one stops the server.
            let command = format!("bko-install app {} update {} --size SIZE", pass.kind.verb(), pass.name);
            let retry = if has_failed { format!("; `{command}` tries again") } else { String::new() };
            (Some(format!("{why}; the server keeps its previous size{retry}")), Ok(wanted))
        }
    };
    if let Some(message) = message {
        let refused = condition::new(SIZE_REFUSED, true, DOES_NOT_FIT, &message, None, pass.now);
        condition::set(&mut status.conditions, refused);
    } else {
        status.conditions.retain(|condition| condition.type_ != SIZE_REFUSED);
    }
    chosen
}

fn amounts(resources: &Resources, list: &str) -> Amounts {
    let amount = |name: &str| resources.amount(&format!("{list}.{name}")).unwrap_or_default();
    Amounts { cpu: amount("cpu"), memory: amount("memory") }
}

fn has_size(pod: &Pod, resources: &Resources) -> bool {
    let containers = pod.spec.iter().flat_map(|spec| &spec.containers);
    containers.filter_map(size::of_container).any(|live| amounts(&live, "requests") == amounts(resources, "requests"))
}

fn is_scheduled(pass: &Pass<'_>, new: &Resources, count: usize) -> bool {
    pass.project.pods.iter().filter(|pod| has_size(pod, new) && node_name(pod).is_some()).count() >= count
}

fn is_stuck(pass: &Pass<'_>, new: &Resources) -> bool {
    pass.project.pods.iter().filter(|pod| has_size(pod, new)).any(|pod| {
        let created = pod.metadata.creation_timestamp.as_ref();
        pod_condition(pod, "PodScheduled").is_some_and(|scheduled| scheduled.status == "False")
            && created.is_some_and(|time| pass.now.duration_since(time.0) > SCHEDULING_TIMEOUT)
    })
}
