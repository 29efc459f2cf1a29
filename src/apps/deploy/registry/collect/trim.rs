//! Deletes the images and sources of old releases when the registry's disk fills.
//!
//! In: the disk's use. Out: one line that says what was deleted. IO: the API server and the volume.
//! Unlike a collection it does not restart Distribution, so pushes and pulls go on.

pub(super) mod files;
mod history;
mod plan;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::time::{Duration, Instant, SystemTime};

use bko_apps_core::api::{Release, annotation};
use bko_apps_core::disk::{Disk, TRIM_RELEASES_PERCENT};
use bko_base::quantity::size;
use kube::api::{ObjectMeta, Patch, PatchParams};
use kube::core::PartialObjectMetaExt as _;
use kube::{Api, Client};
use tokio::task::block_in_place;
use tokio::time::{sleep, timeout};

use super::keep::Unkept;
use super::{Collector, volume};
use crate::error::Error;
use history::History;
use plan::{Contents, Plan};

const MEASURE_INTERVAL: Duration = Duration::from_secs(5);
/// The time between two attempts on a disk that stays above the threshold and does not fill further.
const RETRY_INTERVAL: Duration = Duration::from_secs(600);
/// How long Distribution may need to store a manifest after it has checked that the layers exist.
const MANIFEST_WRITE_TIME: Duration = Duration::from_secs(15);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

impl Collector<'_> {
    /// Finishes an interrupted trim. Then, if trimming is enabled, watches the disk until it is dropped.
    pub(crate) async fn watch_disk(&self, is_enabled: bool) {
        let sweeping = self.sweeping.lock().await;
        if let Err(error) = block_in_place(|| files::empty_trash(self.data)) {
            tracing::error!(error = error.line(), "cannot finish deleting old releases");
        }
        drop(sweeping);
        if !is_enabled {
            return;
        }
        let (mut last_attempt, mut most_available) = (None::<Instant>, 0);
        loop {
            sleep(MEASURE_INTERVAL).await;
            let Ok(disk) = block_in_place(|| files::measure(self.data)) else { continue };
            most_available = disk.available_bytes.max(most_available);
            let has_filled = most_available - disk.available_bytes > disk.capacity_bytes / 200;
            let is_due = has_filled || last_attempt.is_none_or(|last| last.elapsed() > RETRY_INTERVAL);
            if is_due && disk.used_percent() >= TRIM_RELEASES_PERCENT {
                match self.trim().await {
                    Ok(line) => tracing::info!(outcome = line, "trimmed"),
                    Err(error) => tracing::error!(error = error.line(), "cannot delete old releases"),
                }
                (last_attempt, most_available) = (Some(Instant::now()), disk.available_bytes);
            }
        }
    }

    /// Deletes as much as the disk's use requires, and returns a summary.
    pub(super) async fn trim(&self) -> Result<String, Error> {
        let _sweeping = self.sweeping.lock().await;
        let disk = block_in_place(|| files::measure(self.data))?;
        let used = disk.used_percent();
        if used < TRIM_RELEASES_PERCENT {
            return Ok(format!("the disk is {used}% full, and releases are trimmed from {TRIM_RELEASES_PERCENT}%"));
        }
        let client = self.connect().await?;
        let (mut contents, mut plan) = self.plan_trim(&client, &disk).await?;
        let releases = plan.unmarked.len();
        // The controller refuses rollbacks to a marked release, and the second plan sees any that began before.
        let marked = mark(&client, &plan.unmarked).await;
        if releases > 0 {
            (contents, plan) = self.plan_trim(&client, &disk).await?;
        }
        let mut freed = block_in_place(|| self.delete(&contents, &plan.deleted))?;
        if !plan.deleted.is_empty() {
            sleep(MANIFEST_WRITE_TIME).await;
        }
        freed += block_in_place(|| files::empty_trash(self.data))?;
        marked.map(|()| format!("trimmed {releases} old releases and freed {} of a disk {used}% full", size(freed)))
    }

    async fn plan_trim(&self, client: &Client, disk: &Disk) -> Result<(Contents, Plan), Error> {
        let now = SystemTime::now();
        let history = History::list(client).await?;
        block_in_place(|| {
            volume::mark_alive(self.data, &history.apps.projects, now)?;
            files::remember_previews(self.data, &history.apps.previews)?;
            let contents = files::contents(self.data)?;
            let plan = plan::plan(&history, &contents, disk, now);
            Ok((contents, plan))
        })
    }

    /// Unlinks manifests, moves blobs to the trash and removes sources. Returns the bytes of those sources.
    fn delete(&self, contents: &Contents, deleted: &BTreeSet<String>) -> Result<u64, Error> {
        for repository in &contents.images.repositories {
            let revisions = repository.revisions.intersection(deleted).map(String::as_str).collect();
            let tags = repository.tags.iter().filter(|(_, revision)| deleted.contains(*revision));
            let tags = tags.map(|(tag, _)| tag.as_str()).collect();
            volume::unlink(self.data, &Unkept { path: &repository.path, revisions, tags, whole: false })?;
        }
        for digest in deleted.iter().filter(|digest| contents.images.blobs.contains_key(*digest)) {
            files::move_to_trash(self.data, digest)?;
        }
        let hashes = Vec::from_iter(deleted.iter().map(String::as_str));
        let remove = |project| volume::remove_sources(self.data, project, &hashes).map(|(_, bytes)| bytes);
        contents.sources.iter().map(remove).sum()
    }
}

/// Annotates releases, given by namespace and name. A refusal in one project does not stop the others.
async fn mark(client: &Client, releases: &[(String, String)]) -> Result<(), Error> {
    let annotations = Some([(annotation::TRIMMED.to_owned(), "true".to_owned())].into());
    let patch = Patch::Merge(ObjectMeta { annotations, ..ObjectMeta::default() }.into_request_partial::<Release>());
    let (params, mut outcome) = (PatchParams::default(), Ok(()));
    for (namespace, name) in releases {
        let api = Api::<Release>::namespaced(client.clone(), namespace);
        let failed = |cause| Error::MarkRelease(format!("{namespace}/{name}"), cause);
        match timeout(REQUEST_TIMEOUT, api.patch(name, &params, &patch)).await.map_err(|late| failed(late.into()))? {
            Ok(_) => {}
            Err(kube::Error::Api(status)) if status.code == 404 => {}
            Err(error) => outcome = Err(failed(error.into())),
        }
    }
    outcome
}
