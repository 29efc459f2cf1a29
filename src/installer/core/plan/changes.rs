//! The plan as a value: levels, changes and their counts. No IO.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use bko_base::object::{ObjectId, Runlevel};
use bko_base::readiness::Pin;
use serde::Serialize;
use serde_json::Value;

use super::difference::{FieldChange, mask};
use super::entry::InventoryEntry;
use super::observation::ApplyOptions;
use super::order::Wave;
use super::ownership::HelmRelease;
use super::prune::{Deletion, PruneGuard};
use super::release::ReleaseValues;
use super::replace::Loss;
use super::safe_default::SafeDefault;

/// What a run will change.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Plan {
    /// Every level that has objects, in order.
    pub levels: Vec<Level>,
    /// What goes when every level is ready, in order.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub deletions: Vec<Deletion>,
    /// Releases that Helm is made to forget at the end.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub releases: Vec<HelmRelease>,
    /// What is taken over of a release's values.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub values: Option<ReleaseValues>,
    /// Values that hold only because an earlier run was given them.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub remembered: BTreeMap<String, Value>,
    /// Values that were read from the cluster, by this run or an earlier one.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub derived: BTreeMap<String, Value>,
    /// Protections that the run switches on in an installation of an earlier release.
    #[serde(rename = "safeDefaults", skip_serializing_if = "Vec::is_empty")]
    pub safe_defaults: Vec<SafeDefault>,
    /// Values that keep the default of an earlier release.
    #[serde(rename = "earlierDefaults", skip_serializing_if = "BTreeMap::is_empty")]
    pub earlier_defaults: BTreeMap<String, Value>,
    /// Entries of the inventory that stay although nothing wants them.
    #[serde(skip)]
    pub kept: Vec<InventoryEntry>,
    /// What needs consent before anything is written.
    #[serde(rename = "needsConsent", serialize_with = "sentences", skip_serializing_if = "Vec::is_empty")]
    pub guards: Vec<(Option<ObjectId>, PruneGuard)>,
    /// Objects that the same run has made before, for the sake of its lock.
    #[serde(skip)]
    pub made: usize,
    /// Whether the record must be written, and why.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub record: Option<String>,
}

fn sentences<S: serde::Serializer>(guards: &[(Option<ObjectId>, PruneGuard)], to: S) -> Result<S::Ok, S::Error> {
    to.collect_seq(guards.iter().map(|(object, guard)| guard.sentence(object.as_ref())))
}

/// One runlevel of a plan.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Level {
    /// Which one.
    pub runlevel: Runlevel,
    /// Its objects in order; those of one wave are written at once.
    pub changes: Vec<Change>,
}

/// One object of a plan.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Change {
    /// The object.
    #[serde(flatten)]
    pub id: ObjectId,
    /// Component that it belongs to.
    pub component: String,
    /// Position within its level.
    pub wave: Wave,
    /// What will be done.
    #[serde(flatten)]
    pub action: Action,
    /// UID and generation of the live object, for waiting on what stays as it is.
    #[serde(skip)]
    pub live: Option<Pin>,
    /// What the record says of the object's content; Secret data left out.
    #[serde(skip)]
    pub digest: String,
    /// What it takes.
    #[serde(flatten)]
    pub apply_options: ApplyOptions,
    /// What is applied.
    #[serde(serialize_with = "Body::serialize_masked", rename = "object")]
    pub body: Body,
}

/// What will be done to an object.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(tag = "action", rename_all = "lowercase")]
pub enum Action {
    /// It will be created.
    Create,
    /// It will be changed.
    Configure {
        /// The fields that change.
        changes: Vec<FieldChange>,
    },
    /// It will be deleted and made anew.
    Recreate {
        /// The fields that change.
        changes: Vec<FieldChange>,
        /// Why it cannot be changed.
        why: String,
        /// What is lost on the way.
        loss: Loss,
    },
    /// It has done its work, and its time to live has removed it.
    Finished,
    /// It is as it should be and will not be written.
    Unchanged,
}

impl Action {
    /// Whether it writes.
    pub fn is_change(&self) -> bool {
        !matches!(self, Self::Unchanged | Self::Finished)
    }
}

/// A manifest that never shows Secret data when it is printed.
#[derive(Clone, PartialEq)]
pub struct Body(pub(super) Arc<Value>);

impl Body {
    /// The manifest as it goes to the API server.
    pub fn expose(&self) -> &Value {
        &self.0
    }

    /// The manifest with Secret data masked.
    pub fn masked(&self) -> Value {
        mask(Value::clone(&self.0))
    }

    fn serialize_masked<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.masked().serialize(serializer)
    }
}

impl fmt::Debug for Body {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.masked())
    }
}

impl Plan {
    /// Whether nothing at all will be written.
    pub fn is_empty(&self) -> bool {
        self.record.is_none()
            && self.deletions.is_empty()
            && self.releases.is_empty()
            && self.changes().all(|change| !change.action.is_change())
    }

    /// All objects, in order.
    pub fn changes(&self) -> impl Iterator<Item = &Change> {
        self.levels.iter().flat_map(|level| &level.changes)
    }

    /// How many objects are created, configured, recreated, deleted, unchanged.
    pub fn counts(&self) -> Counts {
        let counts = Counts { delete: self.deletions.len(), ..Counts::default() };
        let mut counts = self.changes().fold(counts, |mut counts, change| {
            *match change.action {
                Action::Create => &mut counts.create,
                Action::Configure { .. } => &mut counts.configure,
                Action::Recreate { .. } => &mut counts.recreate,
                Action::Unchanged | Action::Finished => &mut counts.unchanged,
            } += 1;
            counts
        });
        let made = self.made.min(counts.unchanged);
        counts.create += made;
        counts.unchanged -= made;
        counts
    }
}

/// How many objects each action concerns.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, serde::Deserialize)]
pub struct Counts {
    /// To be created.
    pub create: usize,
    /// To be changed.
    pub configure: usize,
    /// To be deleted and made anew.
    #[serde(default)]
    pub recreate: usize,
    /// To be deleted.
    #[serde(default)]
    pub delete: usize,
    /// Already as they should be.
    pub unchanged: usize,
}
