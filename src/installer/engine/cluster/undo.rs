//! The hook by which a family undoes its own state when the installation goes back to an earlier revision. No IO.

use bko_base::object::{Object, Runlevel};
use futures::future::LocalBoxFuture;

use super::Cluster;

/// Undoes a family's state in a rollback, and in the return after a failed run.
///
/// It is called for each level, after the level is applied and before it is waited for. Earlier levels have been waited
/// for, and the workloads of this level go back while it runs. A killed run is repeated, so the hook must be
/// idempotent. Its error fails the run, but only after the other levels are applied.
pub type UndoHook = for<'a> fn(&'a Cluster, &'a Undo<'a>) -> LocalBoxFuture<'a, anyhow::Result<()>>;

/// The revision that the installation goes back to, and how far it has come.
#[derive(Clone, Copy, Debug)]
pub struct Undo<'a> {
    /// The version that rendered the revision's objects.
    pub version: &'a str,
    /// All objects of the revision, without Secret data.
    pub objects: &'a [Object],
    /// The level that has just been applied.
    pub level: Runlevel,
}

impl Undo<'_> {
    /// Whether this object is in the level that has just been applied.
    pub fn has_applied(&self, kind: &str, namespace: &str, name: &str) -> bool {
        let mut ids = self.objects.iter().filter(|object| object.runlevel == self.level).map(|object| &object.id);
        ids.any(|id| id.kind == kind && id.namespace.as_deref() == Some(namespace) && id.name == name)
    }
}
