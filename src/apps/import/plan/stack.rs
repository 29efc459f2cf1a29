//! The edits that only a stack needs. They take no key, because their origin may be a whole service, whose unknown keys
//! must still be named.

use serde_json::{Value, json};

use super::{Change, DEFAULT_VOLUME_SIZE, Edit, LONGEST_PROCESS, Plan, Volume, label_or, push, set};
use crate::import::Node;
use crate::import::note::Kind;

impl Plan {
    pub(in crate::import) fn begin_stack(&mut self) {
        self.is_stack = true;
    }

    fn derive(&mut self, from: &Node<'_>, changes: Vec<Change>) {
        self.edits.push(Edit { origin: from.origin(), changes, note: None });
    }

    /// Sets a key.
    pub(in crate::import) fn put(&mut self, from: &Node<'_>, path: &[&str], value: impl Into<Value>) {
        self.derive(from, vec![set(path, value)]);
    }

    /// Adds an item to a list.
    pub(in crate::import) fn append(&mut self, from: &Node<'_>, path: &[&str], value: impl Into<Value>) {
        self.derive(from, vec![push(path, value)]);
    }

    /// Mounts a volume. `mount` has all keys of the mount but its name.
    pub(in crate::import) fn mount(
        &mut self,
        from: &Node<'_>,
        process: &str,
        volume: &Volume<'_>,
        mount: Value,
        stop_for_backup: bool,
    ) {
        let name = self.volume_name(volume);
        let mut named = json!({"name": name});
        bko_base::json::merge(&mut named, mount);
        let mut changes = vec![
            set(&["volumes", &name, "size"], DEFAULT_VOLUME_SIZE),
            push(&["processes", process, "volumes"], named),
        ];
        changes.extend(stop_for_backup.then(|| set(&["volumes", &name, "stopForBackup"], true)));
        self.derive(from, changes);
    }

    /// Names a service, a mount or a public port that is not carried over.
    pub(in crate::import) fn lose(&mut self, from: &Node<'_>, advice: &str) {
        self.has_loss = true;
        self.say(from, Kind::Left, advice);
    }

    /// A name for a process or a site that is near to `wanted`, and that no other of its kind has.
    pub(in crate::import) fn short_name(&mut self, kind: &'static str, identity: &str, wanted: &str) -> String {
        let label = label_or(wanted, kind);
        let short = label[..label.len().min(LONGEST_PROCESS)].trim_end_matches('-');
        self.names.unique(kind, identity, short, LONGEST_PROCESS)
    }
}
