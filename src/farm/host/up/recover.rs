//! Daemons of an earlier run: those of a project go on, the others end.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use super::UpError;
use crate::process::Process;
use crate::record::ProcessId;
use crate::runtime::{Kind, Runtime};
use crate::shared::HostState;
use crate::writer::Change;
use crate::{clock, procfs, recovery};

type Recorded = HashMap<String, Option<ProcessId>>;

/// Returns the daemons that go on.
pub(super) async fn recover(core: &Arc<HostState>) -> Result<HashMap<String, Process>, UpError> {
    let records = core.index.all();
    let recorded = records.iter().map(|record| (record.project.spec.key.clone(), record.process)).collect();
    let mut found = processes(core, &recorded);
    let daemons = match &core.runtime {
        Runtime::Process { .. } => {
            end(&core.runtime, &found).await;
            found.daemons
        }
        Runtime::Incus(incus) => {
            // The last `up` had the other runtime.
            found.orphans.extend(found.daemons.drain());
            if !found.orphans.is_empty() {
                let former = Runtime::open(Kind::Process, None, &core.common.layout);
                end(&former, &found).await;
                former.sweep(&HashSet::new()).await;
                former.close();
            }
            incus.running().await?.into_iter().filter(|(key, _)| recorded.contains_key(key)).collect()
        }
    };
    let daemons: HashMap<_, _> =
        daemons.into_iter().filter_map(|(key, id)| Some((key.clone(), core.runtime.adopt(&key, id)?))).collect();
    core.runtime.sweep(&daemons.keys().cloned().collect()).await;
    for (key, process) in &recorded {
        let running = daemons.get(key).map(Process::id);
        if *process != running {
            core.writer.submit(key, Change::Process(running)).await?;
        }
    }
    if clock::rewind(core).await? > 0 {
        tracing::warn!(
            "the state has timestamps in the future, so this host's clock was set back or is wrong: they are \
                 reset to now"
        );
    }
    Ok(daemons)
}

/// The daemons that are processes of this host.
fn processes(core: &HostState, recorded: &Recorded) -> recovery::Found {
    let programs = &core.common.programs;
    let programs = [Some(&programs.buildkitd), programs.rootlesskit.as_ref()].into_iter().flatten();
    let programs = programs.filter_map(|path| procfs::file(path)).collect();
    let owner = recovery::Owner { user: rustix::process::getuid().as_raw(), programs };
    let is_ours =
        |seen: &procfs::ProcessInfo, noted| procfs::identity(seen.id).is_some_and(|who| owner.has(who, noted));
    let found = recovery::sort(&core.common.layout, recorded, &procfs::all(), is_ours);
    for foreign in &found.foreign {
        tracing::warn!(process.pid = foreign.pid, "ignoring a process that only looks like a daemon of this farm");
    }
    found
}

/// Ends the orphans.
async fn end(runtime: &Runtime, found: &recovery::Found) {
    let orphan = |(key, id): &(String, _)| match found.daemons.contains_key(key) {
        // It may be in the cgroup of the daemon that goes on.
        true => Process::adopt(*id, None),
        false => runtime.adopt(key, *id),
    };
    let mut orphans: Vec<_> = found.orphans.iter().filter_map(orphan).collect();
    futures::future::join_all(orphans.iter_mut().map(|orphan| {
        tracing::warn!(process.pid = orphan.id().pid, "stopping a daemon that belongs to no project");
        orphan.stop(Duration::from_secs(10))
    }))
    .await;
}
