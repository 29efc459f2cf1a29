//! What an app may have only so many of. These are counted before the edits are tried, because each edit that a try
//! refuses costs another reading of the whole file.

use std::collections::{BTreeMap, BTreeSet};

use bko_apps_core::paths;
use bko_apps_core::validate::{MAX_PORTS, MAX_SITES, MOST_FILES, MOST_VOLUMES};

use super::{Change, Edit};

/// A kind of thing with its limit, and the process that the limit is for. A limit of the whole app has none.
type Limit<'c> = (&'static str, usize, Option<&'c str>);

#[derive(Default)]
pub(super) struct Counts<'c>(BTreeMap<Limit<'c>, BTreeSet<String>>);

/// The limit that a change counts against, and what tells its thing from the others.
fn counted(change: &Change) -> Option<(Limit<'_>, String)> {
    let item = |process: &str| format!("{process} {}", change.value);
    match Vec::from_iter(change.path.iter().map(String::as_str))[..] {
        ["volumes", name, ..] => Some((("volumes", MOST_VOLUMES, None), name.to_owned())),
        ["processes", _, "sites", name, ..] => Some((("sites", MAX_SITES, None), name.to_owned())),
        ["processes", process, "publicPorts"] => Some((("public ports", MAX_PORTS, None), item(process))),
        ["processes", process, "paths"] => Some((("paths", paths::MOST, None), item(process))),
        ["processes", process, "files"] => Some((("files", MOST_FILES, Some(process)), item(process))),
        _ => None,
    }
}

impl<'c> Counts<'c> {
    /// Counts what an edit adds, or says which limit that would exceed.
    pub(super) fn add(&mut self, edit: &'c Edit) -> Result<(), String> {
        for (limit @ (kind, most, process), thing) in edit.changes.iter().filter_map(counted) {
            let things = self.0.entry(limit).or_default();
            if things.len() >= most && !things.contains(&thing) {
                let owner = if process.is_some() { "a process" } else { "an app" };
                return Err(format!("{owner} can have at most {most} {kind}"));
            }
            things.insert(thing);
        }
        Ok(())
    }
}
