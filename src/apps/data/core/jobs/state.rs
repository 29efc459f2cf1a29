//! Decides whether a Job that touches data is starting, running, finished, or has failed.
//!
//! In: a Job, the pods around it, and the time. Out: a [`State`]. IO: none.
//!
//! Such a Job has one pod. Its *steps* are the init containers and then one main container. A running step is limited
//! only by the Job's deadline. The timeouts here apply while no step runs, and count from the end of the previous one.

use bko_apps_core::scheduler;
use bko_base::json;
use bko_base::readiness::{Trouble, Why};
use bko_workload::fields::{MetadataExt as _, container_statuses, pod_condition};
use bko_workload::{job, pod};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::batch::v1::{Job, JobCondition};
use k8s_openapi::api::core::v1::{Container, ContainerStateTerminated, ContainerStatus, Pod, PodSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde::de::DeserializeOwned;

use super::{Outcome, Progress, RunningStep};
use crate::job_failure::{Failure, Reason};

/// How long a pod may take to be created, to be scheduled, and to get its volumes and its network.
pub(crate) const POD_START_TIMEOUT: SignedDuration = SignedDuration::from_mins(10);
/// How long a pod that has its volumes and its network may wait for a step. A pod's status does not show a pull.
const IMAGE_PULL_TIMEOUT: SignedDuration = SignedDuration::from_mins(30);

/// How long a Job may be without a running step before it counts as failed.
#[derive(Clone, Copy)]
pub(crate) struct Timeouts {
    /// The timeout when no cause is known, or the cause may pass.
    pub(crate) start: SignedDuration,
    /// The timeout when no node takes the pod.
    pub(crate) unschedulable: SignedDuration,
    /// The timeout when waiting is unlikely to help, as with a missing image. `None` fails the Job at once.
    pub(crate) fatal: Option<SignedDuration>,
}

impl Timeouts {
    /// The timeouts of backups and restores.
    pub(crate) const DEFAULT: Self = Self { start: POD_START_TIMEOUT, unschedulable: POD_START_TIMEOUT, fatal: None };
}

/// The state of a Job.
pub(crate) enum State<'a> {
    /// No step runs, and there is still time. Holds what keeps the pod from starting, if that is known.
    Starting(Option<Trouble>),
    /// A step is running.
    Running(RunningStep),
    /// The main container has exited by itself, with any exit code.
    Exited(&'a ContainerStateTerminated),
    /// The main container will not finish: an init container has failed, or the pod is stuck or was removed.
    Failed(Failure),
}

/// A Job and its pod at one moment.
#[derive(Clone, Copy)]
pub(crate) struct ObservedJob<'a> {
    pub(crate) job: &'a Job,
    pub(crate) pod: Option<&'a Pod>,
    now: Timestamp,
}

impl<'a> ObservedJob<'a> {
    /// Finds a Job's pod among `pods`. Read them after the Job, or a finished Job may be seen with an unfinished pod.
    pub(crate) fn new(job: &'a Job, pods: &'a [Pod], now: Timestamp) -> Self {
        // If Kubernetes makes a second pod by accident, it deletes one of the two.
        let pod = job::pods(job, pods).into_iter().min_by_key(|pod| pod.metadata.deletion_timestamp.is_some());
        Self { job, pod, now }
    }

    /// Decides the Job's state.
    pub(crate) fn state(&self, timeouts: Timeouts) -> State<'a> {
        // This comes before exit codes, because a container that the cluster has stopped has one too.
        if self.conditions().any(|condition| condition.reason.as_deref() == Some("DeadlineExceeded")) {
            return State::Failed(Failure::new(Reason::DeadlineExceeded, "the Job timed out"));
        }
        if let Some(failure) = self.pod.and_then(disruption) {
            return State::Failed(failure);
        }
        if let Some(exit) = self.last_step().and_then(exit_of) {
            return State::Exited(exit);
        }
        if let Some(failure) = self.step_failure() {
            return State::Failed(failure);
        }
        if job::end(self.job).is_some() || self.job.status.as_ref().is_some_and(|status| status.failed > Some(0)) {
            return State::Failed(Failure::new(Reason::Disrupted, "the Job's pod no longer exists"));
        }
        self.running_step().map_or_else(|| self.idle_state(timeouts), State::Running)
    }

    /// The outcome of a Job whose steps are all ours. The result is the termination message of the last step.
    pub(crate) fn outcome(&self, timeouts: Timeouts) -> Result<Outcome<&'a str>, Failure> {
        // Finished work counts, whatever has happened to the pod since.
        let success = self.last_step().and_then(exit_of).filter(|exit| exit.exit_code == 0);
        match success.map_or_else(|| self.state(timeouts), State::Exited) {
            State::Starting(None) => Ok(Outcome::Running(Progress::Starting)),
            State::Starting(Some(why)) => Ok(Outcome::waiting(format!("{}: {}", Progress::Starting, why.describe()))),
            State::Running(step) => Ok(Outcome::Running(Progress::Step(step))),
            State::Exited(exit) => {
                let report = exit.message.as_deref().unwrap_or_default();
                self.step_failure().map_or(Ok(Outcome::Succeeded(report)), Err)
            }
            State::Failed(failure) => Err(failure),
        }
    }

    /// The time since the Job was created.
    pub(crate) fn age(&self) -> SignedDuration {
        self.since(self.job.metadata.creation_timestamp.as_ref())
    }

    /// Whether any step is running or has run.
    pub(crate) fn has_started(&self) -> bool {
        self.running_step().is_some() || self.steps().any(|step| exit_of(step).is_some())
    }

    /// Whether the step of this name has exited with code 0.
    pub(crate) fn has_completed(&self, name: &str) -> bool {
        self.steps().any(|step| step.name == name && exit_of(step).is_some_and(|exit| exit.exit_code == 0))
    }

    /// The pod's IP address, once its main container is ready.
    pub(crate) fn ready_address(&self) -> Option<&'a str> {
        self.last_step().filter(|step| step.ready)?;
        self.pod?.status.as_ref()?.pod_ip.as_deref()
    }

    /// A lower bound on the time since a Job failed, assuming the default timeouts.
    pub(crate) fn failed_for(&self) -> SignedDuration {
        let idle = self.idle_time();
        let since_timeouts = [POD_START_TIMEOUT, IMAGE_PULL_TIMEOUT].map(|timeout| idle - timeout);
        let changes = self.conditions().filter_map(|condition| condition.last_transition_time.as_ref());
        let candidates = changes.map(|time| self.since(Some(time))).chain(since_timeouts);
        candidates.filter(|elapsed| !elapsed.is_negative()).fold(idle, Ord::min)
    }

    /// The state of an unfinished Job in which no step runs.
    fn idle_state(&self, timeouts: Timeouts) -> State<'a> {
        let obstacle = job::obstacle(self.pod.as_slice());
        let sandbox = self.pod.and_then(|pod| pod_condition(pod, "PodReadyToStartContainers"));
        let may_be_pulling = self.has_started() || sandbox.is_some_and(|condition| condition.status == "True");
        let timeout = match &obstacle {
            Some(obstacle) if obstacle.is_fatal() => timeouts.fatal,
            Some(obstacle) if obstacle.why == Why::Unschedulable => Some(timeouts.unschedulable),
            None if may_be_pulling => Some(timeouts.start.max(IMAGE_PULL_TIMEOUT)),
            _ => Some(timeouts.start),
        };
        if timeout.is_some_and(|timeout| self.idle_time() <= timeout) {
            return State::Starting(obstacle);
        }
        let hint = format!("see `kubectl -n {} get events`", self.job.metadata.namespace());
        State::Failed(match obstacle {
            Some(obstacle) => cannot_run(&obstacle),
            None if self.pod.is_none() => Failure::new(Reason::NoPod, "the Job could not create a pod").hint(hint),
            None => Failure::new(Reason::CannotStart, "the Job's pod did not start").hint(hint),
        })
    }

    /// The time since the last step ended, or else since the Job was created.
    fn idle_time(&self) -> SignedDuration {
        let ends = self.steps().filter_map(|step| exit_of(step)?.finished_at.as_ref());
        ends.map(|end| self.since(Some(end))).fold(self.age(), Ord::min)
    }

    fn running_step(&self) -> Option<RunningStep> {
        let (step, running) = self.steps().find_map(|step| Some((step, step.state.as_ref()?.running.as_ref()?)))?;
        let is_last = self.last_step().is_some_and(|last| last.name == step.name);
        Some(RunningStep { name: step.name.clone(), is_last, elapsed: self.since(running.started_at.as_ref()) })
    }

    fn step_failure(&self) -> Option<Failure> {
        self.steps().find_map(|step| Some(exit_failure(&step.name, exit_of(step).filter(|exit| exit.exit_code != 0)?)))
    }

    /// The statuses of the steps. A sidecar is no step: it runs while the pod is stuck, and is killed at the end.
    fn steps(&self) -> impl Iterator<Item = &'a ContainerStatus> {
        self.pod.into_iter().flat_map(container_statuses).filter(move |status| !self.is_sidecar(&status.name))
    }

    fn last_step(&self) -> Option<&'a ContainerStatus> {
        self.pod?.status.as_ref()?.container_statuses.as_ref()?.iter().find(|status| !self.is_sidecar(&status.name))
    }

    /// Whether the Job declares this container as a sidecar, or a webhook such as a mesh's has added it to the pod.
    fn is_sidecar(&self, name: &str) -> bool {
        let template = self.job.spec.as_ref().and_then(|spec| spec.template.spec.as_ref());
        match template.and_then(|template| find_container(template, name)) {
            Some(declared) => declared.restart_policy.is_some(),
            None => self.pod.and_then(|pod| find_container(pod.spec.as_ref()?, name)).is_some(),
        }
    }

    fn conditions(&self) -> impl Iterator<Item = &'a JobCondition> {
        self.job.status.iter().flat_map(|status| status.conditions.iter().flatten())
    }

    fn since(&self, time: Option<&Time>) -> SignedDuration {
        time.map_or(SignedDuration::ZERO, |time| self.now.duration_since(time.0))
    }
}

/// Decodes the termination message of a Job that has succeeded. An exit code alone does not show that data is safe.
pub(crate) fn decode_report<R: DeserializeOwned>(message: &str) -> Result<R, Failure> {
    json::from_slice(message.as_bytes()).map_err(|_| Failure::other("the Job's pod exited without reporting a result"))
}

/// The failure that one of our containers has reported, or else its exit code.
pub(crate) fn exit_failure(step: &str, exit: &ContainerStateTerminated) -> Failure {
    let Some(message) = exit.message.as_deref().filter(|message| !message.is_empty()) else {
        let reason = exit.reason.as_deref().unwrap_or_default();
        return Failure::other(format!("{step}: exited with code {} ({reason})", exit.exit_code));
    };
    let mut failure = Failure::decode(message);
    failure.step = Some(step.into());
    failure
}

/// The failure of a pod that an obstacle keeps from starting.
pub(crate) fn cannot_run(obstacle: &Trouble) -> Failure {
    let reason = match obstacle.why {
        Why::Unschedulable => Reason::Unschedulable,
        Why::Image(_) | Why::ImagePending(_) => Reason::ImageUnavailable,
        _ => Reason::CannotStart,
    };
    let why = match obstacle.why {
        Why::Unschedulable => scheduler::explain(None, &obstacle.detail),
        _ => format!("cannot run: {}", obstacle.describe()),
    };
    Failure::new(reason, format!("the Job's pod {why}"))
}

fn find_container<'a>(pod: &'a PodSpec, name: &str) -> Option<&'a Container> {
    pod.init_containers.iter().flatten().chain(&pod.containers).find(|container| container.name == name)
}

fn exit_of(step: &ContainerStatus) -> Option<&ContainerStateTerminated> {
    step.state.as_ref()?.terminated.as_ref()
}

/// The failure of a pod that the scheduler, its node or a person has stopped. Kubernetes deletes the pods of a lost
/// node, whose containers then seem to run for ever.
fn disruption(pod: &Pod) -> Option<Failure> {
    let (reason, what) = match pod.status.as_ref().and_then(|status| status.reason.as_deref()) {
        Some("Evicted") => (Reason::Evicted, "the Job's pod was evicted"),
        _ => (Reason::Disrupted, "the Job's pod was removed"),
    };
    match disruption_message(pod) {
        Some(message) => Some(Failure::new(reason, message).context(what)),
        None => pod.metadata.deletion_timestamp.is_some().then(|| Failure::new(reason, what)),
    }
}

/// The cluster's explanation of why it has stopped a pod.
pub(crate) fn disruption_message(pod: &Pod) -> Option<&str> {
    let status = pod.status.as_ref()?;
    // A pod that fails by itself has no reason.
    if status.reason.is_some() && matches!(pod::phase(pod), "Failed" | "Unknown") {
        return status.message.as_deref().or(status.reason.as_deref());
    }
    let target = pod_condition(pod, "DisruptionTarget").filter(|condition| condition.status == "True")?;
    Some(target.message.as_deref().unwrap_or(&target.type_))
}
