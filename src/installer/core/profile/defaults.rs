//! Defaults that have changed between releases. Pure.
//!
//! An installation takes each of a component's `safeDefaults` with its upgrade, and the plan names it. It keeps its
//! `earlierDefaults`, whose change would delete history or alter what users see. Each run records both as it used them,
//! so an installation that has the component and no such entry was made before the change. Any other entry of the
//! record is a default that was read from the cluster.

use std::collections::BTreeMap;

use serde_json::Value;

use super::MIRROR_ALL;
use super::values::{Kept, Layers, Source, Values};
use crate::bundle::{Bundle, Component};
use crate::plan::SafeDefault;

/// The defaults that an installation has had so far. `has` says whether it has a component.
pub fn kept_defaults(
    bundle: &Bundle,
    recorded: &BTreeMap<String, Value>,
    has: impl Fn(&str) -> bool,
) -> BTreeMap<String, Value> {
    let before_the_changes = |component: &Component| {
        let unsafe_ones = component.safe_defaults.iter().map(|(name, change)| (name.clone(), change.was.clone()));
        Vec::from_iter(component.earlier_defaults.clone().into_iter().chain(unsafe_ones))
    };
    // A component without templates leaves no trace in an export, so those that need it tell that it is there.
    let is_needed =
        |name: &String| bundle.components.values().any(|other| other.needs.contains(name) && has(&other.name));
    let installed =
        bundle.components.values().filter(|it| has(&it.name) || (it.files.is_empty() && is_needed(&it.name)));
    installed.flat_map(before_the_changes).chain(recorded.clone()).collect()
}

/// Today's default of a value. A protection that no value switches is on.
fn current_default(bundle: &Bundle, name: &str) -> Value {
    bundle.values.get(name).map_or(Value::Bool(true), |declared| declared.spec.default.clone())
}

impl Layers<'_> {
    /// The layer below the profile.
    pub(super) fn defaults(&mut self, kept: &BTreeMap<String, Value>) {
        let bundle = self.bundle;
        for (name, raw) in kept {
            if bundle.components.values().any(|it| it.safe_defaults.contains_key(name)) {
                self.values.defaults.insert(name.clone(), current_default(bundle, name));
                continue;
            }
            let Some(spec) = bundle.values.get(name).map(|declared| &declared.spec) else { continue };
            let Ok(value) = spec.accept(raw) else { continue };
            if value != spec.default {
                let has_changed =
                    name == MIRROR_ALL || bundle.components.values().any(|it| it.earlier_defaults.contains_key(name));
                let source = if has_changed { Source::EarlierDefault } else { Source::Cluster };
                self.assign(name, value.clone(), source, Kept::No);
            }
            self.values.defaults.insert(name.clone(), value);
        }
    }
}

impl Values {
    /// The defaults that the record keeps: those that have changed, and those that were read from the cluster.
    pub fn defaults(&self) -> &BTreeMap<String, Value> {
        &self.defaults
    }

    /// The values that were read from the cluster, and that nothing overrides.
    pub fn derived(&self) -> BTreeMap<String, Value> {
        self.with_source(&Source::Cluster)
    }

    /// The values that keep the default of an earlier release until somebody sets them.
    pub fn earlier_defaults(&self) -> BTreeMap<String, Value> {
        self.with_source(&Source::EarlierDefault)
    }

    /// The protections that these values switch on in the installation.
    pub fn safe_defaults(&self) -> &[SafeDefault] {
        &self.safe_defaults
    }

    fn with_source(&self, source: &Source) -> BTreeMap<String, Value> {
        let chosen = self.iter().filter(|(_, entry)| entry.source == *source);
        chosen.map(|(name, entry)| (name.to_owned(), entry.value.clone())).collect()
    }

    /// Turns on the switches that nobody has set and that other values imply.
    pub(super) fn imply(&mut self, bundle: &Bundle) {
        for (switch, by) in bundle.components.values().flat_map(|component| &component.implied_by) {
            if by.iter().all(|(name, value)| self.get(name) == Some(value))
                && let Some(entry) = self.entries.get_mut(switch).filter(|entry| entry.source == Source::Default)
            {
                entry.value = true.into();
            }
        }
    }

    /// Records today's defaults of a component that is new to the installation, and notes the safe defaults that
    /// replace those in `kept`.
    pub(super) fn take_defaults(&mut self, bundle: &Bundle, component: &Component, kept: &BTreeMap<String, Value>) {
        for name in component.earlier_defaults.keys().chain(component.safe_defaults.keys()) {
            self.defaults.entry(name.clone()).or_insert_with(|| current_default(bundle, name));
        }
        for (name, change) in &component.safe_defaults {
            let entry = self.entries.get(name);
            let was_unsafe = kept.get(name).is_some_and(|was| *was != current_default(bundle, name));
            let is_set = entry.is_some_and(|entry| entry.source != Source::Default);
            let applies = change.when.iter().all(|(name, value)| self.get(name) == Some(value))
                && change
                    .with
                    .iter()
                    .all(|name| self.get(name).and_then(Value::as_str).is_some_and(|it| !it.is_empty()));
            if was_unsafe && !is_set && applies {
                let value = entry.map(|entry| entry.value.clone());
                self.safe_defaults.push(SafeDefault { name: name.clone(), value, effect: change.effect.clone() });
            }
        }
    }
}
