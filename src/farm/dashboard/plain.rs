//! Projects as they are now, without their history. Pure.

use bko_base::printable::printable;
use bko_farm_core::clones::order;
use bko_farm_core::provisioner::project::{Condition, Detail, Discarding, FinishedBuild, Summary};
use jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The most projects of one answer.
const PAGE: usize = 500;

/// A page of the farm's projects, by key. Clones follow their project.
#[derive(Serialize, JsonSchema)]
pub(crate) struct FarmProjects {
    /// At most 500.
    pub(crate) projects: Vec<FarmProject>,
    /// The `after` of the next page, if there is one.
    pub(crate) next: Option<String>,
}

/// The builds that share a cache, and their daemon.
#[derive(Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FarmProject {
    /// Its routing key.
    pub(crate) key: String,
    /// Its repository; empty where nobody has noted it.
    repo: String,
    /// Its component of a monorepo, which may be empty.
    name: String,
    /// Its target of the Dockerfile, which may be empty.
    target: String,
    /// `amd64` or `arm64`.
    arch: String,
    /// Whether it takes the untrusted builds of a repository.
    fork: bool,
    /// Of a clone, the key of its project.
    clone_of: Option<String>,
    /// `Pending`, `Idle`, `Scaling`, `Warm` or `Failed`.
    pub phase: String,
    /// Why, in one word.
    reason: Option<String>,
    /// How many builds were routed to it and not released.
    pub builds_in_flight: usize,
    /// When a build or a prewarm last asked for it.
    #[schemars(with = "Option<String>")]
    pub last_used: Option<Timestamp>,
    /// The build that ended last.
    last_build: Option<FarmBuild>,
    /// Bytes in use on its cache volume, when that build ended.
    cache_bytes_used: Option<u64>,
    /// Bytes of that volume in all.
    cache_bytes_total: Option<u64>,
    /// The deletion of its cache, while that is under way.
    discard: Option<FarmDiscard>,
}

/// A deletion of a cache that is under way.
#[derive(Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct FarmDiscard {
    /// `Cache`, or `Project` if the project is deleted too.
    scope: String,
    /// `Requested`, `Unused` or `OverLimit`.
    reason: String,
    /// When it was requested.
    #[schemars(with = "String")]
    since: Timestamp,
    /// What is happening, and what it is waiting for, for people.
    message: String,
}

/// A project of the farm, with how its daemon is kept.
#[derive(Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FarmProjectDetail {
    /// What the list of projects shows too.
    #[serde(flatten)]
    pub project: FarmProject,
    /// `hot`, which never goes to zero, or `warm`.
    tier: String,
    /// `rootless`, `userns` or `privileged`.
    security_profile: String,
    /// The size that was asked for its cache volume, in GiB.
    cache_volume_gi: u32,
    /// Its newest snapshot that is ready to use.
    last_snapshot: Option<String>,
    /// What holds, and why.
    conditions: Vec<FarmCondition>,
    /// The last five builds that ended, newest first.
    builds: Vec<FarmBuild>,
}

/// A condition of a project of the farm.
#[derive(Deserialize, Serialize, JsonSchema)]
struct FarmCondition {
    /// Such as `Ready`.
    #[serde(rename = "type")]
    type_: String,
    /// `True`, `False` or `Unknown`.
    status: String,
    /// Why, in one word.
    reason: String,
    /// The same for people.
    message: String,
}

/// A build that has ended in the farm.
#[derive(Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct FarmBuild {
    /// When it ended.
    #[schemars(with = "String")]
    completed: Timestamp,
    /// How long it took, in milliseconds.
    duration_ms: Option<u64>,
    /// Its steps, where the daemon counts them.
    steps: Option<u32>,
    /// How many of them the cache answered.
    steps_cached: Option<u32>,
    /// How it failed, such as `exit code: 137`.
    error: Option<String>,
}

impl FarmProjects {
    pub(crate) fn page(all: Vec<Summary>, after: Option<&str>) -> Self {
        let mut rest = all.into_iter().filter(|project| after.is_none_or(|after| order(&project.key) > order(after)));
        let projects: Vec<FarmProject> = rest.by_ref().take(PAGE).map(Into::into).collect();
        Self { next: rest.next().and(projects.last()).map(|last| last.key.clone()), projects }
    }
}

impl From<Summary> for FarmProject {
    fn from(summary: Summary) -> Self {
        let Summary { key, repo, name, target, fork, clone_of, reason, last_used, cache, discard, .. } = summary;
        Self {
            key,
            repo: printable(&repo),
            name,
            target,
            arch: summary.arch.as_str().into(),
            fork,
            clone_of,
            phase: summary.phase.as_str().into(),
            reason,
            builds_in_flight: summary.in_flight.count,
            last_used,
            last_build: summary.last_build.map(Into::into),
            cache_bytes_used: cache.map(|room| room.bytes_used),
            cache_bytes_total: cache.map(|room| room.bytes_total),
            discard: discard.map(Into::into),
        }
    }
}

impl From<Discarding> for FarmDiscard {
    fn from(discard: Discarding) -> Self {
        let message = printable(&discard.to_string());
        Self { scope: discard.scope, reason: discard.reason, since: discard.since, message }
    }
}

impl From<Detail> for FarmProjectDetail {
    fn from(detail: Detail) -> Self {
        let Detail { summary, tier, security_profile, cache_volume_gi, last_snapshot, conditions, builds, .. } = detail;
        let conditions = conditions.into_iter().map(Into::into).collect();
        let builds = builds.into_iter().take(5).map(Into::into).collect();
        Self { project: summary.into(), tier, security_profile, cache_volume_gi, last_snapshot, conditions, builds }
    }
}

impl From<Condition> for FarmCondition {
    fn from(Condition { type_, status, reason, message, .. }: Condition) -> Self {
        Self { type_, status, reason, message: printable(&message) }
    }
}

impl From<FinishedBuild> for FarmBuild {
    fn from(FinishedBuild { completed, duration_ms, steps, error, .. }: FinishedBuild) -> Self {
        let (steps, steps_cached) = steps.map(|steps| (steps.total, steps.cached)).unzip();
        Self { completed, duration_ms, steps, steps_cached, error }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::fixture::{at, summary};

    #[test]
    fn pages_have_each_project_once() {
        let of = |number| summary(&format!("p{number:016x}"), json!({"inFlight": {"count": 1, "since": at(0)}}));
        let all = Vec::from_iter((0..2 * PAGE).map(of));
        let first = FarmProjects::page(all.clone(), None);
        let second = FarmProjects::page(all.clone(), first.next.as_deref());
        let keys = first.projects.iter().chain(&second.projects).map(|project| &project.key);
        assert!(keys.eq(all.iter().map(|project| &project.key)));
        assert_eq!((first.projects.len(), second.next), (PAGE, None));
        assert_eq!(json!(first.projects[0])["buildsInFlight"], 1);
    }
}
