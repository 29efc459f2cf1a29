//! A cgroup (v1 or v2) for each daemon, where this process may create them. Everything that a
//! daemon starts is accounted to it and ends with it.
//!
//! In: project keys. Out: their cgroups. IO: `/proc`, the cgroup file system and signals.
#![expect(clippy::disallowed_methods, reason = "shell: reads and makes what is below /sys/fs/cgroup")]

pub mod place;

use std::collections::{HashMap, HashSet};
use std::ffi::OsString;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};
use tokio::time::{Instant, sleep};

use super::files;
use super::layout::Layout;
use place::{DAEMON, Place};

/// The cgroups of a farm.
#[derive(Clone, Debug)]
pub struct Cgroups {
    place: Place,
    layout: Layout,
}

/// The cgroup of one daemon, in each hierarchy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Group {
    folders: Vec<PathBuf>,
    /// The cgroups that hold only its steps.
    others: Vec<PathBuf>,
}

/// How long the end of processes that were killed is waited for.
const KILL_TIMEOUT: Duration = Duration::from_secs(5);

/// The name of a trial cgroup, which tests whether cgroups can be created.
const PROBE: &str = ".probe";

/// Pause between two checks for killed processes.
const LOOK: Duration = Duration::from_millis(5);

/// A script that enters the cgroups in its first arguments, whose count comes first, and then
/// executes the rest. The shell itself enters, so nothing ever starts outside.
const ENTER: &str =
    r#"n=$1; shift; while [ "$n" -gt 0 ]; do { echo 0 >"$1"; } 2>/dev/null || :; shift; n=$((n - 1)); done; exec "$@""#;

impl Cgroups {
    /// Finds out where this process may make cgroups, if anywhere. `asked` is below the mount
    /// points; an empty value turns cgroups off.
    ///
    /// # Errors
    /// Why there are none.
    pub fn open(asked: Option<&str>, layout: &Layout) -> Result<Self, String> {
        if asked == Some("") {
            return Err("cgroups are disabled".to_owned());
        }
        let read = |path: &str| fs::read_to_string(path).map_err(|error| format!("\"{path}\": {error}"));
        let place = place::find(&read("/proc/self/mountinfo")?, &read("/proc/self/cgroup")?, asked, layout);
        let mut place = place.ok_or("no cgroup file system is mounted")?;
        let mut why = String::new();
        place.mounts.retain(|mount| {
            let folder = below(mount, &place.path);
            let made = fs::create_dir_all(&folder).and_then(|()| enterable(&folder));
            made.map_err(|error| why = format!("\"{}\": {error}", folder.display())).is_ok()
        });
        if place.mounts.is_empty() { Err(why) } else { Ok(Self { place, layout: layout.clone() }) }
    }

    /// The parent cgroup of a daemon's steps, relative to the mount points.
    pub fn parent(&self, key: &str) -> String {
        format!("{}/{key}", self.place.path)
    }

    /// Makes the cgroup of a daemon.
    ///
    /// # Errors
    /// The operating system's, where no hierarchy has it.
    pub fn make(&self, key: &str) -> io::Result<Group> {
        let (path, mut failed) = (self.parent(key), None);
        let made =
            |folder: &PathBuf| fs::create_dir_all(folder.join(DAEMON)).map_err(|error| failed = Some(error)).is_ok();
        let group = self.group(&path, made);
        match failed {
            Some(error) if group.folders.is_empty() => Err(error),
            _ => Ok(group),
        }
    }

    /// Kills the processes that a stopped daemon left behind.
    pub async fn clear(&self, key: &str) {
        self.group(&self.parent(key), |folder| folder.exists()).end().await;
    }

    /// The cgroup that a daemon of an earlier run is in.
    pub fn find(&self, key: &str, pid: u32) -> Option<Group> {
        let own = fs::read_to_string(format!("/proc/{pid}/cgroup")).ok()?;
        let path = place::of_daemon(&own, &self.layout, key)?;
        Some(self.group(&path, |folder| folder.exists()))
    }

    /// Kills the leftovers of daemons that ended unobserved. The daemons in `kept` still run.
    pub async fn sweep(&self, kept: &HashSet<String>) {
        let mut left: HashMap<String, Group> = HashMap::new();
        for mount in &self.place.mounts {
            for folder in children(&below(mount, &self.place.path)) {
                let key = folder.file_name().unwrap_or_default().to_string_lossy().into_owned();
                if !kept.contains(&key) {
                    let group = left.entry(key).or_insert_with_key(|key| self.group(&self.parent(key), |_| false));
                    group.folders.push(folder);
                }
            }
        }
        futures::future::join_all(left.values().map(Group::end)).await;
    }

    /// Removes what is left when the farm ends.
    pub fn close(&self) {
        let mounts = self.place.mounts.iter().chain(&self.place.others);
        mounts.for_each(|mount| drop(remove(&below(mount, &self.place.path))));
    }

    /// The cgroup at a path, in the hierarchies whose folder is `taken`.
    fn group(&self, path: &str, taken: impl FnMut(&PathBuf) -> bool) -> Group {
        let folders = self.place.mounts.iter().map(|mount| below(mount, path)).filter(taken).collect();
        Group { folders, others: self.place.others.iter().map(|mount| below(mount, path)).collect() }
    }
}

impl Group {
    /// Wraps a command line so that it runs in the cgroup from the start.
    pub fn enter(&self, words: &[OsString]) -> Vec<OsString> {
        let files = self.folders.iter().map(|folder| folder.join(DAEMON).join("cgroup.procs").into_os_string());
        let head = ["/bin/sh", "-c", ENTER, "sh", &self.folders.len().to_string()].map(OsString::from);
        head.into_iter().chain(files).chain(words.iter().cloned()).collect()
    }

    /// Ends everything within, waits for that, and removes it.
    pub async fn end(&self) {
        let deadline = Instant::now() + KILL_TIMEOUT;
        for folder in &self.folders {
            while !members(folder).is_empty() {
                // All at once, on Linux 5.14 and later.
                if fs::write(folder.join("cgroup.kill"), "1").is_err() {
                    members(folder).into_iter().for_each(|pid| kill(folder, pid));
                }
                if Instant::now() > deadline {
                    tracing::warn!(cgroup = %folder.display(), "killed processes have not exited");
                    break;
                }
                sleep(LOOK).await;
            }
            // The kernel frees the last of them a moment after their end.
            while remove(folder).is_err() && Instant::now() < deadline {
                sleep(LOOK).await;
            }
        }
        self.others.iter().for_each(|folder| drop(remove(folder)));
    }
}

/// Tests whether a child process may enter the cgroup, by starting one.
fn enterable(folder: &Path) -> io::Result<()> {
    let probe = folder.join(PROBE);
    fs::create_dir(&probe).or_else(|error| if probe.exists() { Ok(()) } else { Err(error) })?;
    let mut command = Command::new("/bin/sh");
    command.args(["-c", "echo 0 >\"$1\"", "sh"]).arg(probe.join("cgroup.procs")).env_clear();
    let status = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).status();
    // This fails until the kernel has freed the process. A later sweep removes it.
    let _ = fs::remove_dir(&probe);
    if status?.success() { Ok(()) } else { Err(io::Error::other("processes cannot be moved into the cgroup")) }
}

fn below(mount: &Path, path: &str) -> PathBuf {
    mount.join(path.trim_start_matches('/'))
}

/// Processes of a cgroup and of those below.
fn members(folder: &Path) -> Vec<i32> {
    let own = fs::read_to_string(folder.join("cgroup.procs")).unwrap_or_default();
    // Processes of other namespaces are listed as 0.
    let mut pids: Vec<_> = own.lines().filter_map(|line| line.parse().ok()).filter(|pid| *pid > 0).collect();
    children(folder).iter().for_each(|child| pids.extend(members(child)));
    pids
}

fn children(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir())).map(|entry| entry.path()).collect()
}

/// Kills one process, if it is still a member: its number may be another's by now.
fn kill(folder: &Path, pid: i32) {
    let Some(handle) = Pid::from_raw(pid).and_then(|pid| pidfd_open(pid, PidfdFlags::empty()).ok()) else { return };
    if members(folder).contains(&pid) {
        let _ = pidfd_send_signal(handle, Signal::KILL);
    }
}

/// Removes a cgroup with those below; one that is not there is no error.
fn remove(folder: &Path) -> io::Result<()> {
    children(folder).iter().for_each(|child| drop(remove(child)));
    files::or_absent(fs::remove_dir(folder))
}
