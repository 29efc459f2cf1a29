//! What a pass has decided.

use std::time::Duration;

use bko_base::object::Live;
use bko_base::write::Write;
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::batch::v1::{CronJob, Job};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube_core::ApiResource;

use super::verdict::{State, Verdict};
use crate::api::PackageDeploymentStatus;
use crate::migrations::{self, Engine};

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
    /// All kinds, in an order in which they can be deleted.
    pub const ALL: [Self; 7] = [
        Self::CronJob,
        Self::Job,
        Self::Deployment,
        Self::ConfigMap,
        Self::Secret,
        Self::ClickHouseMigration,
        Self::PostgresMigration,
    ];

    /// The kind of an engine's migrations.
    pub fn of(engine: Engine) -> Self {
        match engine {
            Engine::ClickHouse => Self::ClickHouseMigration,
            Engine::Postgres => Self::PostgresMigration,
        }
    }

    /// The kind's group, version and plural.
    pub fn resource(self) -> ApiResource {
        match self {
            Self::Job => ApiResource::erase::<Job>(&()),
            Self::CronJob => ApiResource::erase::<CronJob>(&()),
            Self::Deployment => ApiResource::erase::<Deployment>(&()),
            Self::ConfigMap => ApiResource::erase::<ConfigMap>(&()),
            Self::Secret => ApiResource::erase::<Secret>(&()),
            Self::ClickHouseMigration => migrations::resource(Engine::ClickHouse),
            Self::PostgresMigration => migrations::resource(Engine::Postgres),
        }
    }
}

/// The migration that a write creates or replaces.
pub fn written_migration(write: &Write) -> Option<Live<'_>> {
    let is_migration = migrations::ENGINES.iter().any(|engine| migrations::resource(*engine).kind == write.kind());
    (is_migration && matches!(write, Write::Create(_) | Write::Update(_))).then(|| Live(write.object()))
}

/// A status, and the writes that it allows.
#[derive(Default)]
pub struct Plan {
    /// Stored first, and only if the PackageDeployment is still the one observed.
    pub status: PackageDeploymentStatus,
    /// Made in order. The first that fails ends the pass. A creation never takes an existing object over.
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
        let deletion = Write::delete_of(&kind.resource(), metadata);
        if metadata.deletion_timestamp.is_none() && !self.writes.contains(&deletion) {
            self.irreversible = true;
            self.writes.push(deletion);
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
