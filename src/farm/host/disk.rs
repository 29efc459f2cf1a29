//! The disk that all caches of one host share. It is looked at before a build begins and while
//! builds run; when it is nearly full, caches that no build uses are pruned, the least recently
//! used first, before a build fails.
//!
//! In: disk usage and the projects. Out: pruned caches, or a refusal to start a build. IO: the file
//! system and the daemons' sockets.
#![expect(clippy::disallowed_methods, reason = "shell: judges entries and looks at the time of asking")]

mod place;
pub mod plan;

use std::collections::HashMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bko_base::quantity::size;
use bko_farm_core::api::CacheRoom;
use bko_farm_core::queue;
use bko_farm_core::status_ops::Operation;
use jiff::Timestamp;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, timeout};

use super::budget::ready;
use super::pause;
use super::record::StoredProject;
use super::shared::HostState;
use super::writer::Change;
use bko_farm_companion::daemon::AskDaemon;
use bko_farm_companion::prune::Volume;
use bko_farm_companion::reserve::Reserve;
use bko_farm_companion::upkeep;
pub(crate) use place::Place;
use plan::{Cache, Marks, Shortage, Step, next, shortage};

/// The poll intervals: while builds may fill the disk soon, and otherwise.
const LOOK: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(1));

/// How long a route waits for room. After that, pruning continues beside its build.
const ROUTE: Duration = Duration::from_secs(20);

/// How long BuildKit may take to prune.
const PRUNE: Duration = Duration::from_secs(300);

/// After a prune BuildKit may remove files a moment later.
const REMOVED: Duration = Duration::from_secs(1);

/// A prune of fewer bytes is not worth waiting for.
const LITTLE: u64 = 16 << 20;

/// For how long a cache that could give no more is left alone, unless it is used.
const SPENT: Duration = Duration::from_secs(30);

/// How long to wait for a cache without entries whose daemon still reports a build. The daemon
/// reports the end a moment after the client.
const ENDING: Duration = Duration::from_secs(2);

/// How long an idle cache is asked again. BuildKit releases a build's layers some time after its end.
const RELEASED: Duration = Duration::from_secs(10);

/// Pause after no cache could make room.
const NOTHING: Duration = Duration::from_millis(250);

/// The disk, and what was tried on it.
#[derive(Debug)]
pub struct Disk {
    folder: PathBuf,
    pub(crate) place: Place,
    /// The command that frees room.
    frees: String,
    reserve: Reserve,
    /// Locked while room is made. Maps each exhausted cache to its last use and to the time it was exhausted.
    spent: Mutex<HashMap<String, (Option<Timestamp>, Instant)>>,
    /// Whether the lack of room has been logged.
    told: AtomicBool,
}

/// There is no room for a build.
#[derive(Debug, thiserror::Error)]
#[error("No space left on device: {free} of {total} are free on {place}, and no idle cache is left to prune: {frees}")]
pub struct Full {
    free: String,
    total: String,
    place: String,
    frees: String,
}

impl Disk {
    /// The disk of a state folder. `flag` names that folder in suggested commands.
    pub fn new(folder: &Path, flag: &str) -> Self {
        Self {
            folder: folder.to_owned(),
            place: Place::of(folder),
            frees: frees(flag),
            reserve: Reserve::new(folder),
            spent: Mutex::default(),
            told: AtomicBool::new(false),
        }
    }

    /// An error's message, with a hint if the operating system says that the disk is full.
    pub(crate) fn describe(&self, error: &dyn std::fmt::Display) -> String {
        let text = error.to_string();
        if text.contains("No space left on device") { format!("{text}; {}", self.frees) } else { text }
    }

    pub(crate) fn volume(&self) -> Option<Volume> {
        self.place.volume().ok()
    }

    async fn measure(&self) -> io::Result<Volume> {
        let place = self.place.clone();
        let measured = tokio::task::spawn_blocking(move || place.volume()).await;
        measured.unwrap_or_else(|error| Err(io::Error::other(error)))
    }

    /// Reserves space for later prunes, while there is plenty.
    async fn keep_reserve(&self, volume: Volume) {
        let reserve = Reserve::new(&self.folder);
        // Without it a disk that is full is only harder to mend.
        let _ = tokio::task::spawn_blocking(move || reserve.keep(&volume)).await;
    }

    /// Prunes, and once more with the room that was kept if there is no other: BuildKit writes even to prune.
    pub(super) async fn with_reserve<T, F>(&self, prune: impl Fn() -> F) -> Result<T, AskDaemon>
    where
        F: Future<Output = Result<T, AskDaemon>>,
    {
        match prune().await {
            Err(error) if error.lacks_room() && self.reserve.give().unwrap_or(false) => prune().await,
            pruned => pruned,
        }
    }
}

/// How room is freed, as a sentence's end.
fn frees(flag: &str) -> String {
    format!("free up disk space, for example with `bko-install prune --unused-for 0s{flag}`")
}

/// What is wrong with the disk of a state folder, for people; nothing while it has room.
pub fn warning(folder: &Path, flag: &str) -> Option<String> {
    let place = Place::of(folder);
    let volume = place.volume().ok().filter(plan::is_nearly_full)?;
    let (free, total) = (size(volume.bytes_available), size(volume.bytes_total));
    let inodes = volume.inodes_total.saturating_sub(volume.inodes_used);
    let inodes = if volume.bytes_available < Marks::of(volume.bytes_total).low {
        String::new()
    } else {
        format!(" and {inodes} inodes")
    };
    Some(format!("{place} is nearly full, {free} of {total}{inodes} are free: {}", frees(flag)))
}

/// The size of the disk that a folder is on; it is rounded, so that a slightly varying quota gives
/// a stable value.
///
/// # Errors
/// An error of the operating system.
pub fn total(folder: &Path) -> io::Result<u64> {
    Ok(plan::rounded(upkeep::volume(folder)?.bytes_total))
}

/// Watches the disk until the farm ends.
pub async fn watch(core: Arc<HostState>) {
    pause::resume(core.index.all().iter().filter_map(|record| record.process));
    let mut pause = LOOK.0;
    while core.cutting.run_until_cancelled(sleep(pause)).await.is_some() {
        let Ok(volume) = core.disk.measure().await else {
            pause = LOOK.1;
            continue;
        };
        let ahead = Marks::of(volume.bytes_total).ahead;
        pause = if volume.bytes_available < 4 * ahead && core.index.any_live() { LOOK.0 } else { LOOK.1 };
        if shortage(&volume, true).is_none() {
            core.disk.told.store(false, Ordering::Relaxed);
            core.disk.keep_reserve(volume).await;
        } else if !make_room(&core, None).await {
            pause = NOTHING;
        }
    }
}

/// Makes room before a build of a project begins, where there is too little.
///
/// # Errors
/// [`Full`], when nothing can be begun any more.
pub(crate) async fn before_build(core: &HostState, key: &str) -> Result<(), Full> {
    // If the disk cannot be measured, later failures report the problem.
    let Ok(volume) = core.disk.measure().await else { return Ok(()) };
    if shortage(&volume, true).is_none() {
        return Ok(());
    }
    let _ = timeout(ROUTE, make_room(core, Some(key))).await;
    match core.disk.measure().await {
        Ok(volume) if plan::is_full(&volume) => Err(Full {
            free: size(volume.bytes_available),
            total: size(volume.bytes_total),
            place: core.disk.place.to_string(),
            frees: core.disk.frees.clone(),
        }),
        _ => Ok(()),
    }
}

/// Has caches make room until there is enough. False when there is too little, and none can give more.
async fn make_room(core: &HostState, own: Option<&str>) -> bool {
    let mut spent = core.disk.spent.lock().await;
    let (begun, mut paused) = (Instant::now(), None);
    loop {
        let Ok(volume) = core.disk.measure().await else { return false };
        let caches: Vec<_> = core.index.all().iter().map(|record| cache(core, record, &spent, own)).collect();
        let building = own.is_some() || caches.iter().any(|cache| cache.busy);
        let Some(short) = shortage(&volume, building) else { return true };
        let ending = caches.iter().any(|cache| cache.ending) && begun.elapsed() < ENDING;
        let Some(step) = next(caches.clone(), &volume, short, ending) else {
            if ending {
                sleep(LOOK.0 / 2).await;
                continue;
            }
            tell(core, &volume);
            return false;
        };
        let (Step::Ask(key) | Step::Wake(key) | Step::Remove(key)) = &step;
        let Some(chosen) = caches.iter().find(|cache| cache.key == *key) else { return false };
        // A cache that was exhausted before, and not used since, is unlikely to give more.
        let promising = !chosen.busy && spent.get(key).is_none_or(|(used, _)| *used != chosen.used);
        if promising && volume.bytes_available < plan::HURRY && paused.is_none() {
            let busy = caches.iter().filter(|cache| cache.busy);
            paused = Some(pause::steps_of(busy.filter_map(|cache| core.index.get(&cache.key)?.process)));
        }
        let free = match short {
            Shortage::Bytes(free) => Some(free),
            Shortage::Inodes => None,
        };
        let (given, has_more) = match take(core, &step, free).await {
            Ok(Freed { bytes, left, said }) => {
                tracing::info!(
                    project.key = key,
                    disk.free = size(volume.bytes_available),
                    "the disk is nearly full: {said}"
                );
                (bytes, left >= LITTLE)
            }
            Err(error) => {
                tracing::warn!(project.key = key, error, "cannot prune a cache to free up disk space");
                (0, !plan::is_full(&volume))
            }
        };
        // Builds keep writing, so do not wait after a prune that freed next to nothing.
        let wait = if given < LITTLE { Duration::ZERO } else { REMOVED };
        if enough(core, building, wait).await {
            return true;
        }
        if promising && has_more && begun.elapsed() < RELEASED {
            sleep(NOTHING).await;
        } else {
            spent.insert(key.clone(), (chosen.used, Instant::now()));
        }
    }
}

/// Whether there is enough room now, or within `wait`.
async fn enough(core: &HostState, building: bool, wait: Duration) -> bool {
    let until = Instant::now() + wait;
    loop {
        match core.disk.measure().await {
            Ok(volume) if shortage(&volume, building).is_none() => return true,
            _ if Instant::now() >= until => return false,
            _ => sleep(Duration::from_millis(20)).await,
        }
    }
}

fn cache(
    core: &HostState,
    record: &StoredProject,
    spent: &HashMap<String, (Option<Timestamp>, Instant)>,
    own: Option<&str>,
) -> Cache {
    let (key, status) = (record.project.spec.key.clone(), record.project.status_or_default());
    let live = core.index.live(&key);
    let (registered, running) = core.builds(record);
    let used = status.last_build_time.map(|time| time.0);
    let has_given = spent.get(&key).is_some_and(|(then, at)| *then == used && at.elapsed() < SPENT);
    let there = live.is_some() || core.common.layout.cache(&key).exists();
    Cache {
        own: own == Some(key.as_str()),
        used,
        // A client may start its next build before the daemon reports the end of the last.
        busy: registered > 0 || (running > 0 && own != Some(key.as_str())),
        ending: running > 0 && registered == 0,
        up: live.is_some(),
        spent: has_given || !there,
        key,
    }
}

/// The result of a step.
struct Freed {
    bytes: u64,
    /// Bytes that the cache still holds.
    left: u64,
    said: String,
}

/// Takes one step.
async fn take(core: &HostState, step: &Step, free: Option<u64>) -> Result<Freed, String> {
    match step {
        Step::Ask(key) => ask(core, key, free).await,
        Step::Wake(key) => {
            // Wake it without counting a use, or its cache would become the most recently used.
            if core.draining.is_cancelled() {
                // Nothing is started any more.
                return remove(core, key).await;
            }
            let woken =
                core.writer.submit(key, Change::Apply(Operation::Hold)).await.map_err(|error| error.to_string());
            let woken = async { woken.and(ready(core, key).await) }.await;
            match woken {
                Ok(()) => ask(core, key, free).await,
                // It may only be waiting in the cold-start queue.
                Err(why) if core.index.get(key).is_some_and(|record| queue::ticket(&record.project).is_some()) => {
                    Err(why)
                }
                Err(why) => remove(core, key).await.map_err(|error| format!("{why}; {error}")),
            }
        }
        Step::Remove(key) => remove(core, key).await,
    }
}

async fn ask(core: &HostState, key: &str, free: Option<u64>) -> Result<Freed, String> {
    let daemon = core.client(key)?;
    let pruned = core.disk.with_reserve(|| daemon.prune(free, 0, PRUNE)).await.map_err(|error| error.to_string())?;
    let left = daemon.cache(PRUNE).await.ok().flatten().map(|left| left.bytes);
    if let Some(left) = left {
        note(core, key, left).await;
    }
    let said = format!("pruned {} of a cache that is not in use", size(pruned.bytes));
    Ok(Freed { bytes: pruned.bytes, left: left.unwrap_or(0), said })
}

/// Removes the cache of a daemon at zero whole, unless that is about to start.
async fn remove(core: &HostState, key: &str) -> Result<Freed, String> {
    let Some(_cache) = core.caches.try_take(key) else { return Err("the cache's daemon is in use".to_owned()) };
    core.clear(key).await;
    let removed = core.storage.remove(&core.common.layout.cache(key)).await;
    removed.map_err(|error| super::chain(&error))?;
    note(core, key, 0).await;
    // The freed size is unknown, but the cache did exist.
    Ok(Freed { bytes: LITTLE, left: 0, said: "removed the cache of a stopped daemon".to_owned() })
}

/// Notes what a cache holds by now.
pub(super) async fn note(core: &HostState, key: &str, bytes: u64) {
    let signed = |bytes: u64| i64::try_from(bytes).unwrap_or(i64::MAX);
    let Some(record) = core.index.get(key) else { return };
    let size = core.common.room(record.project.spec.cache_volume_gi).size;
    let room = CacheRoom { bytes_used: signed(bytes), bytes_total: signed(size) };
    if let Err(error) = core.writer.submit(key, Change::Room(room)).await {
        tracing::warn!(project.key = key, %error, "cannot record the size of a cache");
    }
}

/// Logs once that there is too little room.
fn tell(core: &HostState, volume: &Volume) {
    if plan::is_nearly_full(volume) && !core.disk.told.swap(true, Ordering::Relaxed) {
        tracing::error!(
            disk.free = size(volume.bytes_available),
            disk.total = size(volume.bytes_total),
            "{} is nearly full, and no idle cache is left to prune: {}",
            core.disk.place,
            core.disk.frees
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_fails_for_room_says_how_to_make_some() {
        let disk = Disk::new(Path::new("/var/lib/bko"), "");
        let told = disk.describe(&"cannot write \"x\": No space left on device (os error 28)");
        assert!(told.ends_with("free up disk space, for example with `bko-install prune --unused-for 0s`"), "{told}");
        assert_eq!(disk.describe(&"no such luck"), "no such luck");
    }
}
