//! What the store answers. Every field is always there, and `null` where it is unknown. Pure.

use bko_farm_core::callers::Caller;
use jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::bounds::Bounds;
use crate::mirror::{Project, Route};
use crate::report::{Deploy, Line, Status, Step, Summary};

/// Sums over builds that have ended.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "FarmFigures")]
pub struct Figures {
    /// All of them.
    pub builds: i64,
    /// Those that failed or were lost.
    pub failed: i64,
    /// The share of their steps that the cache answered.
    pub hit_percent: Option<i64>,
    /// The time that the cache saved the successes. It can be negative.
    pub saved_ms: i64,
    /// The share of the successes' cached steps whose usual duration is known. The others save nothing here.
    pub coverage_percent: Option<i64>,
    /// The mean duration of the successes.
    pub duration_ms: Option<i64>,
    /// The mean wait of their routes.
    pub waited_ms: Option<i64>,
}

/// An hour or a day in UTC.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "FarmPeriod")]
pub struct Period {
    /// When it begins.
    #[schemars(with = "String")]
    pub start: Timestamp,
    /// Of the builds that began in it.
    pub figures: Figures,
}

/// The whole farm. Each list has at most 100 entries.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "FarmOverview")]
pub struct Overview {
    /// The builds that run, the newest first.
    pub running: Vec<BuildRow>,
    /// How many run.
    pub running_total: u32,
    /// The projects that wait for their daemon, by their position in the queue.
    pub queued: Vec<Project>,
    /// How many wait.
    pub queued_total: u32,
    /// Every phase, in the order of a daemon's life.
    pub phases: Vec<PhaseCount>,
    /// The sum of `hours`.
    pub day: Figures,
    /// This hour and the 23 before it, the oldest first.
    pub hours: Vec<Period>,
    /// The last ten builds that have ended.
    pub recent: Vec<BuildRow>,
    /// What needs a person, the gravest first.
    pub attention: Vec<Attention>,
}

/// How many daemons are in one phase.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "FarmPhaseCount")]
pub struct PhaseCount {
    /// Such as `Warm`.
    pub phase: String,
    /// How many.
    pub count: u32,
}

/// A project that needs a person.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "FarmAttention")]
pub struct Attention {
    /// Which.
    pub project: Project,
    /// `Failed`, `Stuck`, `CacheFull` or `Failing`.
    pub reason: String,
    /// Why, in a sentence.
    pub message: String,
}

/// One page of projects.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "FarmProjectList")]
pub struct ProjectList {
    /// At most 100.
    pub rows: Vec<ProjectRow>,
    /// How many match.
    pub total: u32,
    /// From 1.
    pub page: u32,
    /// At least 1.
    pub pages: u32,
    /// The order.
    pub sort: String,
}

/// A project in a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "FarmProjectRow")]
pub struct ProjectRow {
    /// What it is now.
    pub project: Project,
    /// Of today and the six days before, in UTC.
    pub week: Figures,
    /// Its newest build that has ended.
    pub last_build: Option<LastBuild>,
}

/// The newest build of a project.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "FarmLastBuild")]
pub struct LastBuild {
    /// The id in the address of its page.
    pub id: String,
    /// How it ended.
    pub status: Status,
    /// When it began.
    #[schemars(with = "String")]
    pub started: Timestamp,
}

/// The past of one project.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "FarmProjectHistory")]
pub struct ProjectHistory {
    /// None if there is no such project any more.
    pub project: Option<Project>,
    /// The sum of `days`.
    pub month: Figures,
    /// The sum of all days that are kept.
    pub total: Figures,
    /// Today and the 29 days before, the oldest first.
    pub days: Vec<Period>,
    /// Its last 50 builds, the newest first.
    pub builds: Vec<BuildRow>,
    /// Up to 50 routes that wait for its daemon, the oldest first.
    #[serde(default)]
    pub waiting: Vec<Route>,
    /// The ten steps of those that take longest when they run.
    pub slowest: Vec<StepRow>,
    /// The ten steps of those that missed the cache most often.
    pub most_missed: Vec<StepRow>,
}

/// One step across builds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "FarmStepRow")]
pub struct StepRow {
    /// Its newest name.
    pub name: String,
    /// The builds in which it ran or was cached.
    pub builds: u32,
    /// Those in which it ran.
    pub misses: u32,
    /// The median of its durations when it ran.
    pub median_ms: i64,
    /// Their sum.
    pub total_ms: i64,
    /// The most frequent reason of its misses.
    pub reason: Option<String>,
    /// What that reason named last: an input, variables, or `heredoc`.
    pub input: Option<String>,
}

/// Some builds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "FarmBuildList")]
pub struct BuildList {
    /// In the order of `sort`.
    pub rows: Vec<BuildRow>,
    /// Give this as `after` to go on. It is none at the end.
    pub next: Option<String>,
    /// The order.
    pub sort: String,
}

/// A build in a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "FarmBuildRow")]
pub struct BuildRow {
    /// The id in the address of its page.
    pub id: String,
    /// The key of its project.
    pub key: String,
    /// The repository of its project, or empty.
    pub repo: String,
    /// The name of its project, or empty.
    pub name: String,
    /// How it stands.
    pub status: Status,
    /// When it began.
    #[schemars(with = "String")]
    pub started: Timestamp,
    /// How long it took; none while it runs.
    pub duration_ms: Option<i64>,
    /// The commit that its client has named.
    pub commit: Option<String>,
    /// The branch or tag that its client has named.
    pub branch: Option<String>,
    /// The deploy that its client has named.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deploy: Option<Deploy>,
    /// The stage that it builds.
    pub target: Option<String>,
    /// Who built; none if it is unattributed.
    pub by: Option<Caller>,
    /// How long its route waited for the daemon. Of several builds of one route, only one has that.
    pub waited_ms: Option<i64>,
    /// The share of its steps that the cache answered.
    pub hit_percent: Option<i64>,
    /// The time that the cache saved it, less that wait.
    pub saved_ms: Option<i64>,
    /// The share of its cached steps whose usual duration is known.
    pub coverage_percent: Option<i64>,
    /// Its steps, as far as they are known.
    pub steps: u32,
    /// Those that are cached or done.
    pub steps_done: u32,
    /// While it runs, the step that has run longest.
    pub step: Option<String>,
    /// The beginning of its error.
    pub error: Option<String>,
    /// What tells it from the other builds of a bake: its image, its Dockerfile, or else its failed or last step.
    pub makes: Option<String>,
}

/// What an id leads to.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "FarmBuildFound")]
pub struct Found {
    /// None if there is no such project any more.
    pub project: Option<Project>,
    /// The route that was asked for, or the one that the build certainly belongs to.
    pub route: Option<Route>,
    /// The build that was asked for, or the only one that certainly belongs to the route.
    pub build: Option<Build>,
    /// Without `build`, the route's builds, the oldest first. It is empty until one begins.
    pub builds: Vec<BuildRow>,
    /// Whether some of `builds` may be another route's.
    pub is_ambiguous: bool,
}

/// One build, with all that is kept of it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "FarmStoredBuild")]
pub struct Build {
    /// As in a list.
    pub row: BuildRow,
    /// As its companion has told.
    pub summary: Summary,
    /// Its vertices, each after its inputs.
    pub steps: Vec<Step>,
    /// Whether its steps were dropped for room.
    pub are_steps_dropped: bool,
    /// Whether its log was dropped: for its age, for room, or because it was erased.
    pub is_log_dropped: bool,
}

/// Some lines of a log: at most 2,000, with about 1 MiB of text.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "FarmLogWindow")]
pub struct Window {
    /// In the order of their numbers.
    pub lines: Vec<Line>,
    /// The number of the log's last line so far.
    pub total: u32,
    /// Give this as `before` for earlier lines. It is none if no earlier one can match.
    pub earlier: Option<u32>,
    /// Give this as `from` for later lines. It is none if no later one can match so far.
    pub later: Option<u32>,
    /// Whether the build has ended, so that no line will be added.
    pub is_final: bool,
    /// Whether the log was dropped: for its age, for room, or because it was erased.
    pub is_dropped: bool,
    /// Whether an administrator has erased it.
    #[serde(default)]
    pub is_erased: bool,
}

/// The store itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "HistoryState")]
pub struct StoreState {
    /// What it keeps at most.
    pub bounds: Bounds,
    /// The bytes in use in its file.
    pub bytes: u64,
    /// Those of logs.
    pub log_bytes: u64,
    /// Those of steps.
    pub step_bytes: u64,
    /// The builds that it has.
    pub builds: u64,
    /// When the oldest of them began.
    #[schemars(with = "Option<String>")]
    pub oldest: Option<Timestamp>,
    /// When a full disk or file last made it drop history early, if that was within a day.
    #[schemars(with = "Option<String>")]
    pub full: Option<Timestamp>,
    /// When a corrupt file was set aside, for as long as that file lies there.
    #[schemars(with = "Option<String>")]
    pub set_aside: Option<Timestamp>,
}
