//! Gives a task its Jobs when it is its turn, and reads what came of them.
//!
//! The Job in the namespace of backups comes first, and only its report counts. That of the project follows once the
//! first one listens, and can do no more than fail the task.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use bko_apps_core::project::keyed;
use bko_workload::job;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::json;

use super::pass::Pass;
use super::pod::{self, PURPOSE, Purpose};
use super::progress::{PATIENCE, Progress};
use crate::bucket::Key;
use crate::dump::{self, SEED, SEED_SECRET};
use crate::names::{BACKUP_NAMESPACE, DUMP_OF};
use crate::pass::hash;
use crate::project::text;
use crate::restic::job::{ACCESS, KEY, Order, PASSWORD, PORT, Report, TOKEN};
use crate::restic::{self, Kind};

/// Jobs at once in the namespace of backups, with those of databases. One project has half of them at most.
const AT_ONCE: usize = 4;
/// How long the copy of a claim may take to be there, and how long its snapshot may show an error.
const SNAPSHOT_PATIENCE: SignedDuration = SignedDuration::from_hours(1);
const SNAPSHOT_ERROR: SignedDuration = SignedDuration::from_mins(2);
/// A step that has run for so long has found its backup.
const UNDER_WAY: SignedDuration = SignedDuration::from_secs(10);
const STARTING: &str = "its pod is starting";

pub(super) struct Task<'a> {
    pub(super) purpose: Purpose<'a>,
    /// Tells its Jobs from all others of the object.
    pub(super) attempt: String,
    /// The name of the data whose backups it works on.
    pub(super) source: &'a str,
    /// What is particular to it.
    pub(super) order: Order,
}

/// How far a task is.
pub(super) enum Outcome {
    Running { how: String, is_under_way: bool, is_client_running: bool },
    Good(Box<Report>),
    Failed(String),
}

fn waiting(how: impl Into<String>) -> Outcome {
    Outcome::Running { how: how.into(), is_under_way: false, is_client_running: false }
}

fn is_under_way(job: &Progress<'_>, now: Timestamp) -> bool {
    job.last_began().is_some_and(|began| now.duration_since(began) > UNDER_WAY)
}

fn label<'a>(metadata: &'a ObjectMeta, name: &str) -> Option<&'a str> {
    metadata.labels.as_ref()?.get(name).map(String::as_str)
}

/// Takes the task a step further. The Jobs of one that has ended go with this plan.
pub(super) fn advance<'a>(pass: &mut Pass<'a>, task: Task<'a>) -> Outcome {
    let kept = pass.in_use.len();
    let outcome = Run::new(pass, task).and_then(|run| run.advance(pass)).unwrap_or_else(Outcome::Failed);
    if !matches!(outcome, Outcome::Running { .. }) {
        pass.in_use.truncate(kept);
    }
    outcome
}

struct Run<'a> {
    purpose: Purpose<'a>,
    /// Of both Jobs.
    name: String,
    order: Order,
    /// The project's key.
    secret: String,
    /// What opens the store or the bucket, if the first Job talks to it.
    access: String,
}

impl<'a> Run<'a> {
    fn new(pass: &Pass<'a>, Task { purpose, attempt, source, order }: Task<'a>) -> Result<Self, String> {
        if let Some(refusal) = &pass.observed.refusal {
            return Err(refusal.clone());
        }
        let (holding, kind) = (pass.holding, pass.holding.kind);
        let seed = pass.seed().ok_or(format!("the Secret \"{SEED_SECRET}\" is gone, or has no key \"{SEED}\""))?;
        let (address, access) = if purpose.steps(kind).1.is_none() { server(pass)? } else { Default::default() };
        let folder = restic::folder(holding.namespace(), seed, kind, source);
        Ok(Self {
            purpose,
            name: format!("data-{}-{attempt}", &hash(holding.metadata.uid.as_deref().unwrap_or_default())[..10]),
            order: Order { kind, place: pass.config.backup.clone(), folder, address, ..order },
            secret: dump::secret(pass.key, holding.namespace(), seed),
            access,
        })
    }

    fn token(pass: &Pass<'_>, trusted: &Job) -> String {
        keyed(pass.key, &format!("run {}", trusted.metadata.uid.as_deref().unwrap_or_default()))
    }

    fn advance(&self, pass: &mut Pass<'a>) -> Result<Outcome, String> {
        let (observed, now) = (pass.observed, pass.now);
        let Some(trusted) = Progress::of(&observed.trusted, &self.name, now) else { return self.start(pass) };
        if let Some(report) = trusted.report() {
            let report = serde_json::from_str(report).map_err(|_| "its pod has ended without a report")?;
            return Ok(Outcome::Good(report));
        } else if let Some(why) = trusted.failure(PATIENCE) {
            return Err(why);
        } else if job::end(trusted.job).is_some() && !trusted.has_pod() {
            return Err("its pod is gone, and its report with it".into());
        }
        pass.in_use.push((BACKUP_NAMESPACE, self.name.clone()));
        // Pods cannot be watched. A long Job is looked at less often.
        pass.again((trusted.age.unsigned_abs() / 30).clamp(Duration::from_secs(1), Duration::from_secs(15)));
        if !observed.trusted.secrets.contains(&self.name) {
            let files = json!({KEY: self.secret, TOKEN: Self::token(pass, trusted.job), ACCESS: self.access});
            pass.create(pod::secret(trusted.job, files));
        }
        if self.purpose.steps(self.order.kind).1.is_some() {
            return self.keep_client(pass, &trusted);
        }
        let how = trusted.step().map_or(STARTING.into(), |step| format!("it is at the step {step}"));
        Ok(Outcome::Running { how, is_under_way: is_under_way(&trusted, now), is_client_running: false })
    }

    fn start(&self, pass: &mut Pass<'a>) -> Result<Outcome, String> {
        let (observed, now) = (pass.observed, pass.now);
        if [self.name.clone(), self.of_snapshot()].iter().any(|it| Progress::of(&observed.project, it, now).is_some()) {
            return Err(format!("somebody has deleted its Job in {BACKUP_NAMESPACE}"));
        }
        // Two of them must not write one repository, or one disk. A lost node holds its pods for ever.
        let is_in_the_way = |pod: &Pod| {
            let is_lost =
                pod.metadata.deletion_timestamp.as_ref().is_some_and(|at| now.duration_since(at.0) > PATIENCE);
            let has_ended = ["Succeeded", "Failed"].contains(&bko_workload::pod::phase(pod));
            label(&pod.metadata, PURPOSE) == Some(self.purpose.word()) && !is_lost && !has_ended
        };
        let fillers = observed.project.pods.iter().filter(|_| self.purpose == Purpose::Restore);
        if observed.trusted.pods.iter().chain(fillers).any(is_in_the_way) {
            pass.again(Duration::from_secs(2));
            return Ok(waiting("it waits for the pod of an earlier try to end"));
        }
        pass.again(Duration::from_secs(10));
        let running = observed.turns.iter().filter(|job| job::end(job).is_none());
        let own = running.clone().filter(|job| label(&job.metadata, DUMP_OF) == Some(pass.holding.namespace()));
        if running.count() >= AT_ONCE || own.count() >= AT_ONCE / 2 {
            return Ok(waiting("it waits for other backups and restores"));
        }
        pass.create(pod::trusted(pass, self.purpose, &self.name, &self.order)?);
        Ok(waiting(STARTING))
    }

    /// The name of a Job of the project that reads a snapshot.
    fn of_snapshot(&self) -> String {
        format!("{}-snapshot", self.name)
    }

    fn keep_client(&self, pass: &mut Pass<'a>, trusted: &Progress<'_>) -> Result<Outcome, String> {
        let (project, now) = (&pass.observed.project, pass.now);
        let (client, patience) = match [&self.name, &self.of_snapshot()].map(|name| Progress::of(project, name, now)) {
            [Some(client), _] => (client, PATIENCE),
            [None, Some(client)] if keep_snapshot(pass, &client) => (client, SNAPSHOT_PATIENCE + PATIENCE),
            [None, given_up] => return self.start_client(pass, trusted, given_up.is_none()),
        };
        let name = client.job.metadata.name.clone().unwrap_or_default();
        let is_refused = !client.has_pod() && job::end(client.job).is_none() && client.age.as_secs() > 2;
        let refusal = if is_refused { pass.site().and_then(|site| site.warning(&client.job.metadata)) } else { None };
        let refusal = refusal.map(|why| format!("the project has no room for its pod, or forbids it: {why}"));
        if let Some(why) = client.failure(patience) {
            return Err(refusal.unwrap_or(why));
        }
        if pass.config.network_policy && !project.policies.contains(&name) {
            pass.create(pod::policy(pass, client.job));
        }
        if !project.secrets.contains(&name) {
            let password = restic::password(&self.secret, &self.order.folder);
            pass.create(pod::secret(client.job, json!({TOKEN: Self::token(pass, trusted.job), PASSWORD: password})));
        }
        let how = match client.step() {
            _ if client.report().is_some() || job::end(client.job).is_some() => "it is being checked".into(),
            Some(step) if name == self.name => format!("it is at the step {step}"),
            Some(step) => format!("it is at the step {step}, on a snapshot"),
            None => refusal.unwrap_or(STARTING.into()),
        };
        pass.in_use.push((pass.holding.namespace(), name));
        Ok(Outcome::Running { how, is_under_way: is_under_way(&client, now), is_client_running: client.is_at_last() })
    }

    fn start_client(&self, pass: &mut Pass<'a>, trusted: &Progress<'_>, may_snapshot: bool) -> Result<Outcome, String> {
        let Some(ip) = trusted.ip().and_then(|ip| ip.parse::<IpAddr>().ok()) else { return Ok(waiting(STARTING)) };
        let Some(site) = pass.site() else { return Ok(waiting(STARTING)) };
        let claim = pass.observed.claim.as_ref().filter(|_| may_snapshot && self.purpose == Purpose::Backup);
        let from_snapshot = claim.and_then(|claim| site.snapshot_class(claim)).is_some();
        let name = if from_snapshot { self.of_snapshot() } else { self.name.clone() };
        let (kind, keeps_data, address) = (self.order.kind, self.order.keeps_data, SocketAddr::new(ip, PORT));
        let (address, restore) = (address.to_string(), self.order.restore.clone());
        let order = Order { kind, keeps_data, address, restore, empties: self.order.empties, ..Order::default() };
        pass.create(pod::client(pass, site, self.purpose, (&name, from_snapshot), &order)?);
        Ok(waiting(STARTING))
    }
}

/// Makes the snapshot for a Job that reads one. Returns false if that leads nowhere: then the claim itself is read.
fn keep_snapshot(pass: &mut Pass<'_>, client: &Progress<'_>) -> bool {
    if client.has_started() {
        return true;
    }
    let Some(site) = pass.site() else { return true };
    let name = json!(client.job.metadata.name);
    if let Some(snapshot) = site.snapshots.iter().find(|snapshot| snapshot["metadata"]["name"] == name) {
        return client.age < if snapshot["status"]["error"].is_null() { SNAPSHOT_PATIENCE } else { SNAPSHOT_ERROR };
    }
    let Some(class) = pass.observed.claim.as_ref().and_then(|claim| site.snapshot_class(claim)) else { return false };
    pass.create(pod::snapshot(pass, client.job, class));
    true
}

/// The address of a store or a bucket, and what opens it. The project can write its Secrets, so no address is theirs.
fn server(pass: &Pass<'_>) -> Result<(String, String), String> {
    let status = &pass.holding.status;
    let secret = status["credentialsSecret"].as_str().and_then(|name| pass.secret(name));
    let found = if pass.holding.kind == Kind::Bucket {
        let garage = pass.config.garage.as_ref().ok_or("the installation has no server for buckets")?;
        let address = status["bucket"].as_str().map(|bucket| format!("{}/{bucket}", garage.endpoint));
        address.zip(secret.and_then(Key::of).map(|key| format!("{}:{}", key.access_key_id, key.secret_access_key)))
    } else {
        let address = status["endpoint"].as_str().map(str::to_owned);
        address.zip(secret.and_then(|secret| text(secret, "password")).map(str::to_owned))
    };
    found.ok_or_else(|| "it is not ready, or its Secret is gone".into())
}
