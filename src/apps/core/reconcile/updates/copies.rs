//! The new volumes and databases into which a failed update's restore points are restored. The originals stay.

use bko_base::json;
use bko_workload::fields::MetadataExt as _;
use serde_json::{Value, json};

use crate::api::{API_VERSION, Recovery, RestorePoint, label};
use crate::backup_source::BackupSource;
use crate::claims;
use crate::data_kind::DataKind;
use crate::reconcile::context::Pass;
use crate::restore_point::{MAX_NAME_ATTEMPTS, copied_spec, name_of_copy};

/// The copy of one restore point.
pub(super) enum Progress {
    /// It does not exist yet, and this is its object.
    Missing(Value),
    Restoring,
    /// It has the data, under this name.
    Restored(String),
}

/// A volume or an add-on of the project.
pub(super) fn find(pass: &Pass<'_>, kind: DataKind, name: &str) -> Option<Value> {
    let Some(addon) = kind.addon() else {
        let volume = pass.observed.volumes.iter().find(|volume| volume.metadata.name() == name)?;
        return Some(json::to_value(&**volume));
    };
    let all = pass.observed.answers.addons.as_ref()?.get(&addon)?;
    all.iter().find(|one| one.metadata.name() == name).map(|one| one.object.clone())
}

/// How far the copy of a restore point of the release `number` is. The error says why there will be none.
pub(super) fn progress(pass: &Pass<'_>, point: &RestorePoint, number: u32) -> Result<Progress, String> {
    let (kind, from) = (point.data_kind(), point.database.as_str());
    let target_time = point.time.as_ref().filter(|_| point.backup.is_none()).map(|time| time.0.to_string());
    let recovery = Recovery { from: from.into(), target_time, backup: point.backup.clone(), skip_errors: None };
    for name in (1..=MAX_NAME_ATTEMPTS).map(|attempt| name_of_copy(kind, from, number, attempt)) {
        let is_its_claim = |claim: &str| claims::owner_by_name(claim) == Some((kind, name.as_str()));
        match find(pass, kind, &name).map(|object| BackupSource::read(kind, &object)) {
            Some(Ok(copy)) if copy.recovery.as_ref() == Some(&recovery) => return judge(&copy),
            Some(_) => {}
            // Deleted data of that name has left its disk.
            None if pass.observed.claims.iter().any(|claim| is_its_claim(claim.metadata.name())) => {}
            None => {
                let original = find(pass, kind, from).ok_or_else(|| format!("{kind} {from} no longer exists"))?;
                let namespace = &pass.app.metadata.namespace;
                return Ok(Progress::Missing(json!({
                    "apiVersion": API_VERSION,
                    "kind": kind.name(),
                    "metadata": {"name": name, "namespace": namespace, "labels": {label::APP: pass.name}},
                    "spec": copied_spec(kind, &original, &recovery),
                })));
            }
        }
    }
    Err(format!("all names for a copy of {kind} {from} are taken"))
}

fn judge(copy: &BackupSource) -> Result<Progress, String> {
    let (kind, name) = (copy.kind, copy.name());
    match copy.phase.as_deref() {
        _ if copy.metadata.deletion_timestamp.is_some() => Err(format!("{kind} {name} is being deleted")),
        Some("Failed") => Err(format!("the restore into {kind} {name} failed")),
        Some("Ready") => Ok(Progress::Restored(name.into())),
        _ if kind == DataKind::Volume && copy.pending_recovery().is_none() => Ok(Progress::Restored(name.into())),
        _ => Ok(Progress::Restoring),
    }
}
