//! The state that all steps share in one pass (round of reconciling) over a rehearsal, which tries a release on copies
//! of the app's databases.
//!
//! In: [`Observed`], the objects that the controller has read. Out: a [`Plan`] with the writes, or a `Stop`. The steps
//! build the plan through a `Planner`, which also knows their timeouts and the add-ons involved. IO: none.

use std::collections::BTreeMap;
use std::time::Duration;

use bko_apps_core::api::{
    MariaDb, Objection, Postgres, Redis, Rehearsal, RehearsalStatus, RehearsalStep, Release, Volume,
};
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::config::Config;
use bko_apps_core::project::keyed;
use bko_apps_core::quantity::seconds;
use bko_base::printable;
use bko_base::write::Write;
use bko_workload::fields::MetadataExt as _;
use jiff::Timestamp;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{Event, Pod, Service};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, Time};

use crate::backups::dump::{DatabaseToCopy, Jobs, Source};
use crate::pass::{self, Pass};
use crate::project::Project;

/// The timeout of the step `Backup`, and also of the step `Restore`.
const COPY_TIMEOUT_SECONDS: i64 = 2 * 3600;
/// The time that a step gets in addition to the app's own timeout, to pull images, verify isolation and count rows.
const OVERHEAD_SECONDS: i64 = 1800;

/// The objects that the controller has read for one rehearsal, after reading the Rehearsal itself.
#[derive(Clone, Default)]
pub struct Observed {
    /// Whether a queued rehearsal may start, according to [`has_slot`](super::has_slot).
    pub has_turn: bool,
    /// The project's App and Secrets.
    pub project: Project,
    /// The project's releases.
    pub releases: Vec<Release>,
    /// The project's databases.
    pub databases: Vec<Postgres>,
    /// For each database of a preview that copies another app's, by name: the original, or why it may not be copied.
    pub sources: BTreeMap<String, Result<Source, String>>,
    /// The project's key-value stores.
    pub stores: Vec<Redis>,
    /// The project's MariaDB databases. Read only for an update.
    pub mariadbs: Vec<MariaDb>,
    /// The project's volumes, with the rehearsal's copies. Read only for an update.
    pub volumes: Vec<Volume>,
    /// The project's network policies.
    pub policies: Vec<NetworkPolicy>,
    /// The Services of the project, of Garage (the S3 server for buckets) and of the cluster's DNS.
    pub services: Vec<Service>,
    /// The project's Events of the type `Warning`.
    pub warnings: Vec<Event>,
    /// The rehearsal's Jobs in the project's namespace.
    pub jobs: Vec<Job>,
    /// The rehearsal's pods in the project's namespace.
    pub pods: Vec<Pod>,
    /// Whether the project still has pods of another rehearsal. Read only until the step `Backup` has finished.
    pub has_earlier_pods: bool,
    /// The Jobs in the namespace of backups, which include those that fill the database copies. Also holds the
    /// installation's secret key.
    pub loads: Jobs,
    /// The last lines of each log that [`plan`](super::plan) has asked for.
    pub logs: BTreeMap<Log, String>,
    /// The API server's message, if it has refused a read or a write.
    pub refusal: Option<String>,
}

impl Observed {
    /// Whether a step can start a pod with the app's code, which needs the Services to verify its isolation.
    pub fn needs_services(step: Option<RehearsalStep>) -> bool {
        matches!(step, Some(RehearsalStep::Restore | RehearsalStep::Migrate | RehearsalStep::Check))
    }
}

/// Identifies the log of a container in the project.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Log {
    /// The name of the pod.
    pub pod: String,
    /// The name of the container.
    pub container: String,
}

/// The writes of one pass over a rehearsal.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Plan {
    /// The databases to back up, each with the new value of its annotation `shpyrd.io/backup-at`. Sent first.
    pub backups: Vec<(ObjectMeta, String)>,
    /// The other writes, in order.
    pub writes: Vec<Write>,
    /// The delay until the next pass, unless the rehearsal has finished.
    pub again: Option<Duration>,
}

/// Why planning stops early.
pub(super) enum Stop {
    /// The controller must read this log, and then plan again.
    NeedLog(Log),
    /// The rehearsal fails with this objection and an optional hint.
    Fail(Objection, Option<String>),
}

/// The result of any part of a step.
pub(super) type StepResult<T = ()> = Result<T, Stop>;

/// Creates an objection for the report. A fatal one fails the release, and any other blocks it until a user accepts it.
pub(super) fn objection(reason: &str, message: &str, fatal: bool) -> Objection {
    Objection { reason: reason.into(), message: printable::line(message, 800), fatal }
}

/// Fails the rehearsal with a reason for programs, and a message and a hint for people.
pub(super) fn fail(reason: &str, message: &str, hint: Option<&str>) -> Stop {
    Stop::Fail(objection(reason, message, true), hint.map(Into::into))
}

/// Fails the rehearsal because a database cannot be copied.
pub(super) fn no_copy(database: &str, why: &str, hint: Option<&str>) -> Stop {
    fail("NoCopy", &format!("the database {database} cannot be copied: {why}"), hint)
}

/// Whether a step of the rehearsal needs more passes.
pub(super) enum StepState {
    /// The step is unfinished. The text describes its progress in the status.
    Waiting(String),
    /// The next step may begin.
    Done,
}

/// One of the two releases that run on the copies: the new one or the live one.
#[derive(Clone, Copy)]
pub(super) struct RehearsedRelease<'a> {
    pub(super) is_live: bool,
    pub(super) release: &'a Release,
}

impl RehearsedRelease<'_> {
    /// The word for this release in messages and in the names of objects.
    pub(super) fn name(self) -> &'static str {
        if self.is_live { "live" } else { "new" }
    }
}

/// The inputs of one pass, with the status and the plan that the steps are building.
pub(super) struct Planner<'a> {
    pub(super) rehearsal: &'a Rehearsal,
    pub(super) observed: &'a Observed,
    pub(super) config: &'a Config,
    pub(super) now: Timestamp,
    /// The release under test, which need not exist as an object.
    pub(super) new: &'a Release,
    /// The release that was serving when the rehearsal was created.
    pub(super) live: Option<&'a Release>,
    pub(super) status: RehearsalStatus,
    pub(super) plan: Plan,
}

impl<'a> Planner<'a> {
    pub(super) fn namespace(&self) -> &'a str {
        self.rehearsal.metadata.namespace()
    }

    pub(super) fn uid(&self) -> &'a str {
        self.rehearsal.metadata.uid.as_deref().unwrap_or_default()
    }

    /// Whether the rehearsal tries an update of images, and not only a migration.
    pub(super) fn is_update(&self) -> bool {
        self.rehearsal.spec.update
    }

    /// The seconds that have passed since `time`, or 0 if it is unset.
    pub(super) fn age(&self, time: Option<&Time>) -> i64 {
        time.map_or(0, |time| self.now.as_second() - time.0.as_second())
    }

    /// The current time in whole seconds, as the API server stores it.
    pub(super) fn status_time(&self) -> Option<Time> {
        Timestamp::from_second(self.now.as_second()).ok().map(Time)
    }

    /// Records in the status that a step begins now.
    pub(super) fn enter(&mut self, step: RehearsalStep) {
        (self.status.step, self.status.step_since) = (Some(step), self.status_time());
    }

    /// The seconds that the release command may run. The limit also applies to `rehearsal.command`.
    pub(super) fn command_timeout(&self) -> i64 {
        self.rehearsal.spec.settings.timeout_seconds().into()
    }

    /// The seconds that a step may take.
    pub(super) fn step_timeout(&self, step: RehearsalStep) -> i64 {
        match step {
            RehearsalStep::Backup | RehearsalStep::Restore => COPY_TIMEOUT_SECONDS,
            RehearsalStep::Migrate => self.command_timeout() + OVERHEAD_SECONDS,
            RehearsalStep::Check => self.command_timeout().max(health_timeout(self.new)) + OVERHEAD_SECONDS,
            RehearsalStep::Clear => 60,
        }
    }

    /// The new release, followed by the live release if there is one. In an update, the two would share volumes.
    pub(super) fn rehearsed_releases(&self) -> Vec<RehearsedRelease<'a>> {
        let live = self.live.filter(|_| !self.is_update()).map(|release| RehearsedRelease { is_live: true, release });
        [RehearsedRelease { is_live: false, release: self.new }].into_iter().chain(live).collect()
    }

    /// The add-ons that a scratch server replaces.
    pub(super) fn addons(&self) -> Vec<(AddonKind, &'a str)> {
        self.bound_addons().into_iter().filter(|(kind, _)| kind.is_rehearsed() || self.is_update()).collect()
    }

    /// The add-ons that either release is bound to.
    pub(super) fn bound_addons(&self) -> Vec<(AddonKind, &'a str)> {
        let bindings = self.rehearsed_releases().into_iter().flat_map(|which| &which.release.spec.bindings);
        let mut all = Vec::from_iter(bindings.filter_map(|one| Some((one.addon_kind()?, one.name.as_str()))));
        all.sort_unstable();
        all.dedup();
        all
    }

    /// The names of the databases that either release is bound to.
    pub(super) fn databases(&self) -> Vec<&'a str> {
        self.addons().into_iter().filter(|(kind, _)| is_database(*kind)).map(|(_, name)| name).collect()
    }

    /// Looks up the database to copy. The returned [`Pass`] collects the writes for its restore Job.
    pub(super) fn database_to_copy(&self, name: &'a str) -> StepResult<(DatabaseToCopy<'a>, Pass<'a>)> {
        let found = self.observed.databases.iter().find(|one| one.metadata.name() == name);
        let database = found.ok_or_else(|| no_copy(name, "the database does not exist", None))?;
        let source =
            self.observed.sources.get(name).map(Result::as_ref).transpose().map_err(|why| no_copy(name, why, None))?;
        Ok((DatabaseToCopy { database, source }, self.addon_pass(AddonKind::Postgres, name)))
    }

    /// Looks up a MariaDB database to copy.
    pub(super) fn mariadb(&self, name: &str) -> StepResult<&'a MariaDb> {
        let found = self.observed.mariadbs.iter().find(|one| one.metadata.name() == name);
        found.ok_or_else(|| no_copy(name, "the database does not exist", None))
    }

    /// A pass that collects the writes for the restore Job of a database.
    pub(super) fn addon_pass(&self, kind: AddonKind, name: &'a str) -> Pass<'a> {
        Pass {
            kind,
            metadata: &self.rehearsal.metadata,
            name,
            namespace: self.namespace(),
            project: &self.observed.project,
            config: self.config,
            now: self.now,
            plan: pass::Plan::default(),
        }
    }

    /// The password of the temporary servers that replace the app's add-ons. It is unique to this rehearsal.
    pub(super) fn password(&self) -> String {
        keyed(&self.observed.loads.key, &format!("rehearsal {}", self.uid()))
    }

    /// The last log lines of a pod's main container. Stops planning if the controller has not read them yet.
    pub(super) fn log(&self, pod: &Pod) -> StepResult<&'a str> {
        let container = pod.spec.iter().flat_map(|spec| &spec.containers).map(|one| one.name.clone()).next();
        let log = Log { pod: pod.metadata.name().into(), container: container.unwrap_or_default() };
        self.observed.logs.get(&log).map(String::as_str).ok_or(Stop::NeedLog(log))
    }
}

/// The seconds that an instance of a release has to become healthy.
pub(super) fn health_timeout(release: &Release) -> i64 {
    seconds(release.spec.rollout.as_ref().and_then(|limits| limits.deadline.as_ref()), 600).into()
}

/// Whether a rehearsal copies and watches the data of this kind of add-on. The servers of other kinds start empty.
pub(super) fn is_database(kind: AddonKind) -> bool {
    kind == AddonKind::Postgres
}
