//! Whether all processes of the target release run, and if not, whether waiting is of use.

use bko_core::readiness::Why;
use bko_workload::deployment::{self, Rollout};
use bko_workload::pod;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{ContainerStatus, Pod};
use serde_json::{Value, json};

use super::deadline;
use crate::api::{ProcessStatus, label};
use crate::reconcile::pass::{Pass, Step, label};
use crate::reconcile::workloads;
use crate::validate::Problem;

/// Seconds for which a quota or a volume may fail. Old pods take time to leave.
pub(in crate::reconcile) const PATIENCE: i64 = 20;
/// Seconds for which a pull may fail. A registry restarts, and a busy kubelet first pulls without the Secret. It tries
/// again after 10 to 20 s, and the pod shows the old error until that pull has ended.
const PULL_PATIENCE: i64 = 60;
/// A container that has ended so often is in a crash loop.
const RESTARTS: i32 = 2;

pub(super) enum Health<'a> {
    Complete,
    Waiting(String),
    Failing(Failing<'a>),
}

pub(super) struct Failing<'a> {
    pub(super) problem: Problem,
    /// The pod whose log tells more.
    pub(super) pod: Option<&'a Pod>,
}

impl From<Problem> for Failing<'_> {
    fn from(problem: Problem) -> Self {
        Self { problem, pod: None }
    }
}

/// Judges the wanted workloads, and notes each process in the App's status.
pub(super) fn judge<'a>(pass: &mut Pass<'a>, workloads: &[Value]) -> Step<Health<'a>> {
    let mut health = Health::Complete;
    pass.status.processes.clear();
    for wanted in workloads.iter().filter(|wanted| wanted["kind"] == "Deployment" || wanted["kind"] == "CronJob") {
        let name = wanted["metadata"]["labels"][label::PROCESS].as_str().unwrap_or_default();
        let desired = wanted["spec"]["replicas"].as_i64().and_then(|count| count.try_into().ok()).unwrap_or(0);
        let mut status = ProcessStatus { desired, ..ProcessStatus::default() };
        let found = match workloads::live(pass, wanted).filter(|live| workloads::is_current(live, wanted)) {
            None => Health::Waiting(format!("{name}: the change is not observed yet")),
            Some(live) if live["kind"] == "CronJob" => Health::Complete,
            Some(live) => process(pass, name, live, &mut status)?,
        };
        pass.status.processes.insert(name.to_owned(), status);
        if matches!((&health, &found), (Health::Complete, _) | (Health::Waiting(_), Health::Failing(_))) {
            health = found;
        }
    }
    Ok(health)
}

fn process<'a>(pass: &Pass<'a>, name: &str, live: &Value, status: &mut ProcessStatus) -> Step<Health<'a>> {
    let spec = json!({"replicas": live["spec"]["replicas"], "selector": {}, "template": {}});
    let brief =
        json!({"metadata": {"generation": live["metadata"]["generation"]}, "spec": spec, "status": live["status"]});
    let live: Deployment = serde_json::from_value(brief).unwrap_or_default();
    let counts = live.status.clone().unwrap_or_default();
    status.ready = counts.ready_replicas.unwrap_or(0).min(counts.updated_replicas.unwrap_or(0));
    let rollout = deployment::rollout(&live);
    if !matches!(rollout, Rollout::Progressing(_) | Rollout::Failed(_)) && pass.status.rolling_since.is_none() {
        return Ok(Health::Complete);
    }

    let number = pass.status.target_release.unwrap_or(0).to_string();
    let is_own = |pod: &&Pod| {
        label(&pod.metadata, label::PROCESS) == Some(name) && label(&pod.metadata, label::RELEASE) == Some(&number)
    };
    let pods: Vec<&Pod> = pass.pods()?.iter().filter(is_own).collect();
    let (Rollout::Progressing(why) | Rollout::Failed(why)) = rollout else {
        return Ok(steady(pass, &pods, name));
    };
    let mut all: Vec<Failing<'a>> = pods.iter().filter_map(|pod| failing(pass, pod, name, deadline(pass))).collect();
    status.failing = all.len().try_into().unwrap_or(i32::MAX);
    // A Deployment still shows the refusals of its last change when a rollout or a return begins.
    let returning_since = pass.status.failure.as_ref().filter(|one| one.returned).and_then(|one| one.at.as_ref());
    let began = pass.status.rolling_since.as_ref().or(returning_since);
    let is_patient = |since| pass.age(since) < PATIENCE || (began.is_some() && pass.age(began) < PATIENCE);
    let mut refusals =
        counts.conditions.iter().flatten().filter(|one| one.type_ == "ReplicaFailure" && one.status == "True");
    if let Some(refusal) = refusals.find(|one| !is_patient(one.last_transition_time.as_ref())) {
        let said = refusal.message.as_deref().unwrap_or_default();
        let reason = if said.contains("quota") { "QuotaExceeded" } else { "Misconfigured" };
        // Each refusal names another pod.
        all.push(
            Problem::new(reason, format!("{name}: {}", said.split_once("is forbidden: ").map_or(said, |(_, why)| why)))
                .into(),
        );
    }
    status.reason = all.first().map(|failing| failing.problem.reason.to_owned());
    let unplaced = pod::trouble(pods).filter(|trouble| trouble.why == Why::Unschedulable);
    let why = unplaced.map_or(why, |trouble| trouble.describe());
    Ok(all.into_iter().next().map_or(Health::Waiting(format!("{name}: {why}")), Health::Failing))
}

/// A Deployment counts an instance as available whose kubelet only ever saw it running, between its crashes.
fn steady<'a>(pass: &Pass<'_>, pods: &[&'a Pod], name: &str) -> Health<'a> {
    let mut health = Health::Complete;
    for pod in pods.iter().filter(|pod| pod.metadata.deletion_timestamp.is_none()) {
        let Some(container) = container(pod).filter(|container| container.restart_count > 0) else { continue };
        let since = container.state.as_ref().and_then(|state| state.running.as_ref()?.started_at.as_ref());
        if container.restart_count >= RESTARTS {
            return Health::Failing(crash_loop(pod, name));
        } else if pass.age(since) < PATIENCE {
            health = Health::Waiting(format!("{name}: an instance has ended once, and is watched"));
        }
    }
    health
}

fn container(pod: &Pod) -> Option<&ContainerStatus> {
    pod.status.as_ref()?.container_statuses.as_ref()?.first()
}

fn crash_loop<'a>(pod: &'a Pod, name: &str) -> Failing<'a> {
    let exit = container(pod).and_then(|container| container.last_state.as_ref()?.terminated.as_ref());
    let how =
        exit.map(|exit| format!(", last with code {} ({})", exit.exit_code, exit.reason.as_deref().unwrap_or("Error")));
    let problem = Problem::new("CrashLoop", format!("{name} ends again and again{}", how.unwrap_or_default()));
    Failing { problem, pod: Some(pod) }
}

/// Why a pod will not become ready by itself, if it will not.
pub(super) fn failing<'a>(pass: &Pass<'_>, pod: &'a Pod, name: &str, deadline: i64) -> Option<Failing<'a>> {
    let (trouble, age) = (pod::trouble([pod])?, pass.age(pod.metadata.creation_timestamp.as_ref()));
    let is_looping =
        matches!(trouble.why, Why::Crash(_)) || container(pod).is_some_and(|one| one.restart_count >= RESTARTS);
    let (reason, why) = match &trouble.why {
        _ if is_looping => return Some(crash_loop(pod, name)),
        _ if age < PATIENCE => return None,
        Why::Image(_) | Why::ImagePending(_) if age < PULL_PATIENCE => return None,
        Why::Image(_) | Why::ImagePending(_) => ("ImagePull", trouble.detail),
        Why::Config => ("Misconfigured", trouble.detail),
        Why::Unschedulable
            if ["volume node affinity", "PersistentVolume's node affinity", "volume zone"]
                .iter()
                .any(|words| trouble.detail.contains(words)) =>
        {
            ("VolumeZone", format!("no node with room is in the zone of its volume: {}", trouble.detail))
        }
        _ if age >= deadline && pod::phase(pod) == "Pending" => ("DeadlineExceeded", trouble.detail),
        _ => return None,
    };
    Some(Problem::new(reason, format!("{name}: {why}")).into())
}
