//! Keeps an add-on's server at its last size while a new size fits no node.
//!
//! In: the desired size, the status, and the nodes' capacity. Out: the size to run, and conditions. IO: none.
//!
//! The capacity is costly to read. So a pass is first planned without it, and again with it if [`needs_capacity`].

use bko_apps_core::api::{AddonStatus, Resources};
use bko_apps_core::config::Config;
use bko_apps_core::fit::{self, Capacity, DOES_NOT_FIT};
use bko_apps_core::quantity::Amounts;
use bko_base::object::Live;
use bko_base::{condition, json};
use bko_workload::fields::{node_name, pod_condition};
use jiff::SignedDuration;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};

use crate::pass::{Pass, Plan, State, WHILE_UNWATCHED, Write};
use crate::project::Project;
use crate::size::{self, Wanted};

/// The condition of an add-on that runs with another size than its spec names.
pub const SIZE_REFUSED: &str = "SizeRefused";
/// The condition whose message is a [`Trial`], until a node has taken the larger server.
const TRIAL: &str = "SizeTrial";
/// The annotation that gets a new text whenever somebody asks for a size, so that a failed one is tried again.
pub const REQUEST: &str = "shpyrd.io/size-request";
/// The kind under which the capacity is among a project's objects. The released `Project` can get no new field.
const CAPACITY: &str = "Capacity";
/// How long a larger server may wait for a node, which an autoscaler may be adding.
const SCHEDULING_TIMEOUT: SignedDuration = SignedDuration::from_mins(5);

#[derive(Deserialize, Serialize)]
struct ObservedCapacity {
    kind: String,
    capacity: Capacity,
}

/// A change to a larger size.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
struct Trial {
    format: u32,
    last: Resources,
    new: Resources,
    has_failed: bool,
    /// The annotation [`REQUEST`] for which it is made.
    #[serde(skip_serializing_if = "Option::is_none")]
    request: Option<String>,
}

impl Trial {
    fn of(status: &AddonStatus) -> Option<Self> {
        json::from_slice(condition::find(&status.conditions, TRIAL)?.message.as_bytes()).ok()
    }
}

fn request(metadata: &ObjectMeta) -> Option<String> {
    metadata.annotations.as_ref()?.get(REQUEST).cloned()
}

/// Whether a failed size was asked for again, and the status does not show that yet.
pub fn is_retry_unseen(metadata: &ObjectMeta, status: &AddonStatus) -> bool {
    Trial::of(status).is_some_and(|trial| trial.has_failed && trial.request != request(metadata))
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
        Write::Status(new) => json::from_value::<AddonStatus>(new).is_ok_and(|new| grows(&old.servers, &new.servers)),
        _ => false,
    })
}

/// Adds to a project what is free without the add-on's own pods.
pub fn add_capacity(project: &mut Project, capacity: Capacity) {
    project.objects.push(json::to_value(&ObservedCapacity { kind: CAPACITY.into(), capacity }));
}

fn refusal(pass: &Pass<'_>, new: &Resources, count: usize) -> Option<String> {
    let observed = pass.project.objects.iter().find(|object| Live(object).kind() == Some(CAPACITY))?;
    let mut capacity = json::from_value::<ObservedCapacity>(observed).ok()?.capacity;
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
    let (stored, request) = (Trial::of(status), request(pass.metadata));
    let last = stored.as_ref().map(|trial| &trial.last).or(status.servers.first()).cloned();
    let stored = stored.filter(|trial| trial.new == new && trial.request == request);
    let has_failed = stored.is_some_and(|trial| trial.has_failed || is_stuck(pass, &new));
    let timeout = || format!("no node had capacity for the new size within {} minutes", SCHEDULING_TIMEOUT.as_mins());
    let refusal = has_failed.then(timeout).or_else(|| refusal(pass, &new, count));

    let is_tried = has_failed || (refusal.is_none() && !is_scheduled(pass, &new, count));
    let trial = last.clone().filter(|last| is_tried && fit::grows(last, &new));
    let trial = trial.map(|last| Trial { format: 1, last, new: new.clone(), has_failed, request });
    set_condition(pass, status, (TRIAL, TRIAL), trial.map(|trial| json::to_value(&trial).to_string()));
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
    set_condition(pass, status, (SIZE_REFUSED, DOES_NOT_FIT), message);
    chosen
}

/// Sets a condition, or without a message removes it.
fn set_condition(pass: &Pass<'_>, status: &mut AddonStatus, (type_, reason): (&str, &str), message: Option<String>) {
    match message {
        Some(text) => {
            condition::set(&mut status.conditions, condition::new(type_, true, reason, &text, None, pass.now))
        }
        None => status.conditions.retain(|condition| condition.type_ != type_),
    }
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
