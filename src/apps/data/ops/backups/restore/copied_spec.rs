//! The spec of the object that a restore creates: the original's settings, without what ties it to its data. Pure.

use bko_apps_core::api::Recovery;
use bko_apps_core::data_kind::DataKind;
use bko_apps_core::restore_point::copied_spec;
use bko_base::json;
use serde_json::{Map, Value};

use super::Restore;
use crate::data::ops::volumes;
use crate::ops::context::{Outcome, usage};

/// Builds the restored object's spec. `original` is the original object's JSON, or null if it has been deleted.
pub(super) fn build(
    kind: DataKind,
    original: &Value,
    restore: &Restore,
    recovery: &Recovery,
) -> Outcome<Map<String, Value>> {
    let mut spec = copied_spec(kind, original, recovery);
    spec.retain(|field, _| field != "instances" || restore.keeps_instances);
    // The version of the original is that of its engine, so another engine does not get it.
    let old_engine = original["spec"]["engine"].as_str().unwrap_or("valkey");
    if restore.engine.as_deref().is_some_and(|engine| engine != old_engine) {
        spec.remove("version");
    }
    let chosen = [("engine", restore.engine.as_deref()), ("version", restore.version.as_deref())];
    spec.extend(chosen.into_iter().filter_map(|(field, value)| Some((field.to_owned(), Value::from(value?)))));
    if !restore.extensions.is_empty() {
        let old = json::from_value(&original["spec"]["extensions"]).unwrap_or_default();
        spec.insert("extensions".into(), with_extensions(old, &restore.extensions).into());
    }
    if let Some(storage) = &restore.storage {
        if kind == DataKind::ObjectBucket {
            return Err(usage("storage: a bucket has no disk"));
        }
        volumes::check_size("storage", storage)?;
        spec.insert(if kind == DataKind::Volume { "size" } else { "storage" }.into(), storage.as_str().into());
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

/// Appends the extensions that are missing. The order stays, since one may need another.
pub(crate) fn with_extensions(mut all: Vec<String>, more: &[String]) -> Vec<String> {
    for name in more {
        if !all.contains(name) {
            all.push(name.clone());
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The copy's spec without its `recovery`, which must name the backup.
    fn copy(kind: DataKind, original: Value, restore: Restore) -> Option<Value> {
        let recovery = Recovery { from: "old".into(), ..Recovery::default() };
        let mut spec = build(kind, &original, &restore, &recovery).ok()?;
        assert_eq!(spec.remove("recovery"), Some(json!({"from": "old"})));
        Some(spec.into())
    }

    #[test]
    fn a_copy_has_the_old_settings_and_nothing_that_ties_it_to_the_old_data() {
        let sized = |kind, spec: Value, storage: Option<&str>| {
            copy(kind, json!({"spec": spec}), Restore { storage: storage.map(Into::into), ..Restore::default() })
        };
        let old =
            json!({"size": "1Gi", "fromSnapshot": "a", "deletionPolicy": "Delete", "recovery": {"from": "older"}});
        assert_eq!(sized(DataKind::Volume, old, None), Some(json!({"size": "1Gi"})));
        let old = json!({"secretName": "own", "maxBytes": 2048});
        assert_eq!(sized(DataKind::ObjectBucket, old, None), Some(json!({"maxBytes": 2048})));
        assert_eq!(sized(DataKind::Redis, json!({}), Some("2Gi")), Some(json!({"persistent": true, "storage": "2Gi"})));
        let refused =
            [(DataKind::Volume, None), (DataKind::Volume, Some("much")), (DataKind::ObjectBucket, Some("1Gi"))];
        assert!(refused.into_iter().all(|(kind, storage)| sized(kind, json!({}), storage).is_none()));
    }

    #[test]
    fn a_store_is_restored_on_the_server_that_is_named() {
        let on = |engine: Option<&str>, version: Option<&str>| {
            let (engine, version) = (engine.map(Into::into), version.map(Into::into));
            let restore = Restore { engine, version, ..Restore::default() };
            copy(DataKind::Redis, json!({"spec": {"version": "9"}}), restore).unwrap()
        };
        assert_eq!(on(None, None), json!({"persistent": true, "version": "9"}));
        assert_eq!(on(Some("valkey"), None), json!({"persistent": true, "engine": "valkey", "version": "9"}));
        assert_eq!(on(Some("redis"), None), json!({"persistent": true, "engine": "redis"}));
        assert_eq!(on(Some("redis"), Some("8")), json!({"persistent": true, "engine": "redis", "version": "8"}));
    }

    #[test]
    fn the_copy_of_a_database_has_its_settings_and_its_server_but_not_its_secret() {
        let spec = json!({"storage": "9Gi", "secretName": "own", "instances": 3, "recovery": {"from": "older"}});
        let old = json!({"spec": spec, "status": {"provider": "cnpg", "version": "16", "phase": "Ready"}});
        let mut want = json!({"storage": "9Gi", "provider": "cnpg", "version": "16"});
        assert_eq!(copy(DataKind::Postgres, old.clone(), Restore::default()).unwrap(), want);
        want["instances"] = 3.into();
        assert_eq!(
            copy(DataKind::Postgres, old, Restore { keeps_instances: true, ..Restore::default() }).unwrap(),
            want
        );
    }

    #[test]
    fn the_copy_of_an_external_database_runs_in_the_cluster() {
        let spec = json!({"provider": "external", "urlFrom": {"name": "url"}, "extensions": ["a", "b"]});
        let restore = Restore { extensions: vec!["c".into(), "a".into()], ..Restore::default() };
        let copy = copy(DataKind::Postgres, json!({"spec": spec, "status": {"provider": "external"}}), restore);
        assert_eq!(copy.unwrap(), json!({"extensions": ["a", "b", "c"]}));
    }
}
