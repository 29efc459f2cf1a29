//! Keeps a power cut from leaving damaged layers in the cache.
//!
//! BuildKit commits its record of a layer without flushing the layer's files. After a power cut those files may be
//! empty, and later builds would succeed with them. So the cache is flushed when builds end, and a checkpoint beside it
//! says up to when it is safe. When a daemon starts under another boot of the kernel, newer layers are removed.
#![expect(clippy::disallowed_methods, reason = "shell: reads the clock, the boot id and the checkpoint")]

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use bko_farm_core::observation::DaemonObservation;
use bollard_buildkit_proto::moby::buildkit::v1::{DiskUsageRequest, PruneRequest, UsageRecord};
use jiff::Timestamp;
use rustix::fs::{Mode, OFlags};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::task::spawn_blocking;

use super::appraiser::on_disk;
use super::daemon::{AskDaemon, Daemon, timestamp};
use super::observer::Clock;

const FILE: &str = ".bko-flushed.json";
const VERSION: u32 = 1;

/// How long a daemon may take to list its layers, and then to remove some.
const DEADLINE: Duration = Duration::from_secs(120);

#[derive(Debug, Serialize, Deserialize)]
struct Checkpoint {
    version: u32,
    /// The boot of the kernel whose page cache holds what is newer.
    boot: String,
    /// All layers that were created before this are on the disk.
    until: Timestamp,
}

/// Removes the layers that an earlier boot may not have written. Call it before the daemon gets its first build.
///
/// # Errors
/// The daemon is gone or does not answer, so this must be repeated.
pub async fn recover(daemon: &Daemon, cache_dir: &Path) -> Result<(), AskDaemon> {
    let file = cache_dir.join(FILE);
    if let Ok(checkpoint) = on_disk(&file, load).await {
        if checkpoint.boot == boot_id() {
            return Ok(());
        }
        match remove_since(daemon, checkpoint.until).await {
            // A full volume, for one, can only be pruned once the daemon is in service.
            Err(error @ AskDaemon::Refused(..)) => {
                // A daemon that dies during a call seems to refuse it.
                daemon.identity(DEADLINE).await?;
                tracing::error!(
                    cache = %cache_dir.display(),
                    %error,
                    "cannot remove unflushed layers; delete this cache if its machine lost power during a build"
                );
            }
            removed => removed?,
        }
    }
    report(cache_dir, on_disk(&file, |file| save(file, Timestamp::now())).await);
    Ok(())
}

async fn remove_since(daemon: &Daemon, since: Timestamp) -> Result<(), AskDaemon> {
    let mut client = daemon.control();
    let usage = async move { client.disk_usage(DiskUsageRequest::default()).await };
    let records = daemon.call("DiskUsage", DEADLINE, usage).await?.into_inner().record;
    let filter: Vec<String> = unflushed(&records, since).iter().map(|id| format!("id=={id}")).collect();
    // No filter would mean the whole cache.
    if !filter.is_empty() {
        let pruned = daemon.removed(PruneRequest { all: true, filter, ..Default::default() }, DEADLINE).await?;
        tracing::warn!(records = pruned.records, %since, "removed layers that may not have reached the disk");
    }
    Ok(())
}

/// The newer layers, and those on top of them, which may carry the older date of an imported cache.
fn unflushed(records: &[UsageRecord], since: Timestamp) -> BTreeSet<&str> {
    let mut found: BTreeSet<&str> = BTreeSet::new();
    loop {
        let before = found.len();
        for record in records {
            let is_new = record.created_at.and_then(timestamp).is_none_or(|created| created >= since);
            if is_new || record.parents.iter().any(|parent| found.contains(parent.as_str())) {
                found.insert(record.id.as_str());
            }
        }
        if found.len() == before {
            return found;
        }
    }
}

/// Flushes the cache and advances the checkpoint whenever the oldest running build has ended.
pub(super) async fn keep_flushed(cache_dir: PathBuf, clock: Clock, mut seen: watch::Receiver<DaemonObservation>) {
    let mut before = DaemonObservation::default();
    while seen.changed().await.is_ok() {
        let next = seen.borrow_and_update().clone();
        if next.running().is_none() {
            continue;
        }
        let asked = Timestamp::now() - clock.now().saturating_sub(next.asked);
        if let Some(until) = next_checkpoint(&before, &next, asked) {
            report(&cache_dir, flush(&cache_dir, until).await);
        }
        before = next;
    }
}

/// A running build may still write to any layer that was created since it began.
fn next_checkpoint(before: &DaemonObservation, next: &DaemonObservation, asked: Timestamp) -> Option<Timestamp> {
    let oldest = |seen: &DaemonObservation| seen.active.iter().filter_map(|build| build.started).min();
    match (oldest(before), oldest(next)) {
        (Some(was), is) if is != Some(was) => Some(is.unwrap_or(asked)),
        // A build has begun and ended between two observations.
        (None, None) if before.last_activity != next.last_activity => Some(asked),
        _ => None,
    }
}

/// One blocking task does both steps, because it outlives the observer. Otherwise a stop right after a build would
/// leave the old checkpoint, and the next node would remove that build's layers.
async fn flush(cache_dir: &Path, until: Timestamp) -> io::Result<()> {
    let folder = cache_dir.to_owned();
    spawn_blocking(move || {
        sync_file_system(&File::open(&folder)?)?;
        save(&folder.join(FILE), until)
    })
    .await?
}

fn sync_file_system(folder: &File) -> io::Result<()> {
    cfg_select! {
        target_os = "linux" => Ok(rustix::fs::syncfs(folder)?),
        _ => folder.sync_all(),
    }
}

/// The folder is missing where a daemon keeps its cache inside a virtual machine.
fn report(cache_dir: &Path, flushed: io::Result<()>) {
    if let Err(error) = flushed
        && error.kind() != io::ErrorKind::NotFound
    {
        tracing::warn!(cache = %cache_dir.display(), %error, "cannot record that the cache is flushed");
    }
}

fn boot_id() -> String {
    fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default().trim().to_owned()
}

/// The daemon can write to this folder, so the file may be a link or a pipe.
fn load(file: &Path) -> io::Result<Checkpoint> {
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let file = File::from(rustix::fs::open(file, flags, Mode::empty())?);
    let checkpoint: Checkpoint = serde_json::from_reader(file.take(4096))?;
    if checkpoint.version == VERSION { Ok(checkpoint) } else { Err(io::ErrorKind::InvalidData.into()) }
}

fn save(file: &Path, until: Timestamp) -> io::Result<()> {
    let part = file.with_extension("part");
    let _ = fs::remove_file(&part);
    let mut written = File::create_new(&part)?;
    written.write_all(&serde_json::to_vec(&Checkpoint { version: VERSION, boot: boot_id(), until })?)?;
    written.sync_all()?;
    fs::rename(part, file)?;
    file.parent().map_or(Ok(()), |folder| File::open(folder)?.sync_all())
}

#[cfg(test)]
mod tests {
    use bko_farm_core::observation::Build;
    use bollard_buildkit_proto::google::protobuf::Timestamp as ProtoTimestamp;

    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    #[test]
    fn newer_layers_go_with_those_on_top_of_them() {
        let layers = [("imported", 1, "new"), ("base", 2, ""), ("old", 9, "base"), ("new", 10, "base")];
        let records = layers.map(|(id, seconds, parent)| UsageRecord {
            id: id.to_owned(),
            created_at: Some(ProtoTimestamp { seconds, nanos: 0 }),
            parents: vec![parent.to_owned()],
            ..UsageRecord::default()
        });
        assert_eq!(unflushed(&records, at(10)), BTreeSet::from(["imported", "new"]));
        assert!(unflushed(&records, at(11)).is_empty());
    }

    #[test]
    fn the_checkpoint_never_passes_the_start_of_a_running_build() {
        let seen = |starts: &[i64], activity: u64| DaemonObservation {
            active: starts.iter().map(|start| Build { started: Some(at(*start)), ..Build::default() }).collect(),
            last_activity: Some(Duration::from_secs(activity)),
            ..DaemonObservation::default()
        };
        for (before, next, wanted) in [
            (seen(&[], 1), seen(&[], 1), None),
            (seen(&[], 1), seen(&[5], 2), None),
            (seen(&[5, 7], 1), seen(&[5], 2), None),
            (seen(&[5, 7], 1), seen(&[8, 7], 2), Some(7)),
            (seen(&[5], 1), seen(&[], 1), Some(9)),
            (seen(&[], 1), seen(&[], 2), Some(9)),
        ] {
            assert_eq!(next_checkpoint(&before, &next, at(9)), wanted.map(at), "{before:?} {next:?}");
        }
    }

    #[tokio::test]
    async fn a_flush_that_has_begun_is_recorded_although_its_caller_stops() {
        // Flushing a tmpfs does not wait for the files of other tests.
        let cache = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
        let file = cache.path().join(FILE);
        tokio::select! {
            biased;
            flushed = flush(cache.path(), at(7)) => flushed.unwrap(),
            () = std::future::ready(()) => {}
        }
        let recorded = async {
            while !file.exists() {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        tokio::time::timeout(DEADLINE, recorded).await.unwrap();
        assert_eq!(load(&file).unwrap().until, at(7));
    }

    #[tokio::test]
    async fn only_another_boot_needs_the_daemon_and_its_checkpoint_stays_until_that_answers() {
        let cache = tempfile::tempdir().unwrap();
        let file = cache.path().join(FILE);
        let daemon = Daemon::new(format!("unix://{}/absent.sock", cache.path().display()).parse().unwrap());
        recover(&daemon, cache.path()).await.unwrap();
        let first = load(&file).unwrap().until;
        recover(&daemon, cache.path()).await.unwrap();
        assert_eq!(load(&file).unwrap().until, first);

        fs::write(&file, r#"{"version":1,"boot":"another","until":"1970-01-01T00:00:05Z"}"#).unwrap();
        assert!(recover(&daemon, cache.path()).await.is_err());
        assert_eq!(load(&file).unwrap().until, at(5));
    }
}
