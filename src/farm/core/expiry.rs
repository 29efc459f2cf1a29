//! Which caches expire: those that were unused for too long, and the oldest while all together are too large.
//!
//! In: all projects, the claims of their namespace, the time. Out: a [`Plan`]. No IO. [`Tracker`] decides when the
//! leader acts on a plan.

pub(crate) mod policy;
mod tracker;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;
use kube_core::ResourceExt;
use serde::Serialize;

use crate::api::{BuildProject, Tier};
use crate::build::room;
use crate::cached::CachedClaim;
use crate::discard;
use crate::key::{ProjectKey, clone};
use crate::last_use::last_use;
use crate::lifecycle::{self, Want, age};
use crate::settings::Settings;
use crate::volume::{is_copy, key_of_claim};
pub use policy::{Policy, exemption, max_total};
pub use tracker::{Check, Tracker};

/// Annotation of a project whose cache never expires, unless its value is `false`.
pub const KEEP_CACHE: &str = "buildkit-operator.socialgouv.github.io/keep-cache";

/// What happens to a cache, and why.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Verdict {
    /// It stays, because no limit applies to it.
    Keep,
    /// It stays, because its daemon, a fork or a clone runs or is wanted.
    InUse,
    /// It stays, because its project is exempt.
    Exempt,
    /// It is being deleted already, and counts as freed.
    Deleting,
    /// It expires, because it was unused for too long.
    Unused,
    /// It expires, because all caches together are too large.
    OverLimit,
}

impl Verdict {
    /// Whether the cache is to be deleted.
    pub fn expires(self) -> bool {
        matches!(self, Self::Unused | Self::OverLimit)
    }
}

/// The cache of a project that has a volume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Cache {
    /// The key of its project.
    pub key: String,
    /// The project's repository.
    pub repo: String,
    /// The project's component of a monorepo, or empty.
    pub name: String,
    /// The size of its volume and of those of its clones, however full they are.
    pub bytes: u64,
    /// See [`last_use`].
    pub last_used: Option<Timestamp>,
    /// See [`unused_for`].
    pub unused_seconds: u64,
    /// What happens to it.
    pub verdict: Verdict,
}

/// What a policy means for the caches of a farm.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Plan {
    /// The least recently used comes first.
    pub caches: Vec<Cache>,
    /// The size of all of them, without those that are being deleted.
    pub total_bytes: u64,
    /// The size of those that do not expire.
    pub kept_bytes: u64,
    /// By how much the kept caches exceed the limit, because they are in use or exempt.
    pub excess_bytes: u64,
    /// The size of the claims of forks and of claims without a project. Expiry cannot free them, so they do not
    /// count: they would displace caches that are still of use.
    pub uncounted_bytes: u64,
}

/// For how long the project has not been used. It counts from the object's creation at the earliest, so a project
/// that was restored from an old backup gets a whole period.
pub fn unused_for(project: &BuildProject, now: Timestamp) -> Duration {
    let created = project.metadata.creation_timestamp.as_ref().map(|time| time.0);
    last_use(project).max(created).map_or(Duration::ZERO, |since| age(since, now))
}

/// Whether the project's cache never expires. A hot project and one with clones keep daemons running, which would get
/// new volumes at once.
pub fn is_exempt(project: &BuildProject, policy: &Policy) -> bool {
    project.spec.tier == Tier::Hot || project.spec.fanout > 0 || has_exemption(project, policy)
}

/// Whether an operator has exempted the project, with [`KEEP_CACHE`] or in `expiry.exempt`.
pub(crate) fn has_exemption(project: &BuildProject, policy: &Policy) -> bool {
    let is_annotated = project.annotations().get(KEEP_CACHE).is_some_and(|value| value != "false");
    is_annotated || policy.exempt.iter().any(|entry| names(entry, &project.spec.key, &project.spec.repo))
}

/// Whether an entry of `expiry.exempt` names the project with this key and repository.
pub fn names(entry: &str, key: &str, repo: &str) -> bool {
    entry.trim() == key || policy::matches_repo(entry, repo)
}

/// Decides which caches expire under `settings.expiry`, with `max_age` in place of its `unused_for`.
pub fn decide(
    projects: &[&BuildProject],
    claims: &[&CachedClaim],
    settings: &Settings,
    max_age: Option<Duration>,
    now: Timestamp,
) -> Plan {
    let (copies, mut projects): (Vec<&BuildProject>, Vec<&BuildProject>) =
        projects.iter().copied().partition(|project| is_copy(&project.spec.key));
    let with_copies: BTreeSet<String> = copies.iter().filter_map(|copy| original(&copy.spec.key)).collect();
    projects.sort_by_cached_key(|project| (last_use(project), project.spec.key.clone()));
    let mut sizes = sizes(claims);
    let mut caches = Vec::new();
    for project in projects {
        let spec = &project.spec;
        // A project without a volume has nothing to free, so an emptied one does not expire again.
        let Some(bytes) = sizes.remove(spec.key.as_str()) else { continue };
        let unused = unused_for(project, now);
        let is_old = max_age.is_some_and(|max_age| unused >= max_age);
        let otherwise = if is_old { Verdict::Unused } else { Verdict::Keep };
        caches.push(Cache {
            key: spec.key.clone(),
            repo: spec.repo.clone(),
            name: spec.name.clone(),
            bytes,
            last_used: last_use(project),
            unused_seconds: unused.as_secs(),
            verdict: protection(project, with_copies.contains(&spec.key), settings, now).unwrap_or(otherwise),
        });
    }
    let uncounted_bytes = sizes.into_values().fold(0, u64::saturating_add);
    Plan { uncounted_bytes, ..limit_total(caches, settings.expiry.max_total.unwrap_or(u64::MAX)) }
}

/// The key of the project that a fork or a clone was made of.
fn original(copy: &str) -> Option<String> {
    let key = copy.parse::<ProjectKey>().ok()?;
    Some(key.clone_of().unwrap_or_else(|| key.canonical()).as_str().to_owned())
}

/// The bytes that each key claims, with those of clones under the key of their project. Only a claim with both the
/// name and the label of a cache counts.
fn sizes<'a>(claims: &[&'a CachedClaim]) -> BTreeMap<&'a str, u64> {
    let mut sizes = BTreeMap::new();
    for &claim in claims {
        let Some(key) = key_of_claim(&claim.metadata.name) else { continue };
        if claim.metadata.labels.project_key.as_deref() != Some(key) || claim.metadata.deletion_timestamp.is_some() {
            continue;
        }
        let size: &mut u64 = sizes.entry(clone::split(key).map_or(key, |(project, _)| project)).or_default();
        *size = size.saturating_add(room::capacity(claim).unwrap_or(0));
    }
    sizes
}

/// Why no limit applies to a project's cache now.
fn protection(project: &BuildProject, has_copies: bool, settings: &Settings, now: Timestamp) -> Option<Verdict> {
    let is_running = project.status.as_ref().is_some_and(|status| status.replicas > 0);
    if project.metadata.deletion_timestamp.is_some() || discard::pending(project).is_some() {
        Some(Verdict::Deleting)
    } else if is_exempt(project, &settings.expiry) {
        Some(Verdict::Exempt)
    } else if is_running || has_copies || lifecycle::want(project, settings, now) != Want::Zero {
        Some(Verdict::InUse)
    } else {
        None
    }
}

/// Lets further caches expire, in their order, until the rest fits into `max_total`.
fn limit_total(mut caches: Vec<Cache>, max_total: u64) -> Plan {
    let existing = || caches.iter().filter(|cache| cache.verdict != Verdict::Deleting);
    let total_bytes = existing().map(|cache| cache.bytes).fold(0, u64::saturating_add);
    let kept = existing().filter(|cache| !cache.verdict.expires());
    let mut kept_bytes = kept.map(|cache| cache.bytes).fold(0, u64::saturating_add);
    for cache in caches.iter_mut().filter(|cache| cache.verdict == Verdict::Keep) {
        if kept_bytes <= max_total {
            break;
        }
        cache.verdict = Verdict::OverLimit;
        kept_bytes = kept_bytes.saturating_sub(cache.bytes);
    }
    Plan { caches, total_bytes, kept_bytes, excess_bytes: kept_bytes.saturating_sub(max_total), uncounted_bytes: 0 }
}

#[cfg(test)]
mod tests;
