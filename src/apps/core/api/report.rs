//! What a rehearsal has found: names, counts and times, and never a row. The names are the app's own text.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::is_default;

/// What a rehearsal has found.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RehearsalReport {
    /// Why it has failed or is held, the gravest first. One that has passed has none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub objections: Vec<Objection>,
    /// The release command, if there is one and it was started.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub migration: Option<MigrationReport>,
    /// Each bound database.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub databases: Vec<DatabaseReport>,
    /// The processes and the check of both releases, on the migrated copies.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub checks: Vec<CheckReport>,
    /// For an update: each volume that was copied.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub volumes: Vec<VolumeReport>,
}

/// The copy of one volume. Empty files, caches, logs and temporary files are not counted.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct VolumeReport {
    /// The original volume.
    pub name: String,
    /// The backup that was restored.
    pub backup: String,
    /// The number of files before the new images started.
    pub files_before: i64,
    /// The size of the files before the new images started.
    pub bytes_before: i64,
    /// The number of files once the new images were healthy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub files_after: Option<i64>,
    /// The size of the files once the new images were healthy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes_after: Option<i64>,
}

/// One cause of a verdict.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Objection {
    /// In one word.
    pub reason: String,
    /// For people.
    pub message: String,
    /// Whether it fails the rehearsal. Any other can be accepted.
    #[serde(default, skip_serializing_if = "is_default")]
    pub fatal: bool,
}

/// How the release command went.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MigrationReport {
    /// How long it ran.
    pub millis: i64,
    /// Absent if it was stopped.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exit_code: Option<i32>,
}

/// The copy of one database.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DatabaseReport {
    /// The add-on.
    pub name: String,
    /// The backup that was loaded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup: Option<String>,
    /// When that backup was begun.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub taken_at: Option<Time>,
    /// What the release command did to it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub findings: Option<DatabaseFindings>,
}

/// What a release command did to a database.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DatabaseFindings {
    /// The size of the copy before it.
    pub bytes: i64,
    /// How long it was watched.
    pub millis: i64,
    /// The tables that it locked or changed. Of very many, the gravest.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tables: Vec<TableFindings>,
    /// How many more of those there are.
    #[serde(skip_serializing_if = "is_default")]
    pub omitted: u32,
    /// Whether values, column types, views and row locks were checked. Reports of earlier versions lack these checks.
    #[serde(skip_serializing_if = "is_default")]
    pub values_compared: bool,
    /// The last errors that the server gave it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub errors: Vec<ServerError>,
    /// What a session still did or waited for when it ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unfinished: Option<String>,
}

/// What a release command did to a table.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct TableFindings {
    /// Its name before, with its schema unless that is `public`.
    pub name: String,
    /// Its name after, if that is another.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub renamed_to: Option<String>,
    /// Absent if it is new.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rows_before: Option<i64>,
    /// Absent if it is gone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rows_after: Option<i64>,
    /// The longest time for which it could not be read.
    #[serde(skip_serializing_if = "is_default")]
    pub reads_blocked_millis: i64,
    /// The longest time for which it could not be written.
    #[serde(skip_serializing_if = "is_default")]
    pub writes_blocked_millis: i64,
    /// Whether all its rows were written anew.
    #[serde(skip_serializing_if = "is_default")]
    pub rewritten: bool,
    /// The columns that were dropped, renamed or converted, or whose values were lost or overwritten.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub columns: Vec<ColumnFindings>,
    /// How many more such columns there are.
    #[serde(skip_serializing_if = "is_default")]
    pub omitted_columns: u32,
    /// Whether this is a view that was dropped and not created again.
    #[serde(skip_serializing_if = "is_default")]
    pub view_dropped: bool,
    /// How many rows no longer exist under their primary key, if that is more than the row counts show.
    #[serde(skip_serializing_if = "is_default")]
    pub rows_missing: i64,
    /// How many existing rows were updated, deleted or locked.
    #[serde(skip_serializing_if = "is_default")]
    pub rows_locked: i64,
    /// The duration of the longest transaction that wrote or locked rows of the table.
    #[serde(skip_serializing_if = "is_default")]
    pub rows_locked_millis: i64,
    /// How many rows were compared, if not all. The counts of lost and changed values are then estimates.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rows_compared: Option<i64>,
    /// Whether a migration tool keeps its state in this table. Changed values and row locks then hold no release.
    #[serde(skip_serializing_if = "is_default")]
    pub bookkeeping: bool,
}

/// What a release command did to a column.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ColumnFindings {
    /// Its name before.
    pub name: String,
    /// The new name, if the column was renamed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub renamed_to: Option<String>,
    /// In how many rows it was not NULL.
    pub values: i64,
    /// Whether the column still exists under its old name. Without this and `renamedTo`, it was dropped.
    #[serde(skip_serializing_if = "is_default")]
    pub kept: bool,
    /// The previous type, if the type was changed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub old_type: Option<String>,
    /// The new type, if the type was changed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub new_type: Option<String>,
    /// Whether the new type cannot hold every value of the previous type.
    #[serde(skip_serializing_if = "is_default")]
    pub narrowed: bool,
    /// How many values became NULL or empty.
    #[serde(skip_serializing_if = "is_default")]
    pub lost: i64,
    /// How many values were replaced by other values. Filling a NULL or an empty string does not count.
    #[serde(skip_serializing_if = "is_default")]
    pub changed: i64,
    /// Whether the column is expected to change, like `updated_at`. Its changed values then hold no release.
    #[serde(skip_serializing_if = "is_default")]
    pub bookkeeping: bool,
}

impl TableFindings {
    /// How many of the table's rows were deleted, even if other rows were inserted.
    pub fn rows_deleted(&self) -> i64 {
        let fewer = self.rows_before.zip(self.rows_after).map_or(0, |(before, after)| before - after);
        fewer.max(if self.bookkeeping { 0 } else { self.rows_missing })
    }

    /// How long the app's own rows were locked, in milliseconds.
    pub fn row_lock_millis(&self) -> i64 {
        if self.bookkeeping { 0 } else { self.rows_locked_millis }
    }
}

impl ColumnFindings {
    /// Whether the column no longer exists.
    pub fn is_dropped(&self) -> bool {
        !self.kept && self.renamed_to.is_none()
    }

    /// How many values were erased or overwritten, apart from expected changes.
    pub fn values_destroyed(&self) -> i64 {
        self.lost + if self.bookkeeping { 0 } else { self.changed }
    }
}

/// An error of PostgreSQL, without its message, which may quote values.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ServerError {
    /// Its SQLSTATE.
    pub code: String,
    /// What that means.
    pub meaning: String,
    /// The tables, columns and indexes that it is about.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub names: Vec<String>,
}

/// One process of a release, or its check, on the migrated copies.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CheckReport {
    /// Whether it is of the live release. Otherwise it is of the new one.
    #[serde(default)]
    pub live: bool,
    /// The process type. Absent for `rehearsal.command`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub process: Option<String>,
    /// Whether it became healthy, or ended with code 0.
    #[serde(default)]
    pub passed: bool,
    /// What it did instead.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}
