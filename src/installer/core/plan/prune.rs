//! Decides which recorded objects that are no longer desired may be deleted.

use std::fmt;

use bko_base::object::{ObjectId, Runlevel};
use serde::Serialize;

use super::entry::InventoryEntry;
use super::order::Wave;

/// What became of an object that is recorded and no longer wanted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Orphan {
    /// It does not exist any more.
    Gone,
    /// It is another object of that name, or no longer labelled as ours.
    Foreign(String),
    /// It carries the annotation that keeps it, or stays with data.
    Kept,
    /// It is there and ours.
    Ours {
        /// Its UID.
        uid: String,
        /// Why it must not go without consent.
        guards: Vec<PruneGuard>,
    },
}

/// Why something must not be deleted without consent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case", tag = "brake")]
pub enum PruneGuard {
    /// A namespace holds what is not ours.
    Foreign {
        /// Some of the foreign objects.
        objects: Vec<String>,
    },
    /// A definition has live objects.
    Instances {
        /// How many.
        count: usize,
    },
    /// A volume holds data.
    Volume,
    /// Too much would go at once.
    Share {
        /// How many objects go.
        deleted: usize,
        /// How many objects are recorded.
        of: usize,
    },
}

impl PruneGuard {
    /// The guard against deleting more than a third of all objects at once.
    pub(crate) fn of_share(deleted: usize, of: usize) -> Option<Self> {
        (deleted * 3 > of).then_some(Self::Share { deleted, of })
    }

    /// The reason as people read it, after the object that it protects.
    pub fn sentence(&self, object: Option<&ObjectId>) -> String {
        object.map_or_else(|| self.to_string(), |object| format!("{object} {self}"))
    }
}

impl fmt::Display for PruneGuard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Foreign { objects } => {
                write!(f, "contains objects that do not belong to the installation: {}", objects.join(", "))
            }
            Self::Instances { count } => write!(f, "{count} objects of this kind exist"),
            Self::Volume => write!(f, "contains data"),
            Self::Share { deleted, of } => write!(f, "{deleted} of {of} objects would be deleted"),
        }
    }
}

/// An object that will be deleted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Deletion {
    /// The object.
    #[serde(flatten)]
    pub id: ObjectId,
    /// Its UID.
    #[serde(skip)]
    pub uid: String,
    /// Component that it belonged to.
    pub component: String,
    /// Its level.
    pub runlevel: Runlevel,
    /// What needs consent.
    #[serde(rename = "brakes", skip_serializing_if = "Vec::is_empty")]
    pub guards: Vec<PruneGuard>,
}

impl Deletion {
    /// The deletion of an object that no inventory has. It needs no consent.
    pub fn unrecorded(id: ObjectId, uid: Option<String>, component: &str) -> Self {
        let uid = uid.unwrap_or_default();
        Self { id, uid, component: component.to_owned(), runlevel: Runlevel::Rc0, guards: Vec::new() }
    }
}

/// Sorts deletions into the reverse of the apply order.
pub(super) fn sort_in_reverse(deletions: &mut [Deletion]) {
    deletions.sort_by_key(|d| std::cmp::Reverse((d.runlevel, Wave::of(&d.id), d.id.clone())));
}

/// What happens to objects that are recorded and no longer wanted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Pruned {
    /// The objects to delete, in reverse order of applying.
    pub deletions: Vec<Deletion>,
    /// Those that stay in the inventory.
    pub kept: Vec<InventoryEntry>,
    /// Those that are left alone and forgotten, and why.
    pub forgotten: Vec<(ObjectId, String)>,
}

impl Pruned {
    /// Sorts out the remains; `inventory` is how many objects are recorded.
    pub fn new(orphans: impl IntoIterator<Item = (InventoryEntry, Orphan)>) -> Self {
        let mut pruned = Self::default();
        for (entry, orphan) in orphans {
            match orphan {
                Orphan::Gone => {}
                Orphan::Foreign(why) => pruned.forgotten.push((entry.id, why)),
                Orphan::Kept => pruned.kept.push(entry),
                Orphan::Ours { uid, guards } => pruned.deletions.push(Deletion {
                    id: entry.id,
                    uid,
                    component: entry.component,
                    runlevel: entry.runlevel,
                    guards,
                }),
            }
        }
        sort_in_reverse(&mut pruned.deletions);
        pruned
    }

    /// Everything that needs consent: the object, or the whole, and why.
    pub fn guards(&self, inventory: usize) -> Vec<(Option<ObjectId>, PruneGuard)> {
        let own = self.deletions.iter().flat_map(|d| d.guards.iter().map(|guard| (Some(d.id.clone()), guard.clone())));
        let mut all: Vec<_> = own.collect();
        all.extend(PruneGuard::of_share(self.deletions.len(), inventory).map(|guard| (None, guard)));
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(runlevel: Runlevel, kind: &str, name: &str) -> InventoryEntry {
        let id = ObjectId::core(kind, None, name);
        InventoryEntry { id, uid: None, component: "c".into(), runlevel, digest: String::new(), added: None }
    }

    fn ours() -> Orphan {
        Orphan::Ours { uid: "u".into(), guards: Vec::new() }
    }

    #[test]
    fn what_came_last_goes_first_and_only_what_is_ours() {
        let pruned = Pruned::new([
            (entry(Runlevel::Rc0, "Namespace", "farm"), ours()),
            (entry(Runlevel::Rc1, "ConfigMap", "a"), ours()),
            (entry(Runlevel::Rc3, "Service", "s"), ours()),
            (entry(Runlevel::Rc1, "ServiceAccount", "acc"), ours()),
            (entry(Runlevel::Rc3, "Service", "gone"), Orphan::Gone),
            (entry(Runlevel::Rc3, "Service", "kept"), Orphan::Kept),
            (entry(Runlevel::Rc3, "Service", "theirs"), Orphan::Foreign("another".into())),
        ]);
        let order: Vec<&str> = pruned.deletions.iter().map(|d| d.id.name.as_str()).collect();
        assert_eq!(order, ["s", "a", "acc", "farm"]);
        assert_eq!(pruned.kept.len(), 1);
        assert_eq!(pruned.forgotten.len(), 1);
        assert_eq!(pruned.guards(12), []);
        assert_eq!(pruned.guards(11), [(None, PruneGuard::Share { deleted: 4, of: 11 })]);
    }
}
