//! The farm's projects and routes, as the store keeps them. Pure.

use bko_farm_core::callers::Caller;
use bko_farm_core::provisioner::project::{Phase, Summary};
use jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A project and its daemon.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(rename = "FarmDaemon")]
pub struct Project {
    /// Its routing key.
    pub key: String,
    /// Its repository; empty where nobody has noted it.
    pub repo: String,
    /// Its component of a monorepo, or empty.
    pub name: String,
    /// Its target of the Dockerfile, or empty.
    pub target: String,
    /// The architecture of its daemon.
    pub arch: String,
    /// Whether this is the daemon of untrusted builds.
    pub fork: bool,
    /// Of a clone, the key of its project.
    pub clone_of: Option<String>,
    /// `Pending`, `Idle`, `Scaling`, `Warm` or `Failed`.
    #[schemars(with = "String")]
    pub phase: Phase,
    /// When it came there.
    #[schemars(with = "Option<String>")]
    pub since: Option<Timestamp>,
    /// Why, in one word.
    pub reason: Option<String>,
    /// Why, in a sentence.
    pub message: Option<String>,
    /// Its place in the queue of cold starts, from 1.
    pub position: Option<u32>,
    /// Builds that were routed here and not released.
    pub in_flight: u32,
    /// The bytes in use on its cache's volume.
    pub cache_used: Option<u64>,
    /// The size of that volume.
    pub cache_size: Option<u64>,
    /// The size of the cache itself, without other data on the same disk; absent while unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cache_bytes: Option<u64>,
}

/// Without `message` and `position`, which a summary lacks.
impl From<&Summary> for Project {
    fn from(summary: &Summary) -> Self {
        Self {
            key: summary.key.clone(),
            repo: summary.repo.clone(),
            name: summary.name.clone(),
            target: summary.target.clone(),
            arch: summary.arch.to_string(),
            fork: summary.fork,
            clone_of: summary.clone_of.clone(),
            phase: summary.phase,
            since: summary.since,
            reason: summary.reason.clone(),
            message: None,
            position: None,
            in_flight: u32::try_from(summary.in_flight.count).unwrap_or(u32::MAX),
            cache_used: summary.cache.map(|room| room.bytes_used),
            cache_size: summary.cache.map(|room| room.bytes_total),
            cache_bytes: summary.cache_bytes,
        }
    }
}

/// One answered or waiting request for a daemon.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "FarmRoute")]
pub struct Route {
    /// The id in the address of its page.
    pub id: String,
    /// The key of its project.
    pub key: String,
    /// When it was asked for.
    #[schemars(with = "String")]
    pub routed: Timestamp,
    /// How long it waited for the daemon; none while it waits.
    pub waited_ms: Option<i64>,
    /// When it was released.
    #[schemars(with = "Option<String>")]
    pub released: Option<Timestamp>,
    /// Who asked.
    pub by: Option<Caller>,
}

/// Where a build came from.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Origin {
    /// The ids of the routes that it may belong to. With exactly one, that is certain.
    pub routes: Vec<String>,
    /// Who built.
    pub by: Option<Caller>,
    /// How long its route waited. The store takes that off the time saved.
    pub waited_ms: Option<i64>,
}
