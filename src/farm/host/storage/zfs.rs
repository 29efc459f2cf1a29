//! Caches that are datasets of ZFS, mounted where a folder would be.
//!
//! One command makes a dataset with its mark, and one marks it as removed, so a cache is whole or absent at every
//! moment. No cache is renamed or promoted: a rename unmounts clones that are in use, and a promotion would hand a
//! project's snapshots to its fork. A removed dataset stays, with `canmount=off`, until nothing depends on it.

mod boot;
mod datasets;
mod open;
mod program;

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard};

use bko_farm_companion::upkeep;
use bko_farm_core::key::ProjectKey;
use rustix::fs::{FlockOperation, flock};
use rustix::mount::{UnmountFlags, unmount};

use super::{StorageError, name, names};
use crate::layout::Layout;
use crate::{chain, mounts};
use datasets::{CanMount, Dataset, Datasets, KEPT, LIVE, MARK, Mark, PROPERTIES, REMOVED};
use program::Program;

/// The datasets of one farm.
#[derive(Debug)]
pub(super) struct Zfs {
    program: Program,
    parent: String,
    layout: Layout,
    /// The folder that they are mounted in.
    caches: PathBuf,
    /// The last listing, so that a daemon wakes without a command.
    known: Mutex<Datasets>,
    /// Held by whoever changes a dataset.
    turn: tokio::sync::Mutex<()>,
}

impl Zfs {
    /// Whether the cache or snapshot of this path is one of ZFS.
    pub(super) fn keeps(&self, path: &Path) -> bool {
        let is_child = |source: String| source.rsplit_once('/').is_some_and(|(parent, _)| parent == self.parent);
        let is_cache = path.parent() == Some(&self.layout.caches());
        self.name_of(path).is_some() || is_cache && mounted_at(&self.caches.join(name(path))).is_some_and(is_child)
    }

    /// The seconds of a key's snapshots.
    pub(super) fn snapshots(&self, key: &str) -> Vec<String> {
        self.known().snapshots(key).into_keys().collect()
    }

    /// Mounts the cache of a key. If it has none, it gets buildkit-operator's, a clone of `seed` or an empty one.
    pub(super) async fn prepare(&self, key: &str, seed: Option<&Path>) -> Result<(), StorageError> {
        let known = self.known().live(key).map(|dataset| dataset.name.clone());
        if known.is_some() && known == mounted_at(&self.caches.join(key)) {
            return Ok(());
        }
        let _turn = self.turn.lock().await;
        let mut all = self.list().await?;
        if all.live(key).is_none() {
            self.unmount_removed(&all).await?;
            let name = format!("{}/{key}", self.parent);
            // What buildkit-operator's forks left is of untrusted builds, and its clones are stale.
            let is_project = key.parse::<ProjectKey>().is_ok_and(|key| key.canonical() == key);
            match all.get(&name).filter(|dataset| is_project && dataset.mark == Mark::Foreign) {
                Some(theirs) => self.take_over(theirs).await?,
                None => self.create(&all, &all.free(name), key, seed).await?,
            }
            all = self.list().await?;
        }
        self.mount(all.live(key).ok_or_else(|| gone(&self.layout.cache(key)))?).await
    }

    pub(super) async fn snapshot(&self, key: &str, second: &str) -> Result<(), StorageError> {
        let (_turn, cache) = (self.turn.lock().await, self.layout.cache(key));
        let dataset = self.name_of(&cache).ok_or_else(|| gone(&cache))?;
        self.program.run(&["snapshot", &format!("{dataset}@{KEPT}{second}")]).await?;
        self.list().await.map(drop)
    }

    /// Removes a cache or a snapshot. The snapshots of a cache stay, and so does every clone.
    pub(super) async fn remove(&self, path: &Path) -> Result<(), StorageError> {
        let _turn = self.turn.lock().await;
        self.list().await?;
        match self.name_of(path) {
            Some(snapshot) if snapshot.contains('@') => {
                self.program.run(&["destroy", "-d", &snapshot]).await?;
                // What fails now is about other caches, and is tried again.
                self.tidy(None).await.or(Ok(()))
            }
            Some(dataset) => {
                self.presume_removed(&dataset);
                // A full pool may take the mark only when the dataset has given its room back.
                let marked = self.program.set(MARK, REMOVED, &dataset).await;
                self.tidy(Some(&dataset)).await?;
                let stays = self.known().get(&dataset).is_some();
                if marked.is_err() && stays { self.program.set(MARK, REMOVED, &dataset).await } else { Ok(()) }
            }
            None => self.tidy(None).await,
        }
    }

    /// Destroys the removed datasets that nothing depends on any more.
    pub(super) async fn again(&self) -> Result<(), StorageError> {
        let _turn = self.turn.lock().await;
        let is_tidy = self.known().ours().all(|dataset| dataset.mark == Mark::Live && dataset.steps().is_empty());
        if is_tidy { Ok(()) } else { self.tidy(None).await }
    }

    /// Gives a cache its quota. Whether that had to be raised beyond `size`.
    pub(super) async fn limit(&self, key: &str, size: u64) -> bool {
        let Some(Dataset { name, quota: current, .. }) = self.known().live(key).cloned() else { return false };
        let Ok(volume) = upkeep::volume(&self.caches.join(key)) else { return false };
        let quota = datasets::quota(size, current, volume.bytes_used);
        if quota == current {
            return false;
        }
        let _turn = self.turn.lock().await;
        if let Err(error) = self.program.set("refquota", &quota.to_string(), &name).await {
            tracing::warn!(project.key = key, error = chain(&error), "a cache does not have its quota yet");
            return false;
        }
        if let Some(dataset) = self.known().get_mut(&name) {
            dataset.quota = quota;
        }
        quota > size
    }

    async fn create(&self, all: &Datasets, name: &str, key: &str, seed: Option<&Path>) -> Result<(), StorageError> {
        let (mark, point) = (format!("{MARK}={LIVE}"), format!("mountpoint={}", self.caches.join(key).display()));
        // `zfs mount -a` must not make the folders of a state folder that has moved.
        let properties = ["-o", &mark, "-o", &point, "-o", "canmount=noauto"];
        let make = async |verb: &str, names: &[&str]| {
            self.program.run(&[&[verb][..], &properties, names].concat()).await.map(drop)
        };
        let Some(seed) = seed else { return make("create", &[name]).await };
        let origin = self.name_of(seed).ok_or_else(|| gone(seed))?;
        let Some(cache) = all.get(&origin) else { return make("clone", &[&origin, name]).await };
        let snapshot = cache.seed();
        self.program.run(&["snapshot", &snapshot]).await?;
        let cloned = make("clone", &[&snapshot, name]).await;
        // It goes with its clone. If this fails, the next tidying sees to it.
        let _ = self.program.run(&["destroy", "-d", &snapshot]).await;
        cloned
    }

    async fn take_over(&self, dataset: &Dataset) -> Result<(), StorageError> {
        refuse_in_use(dataset)?;
        self.program.set(MARK, LIVE, &dataset.name).await?;
        tracing::info!(project.key = dataset.key(), dataset = dataset.name, "took over a cache of buildkit-operator");
        Ok(())
    }

    /// Mounts a cache at its place, unless it is there.
    async fn mount(&self, dataset: &Dataset) -> Result<(), StorageError> {
        let point = self.caches.join(dataset.key());
        let is_mounted = || mounted_at(&point).as_ref() == Some(&dataset.name);
        if !is_mounted() && !names(&point).is_empty() {
            let (point, name) = (point.display(), &dataset.name);
            return Err(unusable(format!(
                "\"{point}\" contains files, but \"{name}\" must be mounted there; move the files away"
            )));
        }
        if dataset.canmount != CanMount::NoAuto {
            self.program.set("canmount", "noauto", &dataset.name).await?;
        }
        if dataset.mountpoint != point {
            refuse_in_use(dataset)?;
            self.program.set("mountpoint", &point.to_string_lossy(), &dataset.name).await?;
        }
        if is_mounted() { Ok(()) } else { self.program.run_patiently(&["mount", &dataset.name]).await }
    }

    async fn unmount_removed(&self, all: &Datasets) -> Result<(), StorageError> {
        for dataset in all.ours().filter(|dataset| dataset.mark == Mark::Removed) {
            let point = self.caches.join(dataset.key());
            if mounted_at(&point).as_ref() == Some(&dataset.name) {
                let unmounted = unmount(&point, UnmountFlags::DETACH | UnmountFlags::NOFOLLOW);
                unmounted.map_err(|error| StorageError::Folder(point.clone(), error.into()))?;
            }
            // Below the root dataset, a boot mounts `noauto` too: over its successor, or at a folder that is gone.
            let is_off =
                dataset.canmount == CanMount::Off || self.program.set("canmount", "off", &dataset.name).await.is_ok();
            // This also ends the copies of the mount in other mount namespaces, which would keep the dataset busy.
            if all.live(dataset.key()).is_none() {
                let _ = fs::remove_dir(&point);
            }
            // A full pool takes no property. A boot needs the folder until the next tidying has set it.
            if !is_off {
                let _ = fs::create_dir(&point);
            }
        }
        Ok(())
    }

    /// Takes every step that frees room, each once. With a dataset that is being removed, only its failures count.
    async fn tidy(&self, removed: Option<&str>) -> Result<(), StorageError> {
        let (mut tried, mut outcome) = (Vec::new(), Ok(()));
        loop {
            self.list().await?;
            removed.into_iter().for_each(|name| self.presume_removed(name));
            let all = self.known().clone();
            self.unmount_removed(&all).await?;
            let before = tried.len();
            for dataset in all.ours() {
                for step in dataset.steps() {
                    if !tried.contains(&step) {
                        let taken = self.program.run_patiently(&step.arguments()).await;
                        outcome =
                            if removed.is_none_or(|name| name == dataset.name) { outcome.and(taken) } else { outcome };
                        tried.push(step);
                    }
                }
            }
            if tried.len() == before {
                return outcome;
            }
        }
    }

    fn presume_removed(&self, name: &str) {
        if let Some(dataset) = self.known().get_mut(name) {
            dataset.mark = Mark::Removed;
        }
    }

    async fn list(&self) -> Result<Datasets, StorageError> {
        let get = ["get", "-H", "-p", "-d", "2", "-o", "name,property,value,source", PROPERTIES, &self.parent];
        let all = Datasets::parse(&self.parent, &self.program.run(&get).await?).map_err(unusable)?;
        self.known().clone_from(&all);
        Ok(all)
    }

    /// The dataset or snapshot that stands for a path of the layout.
    fn name_of(&self, path: &Path) -> Option<String> {
        let (folder, leaf) = (path.parent()?, name(path));
        if folder == self.layout.caches() {
            return self.known().live(&leaf).map(|dataset| dataset.name.clone());
        }
        self.known().snapshots(&name(folder)).remove(&leaf)
    }

    fn known(&self) -> MutexGuard<'_, Datasets> {
        bko_runtime::lock(&self.known)
    }
}

/// The source of what is mounted at this very place.
fn mounted_at(point: &Path) -> Option<String> {
    mounts::of(point).filter(|mount| mount.point == point).map(|mount| mount.source)
}

/// A container has the dataset in a mount namespace of its own, so only BuildKit's lock shows that it is in use.
fn refuse_in_use(dataset: &Dataset) -> Result<(), StorageError> {
    let lock = File::open(dataset.mountpoint.join("buildkitd.lock"));
    if lock.is_ok_and(|lock| flock(lock, FlockOperation::NonBlockingLockExclusive).is_err()) {
        let (name, key) = (&dataset.name, dataset.key());
        return Err(unusable(format!(
            "another buildkitd is using \"{name}\"; stop it, with `incus stop buildkitd-{key}` if it belongs to \
                 buildkit-operator"
        )));
    }
    Ok(())
}

fn gone(path: &Path) -> StorageError {
    unusable(format!("the dataset or snapshot of \"{}\" was destroyed in the meantime", path.display()))
}

fn unusable(why: impl Into<String>) -> StorageError {
    StorageError::Unusable { kind: "zfs", why: why.into() }
}
