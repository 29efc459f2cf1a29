//! Restores the data from before a release into new volumes and databases. The originals stay as they are. Shell.

use bko_apps_core::api::{RESTORED_EARLIER, Recovery, Release};
use bko_apps_core::data_kind::DataKind;
use bko_apps_core::restoration::NameUse;
use bko_apps_core::restore_point::{MAX_NAME_ATTEMPTS, Moves, name_of_copy};
use bko_apps_core::update_point::SavedData;
use bko_base::{condition, json};
use kube::api::DynamicObject;

use super::restore::target::name_use;
use super::restore::{self, Restore};
use super::update_backups::kind;
use crate::data::ops::addons;
use crate::data::ops::objects::{find, status};
use crate::ops::context::{Context, Outcome, refused};
use crate::ops::event::Event;

/// Makes a copy of each backup that was taken before the release `number`. Returns the moves of the rollback.
pub(crate) async fn make(ctx: &Context, backups: &[SavedData], number: u32, releases: &[Release]) -> Outcome<Moves> {
    let mut moves = Moves::default();
    for saved in backups {
        let (kind, old) = (kind(&saved.kind)?, &saved.name);
        let restore = Restore { backup: Some(saved.backup.clone()), keeps_instances: true, ..Restore::default() };
        let new = Box::pin(copy(ctx, (kind, old), restore, number, releases)).await?;
        ctx.emit(Event::Step(format!("Restoring {kind} {old} from the backup {}, as {new}", saved.backup)));
        ctx.warn(format!("data written after that backup exists only in {old}, which is left unchanged"));
        ctx.warn(format!("if the app's shpyrd.yaml names {kind} {old}, replace it with {new}"));
        moves.add_data(kind, old, &new);
    }
    Ok(moves)
}

/// Starts `restore` under a free name, or reuses an earlier attempt's copy that no release has used. Returns the name.
pub(crate) async fn copy(
    ctx: &Context,
    (kind, from): (DataKind, &str),
    restore: Restore,
    number: u32,
    releases: &[Release],
) -> Outcome<String> {
    let (target_time, backup) = (restore.to.clone(), restore.backup.clone());
    let wanted = Recovery { from: from.into(), target_time, backup, skip_errors: None };
    let bindings = addons::bindings(ctx).await?;
    for attempt in 1..=MAX_NAME_ATTEMPTS {
        let name = name_of_copy(kind, from, number, attempt);
        let is_bound = kind.addon().is_some_and(|addon| bindings.iter().any(|binding| binding.is_to(addon, &name)));
        if let Some(other) = find(ctx, kind, &name).await? {
            if is_sound_copy(&other, &wanted) && !was_used(releases, kind, &name) {
                return Ok(name);
            }
        } else if !is_bound && name_use(ctx, kind, &name).await? == NameUse::Free {
            restore::start(ctx, kind, from, Restore { name: name.clone(), ..restore }).await?;
            return Ok(name);
        }
    }
    let first = name_of_copy(kind, from, number, 1);
    let failure =
        refused(format!("{MAX_NAME_ATTEMPTS} copies with names such as {first} already exist, which is the limit"));
    Err(failure.hint(format!("delete one with `bko-install app {} delete NAME --delete-data`", kind.verb())))
}

/// Whether an existing copy can be reused. One whose restore has failed or stopped at an earlier time cannot: the
/// rollback would be refused before the restore is retried.
fn is_sound_copy(object: &DynamicObject, wanted: &Recovery) -> bool {
    let status = status(object);
    object.data["spec"]["recovery"] == json::to_value(wanted)
        && object.metadata.deletion_timestamp.is_none()
        && status.phase.as_deref() != Some("Failed")
        && !condition::is_true(&status.conditions, RESTORED_EARLIER)
}

/// Whether a release may have written to this volume or database.
fn was_used(releases: &[Release], kind: DataKind, name: &str) -> bool {
    releases.iter().any(|release| match kind.addon() {
        Some(addon) => release.spec.bindings.iter().any(|binding| binding.is_to(addon, name)),
        None => release.spec.processes.values().flat_map(|one| &one.volumes).any(|mount| mount.name == name),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn only_a_copy_of_the_same_backup_that_has_not_failed_or_fallen_short_is_used_again() {
        let is_sound = |from: &str, status: Value| {
            let object = json!({"metadata": {}, "spec": {"recovery": {"from": from}}, "status": status});
            is_sound_copy(&json::from_value(&object).unwrap(), &Recovery { from: "db".into(), ..Recovery::default() })
        };
        let earlier = condition::new(RESTORED_EARLIER, true, "Gap", "", None, jiff::Timestamp::UNIX_EPOCH);
        assert!(is_sound("db", json!({"phase": "Restoring"})) && !is_sound("other", json!({"phase": "Ready"})));
        assert!(!is_sound("db", json!({"phase": "Failed"})) && !is_sound("db", json!({"conditions": [earlier]})));
    }

    #[test]
    fn a_copy_that_a_release_has_mounted_is_not_used_again() {
        let mut release = Release::default();
        release.spec.processes = json::from_value(&json!({"db": {"volumes": [{"name": "a", "path": "/a"}]}})).unwrap();
        let used = |kind, name| was_used(std::slice::from_ref(&release), kind, name);
        assert!(used(DataKind::Volume, "a") && !used(DataKind::Volume, "b") && !used(DataKind::Postgres, "a"));
    }
}
