//! The decision which images and sources to delete from a disk that fills. Pure.
//!
//! Manifests, layers and sources are all identified by their SHA-256 in hex.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime};

use bko_apps_core::disk::{Disk, TRIM_RELEASES_PERCENT};
use bko_apps_core::project::repository_path;

use super::history::History;
use crate::collect::keep::{GRACE, HOUR, Images, NEW_SOURCE, Sources, is_older};

/// Trimming stops at this used share of the disk, so that it is not due again at once.
const TARGET_PERCENT: u64 = TRIM_RELEASES_PERCENT - 2;
/// The share of the disk that old releases keep. Build caches grow until the disk is 75% full, so without this their
/// unused layers would displace every old release.
const HISTORY_PERCENT: u64 = 5;
/// From this used share on, pruning the caches has not helped, and old releases keep nothing.
const URGENT_PERCENT: u64 = 78;
/// Covers the time between a push or an upload and the object that refers to it, and clocks that differ.
const RECENT: Duration = Duration::from_secs(60);

/// What the volume holds.
#[derive(Default)]
pub(super) struct Contents {
    pub(super) images: Images,
    pub(super) sources: Vec<Sources>,
    /// When each manifest was last pushed, by repository and digest.
    pub(super) pushed: BTreeMap<(String, String), SystemTime>,
    /// The ids of projects that are or were previews.
    pub(super) previews: BTreeSet<String>,
}

pub(super) struct Plan {
    /// The namespaces and names of the Releases to mark as trimmed. Their images stay until they are marked.
    pub(super) unmarked: Vec<(String, String)>,
    /// What can be deleted now.
    pub(super) deleted: BTreeSet<String>,
}

/// A growing set of hashes, which includes all that their manifests refer to.
#[derive(Clone)]
struct Reachable<'a> {
    images: &'a Images,
    sizes: &'a BTreeMap<&'a String, u64>,
    hashes: BTreeSet<&'a String>,
}

impl<'a> Reachable<'a> {
    /// Returns the bytes that were not in the set before.
    fn add(&mut self, roots: impl IntoIterator<Item = &'a String>) -> u64 {
        let (mut pending, mut bytes) = (Vec::from_iter(roots), 0);
        while let Some(hash) = pending.pop() {
            if self.hashes.insert(hash) {
                bytes += self.sizes.get(hash).copied().unwrap_or(0);
                pending.extend(self.images.references.get(hash).into_iter().flatten());
            }
        }
        bytes
    }
}

/// `now` is a time before the history was listed.
pub(super) fn plan(history: &History, contents: &Contents, disk: &Disk, now: SystemTime) -> Plan {
    let (images, (needed, old)) = (&contents.images, history.divide());
    let archives = || contents.sources.iter().flat_map(|project| &project.archives);
    let sizes = BTreeMap::from_iter(images.blobs.iter().chain(archives()).map(|(hash, file)| (hash, file.size)));
    let mut kept = Reachable { images, sizes: &sizes, hashes: BTreeSet::new() };
    let mut of_old = kept.clone();
    of_old.add(old.iter().flat_map(|entry| &entry.hashes));
    kept.add(history.apps.digests.iter().chain(&history.apps.sources));
    kept.add(needed.iter().flat_map(|entry| &entry.hashes));
    kept.add(protected(history, contents, &of_old.hashes, now));

    // A layer that several entries share is freed with the last of them.
    let (mut all, mut gains) = (kept.clone(), vec![0; old.len()]);
    for (gain, entry) in gains.iter_mut().zip(&old).rev() {
        *gain = all.add(&entry.hashes);
    }
    let garbage = all.add(images.references.keys().chain(archives().map(|(hash, _)| hash)));
    let (trimmed, spared) = old.split_at(count_to_trim(disk, garbage, &gains));
    kept.add(spared.iter().flat_map(|entry| &entry.hashes));

    let is_lost = |hash: &String| images.references.contains_key(hash) && !kept.hashes.contains(hash);
    let unmarked = trimmed.iter().filter(|entry| entry.unmarked.is_some() && entry.hashes.iter().any(is_lost));
    let unmarked = Vec::from_iter(unmarked);
    kept.add(unmarked.iter().flat_map(|entry| &entry.hashes));
    let deleted = all.hashes.difference(&kept.hashes).copied().filter(|hash| sizes.contains_key(*hash));
    let deleted = deleted.cloned().collect();
    Plan { unmarked: unmarked.iter().filter_map(|entry| entry.unmarked.clone()).collect(), deleted }
}

/// How many old entries to trim, given the bytes that each frees and the bytes that nothing refers to.
fn count_to_trim(disk: &Disk, garbage: u64, gains: &[u64]) -> usize {
    let percent = disk.capacity_bytes / 100;
    let used = disk.capacity_bytes.saturating_sub(disk.available_bytes).saturating_sub(garbage);
    let beyond_share = gains.iter().sum::<u64>().saturating_sub(HISTORY_PERCENT * percent);
    let above = |limit: u64| used.saturating_sub(limit * percent);
    let mut wanted = above(TARGET_PERCENT).min(beyond_share).max(above(URGENT_PERCENT));
    let mut count = 0;
    for (index, &gain) in gains.iter().enumerate() {
        if wanted > 0 && gain > 0 {
            (wanted, count) = (wanted.saturating_sub(gain), index + 1);
        }
    }
    count
}

/// The manifests and sources that stay whatever refers to them: new ones, the farm's, and those of destroyed apps.
fn protected<'a>(
    history: &History,
    contents: &'a Contents,
    of_old: &BTreeSet<&String>,
    now: SystemTime,
) -> Vec<&'a String> {
    let may_return = |id: &str, changed| {
        !history.apps.projects.contains(id) && !contents.previews.contains(id) && !is_older(changed, GRACE, now)
    };
    let (prefix, mut hashes) = (repository_path(""), Vec::new());
    for repository in &contents.images.repositories {
        let path = &repository.path;
        let Some(id) = path.strip_prefix(&prefix).filter(|id| !may_return(id, repository.changed)) else {
            hashes.extend(&repository.revisions);
            continue;
        };
        let tagged = repository.tags.iter().filter(|(tag, _)| history.apps.tags.contains(&format!("{path}:{tag}")));
        hashes.extend(tagged.map(|(_, revision)| revision));
        // A running build may have pushed the very image of an old release again.
        let since = history.building_since.get(id).map_or(now, |since| now.min(*since));
        for digest in &repository.revisions {
            // A restore puts an image back some time before its Release.
            let age = if of_old.contains(digest) { RECENT } else { HOUR };
            let pushed = contents.pushed.get(&(path.clone(), digest.clone()));
            hashes.extend(pushed.is_none_or(|pushed| !is_older(*pushed, age, since)).then_some(digest));
        }
    }
    for project in &contents.sources {
        for (hash, archive) in &project.archives {
            let age = if of_old.contains(hash) { RECENT } else { NEW_SOURCE };
            let stays = may_return(&project.id, project.changed) || !is_older(archive.changed, age, now);
            hashes.extend(stays.then_some(hash));
        }
    }
    hashes
}
