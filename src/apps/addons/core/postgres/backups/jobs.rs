//! Gives a task its Job when it is its turn, and reads what came of it.

use std::collections::BTreeMap;
use std::time::Duration;

use bko_apps_core::api::{Postgres, PostgresStatus};
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::config::Config;
use bko_base::error::{Problem, Reason};
use bko_base::printable;
use bko_base::quantity::Quantity;
use bko_workload::job;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{ContainerStatus, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::json;

use super::copy::Source;
use super::pod::{self, Reach, Steps, Task};
use super::schedule;
use super::streamer::Streamers;
use crate::dump::job::{CA, KEY, LOG_URL, LogOrder, ORDER, Order, Report, URL};
use crate::dump::{self, SEED, SEED_SECRET};
use crate::names::{self, BACKUP_NAMESPACE, DUMP_OF};
use crate::pass::{Pass, Write, hash};
use crate::postgres::external;
use crate::postgres::spec::newest_version;
use crate::project::text;

/// On a Job and its pod: the database's uid.
pub const DATABASE: &str = "shpyrd.io/database";

/// The role of a builtin server from which row-level security hides nothing.
const READER: &str = "bko_dump";
/// Jobs at once in the cluster. One project has half of them at most.
const AT_ONCE: usize = 4;
/// How long a pod may fail to start.
const PATIENCE: SignedDuration = SignedDuration::from_mins(10);
const POLL: Duration = Duration::from_secs(2);
const LONGEST_MESSAGE: usize = 800;
const STARTING: &str = "its pod is starting";

/// What was observed in the namespace of backups.
#[derive(Clone, Default)]
pub struct Jobs {
    /// Those of all databases.
    pub all: Vec<Job>,
    /// The pods of this database's.
    pub pods: Vec<Pod>,
    /// Those of this database that have their Secret.
    pub with_secret: Vec<String>,
    /// Why the API server lets the controller see or make none.
    pub refusal: Option<String>,
    /// The installation's key.
    pub key: Vec<u8>,
    /// What stores this database's log.
    pub streamers: Streamers,
    /// For a database that waits for the copy of another app's: that one, or why it gets none.
    pub source: Option<Result<Source, String>>,
}

/// How far a task is.
pub(super) enum Outcome {
    Running(String),
    Good(Box<Report>),
    Failed(Problem),
}

fn label<'a>(metadata: &'a ObjectMeta, name: &str) -> Option<&'a str> {
    metadata.labels.as_ref()?.get(name).map(String::as_str)
}

impl Jobs {
    /// The Jobs of one database.
    pub fn of<'a>(&'a self, database: &'a ObjectMeta) -> impl Iterator<Item = &'a Job> {
        self.all.iter().filter(|job| label(&job.metadata, DATABASE) == database.uid.as_deref())
    }

    /// Deletes the Jobs of a database but these. Their pods and Secrets go with them.
    pub(super) fn clear(&self, database: &ObjectMeta, but: &[String]) -> Vec<Write> {
        let gone = self.of(database).filter(|job| job.metadata.name.as_ref().is_none_or(|name| !but.contains(name)));
        gone.map(|job| Write::Delete(json!(Job { metadata: job.metadata.clone(), ..Job::default() }))).collect()
    }

    fn named<'a>(&'a self, database: &'a ObjectMeta, name: &str) -> Option<&'a Job> {
        self.of(database).find(|job| job.metadata.name.as_deref() == Some(name))
    }

    /// What the Job of a restore was told.
    pub(super) fn order(&self, database: &ObjectMeta) -> Option<Order> {
        let pod = self.named(database, &name(database, "restore"))?.spec.as_ref()?.template.spec.as_ref()?;
        let variable = pod.containers.first()?.env.as_ref()?.iter().find(|variable| variable.name == ORDER)?;
        serde_json::from_str(variable.value.as_ref()?).ok()
    }

    /// The latest time at which a Job of a database that has failed may have done so.
    pub(super) fn failed_at(&self, database: &ObjectMeta, now: Timestamp) -> Option<Timestamp> {
        let job = self.of(database).next()?;
        let late = job.metadata.creation_timestamp.as_ref().and_then(|made| made.0.checked_add(PATIENCE).ok());
        let conditions = job.status.iter().flat_map(|status| status.conditions.iter().flatten());
        let pods = job::pods(job, &self.pods).into_iter().filter_map(|pod| pod.status.as_ref());
        let steps = pods.flat_map(|pod| pod.init_container_statuses.iter().chain(&pod.container_statuses).flatten());
        let ends = steps.filter_map(|step| step.state.as_ref()?.terminated.as_ref()?.finished_at.as_ref());
        let times = ends.chain(conditions.filter_map(|condition| condition.last_transition_time.as_ref()));
        times.map(|time| time.0).chain(late.filter(|late| *late <= now)).max()
    }

    /// The name of the Job that works for a backup whose first Job is called `first`.
    pub(super) fn latest(&self, database: &ObjectMeta, first: &str) -> String {
        let second = without_proof(first);
        if self.named(database, &second).is_some() { second } else { first.into() }
    }

    /// Takes a backup a step further. If its proof ends the pod, a second Job stores a dump without one.
    pub(super) fn back_up(&self, pass: &mut Pass<'_>, mut task: Task<'_>, is_up: bool) -> Outcome {
        let second = without_proof(&task.name);
        if self.named(pass.metadata, &second).is_some() {
            return self.run(pass, &Task { name: second, ..task }, is_up);
        }
        let outcome = self.run(pass, &task, is_up);
        let pods = self.named(pass.metadata, &task.name).map(|first| job::pods(first, &self.pods));
        match outcome {
            Outcome::Failed(why) if pods.is_some_and(|pods| is_at_proof(&pods, task.steps)) => {
                task.order.lost_proof = Some(why.error);
                // It has the first one's turn.
                create(pass, &Task { name: second, steps: pod::without_proof(task.steps), ..task })
            }
            outcome => outcome,
        }
    }

    /// Takes the task a step further.
    pub(super) fn run(&self, pass: &mut Pass<'_>, task: &Task<'_>, is_up: bool) -> Outcome {
        if let Some(refusal) = &self.refusal {
            return Outcome::Failed(problem(refusal).hint("`bko-install cluster init` restores roles and namespace"));
        }
        let Some(job) = self.named(pass.metadata, &task.name) else { return self.start(pass, task, is_up) };
        let outcome = outcome(job, &job::pods(job, &self.pods), pass.now);
        if matches!(outcome, Outcome::Running(_)) {
            pass.again(POLL);
            if !self.with_secret.contains(&task.name) {
                self.give_secret(pass, job, task);
            }
        }
        outcome
    }

    fn start(&self, pass: &mut Pass<'_>, task: &Task<'_>, is_up: bool) -> Outcome {
        pass.again(5 * POLL);
        let running = self.all.iter().filter(|job| job::end(job).is_none());
        let own = running.clone().filter(|job| label(&job.metadata, DUMP_OF) == Some(pass.namespace));
        if !is_up {
            return failed("the database is not ready");
        } else if running.count() >= AT_ONCE || own.count() >= AT_ONCE / 2 {
            return Outcome::Running("it waits for the backups of other databases".into());
        }
        create(pass, task)
    }

    /// The Job owns it, so the copy of the credentials lives no longer.
    fn give_secret(&self, pass: &mut Pass<'_>, job: &Job, task: &Task<'_>) {
        let access = &task.access;
        let url = pass.project.secret(&names::postgres_secret(pass.name)).and_then(|secret| text(secret, "uri"));
        let Some((url, seed)) = access.url.as_deref().or(url).zip(seed(pass)) else { return };
        let ObjectMeta { name, uid, labels, .. } = &job.metadata;
        let owner = json!({"apiVersion": "batch/v1", "kind": "Job", "name": name, "uid": uid});
        let mut files = json!({URL: url, CA: access.ca, KEY: dump::secret(&self.key, pass.namespace, seed)});
        task.log_url.iter().for_each(|url| files[LOG_URL] = json!(url));
        task.scrub_files.iter().for_each(|(name, text)| files[*name] = json!(text));
        pass.write(Write::Create(json!({
            "apiVersion": "v1", "kind": "Secret",
            "metadata": {"name": name, "namespace": BACKUP_NAMESPACE, "labels": labels, "ownerReferences": [owner]},
            "stringData": files,
        })));
    }
}

fn create(pass: &mut Pass<'_>, task: &Task<'_>) -> Outcome {
    pass.again(5 * POLL);
    let labels = json!({DUMP_OF: pass.namespace, DATABASE: pass.metadata.uid});
    pass.write(Write::Create(task.job(&labels, pass.config)));
    Outcome::Running(STARTING.into())
}

fn without_proof(first: &str) -> String {
    format!("{first}-unproved")
}

/// Whether the step before the proof has succeeded, and the proof has not come to an end of its own.
fn is_at_proof(pods: &[&Pod], all: Steps) -> bool {
    let steps = || pods.iter().filter_map(|pod| pod.status.as_ref()?.init_container_statuses.as_ref()).flatten();
    let code = |step: &ContainerStatus| Some(step.state.as_ref()?.terminated.as_ref()?.exit_code);
    let has_succeeded = |name: &str| steps().any(|step| step.name == name && code(step) == Some(0));
    all.windows(2).any(|pair| pair[1].1 == Reach::Scratch && has_succeeded(pair[0].0) && !has_succeeded(pair[1].0))
}

pub(super) fn seed<'a>(pass: &Pass<'a>) -> Option<&'a [u8]> {
    Some(&pass.project.secret(SEED_SECRET)?.data.as_ref()?.get(SEED)?.0)
}

/// Makes the project's seed, if it has none. Returns whether it had one. It cannot be changed, since the dumps would
/// be lost with it.
pub(super) fn keep_seed(pass: &mut Pass<'_>) -> bool {
    let exists = pass.project.secret(SEED_SECRET).is_some();
    if !exists {
        let mut metadata = pass.kept(SEED_SECRET.into());
        metadata.labels.get_or_insert_default().remove(AddonKind::Postgres.label());
        // The same digits may become a password in this pass.
        let seed = bko_apps_core::project::keyed(pass.project.new_password.as_bytes(), SEED);
        pass.write(Write::Create(json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": metadata, "immutable": true, "stringData": {SEED: seed},
        })));
    }
    exists
}

/// The name of a Job of this database.
pub(super) fn name(database: &ObjectMeta, suffix: &str) -> String {
    format!("dump-{}-{suffix}", hash(database.uid.as_deref().unwrap_or_default()))
}

/// The task that works on the dumps of `source`. `order` has what is particular to it.
pub(super) fn task<'a>(
    pass: &Pass<'a>,
    (database, status): (&Postgres, &PostgresStatus),
    (name, steps): (String, Steps),
    source: &str,
    order: Order,
) -> Result<Task<'a>, String> {
    let seed =
        seed(pass).ok_or(format!("the Secret \"{SEED_SECRET}\" has no key \"{SEED}\": it is not ours to use"))?;
    let images = &pass.config.addons.postgres;
    let is_external = status.provider.as_deref() == Some("external");
    let newest = || newest_version(pass.config);
    let major = if is_external { database.spec.version.as_ref().or_else(newest) } else { status.version.as_ref() };
    let image = major.and_then(|major| images.get(major));
    let image = image.ok_or("the installation has no image of this version of PostgreSQL")?;
    let scratch_image = major.and_then(|major| scratch_image(pass.config, major));
    let room = room(database);
    let order = Order {
        disk_bytes: u64::try_from(room << 30).ok(),
        place: pass.config.backup.clone(),
        folder: dump::folder(pass.namespace, seed, source),
        log: order.log.map(|log| LogOrder { folder: dump::log::folder(pass.namespace, seed, source), ..log }),
        reader: (status.provider.as_deref() == Some("builtin")).then(|| READER.into()),
        ..order
    };
    let access = external::access(pass, &database.spec)?;
    let scratch_image = scratch_image.unwrap_or(image);
    Ok(Task { name, steps, order, image, scratch_image, room, access, log_url: None, scrub_files: BTreeMap::new() })
}

/// What a dump of a database may take of a node's disk, in GiB.
pub(crate) fn room(database: &Postgres) -> u128 {
    let storage = database.spec.storage.as_deref().and_then(Quantity::parse).map_or(0, Quantity::units);
    // As with a schedule, a mistake in this field must not stop all backups.
    let asked = database.spec.backups.as_ref().and_then(|backups| schedule::disk_gibibytes(backups).ok().flatten());
    asked.unwrap_or((2 * (storage >> 30)).max(20))
}

/// The image of the scratch servers of a major version.
pub(super) fn scratch_image<'a>(config: &'a Config, major: &str) -> Option<&'a String> {
    let addons = &config.addons;
    [&addons.scratch, &addons.postgres].into_iter().filter_map(|images| images.get(major)).find(|it| !it.is_empty())
}

fn problem(why: &str) -> Problem {
    Problem::new(Reason::Failed, printable::line(why, LONGEST_MESSAGE))
}

pub(super) fn failed(why: &str) -> Outcome {
    Outcome::Failed(problem(why))
}

fn outcome(job: &Job, pods: &[&Pod], now: Timestamp) -> Outcome {
    let states = || pods.iter().filter_map(|pod| pod.status.as_ref());
    if let Some(evicted) = states().find(|status| status.reason.as_deref() == Some("Evicted")) {
        let why = evicted.message.as_deref().unwrap_or_default();
        let hint = "spec.backups.diskSpace gives a Job more disk space";
        return Outcome::Failed(problem(&format!("its pod was evicted: {why}")).hint(hint));
    }
    let first = states().flat_map(|status| status.init_container_statuses.iter().flatten());
    let last = states().flat_map(|status| status.container_statuses.iter().flatten());
    let exit = |step: &ContainerStatus| step.state.clone()?.terminated;
    for step in first.clone().chain(last.clone()) {
        if let Some(exit) = exit(step).filter(|exit| exit.exit_code != 0) {
            let plain = format!("it ended with code {} ({})", exit.exit_code, exit.reason.unwrap_or_default());
            return failed(&format!("{}: {}", step.name, exit.message.unwrap_or(plain)));
        }
    }
    if let Some(exit) = last.clone().find_map(exit) {
        let report = serde_json::from_str(&exit.message.unwrap_or_default());
        return report.map_or_else(|_| failed("its pod has ended without a report"), Outcome::Good);
    }
    if let Some(end) = job::end(job) {
        return failed(&end.failure.unwrap_or_else(|| "its pod is gone, and its report with it".into()));
    }
    let is_late = job.metadata.creation_timestamp.as_ref().is_some_and(|made| now.duration_since(made.0) > PATIENCE);
    match job::obstacle(pods) {
        Some(trouble) if is_late || trouble.is_fatal() => {
            failed(&format!("its pod cannot run: {}", trouble.describe()))
        }
        None if is_late && pods.is_empty() => Outcome::Failed(
            problem("its Job got no pod").hint(format!("see `kubectl -n {BACKUP_NAMESPACE} get events`")),
        ),
        obstacle => {
            let starting = || obstacle.map_or(STARTING.into(), |it| format!("{STARTING}: {}", it.describe()));
            let step = first.chain(last).find(|step| step.state.as_ref().is_some_and(|state| state.running.is_some()));
            Outcome::Running(step.map_or_else(starting, |step| format!("it is at the step {}", step.name)))
        }
    }
}
