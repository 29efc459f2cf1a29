//! Why a step missed the cache. Pure.
//!
//! BuildKit caches a step by its definition, by its parent (the layers that it is added to), and by the content of the
//! files that it copies or mounts from its sources. So a step always misses after its parent, but it can be cached
//! after a source has missed, and the steps that made a source are no part of what identifies it.

use std::collections::HashSet;

use sha2::{Digest as _, Sha256};

use super::stream::Node;
use super::{Judged, Miss};

/// Identifies a vertex across builds by its command and those of its parents, without their sources.
#[derive(Clone, Debug, Default)]
pub(super) struct Lineage {
    /// With the base image that it has in this build.
    pub(super) exact: i64,
    /// With whichever base image its stage has.
    pub(super) on_any_base: i64,
    /// The label of its `FROM`.
    base: Option<String>,
}

impl Lineage {
    pub(super) fn new(node: &Node, inputs: &[&Judged<'_>]) -> Self {
        let root = Self::default();
        let parent = parent(node, inputs).map_or(&root, |parent| &parent.lineage);
        let name = &node.name;
        Self {
            exact: extend(parent.exact, &name.command),
            on_any_base: extend(parent.on_any_base, name.base_of.as_ref().unwrap_or(&name.command)),
            base: if name.base_of.is_some() { name.label.clone() } else { parent.base.clone() },
        }
    }
}

fn extend(parent: i64, command: &[u8; 32]) -> i64 {
    let hash: [u8; 32] = Sha256::new_with_prefix(parent.to_le_bytes()).chain_update(command).finalize().into();
    hash.first_chunk().copied().map_or(0, i64::from_le_bytes)
}

/// The parent is the first input. A copy onto `scratch`, as each `COPY --link` is, has only its source.
fn parent<'a, 'n>(node: &Node, inputs: &[&'a Judged<'n>]) -> Option<&'a Judged<'n>> {
    inputs.first().copied().filter(|_| inputs.len() > 1 || !node.name.copies())
}

/// What is known of a step that has missed.
pub(super) struct Evidence<'a> {
    pub(super) node: &'a Node,
    pub(super) inputs: &'a [&'a Judged<'a>],
    pub(super) lineage: &'a Lineage,
    /// Whether it has run before with the same parents and sources. Earlier releases have stored only this.
    pub(super) has_run: bool,
    /// The lineages that had succeeded when the build began.
    pub(super) known: &'a HashSet<i64>,
}

impl Evidence<'_> {
    /// The reason, and the step that it names.
    pub(super) fn cause(&self) -> (&'static str, Option<String>) {
        let blame = |miss: &Miss| ("Input", miss.step.clone());
        if let Some(miss) = parent(self.node, self.inputs).and_then(|parent| parent.miss.as_ref()) {
            return blame(miss);
        }
        let is_known = self.has_run || self.known.contains(&self.lineage.exact);
        match self.inputs.iter().find_map(|source| source.miss.as_ref()) {
            // Without any lineages, a step after an edited source cannot be told from a new one, and is more common.
            Some(miss) if is_known || self.known.is_empty() => blame(miss),
            _ if !is_known && self.known.contains(&self.lineage.on_any_base) => {
                ("BaseImage", self.lineage.base.clone())
            }
            _ if !is_known => ("NewStep", None),
            _ if self.node.name.copies() || self.node.name.mounts_files => ("Content", None),
            _ => ("Unknown", None),
        }
    }
}
