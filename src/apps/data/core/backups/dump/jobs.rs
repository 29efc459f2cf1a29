//! Runs the Jobs that dump or restore a database: creates each when a slot is free, and reads its result.
//!
//! In: a [`Task`], and the [`Jobs`] that were observed. Out: writes in the pass, and the task's outcome. IO: none.
//!
//! The *owner* of a Job is a database, or a rehearsal that copies one. Jobs run in the namespace of backups,
//! where no owner reference can point to a project, so a label names the owner.

use std::time::Duration;

use bko_apps_core::priority::Rank;
use bko_base::json;
use bko_base::write::Write;
use bko_workload::fields::MetadataExt as _;
use bko_workload::parts::{metadata, string_map};
use jiff::SignedDuration;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::copy::Source;
use super::streamer::Streamers;
use super::task::{self, Reach, Steps, Task};
use crate::dump;
use crate::dump::job::{KEY, ORDER, Order, Report, URL};
use crate::job_failure::{Failure, Reason};
use crate::jobs::state::{ObservedJob, Timeouts, decode_report};
use crate::jobs::{Outcome, Progress, pod, preemption, seed, slots};
use crate::names::{self, BACKUP_NAMESPACE, DUMP_OF};
use crate::pass::{Pass, hash};
use crate::project::text;

/// The label of a Job and its pod that holds the uid of their database or rehearsal.
pub const DATABASE: &str = "shpyrd.io/database";

const JOB_POLL_INTERVAL: Duration = Duration::from_secs(2);
/// A younger Job is polled more often, since a pause would be a large part of its time.
const YOUNG_JOB_AGE: SignedDuration = SignedDuration::from_mins(1);
const YOUNG_JOB_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// What was observed in the namespace of backups for one database.
#[derive(Clone, Default)]
pub struct Jobs {
    /// The Jobs of all projects.
    pub all: Vec<Job>,
    /// The pods of all projects' Jobs.
    pub pods: Vec<Pod>,
    /// Names of this database's Jobs whose Secret already exists.
    pub with_secret: Vec<String>,
    /// The error of the API server, if it refuses to list or create Jobs.
    pub refusal: Option<String>,
    /// The installation's secret key, from which backup keys are derived together with each project's seed.
    pub key: Vec<u8>,
    /// The Deployments that store this database's write-ahead log.
    pub streamers: Streamers,
    /// If this database claims to be a copy of another app's: the original, or why it cannot be copied.
    pub source: Option<Result<Source, String>>,
}

impl Jobs {
    /// The Jobs of one database.
    pub fn of<'a>(&'a self, database: &'a ObjectMeta) -> impl Iterator<Item = &'a Job> {
        self.all.iter().filter(|job| job.metadata.label(DATABASE) == database.uid.as_deref())
    }

    /// The writes that delete an owner's Jobs, except those named in `keep`.
    pub(super) fn clear(&self, owner: &ObjectMeta, keep: &[String]) -> Vec<Write> {
        self.of(owner).filter(|job| keep.iter().all(|name| name != job.metadata.name())).map(pod::delete).collect()
    }

    /// The Job of this name with its pod, if it exists and belongs to the owner that `pass` is for.
    pub(super) fn find<'a>(&'a self, pass: &Pass<'a>, name: &str) -> Option<ObservedJob<'a>> {
        let job = self.of(pass.metadata).find(|job| job.metadata.name() == name)?;
        Some(ObservedJob::new(job, &self.pods, pass.now))
    }

    /// The name of the Job that now works on a backup: `first`, or the Job without verification that has replaced it.
    pub(super) fn current_name(&self, pass: &Pass<'_>, first: &str) -> String {
        let second = unverified_name(first);
        if self.find(pass, &second).is_some() { second } else { first.into() }
    }

    /// The termination message of the Job `first` or of its replacement, once that has succeeded.
    pub(super) fn termination_message(&self, pass: &Pass<'_>, first: &str) -> Option<String> {
        let job = self.find(pass, &self.current_name(pass, first))?;
        let Ok(Outcome::Succeeded(message)) = job.outcome(Timeouts::DEFAULT) else { return None };
        Some(message.to_owned())
    }

    /// Advances a backup. If its verification kills the pod, a second Job stores the backup unverified.
    pub(super) fn back_up(
        &self,
        pass: &mut Pass<'_>,
        mut task: Task<'_>,
        is_up: bool,
    ) -> Result<Outcome<Report>, Failure> {
        let current = self.find(pass, &self.current_name(pass, &task.name));
        if current.is_some_and(preemption::was_preempted) {
            pass.again(JOB_POLL_INTERVAL);
            return Ok(Outcome::Running(Progress::Preempted));
        }
        let second = unverified_name(&task.name);
        if self.find(pass, &second).is_some() {
            return self.run(pass, &Task { name: second, ..task }, is_up);
        }
        let is_verifying = self.find(pass, &task.name).is_some_and(|job| is_verifying(&job, task.steps));
        match self.run(pass, &task, is_up) {
            Err(failure) if is_verifying => {
                task.order.lost_proof = Some(failure.encode());
                let steps = if task.steps == task::BASE { task::UNVERIFIED_BASE } else { task::UNVERIFIED_DUMP };
                // The second Job takes the slot of the first. If another Job took it sooner, the controller delays this
                // one.
                Ok(create_job(pass, &Task { name: second, steps, ..task }))
            }
            outcome => outcome,
        }
    }

    /// Advances a task: creates its Job, then the Job's Secret, and reads the result. `is_up` says whether the database
    /// accepts connections.
    pub(super) fn run(&self, pass: &mut Pass<'_>, task: &Task<'_>, is_up: bool) -> Result<Outcome<Report>, Failure> {
        if let Some(refusal) = &self.refusal {
            return Err(Failure::refused(refusal));
        }
        let Some(observed) = self.find(pass, &task.name) else { return self.start(pass, task, is_up) };
        let progress = match observed.outcome(Timeouts::DEFAULT).map_err(explain)? {
            Outcome::Succeeded(report) => return decode_report(report).map(Outcome::Succeeded),
            Outcome::Running(progress) => progress,
        };
        pass.again(if observed.age() < YOUNG_JOB_AGE { YOUNG_JOB_POLL_INTERVAL } else { JOB_POLL_INTERVAL });
        if !self.with_secret.contains(&task.name) {
            self.create_secret(pass, observed.job, task);
        }
        Ok(Outcome::Running(progress))
    }

    fn start(&self, pass: &mut Pass<'_>, task: &Task<'_>, is_up: bool) -> Result<Outcome<Report>, Failure> {
        pass.again(slots::POLL_INTERVAL);
        if !is_up {
            return Err(Failure::other("the database is not ready"));
        }
        let has_slot = slots::is_free(pass.namespace, &self.all, &self.pods, pass.now);
        pass.plan.awaits_slot |= !has_slot && !is_backup(task);
        Ok(if has_slot { create_job(pass, task) } else { Outcome::waiting(slots::WAITING) })
    }

    /// Creates the Secret with a Job's credentials. The Job owns it, so this copy of them lives no longer than the Job.
    fn create_secret(&self, pass: &mut Pass<'_>, job: &Job, task: &Task<'_>) {
        let usual_url =
            pass.project.secret(&names::database_secret(pass.kind, pass.name)).and_then(|secret| text(secret, "uri"));
        let url = task.files.get(URL).map(String::as_str).or(usual_url);
        let (Some(url), Ok(seed)) = (url, seed::find(&pass.project.secrets)) else { return };
        let mut files = string_map(&[(URL, url), (KEY, &dump::secret(&self.key, pass.namespace, seed))]);
        files.extend(task.files.clone());
        pass.write(Write::create(&pod::secret(pod::owned_by(job), files)));
    }
}

/// The name of a database's Job. The suffix is the name of a dump, or `restore`.
pub(super) fn name(database: &ObjectMeta, suffix: &str) -> String {
    format!("dump-{}-{suffix}", hash(database.uid.as_deref().unwrap_or_default()))
}

/// The instructions that a Job's containers were given when it was created.
pub(super) fn order_of(job: &Job) -> Option<Order> {
    let pod = job.spec.as_ref()?.template.spec.as_ref()?;
    let variable = pod.containers.first()?.env.as_ref()?.iter().find(|variable| variable.name == ORDER)?;
    json::from_slice(variable.value.as_ref()?.as_bytes()).ok()
}

/// Creates the seed of the project's backup keys, unless it exists. Returns whether it existed.
pub(super) fn ensure_seed(pass: &mut Pass<'_>) -> bool {
    // The same random digits may become a password in this pass.
    let random = bko_apps_core::project::keyed(pass.project.new_password.as_bytes(), dump::SEED);
    seed::ensure(pass.namespace, &pass.project.secrets, &random, &mut pass.plan.writes)
}

fn create_job(pass: &mut Pass<'_>, task: &Task<'_>) -> Outcome<Report> {
    let labels = [(DUMP_OF, pass.namespace), (DATABASE, pass.metadata.uid.as_deref().unwrap_or_default())];
    let metadata = metadata(BACKUP_NAMESPACE, &task.name, &labels);
    let spec = super::pod::spec(task, pass.config, &pod::default_resources());
    let job = pod::job(metadata, spec, pod::DEADLINE_SECONDS, Some(pod::TTL_SECONDS));
    let rank = if is_backup(task) { Rank::Backup } else { Rank::Data };
    pass.write(Write::create(&preemption::ranked(job, rank.or_preview(pass.project.is_preview), pass.config)));
    pass.again(slots::POLL_INTERVAL);
    Outcome::Running(Progress::Starting)
}

fn is_backup(task: &Task<'_>) -> bool {
    [task::DUMP, task::UNVERIFIED_DUMP, task::BASE, task::UNVERIFIED_BASE].contains(&task.steps)
}

fn unverified_name(first: &str) -> String {
    format!("{first}-unproved")
}

/// Whether a Job has reached the step that verifies its backup, and has not completed that step.
fn is_verifying(job: &ObservedJob<'_>, steps: Steps) -> bool {
    let mut pairs = steps.iter().zip(&steps[1..]);
    pairs.any(|((before, _), (step, reach))| {
        *reach == Reach::Scratch && job.has_completed(before) && !job.has_completed(step)
    })
}

/// Adds to a failure what helps the user of a database: the step, or the field that prevents an eviction.
fn explain(failure: Failure) -> Failure {
    match failure.reason {
        Reason::Evicted => failure.hint("raise spec.backups.diskSpace to give the Job more disk space"),
        _ => failure.with_step_name(),
    }
}
