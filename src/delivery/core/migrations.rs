//! Migrations as objects. `bko_sql_core` decides what runs; this module translates to and from it.
//!
//! In: objects of both kinds, Stores, ledgers. Out: wanted migrations, statuses, Events and text. IO: none.

pub mod lint;
pub mod request;
pub mod status;
pub mod survey;
pub mod view;
pub mod wanted;

use std::ops::Deref;
use std::sync::Arc;

pub use bko_sql_core::Dialect as Engine;
use bko_sql_core::{Problem, Script, Style};
use kube_core::{ApiResource, ObjectMeta};
use serde::{Deserialize, Serialize, Serializer};
use serde_json::json;

use crate::api::{
    API_VERSION, ClickHouseMigration, ClickHouseMigrationSpec, MigrationStatus, PostgresMigration, annotation,
    condition,
};
use crate::reconcile::observed::{annotated, name, namespace};
use crate::stores::Dialect;

/// Each has a kind.
pub const ENGINES: [Engine; 2] = [Engine::ClickHouse, Engine::Postgres];
/// The reason before a migration's turn has been taken.
pub const PENDING: &str = "Pending";
/// The reason while this controller runs it.
pub const RUNNING: &str = "Running";
/// The reason while a lower order is open.
pub const WAITING_FOR_LOWER: &str = "WaitingForLower";
/// The reason for a Store of another engine.
pub const WRONG_ENGINE: &str = "WrongEngine";

/// The engine of a Store's connector.
pub fn engine(connector: &str) -> Option<Engine> {
    match Dialect::of(connector) {
        Dialect::Postgres => Some(Engine::Postgres),
        Dialect::ClickHouse => Some(Engine::ClickHouse),
        _ => None,
    }
}

/// The kind of an engine's migrations.
pub fn resource(engine: Engine) -> ApiResource {
    match engine {
        Engine::ClickHouse => ApiResource::erase::<ClickHouseMigration>(&()),
        Engine::Postgres => ApiResource::erase::<PostgresMigration>(&()),
    }
}

/// An object of either kind.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct Body {
    /// Its metadata.
    pub metadata: ObjectMeta,
    /// That of PostgreSQL is the same without `cluster`.
    pub spec: ClickHouseMigrationSpec,
    /// Its status.
    #[serde(default)]
    pub status: MigrationStatus,
}

/// An object with its kind: one step of a schema.
#[derive(Clone, Debug)]
pub struct Step {
    /// Tells the kind.
    pub engine: Engine,
    /// The object.
    pub body: Arc<Body>,
}

impl Deref for Step {
    type Target = Body;

    fn deref(&self) -> &Body {
        &self.body
    }
}

impl Serialize for Step {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let (Body { metadata, spec, status }, kind) = (&*self.body, resource(self.engine).kind);
        json!({"apiVersion": API_VERSION, "kind": kind, "metadata": metadata, "spec": spec, "status": status})
            .serialize(serializer)
    }
}

impl Step {
    /// Its statements.
    pub fn script(&self) -> Result<Script, Problem> {
        let spec = &self.spec.migration;
        let is_foreign = self.file().is_some_and(bko_sql_core::folder::is_foreign);
        let is_forward = self.file_name().is_some_and(bko_sql_core::folder::is_forward);
        let style = Style { transaction: spec.transaction, variables: spec.variables, is_foreign, is_forward };
        match (&spec.sql, spec.statements.as_slice()) {
            (Some(sql), []) => Script::parse_with(self.engine, sql, style),
            (None, statements) => Script::from_statements(self.engine, statements, style),
            _ => Err(Problem::new(crate::api::reason::VALIDATION_FAILED, "set exactly one of sql, statements")),
        }
    }
}

impl Body {
    /// Its name.
    pub fn name(&self) -> &str {
        name(&self.metadata)
    }

    /// Its namespace.
    pub fn namespace(&self) -> &str {
        namespace(&self.metadata)
    }

    /// Its store and database.
    pub fn place(&self) -> (&str, &str) {
        (&self.spec.migration.store, &self.spec.migration.database)
    }

    /// Its order.
    pub fn order(&self) -> i64 {
        self.spec.migration.order
    }

    /// The value of an annotation.
    pub fn annotation(&self, key: &str) -> Option<&str> {
        annotated(&self.metadata, key)
    }

    /// Its path, if it comes from a package.
    pub fn file(&self) -> Option<&str> {
        self.annotation(annotation::FILE)
    }

    /// Its path within the folder of its database.
    fn file_name(&self) -> Option<&str> {
        self.file()?.splitn(4, '/').last()
    }

    /// Its name in the ledger. An object's name differs between deployments of one package.
    pub fn ledger_name(&self) -> String {
        bko_base::printable::line(self.file_name().unwrap_or(self.name()), 255)
    }

    /// Whether it is a release's last migration of its database, and the ledger has all of those.
    pub fn is_complete(&self) -> bool {
        self.is_ready() && self.status.complete == Some(true) && self.release() == self.status.release.as_deref()
    }

    /// The release, if it is a package's last migration of its database.
    pub fn release(&self) -> Option<&str> {
        self.annotation(annotation::RELEASE)
    }

    /// Reason and message of `Ready` for the current spec.
    pub fn state(&self) -> (&str, &str) {
        let ready = condition::find(&self.status.conditions, condition::READY);
        let ready = ready.filter(|_| self.status.observed_generation == self.metadata.generation);
        ready.map_or((PENDING, "the controller has not processed this migration yet"), |ready| {
            (&ready.reason, &ready.message)
        })
    }

    /// Whether its current text is applied.
    pub fn is_ready(&self) -> bool {
        self.state().0 == condition::APPLIED
    }

    /// Whether nothing about it asks for a connection.
    pub fn is_settled(&self) -> bool {
        self.is_ready()
            && self.release() == self.status.release.as_deref()
            && self.annotation(annotation::REFRESH) == self.status.refresh.as_deref()
            && request::open(self).is_none()
            && survey::open(self).is_none()
    }
}
