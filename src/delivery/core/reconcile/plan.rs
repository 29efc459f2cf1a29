//! What a pass has decided.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::batch::v1::{CronJob, Job};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::Serialize;

use super::mount::Mount;
use super::verdict::{State, Verdict};
use crate::api::PackageDeploymentStatus;
use crate::migrations::{Engine, Step};

/// The kinds that the controller writes in a cell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "they are named as in Kubernetes")]
pub enum Kind {
    Job,
    CronJob,
    Deployment,
    ConfigMap,
    Secret,
    ClickHouseMigration,
    PostgresMigration,
}

impl Kind {
    /// The kind of an engine's migrations.
    pub fn of(engine: Engine) -> Self {
        match engine {
            Engine::ClickHouse => Self::ClickHouseMigration,
            Engine::Postgres => Self::PostgresMigration,
        }
    }
}

/// An object of one of those kinds.
#[derive(Serialize)]
#[serde(untagged)]
#[expect(missing_docs, reason = "they are named as in Kubernetes")]
pub enum Object {
    Job(Box<Job>),
    CronJob(Box<CronJob>),
    Deployment(Box<Deployment>),
    ConfigMap(Box<ConfigMap>),
    Secret(Box<Secret>),
    Migration(Step),
}

/// One change. That of a live object is refused if the object has changed since it was observed.
pub enum Write {
    /// Makes an object. One that exists is never taken over.
    Create(Object),
    /// Asks the API server whether such an object is valid. Nothing is stored.
    Rehearse(Object),
    /// Replaces an object.
    Update(Object),
    /// Replaces a CronJob, after it was told that no start is due before this time.
    Reschedule(Box<CronJob>, Timestamp),
    /// Tells the pods of a user's Deployment the name of the current semantic ConfigMap.
    Announce(Box<ObjectMeta>, String),
    /// The same, and changes the volume by which they read it.
    Mount(Box<ObjectMeta>, Box<Mount>),
    /// Deletes an object, and then what it owns.
    Delete(Kind, Box<ObjectMeta>),
}

impl Write {
    /// The verb, and the object that is written.
    pub fn subject(&self) -> (&'static str, Kind, &ObjectMeta) {
        let (verb, object) = match self {
            Self::Create(object) | Self::Rehearse(object) => ("create", object),
            Self::Update(object) => ("update", object),
            Self::Reschedule(cron_job, _) => return ("reschedule", Kind::CronJob, &cron_job.metadata),
            Self::Announce(metadata, _) => return ("patch", Kind::Deployment, metadata),
            Self::Mount(metadata, _) => return ("update", Kind::Deployment, metadata),
            Self::Delete(kind, metadata) => return ("delete", *kind, metadata),
        };
        match object {
            Object::Job(object) => (verb, Kind::Job, &object.metadata),
            Object::CronJob(object) => (verb, Kind::CronJob, &object.metadata),
            Object::Deployment(object) => (verb, Kind::Deployment, &object.metadata),
            Object::ConfigMap(object) => (verb, Kind::ConfigMap, &object.metadata),
            Object::Migration(step) => (verb, Kind::of(step.engine), &step.metadata),
            Object::Secret(object) => (verb, Kind::Secret, &object.metadata),
        }
    }
}

/// A status, and the writes that it allows.
#[derive(Default)]
pub struct Plan {
    /// Stored first, and only if the PackageDeployment is still the one observed.
    pub status: PackageDeploymentStatus,
    /// Made in order. The first that fails ends the pass.
    pub writes: Vec<Write>,
    /// Whether something is deleted or closed for good. Caches lag, so they must not decide that.
    pub irreversible: bool,
    /// When time alone changes the decision.
    pub again: Option<Duration>,
    /// Whether the desired workload works, so that what it replaces may go.
    pub proven: bool,
    /// The steps that the pass has reached, by the type of their condition.
    pub conditions: Vec<(&'static str, Verdict)>,
}

impl Plan {
    /// Notes a step's condition. Fails unless it holds.
    pub fn require(&mut self, type_: &'static str, verdict: Verdict) -> Result<(), Verdict> {
        self.conditions.push((type_, verdict.clone()));
        if verdict.state == State::Ready { Ok(()) } else { Err(verdict) }
    }

    /// Deletes an object, unless it is going already.
    pub fn delete(&mut self, kind: Kind, metadata: &ObjectMeta) {
        let planned = self.writes.iter().any(|write| write.subject() == ("delete", kind, metadata));
        if metadata.deletion_timestamp.is_none() && !planned {
            self.irreversible = true;
            self.writes.push(Write::Delete(kind, metadata.clone().into()));
        }
    }

    /// Whether an object is at least so old. If not, another pass is planned.
    pub(crate) fn has_aged(&mut self, metadata: &ObjectMeta, age: Duration, now: Timestamp) -> bool {
        self.has_lasted(metadata.creation_timestamp.as_ref().map_or(now, |time| time.0), age, now)
    }

    /// Whether so much time has passed since a moment. If not, another pass is planned.
    pub(crate) fn has_lasted(&mut self, since: Timestamp, span: Duration, now: Timestamp) -> bool {
        let left = span.saturating_sub(now.duration_since(since).try_into().unwrap_or_default());
        if !left.is_zero() {
            self.again = Some(self.again.map_or(left, |again| again.min(left)));
        }
        left.is_zero()
    }
}
