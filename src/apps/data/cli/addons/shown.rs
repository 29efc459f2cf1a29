//! Add-ons and backups as people read them. Shell, for the clock alone.

use bko_apps_core::api::{BACKUPS, BucketStatus, DatabaseBackup, PostgresStatus};
use bko_base::{json, quantity, table};
use serde_json::Value;

use crate::cli::session::{age, cell};
use crate::data::ops::addons::Resource;
use crate::data::ops::backups::history::{self, Restorable};
use crate::projects::cli::inspect::fields;

fn text(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

fn bytes(count: i64) -> String {
    quantity::size(count.try_into().unwrap_or(0))
}

/// Why it does not run with the size that its spec names.
pub(super) fn refused_size(addon: &Resource) -> Option<String> {
    addon.condition(bko_apps_data_core::resize::SIZE_REFUSED)
}

/// The backup that it was made of, if any.
pub(crate) fn origin(addon: &Resource) -> Option<String> {
    addon.condition("Restored")
}

/// The spans of time that a database can return to. Between two lies a gap.
fn restorable(addon: &Resource) -> Option<String> {
    let spans: Vec<Restorable> = json::from_value(addon.status.get(history::RESTORABLE)?).ok()?;
    let said = |Restorable { span, ongoing }: &Restorable| {
        format!("from {} to {}{}", span.from, span.to, if *ongoing { " and continuing" } else { "" })
    };
    (!spans.is_empty()).then(|| Vec::from_iter(spans.iter().map(said)).join(", and after a gap "))
}

pub(super) fn list(all: &[Resource]) -> String {
    let row = |one: &Resource| {
        let (attached, age) = (if one.attached { "yes" } else { "no" }, age(one.created_at.as_ref()));
        [one.name.clone(), one.phase.clone(), attached.into(), cell(one.endpoint.as_ref()), age]
    };
    table::plain(["NAME", "PHASE", "ATTACHED", "ENDPOINT", "AGE"], all.iter().map(row))
}

pub(super) fn one(addon: &Resource) -> String {
    let PostgresStatus { provider, version, last_good_backup, .. } = addon.status_as();
    let BucketStatus { bucket, bytes: size, objects, public_endpoint, origins, .. } = addon.status_as();
    let settings = Vec::from_iter(addon.spec.iter().map(|(key, value)| format!("{key}: {}", text(value))));
    let variables = match addon.attached {
        true => addon.variables.join(", "),
        false => format!("none; run `bko-install app attach {}`", addon.name),
    };
    let proved = last_good_backup.map_or("none".into(), |time| format!("{:.0}", time.0));
    fields([
        ("Name", Some(addon.name.clone())),
        ("Phase", Some(format!("{}: {}", addon.phase, addon.message))),
        ("Provider", provider),
        ("Version", version),
        ("Endpoint", addon.endpoint.clone()),
        ("Bucket", bucket),
        ("Browsers", public_endpoint),
        ("Origins", (!origins.is_empty()).then(|| origins.join(", "))),
        ("Holds", size.zip(objects).map(|(size, objects)| format!("{} in {objects} objects", bytes(size)))),
        ("Settings", Some(if settings.is_empty() { "the defaults".into() } else { settings.join(", ") })),
        ("Refused", refused_size(addon)),
        ("Restored", origin(addon)),
        ("Shortfall", addon.shortfall()),
        ("Upgrade", addon.condition(bko_apps_data_core::postgres::upgrade::CONDITION)),
        ("Backups", addon.condition(BACKUPS)),
        ("Last good", (addon.kind.is_database() || addon.condition(BACKUPS).is_some()).then_some(proved)),
        ("Log", addon.condition("Log")),
        ("Restorable", restorable(addon)),
        ("Warning", addon.backups_warning()),
        ("Variables", Some(variables)),
    ])
}

pub(crate) fn backups(all: &[DatabaseBackup]) -> String {
    let row = |one: &DatabaseBackup| {
        let (size, age) = (cell(one.bytes.map(bytes)), age(one.started_at.as_ref()));
        let origin = if one.of_deleted { "of a deleted one with this name: " } else { "" };
        [
            one.name.clone(),
            one.phase.clone(),
            size,
            age,
            format!("{origin}{}", one.message.as_deref().unwrap_or_default()),
        ]
    };
    table::plain(["BACKUP", "PHASE", "SIZE", "AGE", "RESULT"], all.iter().map(row))
}
