//! Finds the parent of the datasets, and brings them into order after a kill or a reboot.

use std::fs;

use super::boot::{self, beside};
use super::datasets::Mark;
use super::program::Program;
use super::{Zfs, unusable};
use crate::chain;
use crate::disk::plan::rounded;
use crate::layout::Layout;
use crate::storage::pool::{GAUGE, Pool};
use crate::storage::{StorageError, snapshotter};

impl Zfs {
    /// The datasets of a farm that names no kind of storage, if it can or must have some.
    pub(in crate::storage) async fn auto(layout: &Layout) -> Result<Option<Self>, StorageError> {
        if Pool::read(&layout.caches())?.is_some() {
            return Self::open(None, layout).await.map(Some);
        }
        if beside(&layout.caches()).is_none() {
            return Ok(None);
        }
        let opened = Self::open(None, layout).await;
        Ok(opened.inspect_err(|error| tracing::info!("caches are folders, not datasets: {}", chain(error))).ok())
    }

    /// Below the parent that is named, else the one of the last run, else a new one in the state folder's pool.
    pub(in crate::storage) async fn open(named: Option<&str>, layout: &Layout) -> Result<Self, StorageError> {
        let caches = layout.caches();
        let before = Pool::read(&caches)?;
        let parent = named.map(str::to_owned).or_else(|| Some(before.as_ref()?.dataset.clone()));
        let parent = parent.or_else(|| beside(&caches)).ok_or_else(|| {
            unusable(format!("\"{}\" is not on ZFS; choose a parent dataset with --zfs-dataset", caches.display()))
        })?;
        let is_known = before.is_some_and(|before| before.dataset == parent);
        let mut zfs = Self::new(parent, layout)?;
        let bytes = zfs.pool_size().await?;
        if named.is_none() {
            zfs.parent = boot::settle(&zfs.program, zfs.parent).await?;
        }
        if !is_known {
            Self::leave(layout).await?;
        }
        zfs.program.run(&["create", "-p", "-o", "mountpoint=none", &zfs.parent]).await?;
        let pool = Pool::new(&caches, &zfs.parent, rounded(zfs.least_quota().await?.min(bytes)));
        zfs.refuse_another_farms().await?;
        zfs.prepare(GAUGE, None).await?;
        match pool.write() {
            // The farm must come up on a full pool, to be pruned.
            Err(error) if is_known => tracing::warn!("cannot record the size of the pool: {}", chain(&error)),
            written => written?,
        }
        zfs.recover().await;
        tracing::info!("caches are datasets below \"{}\"; {}", zfs.parent, snapshotter::told(&caches.join(GAUGE)));
        Ok(zfs)
    }

    /// Gives up the parent of the last run, if there is one. That is refused while it has caches.
    pub(in crate::storage) async fn leave(layout: &Layout) -> Result<(), StorageError> {
        let Some(Pool { dataset, .. }) = Pool::read(&layout.caches())? else { return Ok(()) };
        let file = Pool::file(&layout.caches());
        let kept = |why: String| StorageError::OnZfs { parent: dataset.clone(), why, record: file.clone() };
        let zfs = Self::new(dataset.clone(), layout).map_err(|error| kept(chain(&error)))?;
        let all = zfs.list().await.map_err(|error| kept(chain(&error)))?;
        if let Some(cache) = all.ours().find(|dataset| dataset.key() != GAUGE) {
            return Err(kept(format!("\"{}\" is one of them", cache.name)));
        }
        zfs.remove(&layout.cache(GAUGE)).await?;
        fs::remove_file(&file).map_err(|error| StorageError::Folder(file.clone(), error))
    }

    fn new(parent: String, layout: &Layout) -> Result<Self, StorageError> {
        // The kernel lists mount points with symbolic links resolved.
        let caches = layout.caches().canonicalize().map_err(|error| StorageError::Folder(layout.caches(), error))?;
        let (known, turn) = Default::default();
        Ok(Self { program: Program::find()?, parent, layout: layout.clone(), caches, known, turn })
    }

    async fn pool_size(&self) -> Result<u64, StorageError> {
        let pool = self.parent.split('/').next().unwrap_or_default();
        match self.program.numbers("used,available", &[pool]).await {
            Ok(bytes) => Ok(bytes.iter().sum()),
            Err(StorageError::Program { said, .. }) if said.contains("does not exist") => Err(unusable(format!(
                "there is no pool \"{pool}\" for the caches below \"{}\"; `zpool import` lists those that can be imported",
                self.parent
            ))),
            Err(error) => Err(error),
        }
    }

    /// The least quota of the parent and of the datasets above it.
    async fn least_quota(&self) -> Result<u64, StorageError> {
        let above = self.parent.match_indices('/').map(|(at, _)| &self.parent[..at]);
        let quotas = self.program.numbers("quota", &above.chain([self.parent.as_str()]).collect::<Vec<_>>()).await?;
        Ok(quotas.into_iter().filter(|quota| *quota > 0).min().unwrap_or(u64::MAX))
    }

    /// Datasets whose state folder was moved or lost become ours. Those of one that is still there do not.
    async fn refuse_another_farms(&self) -> Result<(), StorageError> {
        let all = self.list().await?;
        let other = all.live(GAUGE).and_then(|gauge| gauge.mountpoint.parent()).filter(|other| *other != self.caches);
        match other.filter(|other| Pool::file(other).exists()) {
            Some(other) => Err(unusable(format!(
                "\"{}\" contains the caches of \"{}\"; give this farm its own parent dataset with --zfs-dataset",
                self.parent,
                other.display()
            ))),
            None => Ok(()),
        }
    }

    /// Finishes removals, and mounts the caches. What fails here is tried again when it is needed.
    async fn recover(&self) {
        if let Err(error) = self.tidy(None).await {
            tracing::warn!(error = chain(&error), "cannot remove leftover datasets, trying again later");
        }
        let all = self.known().clone();
        for dataset in all.ours().filter(|dataset| dataset.mark == Mark::Live) {
            if let Err(error) = self.mount(dataset).await {
                tracing::warn!(project.key = dataset.key(), error = chain(&error), "a cache cannot be mounted");
            }
        }
        if let Err(error) = boot::guard(&self.program, &self.parent, &self.caches).await {
            tracing::warn!(error = chain(&error), "cannot check which caches a boot would mount");
        }
    }
}
