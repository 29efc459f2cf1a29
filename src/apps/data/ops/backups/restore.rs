//! Makes a new volume, bucket or key-value store of a backup. Shell.

use bko_apps_core::api::{DataRecovery, DatabaseBackup};
use bko_apps_data_core::dump::{self, PROVED, UNPROVED};
use bko_base::clock::Clock;
use bko_base::{dns, json, point_in_time};
use jiff::{SignedDuration, Timestamp};
use kube::api::DynamicObject;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::{Data, DataKind, find, get, listed, lost};
use crate::data::ops::addons::spec::{self, Wanted};
use crate::data::ops::volumes;
use crate::ops::context::{Context, Outcome, Reason, because, usage};

/// How far the caller's clock may be ahead.
const CLOCK_SKEW: SignedDuration = SignedDuration::from_mins(1);
/// The fields of a spec that a copy does not get.
pub(super) const OWN: [&str; 4] = ["recovery", "fromSnapshot", "secretName", "deletionPolicy"];

/// A new volume, bucket or key-value store, made of a backup. It has the settings of the old one, if that still exists.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "DataRestore")]
pub(crate) struct Restore {
    /// Its name.
    #[serde(rename = "as")]
    pub(crate) name: String,
    /// A time with its zone, as in RFC 3339, or a duration before now, such as `10m`.
    /// The newest proved backup that is not later is taken.
    pub(crate) to: Option<String>,
    /// Or the name of a backup. Default: the newest proved one.
    pub(crate) backup: Option<String>,
    /// The size of its disk. A volume that was deleted needs it.
    pub(crate) storage: Option<String>,
    /// Of a key-value store: `valkey` or `redis`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) engine: Option<String>,
    /// Of a key-value store: its major version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) version: Option<String>,
}

/// Refuses what cannot be the name of a backup.
pub(super) fn check_backup(kind: DataKind, backup: Option<&str>) -> Outcome {
    if backup.is_none_or(|name| dump::begun(name).is_some()) {
        return Ok(());
    }
    let hint = format!("list the backups with `bko-install app {} backups NAME`", kind.verb());
    Err(usage("backup: expected a name such as 20260301-020000").hint(hint))
}

/// `from` may have been deleted.
pub(crate) async fn restore(ctx: &Context, kind: DataKind, from: &str, restore: Restore) -> Outcome<Data> {
    let Restore { name, to, backup, storage, engine, version } = restore;
    if !dns::is_label(from) {
        return Err(super::absent(kind, from));
    }
    if to.is_some() && backup.is_some() {
        return Err(usage("specify either a time or a backup, not both"));
    }
    if kind != DataKind::Redis && (engine.is_some() || version.is_some()) {
        return Err(usage("engine and version: these apply only to Redis"));
    }
    check_backup(kind, backup.as_deref())?;
    let time = to.map(|text| point_in_time::parse(&text, Clock::default().now())).transpose();
    let time = time.map_err(|why| usage(format!("to: {why}")))?;
    if time.is_some_and(|time| time.duration_since(Clock::default().now()) > CLOCK_SKEW) {
        return Err(usage("to: that time is in the future").hint("omit the time to restore the newest backup"));
    }
    let old = find(ctx, kind, from).await?;
    // Under its own name, data that was kept would stay and pass for the backup.
    if name == from && !old.as_ref().is_some_and(lost::is_lost) {
        let failure =
            because(Reason::Refused, format!("a restore creates a new {kind}, and cannot overwrite an existing one"));
        return Err(failure.hint(format!("choose another name, such as {from}-restored")));
    }
    require_backup(ctx, (kind, from), old.as_ref(), (backup.as_deref(), time)).await?;
    if name == from {
        if storage.is_some() || engine.is_some() || version.is_some() {
            return Err(usage(format!(
                "{name} already exists, so you can only choose which backup is restored into it"
            )));
        }
        lost::answer(ctx, kind, from, json!({"from": from, "backup": backup, "targetTime": time})).await?;
        return get(ctx, kind, from).await;
    }
    let old = old.and_then(|old| old.data["spec"].as_object().cloned()).unwrap_or_default();
    let recovery = DataRecovery { from: from.into(), backup, target_time: time.map(|time| time.to_string()) };
    let spec = copied(kind, on_server(old, engine, version), storage, &recovery)?;
    if let Some(addon) = kind.addon() {
        spec::create(ctx, addon, &name, Wanted { spec, ..Wanted::default() }).await?;
    } else {
        volumes::create(ctx, &name, json::from_value(&Value::Object(spec))?, false).await?;
    }
    get(ctx, kind, &name).await
}

/// Refuses what the backup location does not hold. While that cannot be read, the controller will tell.
pub(super) async fn require_backup(
    ctx: &Context,
    (kind, name): (DataKind, &str),
    object: Option<&DynamicObject>,
    (backup, not_after): (Option<&str>, Option<Timestamp>),
) -> Outcome {
    let (all, warning) = listed(ctx, (kind, name), object).await?;
    if warning.is_some() || all.iter().any(|one| fits(one, backup, not_after)) {
        return Ok(());
    }
    let hint = match (all.is_empty(), object) {
        (true, None) => return Err(super::absent(kind, name)),
        (true, Some(_)) => {
            format!("there are no backups yet; take one with `bko-install app {} backup {name}`", kind.verb())
        }
        (false, _) => format!("list the available backups with `bko-install app {} backups {name}`", kind.verb()),
    };
    Err(because(Reason::Refused, format!("{kind} {name} has no such backup")).hint(hint))
}

/// An unproved one is taken only by its name.
fn fits(one: &DatabaseBackup, name: Option<&str>, not_after: Option<Timestamp>) -> bool {
    match name {
        Some(name) => one.name == name && [PROVED, UNPROVED].contains(&one.phase.as_str()),
        None => one.phase == PROVED && not_after.is_none_or(|time| dump::begun(&one.name) <= Some(time)),
    }
}

/// The old version is that of the old engine, so another engine does not get it.
fn on_server(mut spec: Map<String, Value>, engine: Option<String>, version: Option<String>) -> Map<String, Value> {
    let old = spec.get("engine").and_then(Value::as_str).unwrap_or("valkey");
    if engine.as_deref().is_some_and(|engine| engine != old) {
        spec.remove("version");
    }
    let named = [("engine", engine), ("version", version)];
    spec.extend(named.into_iter().filter_map(|(field, value)| Some((field.to_owned(), Value::String(value?)))));
    spec
}

fn copied(
    kind: DataKind,
    mut spec: Map<String, Value>,
    storage: Option<String>,
    recovery: &DataRecovery,
) -> Outcome<Map<String, Value>> {
    spec.retain(|field, _| !OWN.contains(&field.as_str()));
    spec.insert("recovery".into(), json::to_value(recovery));
    if let Some(storage) = storage {
        let field = match kind {
            DataKind::Volume => "size",
            DataKind::Postgres | DataKind::MariaDb | DataKind::Redis => "storage",
            DataKind::ObjectBucket => return Err(usage("storage: a bucket has no disk")),
        };
        volumes::check_size("storage", &storage)?;
        spec.insert(field.into(), storage.into());
    }
    if kind == DataKind::Redis {
        spec.insert("persistent".into(), true.into());
    }
    if kind == DataKind::Volume && !spec.contains_key("size") {
        let failure = usage(format!("storage: Volume {} no longer exists, so its size is unknown", recovery.from));
        return Err(failure.hint("specify a size, such as --storage 5Gi"));
    }
    Ok(spec)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_has_the_old_settings_and_nothing_that_ties_it_to_the_old_data() {
        let recovery = DataRecovery { from: "old".into(), ..DataRecovery::default() };
        let copy = |kind, old: Value, storage: Option<&str>| {
            copied(kind, old.as_object().cloned().unwrap(), storage.map(Into::into), &recovery).ok().map(Value::Object)
        };
        let old =
            json!({"size": "1Gi", "fromSnapshot": "a", "deletionPolicy": "Delete", "recovery": {"from": "older"}});
        assert_eq!(copy(DataKind::Volume, old, None), Some(json!({"size": "1Gi", "recovery": recovery})));
        let old = json!({"secretName": "own", "maxBytes": 2048});
        assert_eq!(copy(DataKind::ObjectBucket, old, None), Some(json!({"maxBytes": 2048, "recovery": recovery})));
        let want = json!({"persistent": true, "storage": "2Gi", "recovery": recovery});
        assert_eq!(copy(DataKind::Redis, json!({}), Some("2Gi")), Some(want));
        let refused =
            [(DataKind::Volume, None), (DataKind::Volume, Some("much")), (DataKind::ObjectBucket, Some("1Gi"))];
        assert!(refused.into_iter().all(|(kind, storage)| copy(kind, json!({}), storage).is_none()));
    }

    #[test]
    fn a_store_is_restored_on_the_server_that_is_named() {
        let on = |engine: Option<&str>, version: Option<&str>| {
            let old = json!({"version": "9"}).as_object().cloned().unwrap();
            Value::Object(on_server(old, engine.map(Into::into), version.map(Into::into)))
        };
        assert_eq!(on(None, None), json!({"version": "9"}));
        assert_eq!(on(Some("valkey"), None), json!({"engine": "valkey", "version": "9"}));
        assert_eq!(on(Some("redis"), None), json!({"engine": "redis"}));
        assert_eq!(on(Some("redis"), Some("8")), json!({"engine": "redis", "version": "8"}));
    }

    #[test]
    fn only_a_stored_backup_fits_and_an_unproved_one_only_by_its_name() {
        let name = "20260301-020000";
        let one = |phase: &str| DatabaseBackup { name: name.into(), phase: phase.into(), ..Default::default() };
        let phases = [PROVED, UNPROVED, "Failed"].map(one);
        assert_eq!(phases.each_ref().map(|one| fits(one, None, None)), [true, false, false]);
        assert_eq!(phases.each_ref().map(|one| fits(one, Some(name), None)), [true, true, false]);
        let times = ["2026-03-01T01:59:59Z", "2026-03-01T02:00:00Z"];
        assert_eq!(times.map(|time| fits(&phases[0], None, time.parse().ok())), [false, true]);
    }
}
