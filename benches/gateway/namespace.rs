//! The benchmark's own network, processes and mounts. The kernel removes them all when its first process ends.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};

use crate::process::output;

/// The first argument of this program inside the namespaces.
pub(crate) const FLAG: &str = "--inside";

/// For files of a run: a file system in memory covers it.
pub(crate) const SCRATCH: &str = "/run";

const SYSCTLS: [(&str, &str); 7] = [
    ("core/somaxconn", "65535"),
    ("ipv4/tcp_max_syn_backlog", "65535"),
    // Above every port that is listened on.
    ("ipv4/ip_local_port_range", "10000 65000"),
    // Sockets in TIME_WAIT would slow the search for a port for whoever is measured next.
    ("ipv4/tcp_max_tw_buckets", "0"),
    // The gateway's keepalive, for the peers that only switch it on.
    ("ipv4/tcp_keepalive_time", "30"),
    ("ipv4/tcp_keepalive_intvl", "10"),
    ("ipv4/tcp_keepalive_probes", "3"),
];

/// Runs this program again, inside. Whatever ends this process kills `unshare`, and so everything in there.
pub(crate) fn enter() -> Result<()> {
    ensure!(rustix::process::geteuid().is_root(), "a network namespace needs root\n\nhint: run this with sudo");
    let path = std::env::var("PATH").unwrap_or_default();
    let status = Command::new("setpriv")
        .args(["--pdeathsig", "KILL", "unshare", "--net", "--pid", "--mount-proc", "--kill-child"])
        .arg(std::env::current_exe()?)
        .arg(FLAG)
        .env("PATH", format!("{path}:/usr/sbin:/sbin"))
        .status()
        .context("run \"setpriv\" of util-linux")?;
    ensure!(status.success(), "the run ended with {status}");
    Ok(())
}

/// Sets up the network, the scratch folder and the limit of descriptors.
pub(crate) fn furnish() -> Result<()> {
    ensure!(std::process::id() == 1, "{FLAG} outside of the namespaces would change this machine");
    output(Command::new("mount").args(["--no-mtab", "-t", "tmpfs", "bench", SCRATCH]))?;
    output(Command::new("ip").args(["link", "set", "lo", "up"]))?;
    for (name, value) in SYSCTLS {
        std::fs::write(format!("/proc/sys/net/{name}"), value).with_context(|| format!("set {name:?}"))?;
    }
    let limit = Some(descriptors() as u64);
    Ok(setrlimit(Resource::Nofile, Rlimit { current: limit, maximum: limit })?)
}

/// Descriptors a process. Capped, since peers size their tables by it.
pub(crate) fn descriptors() -> usize {
    getrlimit(Resource::Nofile).maximum.map_or(20_000, |limit| limit.min(20_000) as usize)
}

/// The core of the load and that of the proxy.
pub(crate) fn cores() -> Result<(usize, usize)> {
    let allowed = sched_getaffinity(None)?;
    let mut cores = (0..CpuSet::MAX_CPU).filter(|core| allowed.is_set(*core));
    let first = cores.next().context("no core is allowed")?;
    Ok((first, cores.next().unwrap_or(first)))
}

/// Pins this thread, and what it starts.
pub(crate) fn pin(core: usize) -> Result<()> {
    let mut set = CpuSet::new();
    set.set(core);
    Ok(sched_setaffinity(None, &set)?)
}
