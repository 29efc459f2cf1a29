//! What is asked and answered. A figure that was not measured is `null`, never zero.

use clap::{Args, ValueEnum};
use jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The server, through the API server's proxy.
pub const PROXY: &str = "/api/v1/namespaces/bko-apps/services/prometheus:9091/proxy";
/// The header with a token. That proxy passes no `Authorization` on.
pub const TOKEN_HEADER: &str = "x-bko-token";
/// The Secret whose key `token` opens everything.
pub const TOKEN_SECRET: &str = "prometheus";

/// Which figures of an app are wanted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Args, Deserialize, Serialize, JsonSchema)]
#[serde(default)]
pub struct MetricsQuery {
    /// How far to look back
    #[arg(long, value_enum, default_value_t)]
    pub range: MetricsRange,
    /// What has a line of CPU and memory
    #[arg(long, value_enum, default_value_t)]
    pub by: MetricsBy,
    /// How those lines count
    #[arg(long, value_enum, default_value_t)]
    pub mode: MetricsMode,
}

/// How far to look back.
#[derive(Clone, Copy, Debug, Default, PartialEq, ValueEnum, Deserialize, Serialize, JsonSchema)]
#[expect(missing_docs, reason = "the values say it")]
pub enum MetricsRange {
    #[serde(rename = "15m")]
    #[value(name = "15m")]
    Quarter,
    #[default]
    #[serde(rename = "1h")]
    #[value(name = "1h")]
    Hour,
    #[serde(rename = "6h")]
    #[value(name = "6h")]
    SixHours,
    #[serde(rename = "24h")]
    #[value(name = "24h")]
    Day,
    #[serde(rename = "7d")]
    #[value(name = "7d")]
    Week,
}

/// What has a line of CPU and memory.
#[derive(Clone, Copy, Debug, Default, PartialEq, ValueEnum, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum MetricsBy {
    /// Each process type
    #[default]
    Process,
    /// Each instance
    Instance,
}

/// How the points of CPU and memory count.
#[derive(Clone, Copy, Debug, Default, PartialEq, ValueEnum, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum MetricsMode {
    /// The busiest instance, in percent of its limit
    #[default]
    Percent,
    /// All instances together, in millicores and bytes
    Total,
}

/// The figures of one app.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AppMetrics {
    /// What was asked.
    #[serde(flatten)]
    pub query: MetricsQuery,
    /// The time that each point covers.
    pub step_seconds: i64,
    /// The requests to `web` in the whole range.
    pub traffic: Traffic,
    /// The same for each step, the oldest first.
    pub points: Vec<TrafficPoint>,
    /// CPU and memory.
    pub usage: Vec<ProcessUsage>,
    /// The releases that became live in the range, the oldest first.
    pub releases: Vec<ReleaseMark>,
    /// The out-of-memory kills in the range that the app's status still has, the oldest first.
    #[serde(default)]
    pub out_of_memory: Vec<OutOfMemoryMark>,
}

/// Requests as the edge has answered them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Traffic {
    /// All of them.
    pub requests: Option<u64>,
    /// Those with a status from 500.
    pub errors: Option<u64>,
    /// The milliseconds within which half of them were answered.
    pub p50_ms: Option<f64>,
    /// The same for 95 in 100.
    pub p95_ms: Option<f64>,
    /// The same for 99 in 100.
    pub p99_ms: Option<f64>,
}

/// The requests of one step.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize, JsonSchema)]
pub struct TrafficPoint {
    /// The end of the step.
    #[schemars(with = "String")]
    pub time: Timestamp,
    /// Its figures.
    #[serde(flatten)]
    pub traffic: Traffic,
}

/// CPU and memory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CpuAndMemory {
    /// Thousandths of a core.
    pub cpu_millis: Option<f64>,
    /// Bytes.
    pub memory_bytes: Option<f64>,
}

/// What a process type uses, or one of its instances.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize, JsonSchema)]
pub struct ProcessUsage {
    /// The process type.
    pub process: String,
    /// The pod, with `by=instance`.
    pub instance: Option<String>,
    /// The instances that were measured in the last minute.
    pub instances: usize,
    /// What they use together.
    pub used: CpuAndMemory,
    /// What each may use.
    pub limit: CpuAndMemory,
    /// One for each step, the oldest first.
    pub points: Vec<UsagePoint>,
}

/// CPU and memory in one step, as `mode` counts them.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize, JsonSchema)]
pub struct UsagePoint {
    /// The end of the step.
    #[schemars(with = "String")]
    pub time: Timestamp,
    /// The mean.
    pub cpu: Option<f64>,
    /// The working set: its peak in percent, or its total at the end of the step.
    pub memory: Option<f64>,
}

/// A release on the time axis.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize, JsonSchema)]
pub struct ReleaseMark {
    /// Its number.
    pub number: u32,
    /// When it became live.
    #[schemars(with = "String")]
    pub time: Timestamp,
    /// The index of the point that covers this time.
    pub point: usize,
}

/// An out-of-memory kill on the time axis.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize, JsonSchema)]
pub struct OutOfMemoryMark {
    /// The process type of the instance that was killed.
    pub process: String,
    /// The instance's pod.
    pub instance: String,
    /// When it was killed.
    #[schemars(with = "String")]
    pub time: Timestamp,
    /// The index of the point that covers this time.
    pub point: usize,
}

/// How full a disk is. A claim that is not measured by itself has no figures.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DiskUse {
    /// What its files take.
    pub used_bytes: Option<u64>,
    /// What its file system has, or the size that was set for a folder of a node.
    pub capacity_bytes: Option<u64>,
}

/// The room in the cluster.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize, JsonSchema)]
pub struct Capacity {
    /// Of all nodes together.
    pub total: NodeRoom,
    /// Of each, by name.
    pub nodes: Vec<NodeCapacity>,
}

/// The room of one node.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NodeCapacity {
    /// Its name.
    pub name: String,
    /// Whether it is ready and not cordoned.
    pub is_schedulable: bool,
    /// Its figures.
    #[serde(flatten)]
    pub room: NodeRoom,
}

/// What there is, what is promised, and what is taken.
#[derive(Clone, Copy, Debug, PartialEq, Deserialize, Serialize, JsonSchema)]
pub struct NodeRoom {
    /// What pods may request.
    pub allocatable: CpuAndMemory,
    /// What they have requested.
    pub requested: CpuAndMemory,
    /// What they and the system use.
    pub used: CpuAndMemory,
}
