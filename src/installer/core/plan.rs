//! The plan: what a run will change, in order.
//!
//! In: the desired objects, what the API server showed and predicted for each, the record of the
//! last run. Out: [`Plan`], a value that leaves nothing to decide while it runs; it is printed
//! exactly as it is executed, and Secret data is masked in everything printed. IO: none.

mod changes;
mod check;
mod definition;
mod diff_excerpt;
mod difference;
mod downtime;
mod entry;
mod fallback;
mod fields;
mod observation;
mod order;
pub mod orphan;
mod ownership;
pub mod prediction;
mod print;
mod prune;
mod record;
mod release;
pub mod removal;
mod replace;
mod safe_default;
mod unchanged;

use std::collections::{BTreeMap, BTreeSet};

use bko_base::object::{Object, ObjectId, Runlevel};
use bko_base::readiness::Pin;
use serde_json::Value;
use sha2::{Digest, Sha256};

pub use changes::{Action, Body, Change, Counts, Level, Plan};
pub use check::{BrokenInvariant, check};
pub use definition::{Tightened, Tightening, dropped_served, dropped_stored, holds_data, storage, tightened, violates};
pub use difference::{FieldChange, MASK, difference, is_secret, mask};
pub use downtime::{containers_to_pull, stops_first};
pub use entry::InventoryEntry;
pub use fallback::{MAY_HOLD_DATA, NoFallback, fallback, kept_by_return, undone_creator};
pub use observation::{ApplyOptions, Observation, Observations};
pub use order::{STORED_PROFILE_MAP, Wave};
pub use ownership::{
    Consent, Contested, FieldConflict, FieldPolicy, HelmRelease, Policy, Resolution, drop_placeholders, helm_release,
    is_applied, is_left_as_is, is_ours, predecessors, resolve, taken_over, tracker, without, without_predecessors,
};
pub use prune::{Deletion, Orphan, PruneGuard, Pruned};
pub use record::{FORMAT, HISTORY, Origin, PREVIOUS_RELEASE, Progress, Record, Revision, Run, Settings};
pub use release::{Chart, MappedValues, ReleaseValues};
pub use replace::{Cause, Loss, immutable, loss};
pub use safe_default::SafeDefault;
pub use unchanged::is_noop_apply;

/// What shall be there.
#[derive(Clone, Debug, Default)]
pub struct Desired {
    /// Every object, once.
    pub objects: Vec<Object>,
    /// Secrets of authorities. They are written before everything that they
    /// signed: a run cut in between must leave no certificate whose authority's
    /// key is lost.
    pub authorities: BTreeSet<ObjectId>,
    /// Components that this run leaves as they are.
    pub untouched: BTreeSet<String>,
}

/// Why no plan can be made.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum PlanError {
    /// A desired object was never looked at.
    #[error("{0} was not observed")]
    NotObserved(ObjectId),
}

/// Decides what a run will change. `pruned` is what became of recorded
/// objects that are no longer desired.
///
/// # Errors
/// When a desired object has no observation.
pub fn plan(
    desired: &Desired,
    observed: &Observations,
    pruned: Pruned,
    installed: Option<&Record>,
    settings: &Settings,
) -> Result<Plan, PlanError> {
    let mut levels: BTreeMap<Runlevel, Vec<Change>> = BTreeMap::new();
    for object in &desired.objects {
        let observation = observed.get(&object.id).ok_or_else(|| PlanError::NotObserved(object.id.clone()))?;
        let wave = if desired.authorities.contains(&object.id) { Wave::Authorities } else { Wave::of(&object.id) };
        let mut change = change(object, wave, observation);
        if let Some(uid) = record::finished(object, &change, installed) {
            change.action = Action::Finished;
            change.live = Some(Pin { uid: Some(uid), ..Default::default() });
        }
        levels.entry(object.runlevel).or_default().push(change);
    }
    let mut levels: Vec<Level> = levels.into_iter().map(|(runlevel, changes)| Level { runlevel, changes }).collect();
    for level in &mut levels {
        level.changes.sort_by(|a, b| (a.wave, &a.id).cmp(&(b.wave, &b.id)));
    }
    let recorded = installed.map_or(0, |record| record.inventory.len());
    let guards = pruned.guards(recorded);
    let Pruned { deletions, mut kept, .. } = pruned;
    let untouched = installed.into_iter().flat_map(|record| &record.inventory);
    kept.extend(untouched.filter(|entry| desired.untouched.contains(&entry.component)).cloned());
    let mut plan = Plan {
        levels,
        deletions,
        releases: Vec::new(),
        values: None,
        remembered: Default::default(),
        derived: Default::default(),
        safe_defaults: Vec::new(),
        earlier_defaults: Default::default(),
        kept,
        guards,
        made: 0,
        record: None,
    };
    plan.record = record::pending(&plan, installed, settings);
    Ok(plan)
}

/// The recorded objects that are no longer desired.
pub fn unwanted(desired: &Desired, installed: Option<&Record>) -> Vec<InventoryEntry> {
    let wanted: BTreeSet<_> = desired.objects.iter().map(|object| object.id.to_ref()).collect();
    let inventory = installed.into_iter().flat_map(|record| &record.inventory);
    let unwanted =
        inventory.filter(|entry| !desired.untouched.contains(&entry.component) && !wanted.contains(&entry.id.to_ref()));
    unwanted.cloned().collect()
}

fn change(object: &Object, wave: Wave, observation: &Observation) -> Change {
    let pin = |live| Some(Pin::of(live));
    let (action, live, apply_options) = match observation {
        Observation::Absent | Observation::Unserved => (Action::Create, None, ApplyOptions::default()),
        Observation::Unchanged { live } => (Action::Unchanged, Some(live.clone()), ApplyOptions::default()),
        Observation::Present { live, predicted, apply_options } => {
            let mut changes = difference(live, predicted);
            if changes.is_empty() && !apply_options.predecessors.is_empty() {
                changes.push(FieldChange::of_ownership(&apply_options.predecessors));
            }
            let action = if changes.is_empty() { Action::Unchanged } else { Action::Configure { changes } };
            (action, pin(live), apply_options.clone())
        }
        Observation::Immutable { live, predicted, why, loss } => {
            let changes = difference(live, predicted);
            (Action::Recreate { changes, why: why.clone(), loss: *loss }, pin(live), ApplyOptions::default())
        }
    };
    Change {
        id: object.id.clone(),
        component: object.component.clone(),
        wave,
        action,
        live,
        digest: digest(&object.body),
        body: Body(without(&object.body, &apply_options.ignore_fields)),
        apply_options,
    }
}

/// A digest of a manifest's content. Secret data does not go into it: a digest
/// of a weak secret would give the secret away.
fn digest(body: &Value) -> String {
    let mut canonical = mask(body.clone());
    canonical.sort_all_objects();
    let hash = Sha256::digest(canonical.to_string().as_bytes());
    format!("sha256:{}", hex::encode(&hash[..16]))
}
