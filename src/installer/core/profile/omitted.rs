//! Components of the default profile that another profile's `runlevels` leave out. Pure.
//!
//! A component that names its own level, such as the network policies, is installed anyway. The others stay out,
//! because adding one could expose something. Both cases get a warning.

use std::collections::BTreeMap;

use bko_base::fault::Fault;
use bko_base::object::Runlevel;
use serde_json::Value;

use super::ProfileSource;
use super::levels::Chain;
use super::values::Values;
use crate::bundle::{Bundle, Component};

type Runlevels = BTreeMap<Runlevel, Vec<String>>;

/// The components that the default profile places and `runlevels` does not.
pub(super) fn find(bundle: &Bundle, runlevels: &Runlevels) -> Vec<String> {
    // Faults of the default profile are reported to those who use it.
    let ignored = &mut Vec::new();
    let usual = Chain::read(bundle, &ProfileSource::Named("default".into()), ignored).runlevels(bundle, ignored);
    usual.into_values().flatten().filter(|name| level_of(runlevels, name).is_none()).collect()
}

/// Puts an omitted component back if it names its own level. Returns a warning unless the values switch it off.
pub(super) fn place_or_report(
    component: &Component,
    profile: &str,
    runlevels: &mut Runlevels,
    values: &Values,
) -> Option<Fault> {
    let is_off = |switch: &String| values.get(switch).is_some_and(is_false_or_empty);
    if component.switch().iter().chain(&component.enabled).any(is_off) {
        return None;
    }
    let name = &component.name;
    let outcome = match fallback_level(component, runlevels) {
        Some(level) => {
            runlevels.entry(level).or_default().push(name.clone());
            format!("is installed in {level}")
        }
        None => "is not installed".to_owned(),
    };
    let switch = component.enabled.as_ref().map(|value| format!(", or disable it with the value \"{value}\""));
    let advice = format!("add it to `runlevels`{}", switch.unwrap_or_default());
    Some(Fault::of(profile, format!("component \"{name}\" is enabled but in no runlevel, and {outcome}: {advice}")))
}

/// The component's own level, or the later level of one that it needs. `None` if a needed one is missing too.
fn fallback_level(component: &Component, runlevels: &Runlevels) -> Option<Runlevel> {
    component.needs.iter().try_fold(component.runlevel?, |level, needed| Some(level.max(level_of(runlevels, needed)?)))
}

fn level_of(runlevels: &Runlevels, component: &str) -> Option<Runlevel> {
    runlevels.iter().find(|(_, names)| names.iter().any(|name| name == component)).map(|(level, _)| *level)
}

fn is_false_or_empty(value: &Value) -> bool {
    value.as_bool() == Some(false) || value.as_str() == Some("") || value.as_array().is_some_and(Vec::is_empty)
}
