//! What a companion tells of one build. All text in it is masked. Pure.

use bko_farm_core::insight::Insight;
use jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// One build.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "BuildReport")]
pub struct Report {
    /// All but its steps. It has at most 16 kB.
    pub summary: Summary,
    /// Its vertices, each after its inputs.
    pub steps: Vec<Step>,
}

/// How a build stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "FarmBuildStatus")]
pub enum Status {
    /// It has not ended.
    Running,
    /// It has made its result.
    Succeeded,
    /// It has ended with an error.
    Failed,
    /// Its client has ended it.
    Canceled,
    /// Its daemon has ended under it.
    Lost,
}

impl Status {
    /// Its word in JSON, in the store and on pages.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Running => "running",
            Self::Succeeded => "succeeded",
            Self::Failed => "failed",
            Self::Canceled => "canceled",
            Self::Lost => "lost",
        }
    }
}

/// A build without its steps.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "FarmBuildSummary")]
pub struct Summary {
    /// BuildKit's name for it.
    pub reference: String,
    /// How it stands.
    pub status: Status,
    /// When it began.
    #[schemars(with = "String")]
    pub started: Timestamp,
    /// When it ended.
    #[schemars(with = "Option<String>")]
    pub ended: Option<Timestamp>,
    /// The commit that its client has named.
    pub commit: Option<String>,
    /// The branch or tag that its client has named.
    pub branch: Option<String>,
    /// The deploy that its client has named.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deploy: Option<Deploy>,
    /// The stage that it builds.
    pub target: Option<String>,
    /// The platforms that it builds for.
    pub platforms: Vec<String>,
    /// What it has exported.
    pub images: Vec<Image>,
    /// Why it failed.
    pub error: Option<Failure>,
    /// What the cache saved it. It is known once the build has ended.
    pub insight: Option<Insight>,
    /// Its build arguments, without their values.
    pub arguments: Vec<Argument>,
    /// What BuildKit's linter and ours have found.
    pub warnings: Vec<Warning>,
    /// The lines of its log that are kept.
    pub log_lines: u32,
    /// The lines beyond the limit of a log.
    pub lines_left_out: u32,
    /// The vertices beyond the limit of a report.
    pub steps_left_out: u32,
}

/// The deploy of an app that a build is part of. It is the client's own word.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "FarmBuildDeploy")]
pub struct Deploy {
    /// The app.
    pub app: String,
    /// The build's number in that app.
    pub number: u32,
    /// Who or what has started it.
    pub by: Option<String>,
}

/// An image that a build has exported.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "BuiltImage")]
pub struct Image {
    /// Its name, if it has one.
    pub name: Option<String>,
    /// Its digest.
    pub digest: String,
}

/// Why a build failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "FarmBuildFailure")]
pub struct Failure {
    /// BuildKit's words.
    pub message: String,
    /// The number of the step that failed.
    pub step: Option<u32>,
    /// The name of the Dockerfile.
    pub file: Option<String>,
    /// Its lines around the fault.
    pub lines: Vec<SourceLine>,
}

/// A line of a Dockerfile.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SourceLine {
    /// From 1.
    pub number: u32,
    /// What it says.
    pub text: String,
    /// Whether the fault is in it.
    pub is_at_fault: bool,
}

/// A build argument.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "BuildArgument")]
pub struct Argument {
    /// Its name.
    pub name: String,
    /// Whether its value is another than in the last build that had it. It is unknown without such a build.
    pub has_changed: Option<bool>,
}

/// A finding that has not ended the build.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "BuildWarning")]
pub struct Warning {
    /// Such as `SecretInBuildArg`.
    pub rule: Option<String>,
    /// What was found.
    pub message: String,
    /// The line of the Dockerfile.
    pub line: Option<u32>,
}

/// What a vertex is. Only a `step` counts in the figures.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "VertexKind")]
pub enum Kind {
    /// An instruction of the Dockerfile.
    Step,
    /// A base image.
    Base,
    /// BuildKit's own work.
    Internal,
    /// An import of cache.
    Import,
    /// An export of the result or of cache.
    Export,
}

/// How a vertex stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "VertexState")]
pub enum State {
    /// It has not begun, and the build runs.
    Waiting,
    /// It runs.
    Running,
    /// The cache has answered it.
    Cached,
    /// It has run.
    Executed,
    /// An overlapping build has run it for this one.
    Shared,
    /// It has failed.
    Failed,
    /// It was interrupted.
    Canceled,
    /// It never began.
    Skipped,
}

/// One vertex. Times are milliseconds from the build's begin.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "FarmBuildStep")]
pub struct Step {
    /// From 1, in the order in which they are read, a stage after those that it needs. Lines of the log name it.
    pub number: u32,
    /// Identifies it across the builds of its project.
    pub key: String,
    /// What BuildKit calls it.
    pub name: String,
    /// Its stage of the Dockerfile.
    pub stage: Option<String>,
    /// What it is.
    pub kind: Kind,
    /// How it stands.
    pub state: State,
    /// When it began.
    pub started_ms: Option<i64>,
    /// When it ended.
    pub ended_ms: Option<i64>,
    /// How long it has worked.
    pub took_ms: i64,
    /// How long it took when it last ran.
    pub usual_ms: Option<i64>,
    /// Whether it lies on the longest path.
    pub is_critical: bool,
    /// Why it missed the cache: `NoCache`, `FirstBuild`, `NewStep`, `BaseImage`, `Content`, `Input`, `Variable` or
    /// `Unknown`. Earlier releases have stored `Evicted` for `Unknown`.
    pub miss: Option<String>,
    /// The input that missed, the variables that changed, or `heredoc`.
    pub missed_input: Option<String>,
    /// The processor time that it has used, where BuildKit has recorded that.
    pub cpu_ms: Option<i64>,
    /// Its highest memory, likewise.
    pub memory_bytes: Option<i64>,
    /// Whether a process of it was killed for lack of memory, likewise.
    #[serde(default)]
    pub is_out_of_memory: bool,
    /// The lines that it has printed.
    pub log_lines: u32,
}

/// One line of a build's log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "FarmLogLine")]
pub struct Line {
    /// From 1.
    pub number: u32,
    /// The number of its step.
    pub step: u32,
    /// Milliseconds from the build's begin.
    pub at_ms: i64,
    /// As it was printed, with its escape sequences.
    pub text: String,
}
