//! The `BuildProject` custom resource, field for field the reference's, so that
//! existing objects keep working. The manifest under `manifests/crd` is
//! generated from these types.
#![allow(unreachable_pub, reason = "the derived schema repeats the type within a function")]

use bko_base::arch::Arch;
use k8s_openapi::api::core::v1::ResourceRequirements;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, MicroTime, Time};
use kube_derive::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::callers::{Caller, Period};
use crate::insight::Insight;

/// Ended builds that a status remembers.
pub(crate) const LAST_BUILDS: usize = 5;

/// Builds that may be in flight at once on one project: the list's limit.
pub(crate) const MAX_INFLIGHT: usize = 2000;

// A rule on an optional field alone would not see it come or go.
const STORAGE_CLASS_STAYS: &str = "has(self.storageClass) == has(oldSelf.storageClass) && \
     (!has(self.storageClass) || self.storageClass == oldSelf.storageClass)";
const SNAPSHOT_STAYS: &str = "has(self.restoreFromSnapshot) == has(oldSelf.restoreFromSnapshot) && \
     (!has(self.restoreFromSnapshot) || self.restoreFromSnapshot == oldSelf.restoreFromSnapshot)";

/// One project of the farm: which builds share a cache, and how its daemon is kept.
// What cannot take effect any more once a cache exists, the API server refuses
// to change: a value that is accepted and does nothing misleads.
#[derive(CustomResource, Clone, Debug, PartialEq, Deserialize, Serialize, KubeSchema)]
#[kube(
    group = "buildkit-operator.socialgouv.github.io",
    version = "v1alpha1",
    kind = "BuildProject",
    plural = "buildprojects",
    shortname = "bp",
    shortname = "buildproj",
    namespaced,
    status = "BuildProjectStatus",
    derive = "PartialEq",
    validation = Rule::new("self.metadata.name == self.spec.key").message("spec.key must equal metadata.name: routes find the object by it"),
    printcolumn = r#"{"name":"Arch","type":"string","jsonPath":".spec.arch"}"#,
    printcolumn = r#"{"name":"Tier","type":"string","jsonPath":".spec.tier"}"#,
    printcolumn = r#"{"name":"Phase","type":"string","jsonPath":".status.phase"}"#,
    printcolumn = r#"{"name":"Replicas","type":"integer","jsonPath":".status.replicas"}"#,
    printcolumn = r#"{"name":"Endpoint","type":"string","jsonPath":".status.endpoint"}"#,
    printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#
)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = Rule::new(STORAGE_CLASS_STAYS).message("storageClass cannot change: the cache volume is made once"),
    validation = Rule::new(SNAPSHOT_STAYS)
        .message("restoreFromSnapshot cannot change: the cache volume is made once")
)]
pub struct BuildProjectSpec {
    /// Routing key; also the object's name. Never changes.
    #[schemars(length(min = 1, max = 53))]
    #[x_kube(validation = Rule::new("self == oldSelf").message("key cannot change: it names the daemon and its cache"))]
    pub key: String,
    /// Normalised repository reference, for people and for identity checks.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub repo: String,
    /// Component of a monorepo; empty when the repository makes one image.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub name: String,
    /// Dockerfile target.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub target: String,
    /// Architecture that the daemon builds natively. Never changes.
    #[x_kube(validation = Rule::new("self == oldSelf").message("arch cannot change: the cache holds its binaries"))]
    pub arch: Arch,
    /// StorageClass of the cache volume, at creation only; the cluster's default when absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage_class: Option<String>,
    /// Size of the cache volume, in GiB. The volume grows to it, and never shrinks.
    #[serde(default = "default_cache_volume_gi")]
    #[schemars(range(min = 1, max = 65536))]
    pub cache_volume_gi: i32,
    /// `hot` never scales to zero.
    #[serde(default)]
    pub tier: Tier,
    /// Seconds without a build after which a warm daemon goes to zero.
    #[serde(default = "default_idle_timeout_sec")]
    #[schemars(range(min = 0))]
    pub idle_timeout_sec: i32,
    /// Least seconds between two snapshots of the cache; 0 takes none.
    #[serde(default, skip_serializing_if = "is_zero")]
    #[schemars(range(min = 0))]
    pub snapshot_every_sec: i32,
    /// Whether all snapshots are deleted with the project. Otherwise the last one is kept.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub delete_snapshots_with_project: bool,
    /// VolumeSnapshot that the cache volume is made from, at creation only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore_from_snapshot: Option<String>,
    /// Number of clones, at most 64, which take the builds beyond 64 in flight.
    #[serde(default, skip_serializing_if = "is_zero")]
    #[schemars(range(min = 0, max = 64))]
    pub fanout: i32,
    /// When builds export to the cold cache, if the farm has one. With never, they do not import either.
    #[serde(default)]
    pub s3_cache_policy: S3CachePolicy,
    /// How the daemon is confined. After a change it begins with an empty cache.
    #[serde(default)]
    pub security_profile: SecurityProfile,
    /// Requests and limits of the daemon's container. Default: requests by its tier, and no limits.
    #[serde(default)]
    pub resources: ResourceRequirements,
}

/// Whether a daemon ever scales to zero.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Tier {
    /// Always running.
    Hot,
    /// At zero when idle.
    #[default]
    Warm,
}

/// When builds export to the cold cache.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum S3CachePolicy {
    /// One build per interval.
    #[default]
    Cadence,
    /// Every build.
    Always,
    /// No build.
    Never,
}

/// How a daemon is confined.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum SecurityProfile {
    /// An ordinary user. It needs user namespaces, and seccomp and AppArmor unconfined.
    #[default]
    Rootless,
    /// Root within a user namespace of the kubelet. It needs Kubernetes 1.33 and ID-mapped mounts.
    Userns,
    /// Root on the node. Use it only on nodes that serve nothing but builds.
    Privileged,
}

/// What the farm observed and decided.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BuildProjectStatus {
    /// Where the daemon is in its life.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<Phase>,
    /// Replicas that the daemon's StatefulSet is asked for.
    #[serde(default)]
    pub replicas: i32,
    /// Where clients reach the daemon.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub endpoint: String,
    /// When a build or a prewarm last asked for the daemon.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_build_time: Option<Time>,
    /// The `lastBuildTime` whose idle time was ended by `stop`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stopped_after: Option<Time>,
    /// Routes of the last 24 hours, oldest first, at most 30; of those in one
    /// quarter of an hour the oldest give way first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub recent_build_times: Vec<Time>,
    /// The newest VolumeSnapshot of the cache that is ready to use.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub last_snapshot: String,
    /// When the idle daemon was last restarted for a snapshot or a resize.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_pause: Option<Pause>,
    /// Builds that hold the daemon, one entry each.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    // Only whole statuses are written. As a map, each entry would also be tracked in `managedFields`.
    #[schemars(length(max = 2000), extend("x-kubernetes-list-type" = "atomic"))]
    pub inflight: Vec<InflightEntry>,
    /// Number of `inflight` entries, for printing.
    #[serde(default)]
    pub inflight_builds: i32,
    /// Until when a dial of the gateway, or a route that ended in the queue, keeps the daemon without a build.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wake_until: Option<Time>,
    /// The daemon's ticket, while it waits in the cold-start queue.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queue: Option<Ticket>,
    /// When a build was last asked to export to the cold cache.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_cache_export_grant: Option<Time>,
    /// The builds that ended last, newest first, from BuildKit's history.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 5))]
    pub last_builds: Vec<EndedBuild>,
    /// Who had routes in flight lately; builds are attributed by it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub callers: Vec<Period>,
    /// Disk space of the cache volume when the last build ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cache: Option<CacheRoom>,
    /// Size of the cache as BuildKit last counted it, without other data on the same disk; absent while unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cache_bytes: Option<i64>,
    /// Whether builds may be sent to the daemon, which is decided only here.
    #[serde(default, skip_serializing_if = "Gate::is_initial")]
    pub gate: Gate,
    /// A request to delete the cache. The controller clears it when the cache is gone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub discard: Option<Discard>,
    /// Standard conditions; `Ready` is always there.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"]))]
    pub conditions: Vec<Condition>,
}

/// A request to delete a cache, and its progress.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Discard {
    /// Whether the project is deleted too.
    pub scope: DiscardScope,
    /// Why the cache is deleted.
    pub reason: DiscardReason,
    /// When it was requested. This identifies the request.
    pub since: MicroTime,
    /// Whether the controller has begun to delete, so that the request can no longer be withdrawn.
    #[serde(default)]
    pub committed: bool,
    /// What the controller is waiting for.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub waiting_for: String,
}

impl Discard {
    /// Whether somebody asked for it, so that the cold cache goes too and no use withdraws it.
    pub fn is_reset(&self) -> bool {
        self.reason == DiscardReason::Requested
    }

    /// Whether both are the same request, whatever their progress.
    pub fn is(&self, other: &Self) -> bool {
        (&self.since, self.scope, self.reason) == (&other.since, other.scope, other.reason)
    }
}

/// What a discard deletes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize, JsonSchema)]
pub enum DiscardScope {
    /// The cache. The project stays, with its specification and its pinned ids.
    Cache,
    /// The cache and the project.
    Project,
}

/// Why a cache is deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub enum DiscardReason {
    /// Somebody ran `prune` or `rm`.
    Requested,
    /// The cache was not used for too long.
    Unused,
    /// All caches together are too large.
    OverLimit,
}

/// A build that ended.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct EndedBuild {
    /// BuildKit's id of the build.
    #[serde(rename = "ref")]
    pub reference: String,
    /// When it began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started: Option<MicroTime>,
    /// When it ended.
    pub completed: MicroTime,
    /// Steps in all; 0 where the daemon does not count them.
    #[serde(default)]
    pub steps_total: i32,
    /// Of these, answered by the cache.
    #[serde(default)]
    pub steps_cached: i32,
    /// Of these, done.
    #[serde(default)]
    pub steps_completed: i32,
    /// How it failed: `exit code: 137`, or the name of a status code; empty when it did not.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub error: String,
    /// What the cache saved; absent when the build's status stream could not be read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub insight: Option<Box<Insight>>,
    /// Who routed it; absent when nobody did, or when several callers could have.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<Caller>,
}

/// Disk space of a cache volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CacheRoom {
    /// Bytes in use.
    pub bytes_used: i64,
    /// Bytes in all.
    pub bytes_total: i64,
}

/// A build that holds its daemon until it is released or expires.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize, JsonSchema)]
pub struct InflightEntry {
    /// SHA-256 of the build's identifier.
    pub id: String,
    /// When the build was routed.
    pub since: Time,
}

/// A ticket of the cold-start queue. The lowest is served first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize, JsonSchema)]
pub struct Ticket {
    /// A repository has one daemon in each round.
    pub round: i64,
    /// The order within a round.
    pub number: i64,
}

/// The one field in which "may builds go there" is decided: closing it fails if an
/// entry arrived in between, and no write decided under an older epoch counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub struct Gate {
    /// Whether the daemon is being taken down.
    #[serde(default)]
    pub closed: bool,
    /// Grows by one whenever the gate opens or closes.
    #[serde(default)]
    pub epoch: i64,
}

impl Gate {
    fn is_initial(&self) -> bool {
        *self == Self::default()
    }
}

/// A restart of an idle daemon for the sake of its volume.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize, JsonSchema)]
pub struct Pause {
    /// The epoch of the closed gate.
    pub epoch: i64,
    /// When the daemon went down.
    pub since: Time,
}

/// Where a daemon is in its life.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub enum Phase {
    /// Known, not reconciled yet.
    Pending,
    /// At zero, cache kept.
    Idle,
    /// Wanted, not ready yet; or going to zero.
    Scaling,
    /// Ready for builds.
    Warm,
    /// Cannot start until somebody fixes the cause.
    Failed,
}

fn default_cache_volume_gi() -> i32 {
    60
}

fn default_idle_timeout_sec() -> i32 {
    900
}

fn is_zero(n: &i32) -> bool {
    *n == 0
}

impl BuildProject {
    /// The status, or what a newborn project has.
    pub fn status_or_default(&self) -> BuildProjectStatus {
        self.status.clone().unwrap_or_default()
    }

    /// The resource version as a number, by which copies of one object are
    /// ordered; API servers since 1.35 guarantee the order.
    pub fn version(&self) -> u64 {
        self.metadata.resource_version.as_deref().and_then(|v| v.parse().ok()).unwrap_or(0)
    }
}

/// Compiles the JSON code of our kinds once, for all crates that depend on this one. Nothing calls it.
pub fn instantiate_kinds() {
    bko_base::json::instantiate::<BuildProject>();
}
