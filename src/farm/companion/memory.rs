//! Memory of the daemon and its builds, read from `/proc` and the cgroup file system. On one host
//! the files are opened by process id. In a pod they come from [`super::handover`].
#![expect(clippy::disallowed_methods, reason = "shell: reads /proc and the cgroup file system")]

use std::fs::{File, read_to_string};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use bko_farm_core::names::DAEMON_CGROUP;

const V1: &str = "/sys/fs/cgroup/memory";
const V2: &str = "/sys/fs/cgroup";

/// Memory of a daemon.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Memory {
    /// Resident bytes of the daemon's process alone.
    pub resident: Option<u64>,
    /// Most bytes that its cgroup, builds included, has used.
    pub peak: Option<u64>,
    /// Processes of its cgroup that the kernel killed for memory.
    pub oom_kills: Option<u64>,
    /// How often its cgroup has been slowed down because it reached `memory.high`.
    pub throttled: Option<u64>,
    /// Share of the last ten seconds in which something in it waited for memory.
    pub pressure: Option<f64>,
}

/// How many files describe a daemon's memory.
pub(super) const FILES: usize = 5;

/// The open files: the process's status; its cgroup's peak, events and pressure; and the
/// statistics of a cgroup that holds the daemon, its steps and nothing else.
#[derive(Debug, Default)]
pub struct Files {
    pub(super) open: [Option<File>; FILES],
    /// The folder of the latter cgroup, where this process can see it.
    pub(super) cgroup: Option<PathBuf>,
}

impl Files {
    /// Opens the files of a daemon on this host.
    pub(crate) fn of_process(pid: i32) -> Self {
        let own = cgroup_of(pid);
        let own = own.as_deref().map(Path::new);
        // `up` puts a daemon and its steps side by side.
        Self::open(pid, own, own.filter(|own| own.ends_with(DAEMON_CGROUP)).and_then(Path::parent))
    }

    /// Opens the files of the daemon in this container.
    pub(super) fn of_container(pid: i32) -> Self {
        // With cgroup v1 the path is the node's, and the container's cgroup is mounted as the root.
        let own = cgroup_of(pid).filter(|own| Path::new(own).exists());
        let own = Some(Path::new(own.as_deref().unwrap_or(V1)));
        // Only root can move steps out of the container's cgroup.
        Self::open(pid, own, own.filter(|_| !rustix::process::geteuid().is_root()))
    }

    fn open(pid: i32, own: Option<&Path>, with_steps: Option<&Path>) -> Self {
        let file = |name: &str| File::open(own?.join(name)).ok();
        let open = [
            File::open(format!("/proc/{pid}/status")).ok(),
            file("memory.peak").or_else(|| file("memory.max_usage_in_bytes")),
            file("memory.events").or_else(|| file("memory.oom_control")),
            file("memory.pressure"),
            with_steps.and_then(|folder| File::open(folder.join("memory.stat")).ok()),
        ];
        Self { open, cgroup: with_steps.map(Path::to_owned) }
    }

    /// The daemon's memory now.
    pub fn memory(&self) -> Memory {
        let [status, peak, events, pressure, _] = &self.open;
        let events = text(events.as_ref());
        Memory {
            resident: field(&text(status.as_ref()), "VmRSS:").map(|kibibytes| kibibytes.saturating_mul(1024)),
            peak: text(peak.as_ref()).trim().parse().ok(),
            oom_kills: field(&events, "oom_kill"),
            throttled: field(&events, "high"),
            pressure: waited(&text(pressure.as_ref())),
        }
    }

    /// Bytes that the daemon and its steps use now, without the page cache.
    pub(crate) fn with_steps(&self) -> Option<u64> {
        match &self.open {
            [.., None] => sum_of_processes(self.cgroup.as_deref()?),
            [.., statistics] => anonymous(&text(statistics.as_ref())),
        }
    }

    /// Bytes that the kernel cannot free at the limit. Shared memory and the files of a tmpfs are among them,
    /// although it accounts them as page cache.
    pub(super) fn unreclaimable(&self) -> Option<u64> {
        let [.., statistics] = &self.open;
        let statistics = text(statistics.as_ref());
        let shared = field(&statistics, "total_shmem").or_else(|| field(&statistics, "shmem"));
        Some(anonymous(&statistics)?.saturating_add(shared.unwrap_or(0)))
    }
}

/// Bytes that the node can still give to programs. A container sees the node's own `/proc/meminfo`.
pub(super) fn available_on_node() -> Option<u64> {
    let table = text(File::open("/proc/meminfo").ok().as_ref());
    field(&table, "MemAvailable:").map(|kibibytes| kibibytes.saturating_mul(1024))
}

fn anonymous(statistics: &str) -> Option<u64> {
    field(statistics, "anon").or_else(|| field(statistics, "total_rss"))
}

/// Adds up the anonymous memory of the processes in a cgroup and below it.
///
/// On cgroup v2, the cgroups that `up` makes have no memory controller, because `up` itself is in their parent. If it
/// moved aside and enabled the controller, systemd could not start it in that parent again while a daemon lives on.
fn sum_of_processes(cgroup: &Path) -> Option<u64> {
    let members = read_to_string(cgroup.join("cgroup.procs")).ok()?;
    let own = members.lines().filter_map(|pid| {
        let status = text(File::open(format!("/proc/{pid}/status")).ok().as_ref());
        field(&status, "RssAnon:").map(|kibibytes| kibibytes.saturating_mul(1024))
    });
    let entries = std::fs::read_dir(cgroup).ok()?.flatten();
    let children = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    Some(own.chain(children.filter_map(|child| sum_of_processes(&child.path()))).sum())
}

/// The kernel renders these files anew for each read at offset 0. The read fails once the process is gone.
fn text(file: Option<&File>) -> String {
    let mut buffer = [0; 8192];
    let length = file.and_then(|file| file.read_at(&mut buffer, 0).ok()).unwrap_or(0);
    String::from_utf8_lossy(&buffer[..length]).into_owned()
}

fn cgroup_of(pid: i32) -> Option<String> {
    cgroup_directory(&read_to_string(format!("/proc/{pid}/cgroup")).ok()?)
}

/// Where the memory of a cgroup is accounted, from `/proc/PID/cgroup`. A path
/// that leads out of the mounted tree belongs to another container.
fn cgroup_directory(cgroup: &str) -> Option<String> {
    let mut lines = cgroup.lines().filter_map(|line| {
        let mut parts = line.splitn(3, ':').skip(1);
        Some((parts.next()?, parts.next()?))
    });
    let v1 = lines.clone().find(|(controllers, _)| controllers.split(',').any(|c| c == "memory"));
    let (root, path) = match v1 {
        Some((_, path)) => (V1, path),
        None => (V2, lines.find(|(controllers, _)| controllers.is_empty())?.1),
    };
    (!path.split('/').any(|part| part == "..")).then(|| format!("{root}{path}"))
}

/// The number after a name at the start of a line.
fn field(text: &str, name: &str) -> Option<u64> {
    let mut lines = text.lines().map(str::split_whitespace);
    lines.find_map(|mut words| (words.next()? == name).then(|| words.next()?.parse().ok())?)
}

/// Reads the kernel's `some avg10`, which is a percentage, as a share.
fn waited(pressure: &str) -> Option<f64> {
    let some = pressure.lines().find_map(|line| line.strip_prefix("some "))?;
    let percent: f64 = some.split(' ').find_map(|word| word.strip_prefix("avg10="))?.parse().ok()?;
    Some(percent / 100.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cgroup_is_found_in_both_versions() {
        let v1 = "4:memory:/pod/a\n2:cpu,cpuacct:/other\n";
        assert_eq!(cgroup_directory(v1).as_deref(), Some("/sys/fs/cgroup/memory/pod/a"));
        assert_eq!(cgroup_directory("0::/pod/b\n").as_deref(), Some("/sys/fs/cgroup/pod/b"));
        assert_eq!(cgroup_directory("0::/../pod/b\n"), None);
        assert_eq!(cgroup_directory(""), None);
    }

    #[test]
    fn kills_are_told_from_ooms() {
        assert_eq!(field("oom 3\noom_kill 2\noom_group_kill 0\n", "oom_kill"), Some(2));
        assert_eq!(field("VmHWM:\t 9 kB\nVmRSS:\t   8 kB\n", "VmRSS:"), Some(8));
        assert_eq!(field("", "oom_kill"), None);
    }

    #[test]
    fn pressure_is_a_share() {
        let text = "some avg10=12.50 avg60=3.00 avg300=0.00 total=99\nfull avg10=1.00 avg60=0.00 avg300=0.00 total=9\n";
        assert_eq!((waited(text), waited(""), waited("some avg10=x")), (Some(0.125), None, None));
        assert_eq!(field("low 0\nhigh 7\nmax 0\noom 0\n", "high"), Some(7));
    }

    #[test]
    fn without_a_memory_controller_the_processes_are_added_up() {
        let folder = tempfile::tempdir().unwrap();
        let (files, step) = (Files::open(0, None, Some(folder.path())), folder.path().join("step"));
        assert_eq!(files.with_steps(), None);
        std::fs::write(folder.path().join("cgroup.procs"), "").unwrap();
        assert_eq!(files.with_steps(), Some(0));

        std::fs::create_dir(&step).unwrap();
        std::fs::write(step.join("cgroup.procs"), format!("0\n{}\n", std::process::id())).unwrap();
        let held = std::hint::black_box(vec![1_u8; 32 << 20]);
        assert!(files.with_steps().unwrap() > 30 << 20);
        drop(held);
    }

    #[test]
    fn shared_memory_counts_towards_the_limit_and_the_page_cache_does_not() {
        let folder = tempfile::tempdir().unwrap();
        for statistics in ["anon 5\nfile 900\nshmem 70\n", "shmem 1\ntotal_cache 900\ntotal_rss 5\ntotal_shmem 70\n"] {
            std::fs::write(folder.path().join("memory.stat"), statistics).unwrap();
            let files = Files::open(0, None, Some(folder.path()));
            assert_eq!((files.with_steps(), files.unreclaimable()), (Some(5), Some(75)));
        }
    }

    #[test]
    fn our_own_memory_is_readable() {
        let pid = i32::try_from(std::process::id()).unwrap();
        assert!(Files::of_process(pid).memory().resident.is_some_and(|bytes| bytes > 1 << 20));
    }
}
