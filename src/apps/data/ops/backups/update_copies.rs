//! Restores the backups of an update into new volumes and databases. The data that they replace stays as it is. Shell.

use bko_apps_core::api::{DataRecovery, Release};
use bko_apps_core::data_kind::{BackupMethod, DataKind};
use bko_apps_core::restore_point::{LONGEST_NAME, Moves, copy_name};
use bko_apps_core::update_point::SavedData;
use bko_apps_core::{project, volume_moves};
use bko_base::json;
use kube::api::DynamicObject;
use serde_json::{Map, Value};

use super::restore::{self, Restore};
use super::update_backups::kind;
use super::{existing, find};
use crate::data::ops::addons::spec::{self, Wanted};
use crate::ops::context::{Context, Outcome, refused};
use crate::ops::event::Event;

/// How many names are tried for a copy.
const NAMES: u32 = 20;

/// Makes a copy of each backup that was taken before the release `number`. Returns the moves of the rollback.
pub(crate) async fn make(ctx: &Context, backups: &[SavedData], number: u32, releases: &[Release]) -> Outcome<Moves> {
    let mut moves = Moves::default();
    for saved in backups {
        let (kind, old) = (kind(&saved.kind)?, &saved.name);
        let new = Box::pin(copy(ctx, kind, saved, number, releases)).await?;
        ctx.emit(Event::Step(format!("Restoring {kind} {old} from the backup {}, as {new}", saved.backup)));
        ctx.warn(format!("data written after that backup exists only in {old}, which is left unchanged"));
        ctx.warn(format!("if the app's shpyrd.yaml names {kind} {old}, replace it with {new}"));
        match kind.addon() {
            Some(addon) => moves.add(addon, old, &new),
            None => moves.0.extend([(volume_moves::key(old), new)]),
        }
    }
    Ok(moves)
}

/// Makes the copy, unless an earlier try has left one that no release has had. Returns its name.
async fn copy(ctx: &Context, kind: DataKind, saved: &SavedData, number: u32, releases: &[Release]) -> Outcome<String> {
    let (from, backup) = (&saved.name, Some(saved.backup.clone()));
    let wanted = json::to_value(&DataRecovery { from: from.clone(), backup: backup.clone(), target_time: None });
    let longest = if kind == DataKind::Volume { project::LONGEST_NAME } else { LONGEST_NAME };
    for attempt in 1..=NAMES {
        let name = copy_name(from, longest, number, attempt);
        if let Some(other) = find(ctx, kind, &name).await? {
            let is_usable = other.metadata.deletion_timestamp.is_none() && other.data["status"]["phase"] != "Failed";
            if is_usable && other.data["spec"]["recovery"] == wanted && !was_used(releases, kind, &name) {
                return Ok(name);
            }
            continue;
        }
        if let Some(addon) = kind.addon().filter(|_| kind.row().backup_method == BackupMethod::Dump) {
            let spec = database_spec(&existing(ctx, kind, from).await?, &wanted);
            spec::create(ctx, addon, &name, Wanted { spec, ..Wanted::default() }).await?;
        } else {
            let order = Restore { name: name.clone(), to: None, backup, storage: None, engine: None, version: None };
            restore::restore(ctx, kind, from, order).await?;
        }
        return Ok(name);
    }
    let first = copy_name(from, longest, number, 1);
    let failure = refused(format!("{NAMES} copies with names such as {first} already exist, which is the limit"));
    Err(failure.hint(format!("delete one with `bko-install app {} delete NAME`", kind.verb())))
}

/// Whether a release may have written to this volume or database.
fn was_used(releases: &[Release], kind: DataKind, name: &str) -> bool {
    releases.iter().any(|release| match kind.addon() {
        Some(addon) => release.spec.bindings.iter().any(|binding| binding.is_to(addon, name)),
        None => release.spec.processes.values().flat_map(|one| &one.volumes).any(|mount| mount.name == name),
    })
}

/// The settings of a database for its copy, on the server that wrote the dump even if the default has changed since.
fn database_spec(old: &DynamicObject, recovery: &Value) -> Map<String, Value> {
    let mut spec = old.data["spec"].as_object().cloned().unwrap_or_default();
    spec.retain(|field, _| !restore::OWN.contains(&field.as_str()));
    for field in ["provider", "version"] {
        spec.extend(old.data["status"].get(field).map(|chosen| (field.to_owned(), chosen.clone())));
    }
    spec.insert("recovery".into(), recovery.clone());
    spec
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_copy_of_a_database_has_its_settings_and_its_server_but_not_its_secret() {
        let spec = json!({"storage": "9Gi", "secretName": "own", "recovery": {"from": "older"}});
        let old = json!({"metadata": {}, "spec": spec, "status": {"version": "16", "phase": "Ready"}});
        let recovery = json!({"from": "db", "backup": "20260301-020000"});
        let copy = database_spec(&json::from_value(&old).unwrap(), &recovery);
        assert_eq!(Value::Object(copy), json!({"storage": "9Gi", "version": "16", "recovery": recovery}));
    }

    #[test]
    fn a_copy_that_a_release_has_mounted_is_not_used_again() {
        let mut release = Release::default();
        release.spec.processes = json::from_value(&json!({"db": {"volumes": [{"name": "a", "path": "/a"}]}})).unwrap();
        let used = |kind, name| was_used(std::slice::from_ref(&release), kind, name);
        assert!(used(DataKind::Volume, "a") && !used(DataKind::Volume, "b") && !used(DataKind::Postgres, "a"));
    }
}
