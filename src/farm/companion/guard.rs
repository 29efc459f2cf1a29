//! Ends a step before it fills a shared disk, reaches the memory limit or takes the node's last memory, and says why in
//! the step's own log.
//!
//! It runs in the daemon's container, where a hook leaves it: BuildKit has no call that ends a build, and
//! the companion sees no step. At the limit itself, cgroup v2 would end the daemon too, and tell the client nothing.
//!
//! For a rootless daemon it also kills the programs that a cancelled or finished step leaves running.

mod leftovers;
mod steps;

use std::io;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::Duration;

use bko_base::quantity::size;
use bko_base::stopped_step::OUT_OF_MEMORY;
use clap::Args;

use super::memory::{Files, available_on_node};
use super::prune::Volume;
use super::{shared_disk, upkeep};
use leftovers::Leftovers;
pub use leftovers::kill_container;

/// Between two looks. A step allocates or writes some tens of megabytes in that time.
const TICK: Duration = Duration::from_millis(25);
/// Between two looks for programs that steps have left running.
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);
/// After a step was ended, until its memory is free.
const SETTLE: Duration = Duration::from_millis(500);
/// The share of the limit at which a step is ended, in percent. The kernel and the page cache need the rest.
const MEMORY_PERCENT: u64 = 90;
/// With less available memory, a node drops the code of running programs from its cache, and soon kills one of them.
const NODE_RESERVE_BYTES: u64 = 100 << 20;
/// A build that uses less may go on while the node is short of memory, so that a small fix can be built.
const SMALL_BUILD_BYTES: u64 = 128 << 20;
/// The share of a short disk that steps may still fill, in percent, so that a small mend can be built.
const GRACE_PERCENT: u64 = 1;

/// What steps are kept within.
#[derive(Clone, Debug, Args)]
pub struct Limits {
    /// Folder of the daemon's cache
    #[arg(long, value_name = "DIR", default_value = "/var/lib/buildkit")]
    pub cache_dir: PathBuf,
    /// Percentage of a shared disk under that folder that build steps must leave free; 0 disables the limit
    #[arg(long, value_name = "PERCENT", default_value_t = 0)]
    pub keep_free_pct: u8,
    /// Memory limit of the daemon's container; 0 for none
    #[arg(long, value_name = "BYTES", default_value_t = 0)]
    pub memory_limit: u64,
}

/// Flags of `companion guard`.
#[derive(Clone, Debug, Args)]
pub struct GuardArgs {
    /// Process ID of the daemon
    #[arg(long, value_name = "PID")]
    pub daemon_pid: i32,
    /// What its steps are kept within.
    #[command(flatten)]
    pub limits: Limits,
}

/// Leaves a guard behind that outlives this process, if there is anything to guard.
pub(super) fn start(daemon: i32, limits: &Limits) -> io::Result<()> {
    let keep_free = if shared_disk::is_shared(&limits.cache_dir) { limits.keep_free_pct } else { 0 };
    if keep_free == 0 && limits.memory_limit == 0 && Leftovers::of(daemon).is_none() {
        return Ok(());
    }
    let mut command = Command::new(std::env::current_exe()?);
    command.args(["companion", "guard", "--cache-dir"]).arg(&limits.cache_dir).args([
        format!("--daemon-pid={daemon}"),
        format!("--keep-free-pct={keep_free}"),
        format!("--memory-limit={}", limits.memory_limit),
    ]);
    // A hook is over only when its output is closed.
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).process_group(0).spawn().map(drop)
}

/// Guards until the daemon has ended.
pub fn run(args: &GuardArgs) {
    let (daemon, limits) = (args.daemon_pid, &args.limits);
    let (files, mut disk) = (Files::of_container(daemon), Disk { keep_free: limits.keep_free_pct, before: None });
    let process = format!("/proc/{daemon}");
    let has_limits = limits.keep_free_pct > 0 || limits.memory_limit > 0;
    let (mut leftovers, mut since_sweep) = (Leftovers::of(daemon), Duration::ZERO);
    while Path::new(&process).exists() {
        let mut pause = if has_limits { TICK } else { SWEEP_INTERVAL };
        if let Some(used) = files.unreclaimable().filter(|_| limits.memory_limit > 0)
            && let Some(why) =
                out_of_memory(used, limits.memory_limit).or_else(|| starves_node(used, available_on_node()?))
        {
            steps::of(daemon).iter().max_by_key(|step| step.pages()).into_iter().for_each(|step| step.end(&why));
            pause = SETTLE;
        }
        if let Ok(volume) = upkeep::volume(&limits.cache_dir)
            && let Some(why) = disk.overrun(&volume)
        {
            steps::of(daemon).iter().for_each(|step| step.end(&why));
        }
        sleep(pause);
        since_sweep += pause;
        if let Some(leftovers) = leftovers.as_mut().filter(|_| since_sweep >= SWEEP_INTERVAL) {
            leftovers.sweep();
            since_sweep = Duration::ZERO;
        }
    }
}

fn out_of_memory(used: u64, limit: u64) -> Option<String> {
    (limit > 0 && used > limit / 100 * MEMORY_PERCENT).then(|| {
        format!(
            "{OUT_OF_MEMORY}: the build is at its limit of {}; an administrator can raise the limit with \
                 `bko-install cluster init --set daemon.limits.memory=SIZE`",
            size(limit)
        )
    })
}

/// Why a step is to be ended below the limit. Apps may use more than they reserve, so the limit alone protects no node.
fn starves_node(used: u64, available: u64) -> Option<String> {
    (used > SMALL_BUILD_BYTES && available < NODE_RESERVE_BYTES).then(|| {
        format!(
            "{OUT_OF_MEMORY}: the build uses {}, and the server has only {} left for its other workloads; \
             stop or resize some of them, or add memory",
            size(used),
            size(available)
        )
    })
}

/// A shared disk over time.
struct Disk {
    keep_free: u8,
    /// The most bytes that were free since it became short of room, or since steps were last ended.
    before: Option<u64>,
}

impl Disk {
    /// Why steps are to be ended, if the disk is short of room and still fills.
    fn overrun(&mut self, volume: &Volume) -> Option<String> {
        let (free, percent) = (volume.bytes_available, volume.bytes_used.saturating_add(volume.bytes_available) / 100);
        let kept = percent * u64::from(self.keep_free);
        let before = self.before.map_or(free, |before| before.max(free)).min(kept);
        let overruns = before.saturating_sub(free) > percent * GRACE_PERCENT;
        self.before = Some(if overruns { free } else { before });
        overruns.then(|| {
            format!(
                "the disk is nearly full: {} are left, and builds must leave {}% free for other workloads \
                     (cache.keepFreePct); write less data, or free up disk space",
                size(free),
                self.keep_free
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_is_ended_shortly_before_the_limit_and_told_how_to_raise_it() {
        assert_eq!((out_of_memory(1380 << 20, 1536 << 20), out_of_memory(u64::MAX, 0)), (None, None));
        let why = out_of_memory(1390 << 20, 1536 << 20).unwrap();
        assert!(why.contains("limit of 1.5 GiB") && why.contains("--set daemon.limits.memory="), "{why}");
    }

    #[test]
    fn a_large_build_is_ended_when_the_node_has_little_memory_left() {
        assert_eq!((starves_node(600 << 20, 100 << 20), starves_node(128 << 20, 10 << 20)), (None, None));
        let why = starves_node(400 << 20, 90 << 20).unwrap();
        assert!(why.starts_with(OUT_OF_MEMORY) && why.contains("add memory"), "{why}");
    }

    #[test]
    fn steps_are_ended_when_a_short_disk_goes_on_filling() {
        let ended_at = |keep_free, free: &[u64]| {
            let mut disk = Disk { keep_free, before: None };
            let volume = |free: u64| Volume { bytes_available: free, bytes_used: 1000 - free, ..Volume::default() };
            free.iter().copied().filter(|free| disk.overrun(&volume(*free)).is_some()).collect::<Vec<_>>()
        };
        assert_eq!(ended_at(18, &[900, 300, 180, 175, 170, 169, 165, 500, 168]), [169, 168]);
        assert_eq!(ended_at(18, &[100, 100, 95, 100, 91, 89]), [89], "a disk that was short before allows a little");
        assert!(ended_at(0, &[900, 0]).is_empty());
    }
}
