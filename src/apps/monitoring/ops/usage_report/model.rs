//! What `cluster usage` and the page Capacity show. Pure.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Who uses the cluster's disks and memory. Totals and items are sorted by disk space, the largest first.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub(crate) struct ClusterUsage {
    /// The nodes' own disks.
    pub(crate) disks: Vec<NodeDiskUsage>,
    /// The total of each kind.
    pub(crate) kinds: Vec<UsageTotal>,
    /// The total of each project, with its previews.
    pub(crate) projects: Vec<UsageTotal>,
    /// All that the totals consist of.
    pub(crate) items: Vec<UsageItem>,
    /// What is not measured, and why.
    pub(crate) notes: Vec<String>,
}

/// How full a node's disk is.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct NodeDiskUsage {
    /// The node's name.
    pub(crate) node: String,
    /// The size of its file system.
    pub(crate) capacity_bytes: u64,
    /// The space that is no longer available.
    pub(crate) used_bytes: u64,
}

/// Disk space and memory. A figure is null if nothing was measured.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct UsageAmounts {
    /// The space that files take.
    pub(crate) disk_bytes: Option<u64>,
    /// The memory that pods use.
    pub(crate) memory_bytes: Option<u64>,
    /// The memory that pods have reserved, which no other pod can be scheduled with.
    pub(crate) reserved_memory_bytes: Option<u64>,
}

impl UsageAmounts {
    pub(super) fn include(&mut self, other: Self) {
        let sum = |one: Option<u64>, other: Option<u64>| one.into_iter().chain(other).reduce(u64::saturating_add);
        self.disk_bytes = sum(self.disk_bytes, other.disk_bytes);
        self.memory_bytes = sum(self.memory_bytes, other.memory_bytes);
        self.reserved_memory_bytes = sum(self.reserved_memory_bytes, other.reserved_memory_bytes);
    }
}

/// The sum of what is measured of a kind or a project.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub(crate) struct UsageTotal {
    /// The kind or the project.
    pub(crate) name: String,
    #[serde(flatten)]
    pub(crate) amounts: UsageAmounts,
}

/// One thing that takes disk space or memory.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub(crate) struct UsageItem {
    /// `processes`, `volumes`, `databases`, `unused-databases`, `redis`, `buckets`, `previews`, `kept-data`,
    /// `registry`, `builds`, `build-caches`, `node-images`, `backups`, `platform` or `other`.
    pub(crate) kind: String,
    /// The project that it belongs to.
    pub(crate) project: Option<String>,
    /// Its name, or that of its namespace or node.
    pub(crate) name: String,
    #[serde(flatten)]
    pub(crate) amounts: UsageAmounts,
    /// The command that frees it. Words in capitals are placeholders.
    pub(crate) command: Option<String>,
}
