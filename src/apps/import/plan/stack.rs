//! The edits that only a stack needs. They take no key, because their origin may be a whole service, whose unknown keys
//! must still be named.

use serde_json::{Value, json};

use super::{Change, DEFAULT_VOLUME_SIZE, Edit, LONGEST_PROCESS, Plan, Volume, label_or, push, set};
use crate::import::Node;
use crate::import::account::Part;
use crate::import::note::Kind;

impl Plan {
    pub(in crate::import) fn begin_stack(&mut self) {
        self.is_stack = true;
    }

    fn derive(&mut self, from: &Node<'_>, changes: Vec<Change>) {
        from.claim();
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

    /// Names a loss at a key. On a service that still runs, it does not concern the service's keys.
    pub(in crate::import) fn lose(&mut self, from: &Node<'_>, advice: &str) {
        from.claim();
        self.say(from, Kind::Left, advice);
    }

    /// Whether [`Self::lose`] has named this key.
    pub(in crate::import) fn has_loss_at(&self, from: &Node<'_>) -> bool {
        let origin = from.origin();
        self.notes.iter().any(|note| note.kind == Kind::Left && note.origin == origin)
    }

    /// Whether an add-on replaces this service.
    pub(in crate::import) fn has_addon_for(&self, service: &Node<'_>) -> bool {
        let origin = service.origin();
        let mut own = self.edits.iter().filter(|edit| edit.origin == origin);
        own.any(|edit| edit.changes.iter().any(|change| change.path[0] == "bindings"))
    }

    /// Adds parts of the project to its account.
    pub(in crate::import) fn account_for(&mut self, parts: Vec<Part>) {
        self.parts.extend(parts);
    }

    /// A name for a process or a site that is near to `wanted`, and that no other of its kind has.
    pub(in crate::import) fn short_name(&mut self, kind: &'static str, identity: &str, wanted: &str) -> String {
        let label = label_or(wanted, kind);
        let short = label[..label.len().min(LONGEST_PROCESS)].trim_end_matches('-');
        self.names.unique(kind, identity, short, LONGEST_PROCESS)
    }
}
