//! The pods of a process type, and what runs them.

use bko_workload::{deployment, job, parts, pod};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::autoscaling::v2::{
    CrossVersionObjectReference, HorizontalPodAutoscaler, HorizontalPodAutoscalerSpec, MetricSpec, MetricTarget,
    ResourceMetricSource,
};
use k8s_openapi::api::batch::v1::{CronJob, Job, JobSpec};
use k8s_openapi::api::core::v1::{
    Container, ContainerPort, EnvFromSource, ExecAction, HTTPGetAction, Lifecycle, LifecycleHandler, PodSpec, Probe,
    SecretEnvSource, SleepAction, TCPSocketAction,
};
use k8s_openapi::api::policy::v1::{PodDisruptionBudget, PodDisruptionBudgetSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use super::{await_addons, identity, labelled, labels, own_settings, owned_by, probe, pull, requirements, selector};
use crate::api::{App, Autoscale, MANAGER, Process, Release, annotation, label};
use crate::config::{Config, REGISTRY};
use crate::mounts::inherited;
use crate::quantity::seconds;
use crate::validate::{self, OWN_START_SECONDS, RELEASE};
use crate::{project, schedule};

/// From SIGTERM to SIGKILL, unless `stopTimeout` is set.
const STOP_SECONDS: i32 = 30;
/// What the Job of a scheduled run has beyond the time of its pod.
const SPARE_SECONDS: i64 = 60;
/// The least time for a start, unless `gracePeriod` is set.
const START_SECONDS: i32 = 30;
/// Without a health check and a watch, an instance counts as well once it has run so long.
const UNCHECKED_SECONDS: i32 = 5;
/// Failed checks restart a process with its own image only after so long. Docker never restarts it for them.
const LEAST_UNHEALTHY_SECONDS: i32 = 60;
/// The name of a process's port. Services use it, so that a new port loses no request during its rollout.
pub(super) const PORT: &str = "http";

fn stop_seconds(process: &Process) -> i64 {
    seconds(process.stop_timeout.as_ref(), STOP_SECONDS).into()
}

pub(super) fn pod(release: &Release, name: &str, process: &Process) -> (ObjectMeta, PodSpec) {
    let (metadata, mut pod) = pod_of(release, name, process, inherited::is_run(name, process));
    let defaults = release.spec.pod_defaults.get(name).cloned().unwrap_or_default();
    pod.hostname = process.hostname.clone().or(defaults.hostname);
    own_settings::limit_temporary_files(&mut pod, process.temporary_size.clone().or(defaults.temporary_size));
    (metadata, pod)
}

/// Whether a process type has the same pods in two releases.
pub(crate) fn has_same_pods(one: &Release, other: &Release, name: &str) -> bool {
    let pod_in = |release: &Release| Some(pod(release, name, release.spec.processes.get(name)?));
    pod_in(one) == pod_in(other)
}

/// With `is_run`, the pod also gets the volumes of the processes that always run.
pub(super) fn pod_of(release: &Release, name: &str, process: &Process, is_run: bool) -> (ObjectMeta, PodSpec) {
    let (spec, number) = (&release.spec, release.spec.number.to_string());
    let platform = [
        ("PORT", process.port.map(|port| port.to_string())),
        ("REVISION", spec.revision.clone()),
        ("SHPYRD_PROJECT", Some(spec.app.clone())),
        ("SHPYRD_PROCESS", Some(name.to_owned())),
        ("SHPYRD_RELEASE", Some(number.clone())),
    ];
    let set = platform.into_iter().filter_map(|(name, value)| Some(parts::variable(name, value?)));
    let (has_own_image, pull_secret) = (process.has_own_image(), spec.pull_secret_of(name));
    let run = pod::Process {
        name: name.to_owned(),
        command: process.command.clone(),
        env: if has_own_image { Vec::new() } else { set.chain(spec.default_env.of(name)).collect() },
        resources: process.resources.as_ref().map(requirements),
        grace_seconds: stop_seconds(process),
        pull_secrets: [project::PULL_SECRET.to_owned()].into_iter().chain(pull_secret.cloned()).collect(),
        non_root: true,
        ..pod::Process::default()
    };
    // Without a digest there is no container, and the API server refuses the pod.
    let mut pod = spec.image_of(name).reference.parse().map(|image| pod::spec(image, run)).unwrap_or_default();
    for container in &mut pod.containers {
        let secret_ref = Some(SecretEnvSource { name: spec.env_secret.clone(), optional: None });
        container.env_from = (!has_own_image).then(|| vec![EnvFromSource { secret_ref, ..EnvFromSource::default() }]);
        container.args = Some(process.args.clone()).filter(|args| !args.is_empty());
    }
    if let [only] = spec.image_of(name).architectures.as_slice() {
        pod.node_selector = Some(labels(&[("kubernetes.io/arch", only)]));
    }
    let mounts =
        if is_run { inherited::of_run(spec, name, process) } else { inherited::of_process(spec, name, process) };
    super::volumes::mount(&mut pod, spec, (name, process), &mounts, is_run);
    let own_secret = spec.resolved.get(name).and_then(|resolved| resolved.secret.as_deref());
    own_settings::apply(&mut pod, process, own_secret.unwrap_or_default());
    identity::apply(&mut pod, spec, name, process);
    let awaits_pull_secrets = match has_own_image {
        true => pull_secret.is_some() || spec.image_of(name).reference.starts_with(REGISTRY),
        false => release.awaits_pull_secrets(),
    };
    // That volume is a tmpfs, which Linux maps into a user namespace only from 6.3.
    if awaits_pull_secrets && pod.host_users != Some(false) {
        pull::await_secrets(&mut pod);
    }
    (pod_metadata(release, name), pod)
}

pub(super) fn pod_metadata(release: &Release, name: &str) -> ObjectMeta {
    let spec = &release.spec;
    let pairs = [(label::APP, &*spec.app), (label::PROCESS, name), (label::MANAGED_BY, MANAGER)];
    let metadata = ObjectMeta { labels: Some(labels(&pairs)), ..ObjectMeta::default() };
    if !own_settings::outlasts_release(spec, name) {
        return labelled(metadata, label::RELEASE, spec.number);
    }
    // Nothing else would let `app restart` replace these pods.
    let restart = spec.basis.restart.as_str();
    ObjectMeta {
        annotations: (!restart.is_empty()).then(|| labels(&[(annotation::RESTARTED_AT, restart)])),
        ..metadata
    }
}

/// Returns whether the container has a check. `start` is the default of the seconds that it may take to start.
fn probe(container: &mut Container, process: &Process, start: i32) -> bool {
    let (health, port) = (process.health_check.clone().unwrap_or_default(), IntOrString::String(PORT.into()));
    let mut probe = Probe { timeout_seconds: Some(seconds(health.timeout.as_ref(), 5).max(1)), ..Probe::default() };
    if health.path.is_some() {
        let http_headers = health.host.as_deref().map(probe::headers);
        probe.http_get = Some(HTTPGetAction { path: health.path, port, http_headers, ..HTTPGetAction::default() });
    } else if !health.command.is_empty() {
        probe.exec = Some(ExecAction { command: Some(own_settings::check_command(health.command, process)) });
    } else if process.port.is_some() && !health.disabled {
        probe.tcp_socket = Some(TCPSocketAction { port, host: None });
    } else {
        return false;
    }
    let (interval, grace) = (seconds(health.interval.as_ref(), 10), seconds(health.grace_period.as_ref(), start));
    let every = |period: i32, failures: i32| {
        Some(Probe { period_seconds: Some(period.max(1)), failure_threshold: Some(failures.max(1)), ..probe.clone() })
    };
    let least = if process.has_own_image() { LEAST_UNHEALTHY_SECONDS } else { 0 };
    container.startup_probe = every(1, grace.max(least));
    container.readiness_probe = every(interval, 3);
    container.liveness_probe = every(interval, (2 + (least - 1) / interval.max(1)).max(6));
    if health.tcp && probe.exec.is_some() {
        let port = TCPSocketAction { port: IntOrString::String(PORT.into()), host: None };
        container.readiness_probe =
            every(interval.min(2), 3).map(|probe| Probe { exec: None, tcp_socket: Some(port), ..probe });
    }
    true
}

/// How many instances of a process the App asks for, unless it scales by itself.
pub(crate) fn instances(app: &App, name: &str, process: &Process) -> i32 {
    let settings = app.spec.processes.get(name);
    // A type that buildpacks only offer runs once the App names it.
    let default = process.replicas.filter(|_| settings.is_none() || validate::is_run_by_hand(name));
    settings.and_then(|settings| settings.replicas).or(default).unwrap_or(1)
}

/// How the instances of a process are replaced.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pace {
    /// The old ones end first.
    Recreate,
    OneByOne,
    /// All new ones start at once, and each that is ready replaces an old one.
    Together,
}

pub(crate) fn deployment(metadata: ObjectMeta, release: &Release, name: &str, replicas: i32, pace: Pace) -> Deployment {
    let (limits, recreate) = (release.spec.rollout.clone().unwrap_or_default(), pace == Pace::Recreate);
    let process = release.spec.processes.get(name).cloned().unwrap_or_default();
    let (template, pod) = pod(release, name, &process);
    let selector = labels(&[(label::APP, &release.spec.app), (label::PROCESS, name)]);
    let mut spec =
        deployment::spec(template, pod, deployment::Service { selector, replicas, recreate, deadline_seconds: None });
    let given = process.health_check.as_ref().and_then(|health| health.shutdown_delay.as_ref());
    // Nobody sends requests to a process without a port.
    let delay = i64::from(seconds(given, if process.port.is_some() { 5 } else { 0 }));
    if let Some(pod) = &mut spec.template.spec {
        pod.termination_grace_period_seconds = Some(stop_seconds(&process) + delay);
        for container in &mut pod.containers {
            let sleep = LifecycleHandler { sleep: Some(SleepAction { seconds: delay }), ..LifecycleHandler::default() };
            container.lifecycle = (delay > 0).then(|| Lifecycle { pre_stop: Some(sleep), ..Lifecycle::default() });
            let port = |container_port| ContainerPort { name: Some(PORT.into()), container_port, ..Default::default() };
            container.ports = process.port.map(|number| vec![port(number)]);
            let start = match process.has_own_image() {
                true => OWN_START_SECONDS,
                false => seconds(limits.deadline.as_ref(), 0).max(START_SECONDS),
            };
            let is_checked = probe(container, &process, start);
            let watch = seconds(limits.watch.as_ref(), if is_checked { 0 } else { UNCHECKED_SECONDS });
            spec.min_ready_seconds = (watch > 0).then_some(watch);
        }
    }
    if let Some(rolling) = spec.strategy.as_mut().and_then(|strategy| strategy.rolling_update.as_mut())
        && pace == Pace::Together
    {
        rolling.max_surge = Some(IntOrString::String("100%".into()));
    }
    // The App has the deadline, and the Releases are the history.
    (spec.progress_deadline_seconds, spec.revision_history_limit) = (Some(i32::MAX), Some(2));
    Deployment { metadata, spec: Some(spec), status: None }
}

fn once(release: &Release, name: &str, deadline_seconds: Option<i64>, config: &Config) -> (ObjectMeta, JobSpec) {
    let (metadata, mut pod) = pod(release, name, &release.spec.processes.get(name).cloned().unwrap_or_default());
    super::volumes::fill_volumes(&mut pod, &release.spec, name, config);
    await_addons(&mut pod, release, config);
    let spec = job::spec(metadata.clone(), pod, &job::Limits { deadline_seconds, ..job::Limits::default() });
    // An eviction counts as the one attempt too.
    (metadata, JobSpec { pod_failure_policy: None, ..spec })
}

/// The Job of a process that runs `once`, without the platform's init containers. An evicted pod is replaced.
pub(crate) fn single_run(release: &Release, name: &str) -> JobSpec {
    let (metadata, pod) = pod(release, name, &release.spec.processes.get(name).cloned().unwrap_or_default());
    job::spec(metadata, pod, &job::Limits::default())
}

pub(crate) fn cron_job(metadata: ObjectMeta, release: &Release, name: &str, suspend: bool, config: &Config) -> CronJob {
    let process = release.spec.processes.get(name).cloned().unwrap_or_default();
    let schedule = job::Schedule {
        cron: schedule::standard(process.schedule.as_deref().unwrap_or_default()),
        time_zone: process.time_zone.clone().unwrap_or_else(|| "Etc/UTC".into()),
        suspend,
        concurrency: "Forbid",
        starting_deadline_seconds: schedule::LATEST_START_SECONDS,
        keep_succeeded: 1,
        keep_failed: 1,
    };
    // A pod that its own deadline ends stays, with its log. The Job's is for one that no node takes.
    let timeout = process.timeout.as_ref().map(|timeout| i64::from(seconds(Some(timeout), i32::MAX)));
    let deadline = timeout.map(|timeout| timeout + stop_seconds(&process) + SPARE_SECONDS);
    let (jobs, mut spec) = once(release, name, deadline, config);
    spec.template.spec.iter_mut().for_each(|pod| pod.active_deadline_seconds = timeout);
    let mut spec = job::scheduled(jobs, spec, &schedule);
    // Kubernetes would count an interval from that long ago, so a longer one would never pass. A release without a
    // timeout is of an earlier version, and an upgrade starts no run.
    if timeout.is_some() && schedule::period(&schedule.cron).is_some() {
        spec.starting_deadline_seconds = None;
    }
    CronJob { metadata, spec, status: None }
}

pub(crate) fn release_job(release: &Release, config: &Config) -> Job {
    let (app, number) = (&release.spec.app, release.spec.number);
    let metadata = labelled(owned_by(release, app, project::release_job(app, number)), label::RELEASE, number);
    let spec =
        JobSpec { suspend: Some(true), ..once(release, RELEASE, Some(validate::RELEASE_SECONDS.into()), config).1 };
    Job { metadata: labelled(metadata, label::PROCESS, RELEASE), spec: Some(spec), status: None }
}

pub(crate) fn budget(metadata: ObjectMeta, app: &str, name: &str) -> PodDisruptionBudget {
    let spec = PodDisruptionBudgetSpec {
        max_unavailable: Some(IntOrString::Int(1)),
        selector: Some(selector(&[(label::APP, app), (label::PROCESS, name)])),
        unhealthy_pod_eviction_policy: Some("AlwaysAllow".into()),
        min_available: None,
    };
    PodDisruptionBudget { metadata, spec: Some(spec), status: None }
}

pub(crate) fn autoscaler(metadata: ObjectMeta, scale: &Autoscale) -> HorizontalPodAutoscaler {
    let average_utilization = Some(scale.cpu_percent.unwrap_or(80));
    let target = MetricTarget { type_: "Utilization".into(), average_utilization, ..MetricTarget::default() };
    let resource = Some(ResourceMetricSource { name: "cpu".into(), target });
    let name = metadata.name.clone().unwrap_or_default();
    let scaled = CrossVersionObjectReference { api_version: Some("apps/v1".into()), kind: "Deployment".into(), name };
    let spec = HorizontalPodAutoscalerSpec {
        scale_target_ref: scaled,
        min_replicas: Some(scale.min),
        max_replicas: scale.max.max(scale.min),
        metrics: Some(vec![MetricSpec { type_: "Resource".into(), resource, ..MetricSpec::default() }]),
        behavior: None,
    };
    HorizontalPodAutoscaler { metadata, spec, status: None }
}

#[cfg(test)]
mod tests;
