//! Each Build from the queue to its end.

use bko_base::json;
use bko_base::readiness::Why;
use bko_workload::job;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{ContainerStateTerminated, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::built_images::{self, Fault};
use super::cancel::{self, CANCELLED};
use super::context::{OBSTACLE_TIMEOUT, POLL_INTERVAL, Pass, Step, Stop, ask};
use super::releases::JOBS;
use super::{
    Question, Write, environment, images, quota, source_file, stalled_build, standby, status, stores, support,
};
use crate::api::{Build, BuildFailure, BuildPhase, BuildStatus};
use crate::job::{CONTAINER, REPORT_PIECES, Report};
use crate::rehearsal_request::{RehearsalRequest, is_rehearsal_build};
use crate::validate::Problem;
use crate::{fork, render, scheduler};

/// How long after its timeout a build ends whatever its Job does, in seconds.
const OVERTIME: i64 = 120;
/// Seconds in which a new build may wait only because the queue does not show it yet.
const UNSEEN: i64 = 2;
/// Trying again would end the same way, and neither an app's size nor the farm's is that limit.
const OUT_OF_MEMORY: &str = "the build pod ran out of memory (OOMKilled). That pod only fetches the source and sends it to the build farm, \
     and its limit is fixed: exclude files from the source, or build the image elsewhere and deploy it with \
     `bko-install app deploy --image`";

/// Records a build that the status does not know yet, so that its number is never used again.
pub(super) fn count(pass: &mut Pass<'_>) -> Step {
    let newest = source_file::last_build(pass).map(|build| build.spec.number);
    if newest <= pass.status.latest_build {
        return Ok(());
    }
    pass.status.latest_build = newest;
    Err(Stop::Commit)
}

/// Counts the build that this pass makes, so that no status says `Building` and names the build before it.
pub(super) fn count_new(pass: &mut Pass<'_>) {
    if let Some(build) = images::new_build(pass).filter(|build| !is_rehearsal_build(build)) {
        pass.status.latest_build = Some(build.spec.number);
    }
}

pub(super) fn follow(pass: &mut Pass<'_>) -> Step {
    let runs = |build: &&Build| build.phase() != BuildPhase::Queued && !build.phase().has_ended();
    let mut busy = pass.builds.iter().copied().find(runs).map(|build| build.spec.number);
    for build in pass.builds.clone() {
        let (newer, mut status) = (newer_of_its_kind(pass, build), build.status.clone().unwrap_or_default());
        let is_cancelled = cancel::names_build(pass, build.spec.number);
        let (phase, message) = match build.phase() {
            phase if phase.has_ended() => continue,
            _ if is_cancelled => (BuildPhase::Superseded, "the build was cancelled".into()),
            BuildPhase::Queued if newer > 0 => {
                (BuildPhase::Superseded, "a newer build replaced this one in the queue".into())
            }
            _ if is_overtaken(pass, build) => (BuildPhase::Superseded, "a newer deploy cancelled this build".into()),
            _ if is_abandoned(pass, build) => {
                (BuildPhase::Superseded, "the build's rehearsal is no longer requested".into())
            }
            BuildPhase::Queued if busy.is_some() || !has_turn(pass)? => {
                (BuildPhase::Queued, in_its_way(pass, build, busy))
            }
            BuildPhase::Queued => match startable(pass, build) {
                Ok(()) => {
                    stores::name_last_builder(pass, build);
                    busy = Some(build.spec.number);
                    (BuildPhase::Fetching, String::new())
                }
                Err(problem) => fail(&mut status, problem),
            },
            _ => running(pass, build, &mut status)?,
        };
        let stalled = if phase.has_ended() { None } else { stalled_build::find(pass, build)? };
        let message = match &stalled {
            Some(stalled) if message.is_empty() => stalled.message.clone(),
            _ => message,
        };
        let has_started = !matches!(phase, BuildPhase::Queued | BuildPhase::Superseded);
        status.started_at = status.started_at.or(has_started.then_some(Time(pass.now)));
        status.ended_at = phase.has_ended().then_some(Time(pass.now));
        status.order = status.order.filter(|_| !phase.has_ended());
        status.standby_until = standby::earned(pass, build, phase);
        let word = if is_cancelled { CANCELLED.into() } else { format!("{phase:?}") };
        let reason = status.failure.as_ref().map_or(word, |failure| failure.reason.clone());
        status.conditions =
            status::ready(&status.conditions, phase == BuildPhase::Succeeded, &reason, &message, pass.now);
        status.conditions.extend(stalled);
        (status.phase, status.observed_generation) = (Some(phase), build.metadata.generation);
        if build.status.as_ref() != Some(&status) {
            pass.write(Write::status(&Build { status: Some(status), ..build.clone() }));
        }
    }
    // After a deletion the project is read again, for which a build that starts must not wait.
    let is_idle = pass.plan.writes.is_empty();
    let erased = pass.app.erased_logs();
    for build in pass.builds.clone().into_iter().filter(|build| build.phase().has_ended()) {
        let has_output = build.quotes_output() || pass.job_of(&build.metadata).is_some();
        if has_output && erased.contains(&build.spec.number) {
            erase_log(pass, build);
        } else {
            prune(pass, build, is_idle);
        }
    }
    Ok(())
}

/// The builds of `app rehearse` are a kind of their own, so that they neither end nor displace those of deploys.
fn newer_of_its_kind(pass: &Pass<'_>, build: &Build) -> usize {
    let newer = pass.builds.iter().filter(|other| other.spec.number > build.spec.number);
    newer.filter(|other| is_rehearsal_build(other) == is_rehearsal_build(build)).count()
}

/// Whether a person has deployed something else since. A new commit lets the build end that runs, or a busy branch
/// would never be released.
fn is_overtaken(pass: &Pass<'_>, build: &Build) -> bool {
    let has_image = pass.app.spec.source.is_none() && pass.app.spec.image.is_some() && !is_rehearsal_build(build);
    let mut deploys = pass.builds.iter().filter(|other| !other.spec.automatic && !is_rehearsal_build(other));
    has_image || deploys.any(|other| other.spec.number > build.spec.number)
}

/// Whether it is a build of `app rehearse` whose request is no longer the open one.
fn is_abandoned(pass: &Pass<'_>, build: &Build) -> bool {
    is_rehearsal_build(build) && RehearsalRequest::of(pass.app).is_none_or(|run| run.basis() != build.spec.basis)
}

fn in_its_way(pass: &Pass<'_>, build: &Build, busy: Option<u32>) -> String {
    match busy {
        Some(number) => format!("queued behind build {number}"),
        None if pass.age(build.metadata.creation_timestamp.as_ref()) < UNSEEN => String::new(),
        None => {
            let ahead = pass.observed.builds_ahead.as_deref().unwrap_or("builds of other apps");
            let order = if pass.preview.is_some() { ", and previews build last" } else { "" };
            format!("queued behind {ahead}; only {} can run at a time{order}", pass.config.max_builds)
        }
    }
}

fn has_turn(pass: &mut Pass<'_>) -> Step<bool> {
    // The queue is read from a cache, which may not show this build yet.
    pass.again(5 * POLL_INTERVAL);
    pass.observed.answers.turn.map_or_else(|| ask(Question::Turn), Ok)
}

/// Without these its pod would wait until the timeout.
fn startable(pass: &Pass<'_>, build: &Build) -> Result<(), Problem> {
    let (spec, config) = (&build.spec, environment::config_vars(pass));
    // A build that reads its settings from the source learns only there which secrets it needs.
    let mut needed = spec.secrets().into_iter().filter(|_| build.settings_folder().is_none());
    if let Some(name) = needed.find(|name| !config.contains_key(*name)) {
        let message = format!("build.secrets lists {name}, but that config var is not set: set it, and deploy again");
        return Err(Problem::new("SecretMissing", message));
    }
    if let Some(name) = spec.pull_secret.iter().find(|name| pass.secret_text(name, support::DOCKER_CONFIG).is_none()) {
        let message = format!("imagePullSecret: the Secret \"{name}\" does not exist or has no Docker configuration");
        return Err(Problem::new("SecretMissing", message));
    }
    quota::check_build(pass)
}

fn fail(status: &mut BuildStatus, problem: Problem) -> (BuildPhase, String) {
    status.failure =
        Some(BuildFailure { reason: problem.reason.into(), cause: problem.message.clone(), step: None, line: None });
    (BuildPhase::Failed, problem.message)
}

fn running(pass: &mut Pass<'_>, build: &Build, status: &mut BuildStatus) -> Step<(BuildPhase, String)> {
    pass.again(POLL_INTERVAL);
    if standby::employ(pass, build, status)? {
        return Ok((build.phase(), String::new()));
    }
    let timeout = render::build_timeout(build);
    let is_overdue = pass.age(status.started_at.as_ref()) > i64::from(timeout) + OVERTIME;
    let late = || {
        Problem::new(
            "BuildTimeout",
            format!("the build timed out after {timeout} s; raise build.timeout to allow more time"),
        )
    };
    let job = pass.job_of(&build.metadata);
    if let Some((job, end)) = job.and_then(|job| Some((job, job::end(job)?))) {
        if end.has_timed_out {
            return Ok(fail(status, late()));
        }
        return ended(pass, (build, job), None, status, is_overdue);
    }
    if let Some(job) = job
        && pass.has_succeeded(job, CONTAINER)?
    {
        return ended(pass, (build, job), None, status, is_overdue);
    }
    if is_overdue {
        return Ok(fail(status, late()));
    }
    let Some(job) = job else {
        pass.write(Write::create(&fork::confine(render::build_job(build, &pass.id, pass.config), pass.app)));
        return Ok((build.phase(), String::new()));
    };
    let pods = job::pods(job, pass.pods()?);
    if let Some(trouble) = job::obstacle(&pods) {
        let message = match trouble.why {
            Why::Unschedulable => {
                format!("the build pod {}", scheduler::explain(pods.first().copied(), &trouble.detail))
            }
            _ => format!("the build pod cannot start: {}", trouble.describe()),
        };
        if trouble.is_fatal() && pass.age(job.metadata.creation_timestamp.as_ref()) > 3 * OBSTACLE_TIMEOUT {
            return Ok(fail(status, Problem::new("BuildFailed", message)));
        }
        return Ok((build.phase(), message));
    }
    let runs = pods.iter().find(|pod| bko_workload::pod::phase(pod) == "Running");
    // From then on the controller follows its log, and the report starts a pass.
    if runs.is_none() {
        pass.look_briskly(&pods, status.started_at.as_ref());
    }
    let is_long = build.settings_folder().is_some() || !build.spec.processes.images.is_empty();
    let log = runs.map(|pod| pass.log(pod, if is_long { REPORT_PIECES } else { 1 })).transpose()?;
    if let Some(report) = log.and_then(crate::job::printed_report) {
        return ended(pass, (build, job), Some(report), status, is_overdue);
    }
    Ok((log.and_then(crate::job::phase).unwrap_or(build.phase()), String::new()))
}

fn ended(
    pass: &mut Pass<'_>,
    (build, job): (&Build, &Job),
    printed: Option<Report>,
    status: &mut BuildStatus,
    is_overdue: bool,
) -> Step<(BuildPhase, String)> {
    let pods = job::pods(job, pass.pods()?);
    let exit = job::last_exit(&pods, CONTAINER);
    let mut report: Report =
        printed.or_else(|| serde_json::from_str(exit?.message.as_deref()?).ok()).unwrap_or_default();
    // These two are only in the printed report.
    let lacks_images = report.failure.is_none() && report.images.len() < build.spec.processes.images.len();
    if (report.has_file && report.file.is_none()) || lacks_images {
        let log = last_attempt(&pods).map(|pod| pass.log(pod, REPORT_PIECES)).transpose()?;
        report = log.and_then(crate::job::printed_report).unwrap_or(report);
    }
    status.commit = report.commit.take().map(|commit| commit.sanitized());
    (status.strategy, status.steps) = (report.strategy, std::mem::take(&mut report.steps));
    (status.total_steps, status.cached_steps) = (report.total_steps, report.cached_steps);
    if let Some(failure) = report.failure.take() {
        let message = failure.message();
        status.failure = Some(failure);
        return Ok((BuildPhase::Failed, message));
    }
    status.source_file = report.file.as_ref().map(|file| json::to_value(file).to_string());
    let is_built = built_images::are_reported(build, &report);
    match (&report.file, is_built) {
        (Some(file), false) if crate::settings_file::has_only_process_images(&file.settings) => {
            return Ok((BuildPhase::Superseded, format!("every process in {} has its own image", file.place)));
        }
        (Some(file), false) => {
            return Ok((BuildPhase::Superseded, format!("{} requires different build settings", file.place)));
        }
        (None, _) if report.has_file => {
            let why = "cannot read the build log, which contains the settings of shpyrd.yaml: deploy again";
            return Ok(fail(status, Problem::new("BuildFailed", why)));
        }
        _ => {}
    }
    if !is_built {
        return Ok(fail(status, Problem::new("BuildFailed", without_result(exit))));
    }
    status.digest = report.digest.clone().or_else(|| report.images.first().map(|first| first.digest.clone()));
    Ok(match built_images::record(pass, build, report, status)? {
        Ok(()) => (BuildPhase::Succeeded, String::new()),
        Err(Fault::Failed(problem)) => fail(status, problem),
        Err(Fault::Away(why)) if is_overdue => fail(status, Problem::new("RegistryUnavailable", why)),
        Err(Fault::Away(why)) => (BuildPhase::Pushing, why),
    })
}

/// Why a pod has told no result, and what to do.
fn without_result(exit: Option<&ContainerStateTerminated>) -> String {
    let how = match exit.map(|exit| (exit.exit_code, exit.reason.as_deref().unwrap_or("unknown reason"))) {
        Some((_, "OOMKilled")) => return OUT_OF_MEMORY.into(),
        Some((code, reason)) => format!("exited with code {code} ({reason})"),
        None => "disappeared".into(),
    };
    format!("the build pod {how} before it reported a result: deploy again")
}

/// The pod that has ended last. One that was evicted before it may still be listed, and has no report in its log.
fn last_attempt<'a>(pods: &[&'a Pod]) -> Option<&'a Pod> {
    let exit = job::last_exit(pods, CONTAINER);
    pods.iter().copied().find(|pod| job::last_exit(&[*pod], CONTAINER) == exit)
}

/// Deletes the Job, whose pod has the log, and takes the log's lines out of the failure.
fn erase_log(pass: &mut Pass<'_>, build: &Build) {
    if let Some(job) = pass.job_of(&build.metadata) {
        pass.delete(job);
    }
    let mut status = build.status.clone().unwrap_or_default();
    if let Some(failure) = status.failure.as_mut().filter(|_| build.quotes_output()) {
        failure.cause = failure.cause_without_output().to_owned();
        status.conditions = status::ready(&status.conditions, false, &failure.reason, &failure.message(), pass.now);
        pass.write(Write::status(&Build { status: Some(status), ..build.clone() }));
    }
}

fn prune(pass: &mut Pass<'_>, build: &Build, is_idle: bool) {
    let newer = newer_of_its_kind(pass, build);
    if is_idle && newer >= pass.config.keep.max(1) {
        pass.delete(build);
    } else if let Some(job) = pass.job_of(&build.metadata) {
        // One that has told a digest is about to end, and has the log.
        let is_stray = job::end(job).is_none() && build.status.as_ref().is_some_and(|status| status.digest.is_none());
        if is_stray || (is_idle && newer >= JOBS as usize) {
            pass.delete(job);
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::api::BuildSpec;
    use crate::reconcile::{Observed, Settings};

    fn pod(exit_code: i32, finished_at: &str) -> Pod {
        let state = json!({"terminated": {"exitCode": exit_code, "finishedAt": finished_at}});
        let container =
            json!({"name": CONTAINER, "image": "", "imageID": "", "ready": false, "restartCount": 0, "state": state});
        json::from_value(&json!({"metadata": {}, "status": {"containerStatuses": [container]}})).unwrap()
    }

    #[test]
    fn an_old_build_goes_only_when_the_new_one_has_its_job() {
        let owned = |name: &str, owner: &str| {
            let owner = json!({"apiVersion": "", "kind": "", "name": owner, "uid": owner});
            json!({"name": name, "uid": name, "ownerReferences": [owner]})
        };
        let build = |number, phase: &str| Build {
            metadata: json::from_value(&owned(&format!("b{number}"), "app")).unwrap(),
            spec: BuildSpec { number, ..BuildSpec::default() },
            status: json::from_value(&json!({"phase": phase})).unwrap(),
        };
        let (mut observed, mut settings) = (Observed::default(), Settings::default());
        (observed.app.metadata.uid, settings.config.keep) = (Some("app".into()), 1);
        (observed.answers.turn, observed.answers.pods) = (Some(true), Some(Vec::new()));
        let deletes = |observed: &Observed| {
            let mut pass = Pass::new(observed, &settings, jiff::Timestamp::UNIX_EPOCH);
            assert!(follow(&mut pass).is_ok());
            Vec::from_iter(pass.plan.writes.iter().map(|write| matches!(write, Write::Delete(_))))
        };
        observed.builds = vec![build(1, "Failed"), build(2, "Queued")];
        assert_eq!(deletes(&observed), [false]);

        observed.builds[1] = build(2, "Fetching");
        observed.jobs.push(json::from_value(&json!({"metadata": owned("job", "b2")})).unwrap());
        let mut pass = Pass::new(&observed, &settings, jiff::Timestamp::UNIX_EPOCH);
        assert!(follow(&mut pass).is_ok());
        observed.builds[1] = json::from_value(pass.plan.writes[0].object()).unwrap();
        assert_eq!(deletes(&observed), [true]);
    }

    #[test]
    fn an_erased_log_leaves_no_job_and_no_quoted_line() {
        let owned = |name: &str, owner: &str| {
            let owner = json!({"apiVersion": "", "kind": "", "name": owner, "uid": owner});
            json!({"name": name, "uid": name, "ownerReferences": [owner]})
        };
        let failure = json!({"reason": "BuildFailed", "cause": "exit code: 1\nhunter2", "step": "RUN make", "line": 4});
        let mut failed: BuildStatus = json::from_value(&json!({"phase": "Failed", "failure": failure})).unwrap();
        assert_eq!(failed.failure.as_ref().unwrap().message(), "line 4: RUN make: exit code: 1");
        // Earlier releases have quoted the output in the condition too.
        failed.conditions =
            status::ready(&[], false, "BuildFailed", "exit code: 1 hunter2", jiff::Timestamp::UNIX_EPOCH);
        let (mut observed, mut settings) = (Observed::default(), Settings::default());
        (observed.app.metadata.uid, settings.config.keep) = (Some("app".into()), 10);
        let (metadata, spec) =
            (json::from_value(&owned("b2", "app")).unwrap(), BuildSpec { number: 2, ..BuildSpec::default() });
        observed.builds = vec![Build { metadata, spec, status: Some(failed) }];
        let of_app = crate::reconcile::images::without_image(&observed.builds[0]);
        assert_eq!(of_app.message, "build 2: line 4: RUN make: exit code: 1");
        let ended = json!({"conditions": [{"type": "Failed", "status": "True"}]});
        observed.jobs.push(json::from_value(&json!({"metadata": owned("job", "b2"), "status": ended})).unwrap());
        let writes = |observed: &mut Observed, erased: &str| {
            observed.app.metadata.annotations =
                Some([(crate::api::annotation::ERASED_LOGS.into(), erased.into())].into());
            let mut pass = Pass::new(observed, &settings, jiff::Timestamp::UNIX_EPOCH);
            assert!(follow(&mut pass).is_ok());
            std::mem::take(&mut pass.plan.writes)
        };
        assert!(writes(&mut observed, "1,22").is_empty());

        let erasure = writes(&mut observed, "1,2");
        assert!(erasure.len() == 2 && matches!(erasure[0], Write::Delete(_)));
        let build = erasure[1].object();
        assert!(
            build["status"]["failure"]["cause"] == "exit code: 1" && !build.to_string().contains("hunter2"),
            "{build}"
        );
        (observed.builds, observed.jobs) = (vec![json::from_value(build).unwrap()], Vec::new());
        assert!(writes(&mut observed, "1,2").is_empty());
    }

    #[test]
    fn a_build_that_ran_out_of_memory_is_not_told_to_try_again() {
        let told = |reason: &str| {
            let exit = ContainerStateTerminated { exit_code: 137, reason: Some(reason.into()), ..Default::default() };
            without_result(Some(&exit))
        };
        assert!(told("OOMKilled").contains("exclude files") && !told("OOMKilled").contains("deploy again"));
        assert_eq!(
            told("Error"),
            "the build pod exited with code 137 (Error) before it reported a result: deploy again"
        );
    }

    #[test]
    fn the_settings_are_not_looked_for_in_the_log_of_an_evicted_pod() {
        let (evicted, last) = (pod(137, "2026-01-01T00:00:00Z"), pod(0, "2026-01-01T00:01:00Z"));
        assert_eq!(last_attempt(&[&evicted, &last]), Some(&last));
        assert_eq!(last_attempt(&[&Pod::default(), &last, &evicted]), Some(&last));
    }
}
