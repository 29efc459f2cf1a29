//! Add-ons and backups as people read them. Shell, for the clock alone.

use bko_apps_core::api::DatabaseBackup;
use bko_apps_core::bindings::AddonKind;
use bko_base::{quantity, table};
use serde_json::Value;

use crate::cli::inspect::fields;
use crate::cli::session::{age, cell};
use crate::ops::addons::{Resource, listing};

fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

fn bytes(count: i64) -> String {
    quantity::size(count.try_into().unwrap_or(0))
}

/// What its condition `Backups` says.
pub(super) fn schedule(addon: &Resource) -> Option<String> {
    condition(addon, "Backups")
}

/// Why its list of backups may be out of date.
pub(super) fn warning(addon: &Resource) -> Option<String> {
    addon.status.get(listing::WARNING).map(text)
}

/// The backup that it was made of, if any.
pub(super) fn origin(addon: &Resource) -> Option<String> {
    condition(addon, "Restored")
}

fn condition(addon: &Resource, type_: &str) -> Option<String> {
    let mut conditions = addon.status.get("conditions")?.as_array()?.iter();
    conditions.find(|one| one["type"] == type_).map(|one| text(&one["message"]))
}

pub(super) fn list(all: &[Resource]) -> String {
    let row = |one: &Resource| {
        let (attached, age) = (if one.attached { "yes" } else { "no" }, age(one.created_at.as_ref()));
        [one.name.clone(), one.phase.clone(), attached.into(), cell(one.endpoint.as_ref()), age]
    };
    table::plain(["NAME", "PHASE", "ATTACHED", "ENDPOINT", "AGE"], all.iter().map(row))
}

pub(super) fn one(addon: &Resource) -> String {
    let (name, status) = (&addon.name, |key: &str| addon.status.get(key));
    let settings = Vec::from_iter(addon.spec.iter().map(|(key, value)| format!("{key}: {}", text(value))));
    let holds = status("bytes").and_then(Value::as_i64).zip(status("objects"));
    let variables = match addon.attached {
        true => addon.variables.join(", "),
        false => format!("none, until `bko-install app attach {name}`"),
    };
    let proved = (addon.kind == AddonKind::Postgres).then(|| status("lastGoodBackup").map_or("none".into(), text));
    fields([
        ("Name", Some(name.clone())),
        ("Phase", Some(format!("{}: {}", addon.phase, addon.message))),
        ("Provider", status("provider").map(text)),
        ("Version", status("version").map(text)),
        ("Endpoint", addon.endpoint.clone()),
        ("Bucket", status("bucket").map(text)),
        ("Holds", holds.map(|(size, objects)| format!("{} in {objects} objects", bytes(size)))),
        ("Settings", Some(if settings.is_empty() { "the defaults".into() } else { settings.join(", ") })),
        ("Restored", origin(addon)),
        ("Backups", schedule(addon)),
        ("Last good", proved),
        ("Warning", warning(addon)),
        ("Variables", Some(variables)),
    ])
}

pub(super) fn backups(all: &[DatabaseBackup]) -> String {
    let row = |one: &DatabaseBackup| {
        let (size, age) = (cell(one.bytes.map(bytes)), age(one.started_at.as_ref()));
        [one.name.clone(), one.phase.clone(), size, age, one.message.clone().unwrap_or_default()]
    };
    table::plain(["BACKUP", "PHASE", "SIZE", "AGE", "RESULT"], all.iter().map(row))
}

pub(super) fn deleted(addon: &Resource, with_data: bool, is_gone: bool) -> String {
    let Resource { kind, name, spec, .. } = addon;
    let (done, verb) = (if is_gone { "Deleted" } else { "Deleting" }, kind.verb());
    let is_cache = *kind == AddonKind::Redis && spec.get("persistent").is_none_or(|is| *is == false);
    match spec.get("provider") {
        Some(provider) if provider == "external" => format!("{done} {kind} {name}. The database itself is untouched."),
        _ if with_data || is_cache => format!("{done} {kind} {name}, with its data."),
        _ => format!(
            "{done} {kind} {name}. Its data is kept, and `bko-install app {verb} create {name}` with the same settings \
             finds it again."
        ),
    }
}
