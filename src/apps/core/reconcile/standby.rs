//! The Job of the next build, started ahead of it.
//!
//! A standby has the name and the number of that build, and belongs to the App until the Build takes it over. Its pod
//! gets `status.order` of the Build from the source store. Whenever it is in doubt, an ordinary Job replaces it.

use bko_base::json;
use bko_base::readiness::Why;
use bko_workload::fields::is_pod_ready;
use bko_workload::{job, pod};
use jiff::SignedDuration;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{Pod, ResourceQuota};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::context::{Pass, Step, ask, hash, label, owns};
use super::{Question, Write};
use crate::api::{self, AppPhase, Build, BuildPhase, BuildStatus, annotation};
use crate::job::CONTAINER;
use crate::{connection, credentials, project, render, stores};

/// How long after its time a standby ends without a controller, in seconds.
const OVERTIME: i64 = 120;
/// One that has fewer seconds left might be ended while it is taken over.
const MARGIN: i64 = 30;
/// Between two looks at whether it takes the room of an instance, in seconds. Pods are not watched.
const RECHECK: i64 = 30;
/// The same while all instances are ready. A later standby that takes its place asks for a pass itself.
const RECHECK_AT_REST: i64 = 300;

/// Until when a standby follows a build that ends now. Only the build of a person is likely to be followed soon, and
/// only a pod that mounts none of the project's own Secrets cannot have old values of them.
pub(super) fn earned(pass: &Pass<'_>, build: &Build, phase: BuildPhase) -> Option<Time> {
    // An idle preview runs no pod.
    let (spec, seconds) = (&build.spec, if pass.preview.is_some() { 0 } else { pass.config.standby_seconds });
    let has_login = spec.source.git.as_ref().is_some_and(|git| git.credentials_secret.is_some());
    // The pushes to a connected branch are those of people, and the fingerprint has the version of its token.
    let is_pushed = connection::follows(pass.app) && has_stored_login(build);
    let is_plain = spec.secrets().is_empty() && spec.pull_secret.is_none() && (is_pushed || !has_login);
    let is_done = build.phase() != BuildPhase::Queued && matches!(phase, BuildPhase::Succeeded | BuildPhase::Failed);
    let until = pass.now.checked_add(SignedDuration::from_secs(seconds.into())).ok();
    until.filter(|_| seconds > 0 && is_done && is_plain && (is_pushed || !spec.automatic)).map(Time)
}

/// Makes the standby once the App is at rest, and deletes it when no build can or may use it.
pub(super) fn keep(pass: &mut Pass<'_>, phase: AppPhase) -> Step {
    let before = wanted(pass, phase)?;
    let next = before.map(|(build, _)| project::build(pass.name, build.spec.number + 1));
    for job in unclaimed(pass) {
        let decides = |build: &&Build| build.metadata.name == job.metadata.name && !build.phase().has_ended();
        if job.metadata.name != next && !pass.builds.iter().any(decides) {
            discard(pass, job);
        }
    }
    let Some((before, left)) = before else { return Ok(()) };
    pass.again(left.min(if is_well(pass, phase) { RECHECK_AT_REST } else { RECHECK }).unsigned_abs());
    // One that has ended or is outdated stays in the way, so that a build earns one pod and an upgrade makes none.
    let is_made = pass.observed.jobs.iter().any(|job| job.metadata.name == next);
    let is_last = pass.status.latest_build <= Some(before.spec.number);
    if !is_made && is_last && matches!(phase, AppPhase::Running | AppPhase::Failed) {
        let mut coming = before.clone();
        coming.spec.number += 1;
        let mut job = render::standby_job(&coming, &pass.id, pass.config);
        job.metadata.owner_references = pass.metadata(String::new()).owner_references;
        job.metadata.annotations = Some([(annotation::HASH.into(), fingerprint(pass, &coming))].into());
        job.spec.iter_mut().for_each(|spec| spec.active_deadline_seconds = Some(left + OVERTIME));
        pass.write(Write::create(&job));
    }
    Ok(())
}

/// The build that a standby should follow now, and for how many more seconds.
fn wanted<'a>(pass: &Pass<'a>, phase: AppPhase) -> Step<Option<(&'a Build, i64)>> {
    let Some(build) = pass.builds.last().copied() else { return Ok(None) };
    let Some(until) = build.status.as_ref().and_then(|status| status.standby_until.as_ref()) else { return Ok(None) };
    let left = -pass.age(Some(until));
    if left <= 0 || pass.config.standby_seconds == 0 || pass.observed.quotas.iter().any(|quota| counts(quota)) {
        return Ok(None);
    }
    if !pass.observed.answers.standby.map_or_else(|| ask(Question::Standby(until.0)), Ok)? {
        return Ok(None);
    }
    Ok((is_well(pass, phase) || !pass.pods()?.iter().any(lacks_room)).then_some((build, left)))
}

fn is_well(pass: &Pass<'_>, phase: AppPhase) -> bool {
    phase == AppPhase::Running && pass.status.processes.values().all(|is| is.ready >= is.desired)
}

/// Whether a quota may count the standby against what a release needs. That of priority classes does not, nor an
/// empty one.
fn counts(quota: &ResourceQuota) -> bool {
    let selectors = quota.spec.iter().filter_map(|spec| spec.scope_selector.as_ref()?.match_expressions.as_ref());
    let is_of_others = selectors.flatten().any(|one| one.scope_name == "PriorityClass" && one.operator == "In");
    let has_limits = quota.spec.iter().flat_map(|spec| &spec.hard).any(|hard| !hard.is_empty());
    has_limits && !is_of_others
}

fn lacks_room(pod: &Pod) -> bool {
    label(&pod.metadata, api::label::PROCESS).is_some() && is_unplaced(&[pod])
}

fn is_unplaced(pods: &[&Pod]) -> bool {
    job::obstacle(pods).is_some_and(|trouble| trouble.why == Why::Unschedulable)
}

/// Gives a running build its standby, and the standby its order. Returns whether the build must wait for the next pass.
pub(super) fn employ(pass: &mut Pass<'_>, build: &Build, status: &mut BuildStatus) -> Step<bool> {
    let told = status.order.take();
    status.standby = false;
    let own = pass.job_of(&build.metadata);
    let waiting = unclaimed(pass).into_iter().find(|job| job.metadata.name == build.metadata.name);
    let Some(job) = own.or(waiting).filter(|job| is_standby(job)) else { return Ok(false) };
    let pods = job::pods(job, pass.pods()?);
    // Its pod may have lost its room to the build's own daemon. An ordinary one takes that of idle others.
    let is_displaced = !pass.config.standby_class.is_empty() && is_unplaced(&pods);
    let is_of_use =
        if own.is_some() { !has_given_up(job, &pods) && !is_displaced } else { fits(pass, build, job, &pods) };
    if !is_of_use {
        discard(pass, job);
        return Ok(true);
    }
    if own.is_none() {
        let mut taken = job.clone();
        taken.metadata.owner_references = render::owned_by(build, pass.name, String::new()).owner_references;
        let deadline = age(pass, job) + i64::from(render::build_timeout(build));
        taken.spec.iter_mut().for_each(|spec| spec.active_deadline_seconds = Some(deadline));
        pass.write(Write::update(&taken));
    }
    status.standby = true;
    status.order = told.or_else(|| Some(render::standby_order(build, &pass.id, pass.config)));
    Ok(own.is_none())
}

/// Whether its pod is the one that the build would get, and waits or is about to.
fn fits(pass: &Pass<'_>, build: &Build, job: &Job, pods: &[&Pod]) -> bool {
    let made = job.metadata.annotations.as_ref().and_then(|all| all.get(annotation::HASH));
    let deadline = job.spec.as_ref().and_then(|spec| spec.active_deadline_seconds).unwrap_or(0);
    let mut conditions = job.status.iter().flat_map(|status| status.conditions.iter().flatten());
    let is_well =
        |pod: &&Pod| pod.metadata.deletion_timestamp.is_none() && (is_pod_ready(pod) || pod::phase(pod) == "Pending");
    made == Some(&fingerprint(pass, build))
        && job.metadata.deletion_timestamp.is_none()
        && age(pass, job) + MARGIN < deadline
        && !conditions.any(|one| one.status == "True")
        && pods.iter().all(is_well)
        && job::obstacle(pods).is_none()
        && job::last_exit(pods, CONTAINER).is_none()
}

/// A pod that got no order ends with code 0 and without a report.
fn has_given_up(job: &Job, pods: &[&Pod]) -> bool {
    match job::last_exit(pods, CONTAINER) {
        Some(exit) => exit.exit_code == 0 && exit.message.as_deref().is_none_or(str::is_empty),
        None => job::end(job).is_some_and(|end| end.failure.is_none()),
    }
}

/// Of the pod, and of the Secrets that it has mounted: the kubelet renews those only after a while.
fn fingerprint(pass: &Pass<'_>, build: &Build) -> String {
    let template = render::standby_job(build, &pass.id, pass.config).spec.map(|spec| spec.template);
    let version = |name| json::to_value(&pass.secret(name).map(|secret| &secret.metadata.resource_version));
    let mut parts = vec![json::to_value(&template), version(project::PUSH_SECRET), version(stores::SECRET)];
    parts.extend(has_stored_login(build).then(|| version(credentials::SECRET)));
    hash(&json::to_value(&parts))
}

fn has_stored_login(build: &Build) -> bool {
    build.spec.source.git.as_ref().and_then(|git| git.credentials_secret.as_deref()) == Some(credentials::SECRET)
}

/// The seconds that count against its deadline.
fn age(pass: &Pass<'_>, job: &Job) -> i64 {
    pass.age(job.status.as_ref().and_then(|status| status.start_time.as_ref()))
}

fn is_standby(job: &Job) -> bool {
    label(&job.metadata, api::label::STANDBY).is_some()
}

fn unclaimed<'a>(pass: &Pass<'a>) -> Vec<&'a Job> {
    pass.observed.jobs.iter().filter(|job| is_standby(job) && owns(&pass.app.metadata, &job.metadata)).collect()
}

/// Only this version, since a build may have taken it over since.
fn discard(pass: &mut Pass<'_>, job: &Job) {
    if job.metadata.deletion_timestamp.is_none() {
        pass.write(Write::delete(job));
    }
}
