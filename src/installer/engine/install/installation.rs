//! What a run installs, and what it may do. Values only; no IO.

use std::collections::BTreeSet;
use std::sync::Arc;

use bko_base::object::ObjectId;
use bko_core::manifest::{Rendered, STORED_PROFILE};
use bko_core::plan::{Consent, Settings};

use super::failpoint::Failpoint;
use super::image::{BundledImages, ImageOrigin};
use crate::image::Executables;

/// What is to be installed, and how.
#[derive(Clone, Debug)]
pub struct Installation {
    /// The rendered bundle.
    pub rendered: Rendered,
    /// What it was rendered from, for the record.
    pub settings: Settings,
    /// What is allowed, and what is left out.
    pub options: Options,
}

/// What a run may do.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Take over fields that other managers own.
    pub force_conflicts: bool,
    /// Install although checks of the cluster fail.
    pub skip_checks: bool,
    /// Take over an installation of a predecessor.
    pub adopt: bool,
    /// Delete what needs consent.
    pub confirm_prune: bool,
    /// After a failure, do not return to the last good revision.
    pub keep_failed: bool,
    /// The run is a step of a restore, which no return undoes.
    pub is_restore: bool,
    /// Work and data that may be lost.
    pub scope: Scope,
    /// Only these components, unless empty.
    pub only: Vec<String>,
    /// All but these components.
    pub skip: Vec<String>,
    /// How the image of our pods gets to the nodes.
    pub image: ImageOrigin,
    /// What that image is made of, unless it is named.
    pub executables: Executables,
    /// Images to copy before the first write.
    pub bundle: Option<Arc<BundledImages>>,
    /// Objects that their level does not wait for, because the caller does once the lock is free, or because they were
    /// broken before the run that is undone.
    pub awaited_later: BTreeSet<ObjectId>,
    /// Where to cut the run off, for tests of what follows.
    pub stop_after: Option<Failpoint>,
}

impl Options {
    pub(super) fn consent(&self) -> Consent {
        Consent { adopt: self.adopt, force: self.force_conflicts, look: false, prune: self.confirm_prune }
    }

    /// Whether a run leaves a component as it is. The copy of the profile is always updated, as the record is.
    pub fn leaves(&self, component: &str) -> bool {
        let named = |list: &[String]| list.iter().any(|name| name == component);
        component != STORED_PROFILE && (named(&self.skip) || (!self.only.is_empty() && !named(&self.only)))
    }
}

impl Installation {
    /// An installation as it is, to be looked at.
    pub fn of(rendered: Rendered, settings: Settings) -> Self {
        Self { rendered, settings, options: Options::default() }
    }
}

/// What a run may destroy.
#[derive(Clone, Debug, Default)]
pub struct Scope {
    /// Data of families that goes too, by its name.
    pub delete: BTreeSet<String>,
    /// Work of families that may be cut, by its name.
    pub cut: BTreeSet<String>,
}
