//! Runs the Jobs of one backup, restore or fetch of a volume, a bucket or a Redis, and reads their result.
//!
//! In: a [`Task`], and the Jobs that were observed. Out: writes in the pass, and the task's outcome. IO: none.
//!
//! The *trusted* Job, in the namespace of backups, starts when a slot is free. If the task needs a pod in the project,
//! a *client* Job follows once the trusted one listens. The project can tamper with the client, so only the trusted
//! Job's report counts, and the client can do no more than fail the task.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use bko_apps_core::backup_source::Details;
use bko_apps_core::priority::Rank;
use bko_apps_core::project::keyed;
use bko_workload::fields::MetadataExt as _;
use bko_workload::job;
use bko_workload::parts::string_map;
use jiff::SignedDuration;
use k8s_openapi::api::batch::v1::Job;

use super::pass::ResticPass;
use super::pod::{self, PURPOSE, Purpose};
use super::{snapshot, writers};
use crate::bucket::Key;
use crate::job_failure::Failure;
use crate::jobs::pod::{owned_by, secret};
use crate::jobs::state::{ObservedJob, POD_START_TIMEOUT, Timeouts, decode_report};
use crate::jobs::{Outcome, Progress, RunningStep, preemption, seed, slots};
use crate::names::BACKUP_NAMESPACE;
use crate::pass::hash;
use crate::project::text;
use crate::restic::job::{ACCESS, KEY, Order, PASSWORD, PORT, Report, TOKEN};
use crate::{dump, restic};

/// How long a deleted pod may remain before its node counts as lost.
const TERMINATION_TIMEOUT: SignedDuration = SignedDuration::from_mins(10);

/// One attempt to back up, restore or fetch.
pub(super) struct Task<'a> {
    pub(super) purpose: Purpose<'a>,
    /// The end of the Jobs' name, which differs for each attempt.
    pub(super) attempt: String,
    /// The name of the backup source whose backups are read or written.
    pub(super) source: &'a str,
    /// The instructions for the steps. The kind, the location and the addresses are added here.
    pub(super) order: Order,
}

/// Advances a task. Its Jobs are marked as in use only while it runs, so the pass deletes those of a finished one.
pub(super) fn advance<'a>(pass: &mut ResticPass<'a>, task: Task<'a>) -> Result<Outcome<Report>, Failure> {
    let run = Run::new(pass, task)?;
    let observed = pass.method.observed;
    let Some(trusted) = observed.trusted.find(&run.name, pass.now) else {
        return run.start_trusted(pass).map(Outcome::Running);
    };
    let was_preempted = run.find_client(pass).into_iter().chain([trusted]).any(preemption::was_preempted);
    if was_preempted && run.purpose == Purpose::Backup {
        // Neither Job is marked as in use, so this pass deletes both.
        pass.again(slots::POLL_INTERVAL);
        return Ok(Outcome::Running(Progress::Preempted));
    }
    let mut progress = match trusted.outcome(Timeouts::DEFAULT)? {
        Outcome::Succeeded(report) => return decode_report(report).map(Outcome::Succeeded),
        Outcome::Running(progress) => progress,
    };
    // Pods cannot be watched. A long Job is polled less often.
    pass.again((trusted.age().unsigned_abs() / 30).clamp(Duration::from_secs(1), Duration::from_secs(15)));
    if !observed.trusted.secrets.contains(&run.name) {
        let token = token(pass, trusted.job);
        let files = string_map(&[(KEY, &run.project_key), (TOKEN, &token), (ACCESS, &run.credentials)]);
        pass.create(&secret(owned_by(trusted.job), files));
    }
    if run.purpose.client_step(run.order.kind).is_some() && !matches!(progress, Progress::Waiting(_)) {
        progress = run.advance_client(pass, &trusted)?;
    }
    pass.method.in_use.push(trusted.job);
    Ok(Outcome::Running(progress))
}

/// A task with everything that its Jobs and their Secrets are built from.
struct Run<'a> {
    purpose: Purpose<'a>,
    /// The name of both Jobs.
    name: String,
    order: Order,
    project_key: String,
    /// The password of the Redis or the key of the bucket, if the trusted Job connects to it.
    credentials: String,
}

impl<'a> Run<'a> {
    fn new(pass: &ResticPass<'a>, Task { purpose, attempt, source, order }: Task<'a>) -> Result<Self, Failure> {
        if let Some(refusal) = &pass.method.observed.refusal {
            return Err(Failure::other(refusal));
        }
        let (namespace, kind) = (pass.source.namespace(), pass.method.kind);
        let seed = seed::find(pass.secrets)?;
        let has_client = purpose.client_step(kind).is_some();
        let (address, credentials) = if has_client { Default::default() } else { server_access(pass)? };
        let folder = restic::folder(namespace, seed, kind, source);
        Ok(Self {
            purpose,
            name: format!("data-{}-{attempt}", &hash(pass.source.metadata.uid.as_deref().unwrap_or_default())[..10]),
            order: Order { kind, place: pass.config.backup.clone(), folder, address, ..order },
            project_key: dump::secret(pass.method.key, namespace, seed),
            credentials,
        })
    }

    fn start_trusted(&self, pass: &mut ResticPass<'a>) -> Result<Progress, Failure> {
        if self.find_client(pass).is_some() {
            return Err(Failure::other(format!("the Job in {BACKUP_NAMESPACE} was deleted")));
        }
        if self.has_earlier_pod(pass) {
            pass.again(Duration::from_secs(2));
            return Ok(Progress::Waiting("waiting for the pod of an earlier attempt to stop".into()));
        }
        pass.again(slots::POLL_INTERVAL);
        if !slots::is_free(
            pass.source.namespace(),
            &pass.method.observed.turns,
            &pass.method.observed.trusted.pods,
            pass.now,
        ) {
            pass.method.plan.awaits_slot |= self.purpose == Purpose::Restore;
            return Ok(Progress::Waiting(slots::WAITING.into()));
        }
        pass.create(&self.ranked(pass, pod::trusted_job(pass, self.purpose, &self.name, &self.order)?));
        Ok(Progress::Starting)
    }

    fn ranked(&self, pass: &ResticPass<'_>, job: Job) -> Job {
        // A rehearsal's restore must take no node from production.
        let is_urgent = self.purpose == Purpose::Restore && !pass.source.is_of_rehearsal();
        let rank = if is_urgent { Rank::Data } else { Rank::Backup };
        preemption::ranked(job, rank.or_preview(pass.method.observed.is_preview), pass.config)
    }

    /// Whether a pod of an earlier attempt may still write to the repository or to the disk.
    fn has_earlier_pod(&self, pass: &ResticPass<'_>) -> bool {
        let tag = pass.tag();
        let disk_writers = pass.method.observed.project.pods.iter().filter(|_| self.purpose == Purpose::Restore);
        pass.method.observed.trusted.pods.iter().chain(disk_writers).any(|pod| {
            let is_own = pod.metadata.label(bko_apps_core::api::label::DATA) == Some(tag.as_str());
            let deleted_for = pod.metadata.deletion_timestamp.as_ref().map(|time| pass.now.duration_since(time.0));
            let is_lost = deleted_for > Some(TERMINATION_TIMEOUT);
            let has_ended = matches!(bko_workload::pod::phase(pod), "Succeeded" | "Failed");
            is_own && pod.metadata.label(PURPOSE) == Some(self.purpose.label()) && !is_lost && !has_ended
        })
    }

    /// The name of a client Job that reads a snapshot in place of the claim.
    fn snapshot_name(&self) -> String {
        format!("{}-snapshot", self.name)
    }

    fn find_client(&self, pass: &ResticPass<'a>) -> Option<ObservedJob<'a>> {
        let project = &pass.method.observed.project;
        project.find(&self.name, pass.now).or_else(|| project.find(&self.snapshot_name(), pass.now))
    }

    /// Creates the client Job, then its network policy and its Secret, and returns its progress.
    fn advance_client(&self, pass: &mut ResticPass<'a>, trusted: &ObservedJob<'_>) -> Result<Progress, Failure> {
        let Some(client) = self.find_client(pass) else { return self.start_client(pass, trusted, true) };
        let name = client.job.metadata.name().to_owned();
        let reads_snapshot = name != self.name;
        if reads_snapshot && !snapshot::ensure(pass, &client) {
            // Writers that have been started again are not stopped a second time.
            if self.stops_writers(pass) {
                writers::keep_stopped(pass)?;
            }
            return self.start_client(pass, trusted, false);
        }
        if self.stops_writers(pass) && is_reading_claim(pass, &client, reads_snapshot) {
            writers::keep_stopped(pass)?;
        }
        let progress = client_progress(pass, &client, reads_snapshot)?;
        if pass.config.network_policy && !pass.method.observed.project.policies.contains(&name) {
            pass.create(&pod::client_policy(pass, client.job));
        }
        if !pass.method.observed.project.secrets.contains(&name) {
            let password = restic::password(&self.project_key, &self.order.folder);
            let files = string_map(&[(TOKEN, &token(pass, trusted.job)), (PASSWORD, &password)]);
            pass.create(&secret(owned_by(client.job), files));
        }
        pass.method.in_use.push(client.job);
        Ok(progress)
    }

    fn start_client(
        &self,
        pass: &mut ResticPass<'a>,
        trusted: &ObservedJob<'_>,
        may_snapshot: bool,
    ) -> Result<Progress, Failure> {
        if let Some(ip) = trusted.ready_address().and_then(|ip| ip.parse::<IpAddr>().ok())
            && let Some(site) = pass.site()
        {
            if self.stops_writers(pass)
                && let Some(awaited) = writers::stop(pass, site)?
            {
                return Ok(Progress::Waiting(awaited));
            }
            let claim = pass.method.observed.claim.as_ref().filter(|_| may_snapshot && self.purpose == Purpose::Backup);
            let from_snapshot = claim.and_then(|claim| snapshot::class(site, claim)).is_some();
            let name = if from_snapshot { self.snapshot_name() } else { self.name.clone() };
            // The project can read this order, so it says nothing of the backup location.
            let Order { kind, keeps_data, restore, empties, .. } = self.order.clone();
            let address = SocketAddr::new(ip, PORT).to_string();
            let is_live = self.purpose == Purpose::Backup && !from_snapshot && !self.stops_writers(pass);
            let is_trial = pass.source.is_of_rehearsal();
            let order = Order { kind, keeps_data, restore, empties, is_live, is_trial, address, ..Order::default() };
            let mut client = pod::client_job(pass, site, self.purpose, (&name, from_snapshot), &order)?;
            if self.stops_writers(pass) && !from_snapshot {
                client.spec.get_or_insert_default().active_deadline_seconds = Some(writers::deadline_seconds(pass));
            }
            pass.create(&self.ranked(pass, client));
        }
        Ok(Progress::Starting)
    }

    fn stops_writers(&self, pass: &ResticPass<'_>) -> bool {
        self.purpose == Purpose::Backup && writers::must_stop(pass)
    }
}

/// Whether a backup's client Job, or the snapshot that it waits for, would still see a write to the claim.
fn is_reading_claim(pass: &mut ResticPass<'_>, client: &ObservedJob<'_>, reads_snapshot: bool) -> bool {
    let has_ended = job::end(client.job).is_some() || client.has_completed(pod::SAVE);
    !has_ended && (!reads_snapshot || !snapshot::is_taken(pass, client))
}

/// The progress of a task by its client Job. After the client has succeeded, the trusted Job verifies its work.
fn client_progress(
    pass: &mut ResticPass<'_>,
    client: &ObservedJob<'_>,
    reads_snapshot: bool,
) -> Result<Progress, Failure> {
    let start = if reads_snapshot { snapshot::TIMEOUT + POD_START_TIMEOUT } else { POD_START_TIMEOUT };
    let outcome = match job::end(client.job) {
        // The client has no report, so its pod may be gone.
        Some(end) if end.failure.is_none() => Ok(Outcome::Succeeded("")),
        _ => client.outcome(Timeouts { start, unschedulable: start, ..Timeouts::DEFAULT }),
    };
    let refusal = pod_refusal(pass, client);
    match outcome {
        Err(failure) => Err(refusal.map_or(failure, Failure::other)),
        Ok(Outcome::Succeeded(_)) => Ok(Progress::Waiting("the result is being checked".into())),
        Ok(Outcome::Running(Progress::Step(step))) if reads_snapshot => {
            Ok(Progress::Step(RunningStep { name: format!("{}, on a snapshot", step.name), ..step }))
        }
        Ok(Outcome::Running(progress)) => Ok(refusal.map_or(progress, Progress::Waiting)),
    }
}

/// Why a client Job gets no pod, according to the project's Events.
fn pod_refusal(pass: &mut ResticPass<'_>, client: &ObservedJob<'_>) -> Option<String> {
    if client.pod.is_some() || job::end(client.job).is_some() || client.age().as_secs() <= 2 {
        return None;
    }
    let warning = pass.site()?.warning(&client.job.metadata)?;
    Some(format!("the project's quota or policy does not allow the Job's pod: {warning}"))
}

/// The password with which a client Job authenticates to this trusted Job, and to no other.
fn token(pass: &ResticPass<'_>, trusted: &Job) -> String {
    keyed(pass.method.key, &format!("run {}", trusted.metadata.uid.as_deref().unwrap_or_default()))
}

/// The address and the credentials of a Redis or a bucket. No address comes from a Secret, which the project can write.
fn server_access(pass: &ResticPass<'_>) -> Result<(String, String), Failure> {
    let secret = |name: &Option<String>| pass.secrets.iter().find(|secret| secret.metadata.name == *name);
    let access = match &pass.source.details {
        Details::Bucket(bucket) => {
            let status = bucket.status.clone().unwrap_or_default();
            let garage = pass.config.garage.as_ref();
            let garage = garage.ok_or_else(|| Failure::other("buckets are disabled in this installation"))?;
            let address = status.bucket.as_ref().map(|bucket| format!("{}/{bucket}", garage.endpoint));
            let key = secret(&status.addon.credentials_secret).and_then(Key::of);
            address.zip(key.map(|key| format!("{}:{}", key.access_key_id, key.secret_access_key)))
        }
        Details::Redis(store) => {
            let status = store.status.clone().unwrap_or_default();
            let password = secret(&status.addon.credentials_secret).and_then(|secret| text(secret, "password"));
            status.addon.endpoint.zip(password.map(str::to_owned))
        }
        Details::Volume(_) | Details::Database(_) => None,
    };
    access.ok_or_else(|| Failure::other("the add-on is not ready, or its Secret is missing"))
}
