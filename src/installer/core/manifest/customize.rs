//! Patches and common labels of profiles, in Kustomize's syntax.
//!
//! In: the [`KEYS`] of each profile, and the rendered objects. Out: the changed objects, or faults.
//! IO: none; the caller has replaced each `path` of a patch by `patch` and `source`.
//!
//! Each profile acts like an overlay on the profiles before it: its patches apply first, and then
//! its labels. No message quotes a value of an object, because the object may be a Secret.

mod fields;
mod guard;
mod labels;
mod merge;
mod operations;
mod patch;
mod restart;
mod schema;
mod selector;
mod target;
#[cfg(test)]
mod tests;

use bko_base::fault::Fault;
use bko_base::object::Object;
use serde_json::{Map, Value};

use labels::Labels;
use patch::Patch;

/// The keys of a profile that this module reads.
pub(crate) const KEYS: [&str; 3] = ["patches", "labels", "commonLabels"];

/// Most patches and sets of labels in all profiles together. Each document of a patch counts.
const MAX_STEPS: usize = 500;

/// The patches and labels of a chain of profiles, in the order of applying.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Customizations {
    steps: Vec<Step>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Step {
    /// The profile's file.
    place: String,
    /// The entry within the profile, such as `patches[2] (replicas.yaml)`.
    entry: String,
    change: Change,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Change {
    Patch(Box<Patch>),
    Labels(Labels),
}

impl Customizations {
    /// Adds the patches and labels of the next profile of the chain. `map` is the whole profile.
    pub(crate) fn add_profile(&mut self, place: &str, map: &Map<String, Value>, faults: &mut Vec<Fault>) {
        let mut entries: Vec<(String, Result<Vec<Change>, String>)> = Vec::new();
        let mut list = |key: &str| {
            fields::list(map, key).unwrap_or_else(|message| {
                faults.push(Fault::of(place, message));
                &[]
            })
        };
        for (index, entry) in list("patches").iter().enumerate() {
            let source = entry["source"].as_str().map(|path| format!(" ({path})")).unwrap_or_default();
            let changes =
                patch::parse(entry).map(|all| all.into_iter().map(|patch| Change::Patch(Box::new(patch))).collect());
            entries.push((format!("patches[{index}]{source}"), changes));
        }
        let as_changes = |labels: Labels| vec![Change::Labels(labels)];
        for (index, entry) in list("labels").iter().enumerate() {
            entries.push((format!("labels[{index}]"), Labels::parse_entry(entry).map(as_changes)));
        }
        if let Some(pairs) = fields::given(map, "commonLabels") {
            entries.push(("commonLabels".to_owned(), Labels::parse(pairs, true).map(as_changes)));
        }
        for (entry, changes) in entries {
            if let Err(message) = changes.and_then(|changes| self.add_entry(place, &entry, changes)) {
                faults.push(Fault::of(place, format!("{entry}: {message}")));
            }
        }
    }

    fn add_entry(&mut self, place: &str, entry: &str, changes: Vec<Change>) -> Result<(), String> {
        if self.steps.len() + changes.len() > MAX_STEPS {
            return Err(format!("the profiles have more than the limit of {MAX_STEPS} patches and sets of labels"));
        }
        let has_several = changes.len() > 1;
        for (index, change) in changes.into_iter().enumerate() {
            let entry = if has_several { format!("{entry}, document {}", index + 1) } else { entry.to_owned() };
            self.steps.push(Step { place: place.to_owned(), entry, change });
        }
        Ok(())
    }

    /// Changes the objects, but never their identity or order. After a fault they must not be used.
    pub(crate) fn apply(&self, objects: &mut [Object]) -> Vec<Fault> {
        if self.steps.is_empty() {
            return Vec::new();
        }
        let originals = objects.to_vec();
        let mut faults = Vec::new();
        for Step { place, entry, change } in &self.steps {
            let outcome = match change {
                Change::Patch(patch) => patch.apply(objects),
                Change::Labels(labels) => labels.apply(objects),
            };
            if let Err(message) = outcome {
                faults.push(Fault::of(place.as_str(), format!("{entry}: {message}")));
            }
        }
        restart::mark_readers_of_patched_config(&originals, objects);
        faults
    }
}
