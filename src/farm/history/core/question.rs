//! What the dashboard may ask of the store. The answer is the JSON of a type in [`crate::answer`]. Pure.

use bko_farm_core::provisioner::project::Phase;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::report::Status;
use crate::usage::UsageQuery;

/// The rows of a page.
pub const PAGE: u32 = 100;
/// The most builds in one answer.
pub const MOST_BUILDS: u32 = 1000;
/// The most lines in a window of a log.
pub const WINDOW: u32 = 2000;
/// The longest text that is searched for, in bytes.
pub const LONGEST_SEARCH: usize = 256;

/// One question.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Question {
    /// Gives an `Overview`.
    Overview,
    /// Gives a `ProjectList`.
    Projects(Projects),
    /// By a project's key. Gives a `ProjectHistory`, which is empty for an unknown project.
    Project(String),
    /// Gives a `BuildList`.
    Builds(Builds),
    /// By the id of a build or of a route. Gives an `Option<Found>`.
    Build(String),
    /// Gives an `Option<Window>`, which is none for an unknown build.
    Log(Log),
    /// Gives a `StoreState`.
    State,
    /// Erases the log of the build with this id. It is the only question that changes something. Gives the key of its
    /// project as an `Option<String>`, which is none for an unknown build.
    Erase(String),
    /// Gives a [`crate::usage::Usage`].
    Usage(UsageQuery),
}

/// Which projects.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Projects {
    /// Words that must all be in the repository, name, target, architecture or key, in any case.
    pub q: String,
    /// In this phase alone.
    pub phase: Option<Phase>,
    /// `repo` (the default), `name`, `arch`, `phase`, `builds`, `failed`, `hit`, `saved`, `cache` or `last`, with `-`
    /// to descend.
    pub sort: Option<String>,
    /// From 1. One beyond the last is the last.
    pub page: u32,
}

/// Which builds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Builds {
    /// Words that must all be in the project, branch, target, commit, caller or error, in any case.
    pub q: String,
    /// With this status alone.
    pub status: Option<Status>,
    /// Of the project with this key.
    pub project: Option<String>,
    /// Whose commit begins so.
    pub commit: Option<String>,
    /// Whose caller's provider or subject has this text.
    pub who: Option<String>,
    /// That began at this time or later.
    pub since: Option<Timestamp>,
    /// That began before this time.
    pub until: Option<Timestamp>,
    /// `started`, `duration`, `hit` or `saved`, with `-` to descend. The default is `-started`.
    pub sort: Option<String>,
    /// The `next` of the answer before.
    pub after: Option<String>,
    /// [`PAGE`] by default, and at most [`MOST_BUILDS`].
    pub limit: Option<u32>,
}

/// Which lines of a log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Log {
    /// The id of the build.
    pub build: String,
    /// The first lines from the one with this number. Without it, the last lines.
    pub from: Option<u32>,
    /// Only lines before the one with this number.
    pub before: Option<u32>,
    /// Of this step alone.
    pub step: Option<u32>,
    /// Only lines that have this text, in any case.
    pub q: String,
    /// At most, and by default, [`WINDOW`].
    pub limit: Option<u32>,
}
