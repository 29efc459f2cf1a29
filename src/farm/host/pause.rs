//! Pauses the steps of running builds. A step can fill a small disk faster than a prune frees it.
//!
//! In: the daemons' processes. Out: a guard. IO: `/proc` and signals.

use std::time::Duration;

use rustix::process::Signal;
use tokio_util::task::AbortOnDropHandle;

use super::process::Process;
use super::procfs::{self, ProcessInfo};
use super::record::ProcessId;

/// Steps continue after this long, even if the guard still lives.
const LONGEST: Duration = Duration::from_secs(20);

/// Stopped processes. They continue when this is dropped.
struct Stopped(Vec<ProcessId>);

impl Drop for Stopped {
    fn drop(&mut self) {
        signal(&self.0, Signal::CONT);
    }
}

/// Stops the steps of these daemons until the guard is dropped. The daemons keep answering.
pub(super) fn steps_of(daemons: impl Iterator<Item = ProcessId>) -> AbortOnDropHandle<()> {
    let all = procfs::all();
    let stopped = Stopped(daemons.flat_map(|daemon| steps(daemon, &all)).collect());
    signal(&stopped.0, Signal::STOP);
    AbortOnDropHandle::new(tokio::spawn(async move {
        tokio::time::sleep(LONGEST).await;
        drop(stopped);
    }))
}

/// Continues the steps that an earlier `up` had paused when it was killed.
pub(super) fn resume(daemons: impl Iterator<Item = ProcessId>) {
    let all = procfs::all();
    daemons.for_each(|daemon| signal(&steps(daemon, &all), Signal::CONT));
}

fn signal(processes: &[ProcessId], signal: Signal) {
    processes.iter().filter_map(|id| Process::adopt(*id, None)).for_each(|process| process.signal(signal));
}

/// Everything that `buildkitd` has started. Its launchers carry the same `--config`.
fn steps(daemon: ProcessId, all: &[ProcessInfo]) -> Vec<ProcessId> {
    let Some(outer) = all.iter().find(|process| process.id == daemon) else { return Vec::new() };
    let inner = |outer: &&ProcessInfo| {
        all.iter().find(|process| process.parent == outer.id.pid && process.configuration() == outer.configuration())
    };
    let buildkitd = std::iter::successors(Some(outer), inner).last().unwrap_or(outer);
    procfs::descendants(buildkitd.id.pid, all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_are_paused_and_the_daemon_is_not() {
        let all = [
            (10, 1, "rootlesskit buildkitd --config a"),
            (11, 10, "slirp4netns"),
            (12, 10, "buildkitd --config a"),
            (13, 12, "runc run"),
            (14, 13, "make --config a"),
            (20, 1, "sshd"),
        ]
        .map(|(pid, parent, line)| ProcessInfo {
            id: ProcessId { pid, started: 0 },
            parent,
            group: 10,
            ended: false,
            arguments: line.split(' ').map(str::to_owned).collect(),
        });
        assert_eq!(steps(all[0].id, &all), [all[3].id, all[4].id]);
        assert_eq!(steps(ProcessId { pid: 10, started: 1 }, &all), [], "another process has the number");
    }
}
