//! After a start: which daemons of an earlier run still live. Pure.

use std::collections::{HashMap, HashSet};

use super::layout::Layout;
use super::procfs::{Identity, ProcessInfo};
use super::record::ProcessId;

/// What was found.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Found {
    /// The daemon of each project: its builds may go on.
    pub daemons: HashMap<String, ProcessId>,
    /// Daemons that no project owns any more, each with its former project.
    pub orphans: Vec<(String, ProcessId)>,
    /// Processes that only claim to be our daemons. They are left alone.
    pub foreign: Vec<ProcessId>,
}

/// The criteria for our own processes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Owner {
    /// The current user.
    pub user: u32,
    /// What daemons are started with, by device and inode.
    pub programs: Vec<(u64, u64)>,
}

impl Owner {
    /// Whether a process that names one of our configurations is ours: anybody can give a process such a command
    /// line. `noted` is whether it is the very one that was started for that project; its program may have been
    /// replaced since.
    pub fn has(&self, who: Identity, noted: bool) -> bool {
        let known = || who.executable.is_some_and(|file| self.programs.contains(&file));
        who.user == self.user && (noted || known())
    }
}

/// Sorts the processes of the host. `recorded` has every project, and the process that was last
/// noted for it; `is_ours` decides whether a process is trusted, given whether it is the noted one.
///
/// A trusted process is ours if its command line names a configuration below the state folder. In a
/// chain of such processes, the topmost counts. If two claim a project, the recorded one wins, else
/// the older.
pub fn sort(
    layout: &Layout,
    recorded: &HashMap<String, Option<ProcessId>>,
    all: &[ProcessInfo],
    is_ours: impl Fn(&ProcessInfo, bool) -> bool,
) -> Found {
    let claims =
        all.iter().filter(|seen| !seen.ended).filter_map(|seen| Some((layout.owner(seen.configuration()?)?, seen)));
    let noted = |key: &str, seen: &ProcessInfo| recorded.get(key) == Some(&Some(seen.id));
    let (ours, foreign): (Vec<_>, Vec<_>) = claims.partition(|(key, seen)| is_ours(seen, noted(key, seen)));
    let pids: HashSet<_> = ours.iter().map(|(_, seen)| seen.id.pid).collect();
    let mut first: Vec<_> = ours.into_iter().filter(|(_, seen)| !pids.contains(&seen.parent)).collect();
    first.sort_by_key(|(key, seen)| (recorded.get(key) != Some(&Some(seen.id)), seen.id.started));
    let mut found = Found { foreign: foreign.iter().map(|(_, seen)| seen.id).collect(), ..Found::default() };
    for (key, seen) in first {
        if recorded.contains_key(&key) && !found.daemons.contains_key(&key) {
            found.daemons.insert(key, seen.id);
        } else {
            found.orphans.push((key, seen.id));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seen(pid: u32, parent: u32, key: &str, started: u64) -> ProcessInfo {
        let config = format!("/s/daemons/{key}/buildkitd.toml");
        let arguments = ["buildkitd", "--config", &config].map(str::to_owned).to_vec();
        ProcessInfo { id: ProcessId { pid, started }, parent, group: pid, ended: false, arguments }
    }

    #[test]
    fn daemons_are_told_from_their_helpers_and_from_orphans() {
        let layout = Layout::new("/s".into()).unwrap();
        let id = |pid, started| ProcessId { pid, started };
        let all = [
            // rootlesskit, its second half, and the daemon.
            seen(10, 1, "p1", 100),
            seen(11, 10, "p1", 101),
            seen(12, 11, "p1", 102),
            // Two of one project: the second is recorded.
            seen(20, 1, "p2", 100),
            seen(21, 1, "p2", 101),
            // Of a project that nobody knows, of another farm, and one that has ended.
            seen(30, 1, "p3", 100),
            ProcessInfo {
                arguments: vec!["buildkitd".into(), "--config".into(), "/t/daemons/p1/buildkitd.toml".into()],
                ..seen(40, 1, "p1", 100)
            },
            ProcessInfo { ended: true, ..seen(50, 1, "p4", 100) },
            // Older than the daemon that it pretends to be.
            seen(60, 1, "p1", 1),
        ];
        let recorded = [("p1", None), ("p2", Some(id(21, 101))), ("p4", Some(id(50, 100)))];
        let recorded = recorded.map(|(key, process)| (key.to_owned(), process)).into();
        let mut found = sort(&layout, &recorded, &all, |seen, _| seen.id.pid != 60);
        found.orphans.sort_by_key(|(_, id)| id.pid);
        let daemons = [("p1".to_owned(), id(10, 100)), ("p2".to_owned(), id(21, 101))].into();
        assert_eq!(
            found,
            Found {
                daemons,
                orphans: vec![("p2".to_owned(), id(20, 100)), ("p3".to_owned(), id(30, 100))],
                foreign: vec![id(60, 1)]
            }
        );
    }

    #[test]
    fn a_process_is_ours_by_its_user_and_what_it_runs_or_by_when_it_was_started() {
        let owner = Owner { user: 7, programs: vec![(1, 2)] };
        let who = |user, executable| Identity { user, executable };
        assert!(owner.has(who(7, Some((1, 2))), false));
        // BuildKit was replaced under a daemon that we started.
        assert!(owner.has(who(7, Some((1, 3))), true) && owner.has(who(7, None), true));
        for (user, executable, noted) in
            [(7, Some((1, 3)), false), (7, None, false), (8, Some((1, 2)), false), (8, Some((1, 2)), true)]
        {
            assert!(!owner.has(who(user, executable), noted), "{user} {executable:?} {noted}");
        }
    }
}
