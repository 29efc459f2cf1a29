//! The backups that `app update` takes of an app's volumes and databases, whatever their kind. Shell.
//!
//! All of them carry one request, by which they are found again. So nothing is remembered between two calls.

use std::collections::BTreeSet;

use bko_apps_core::api::{App, DatabaseBackup, ReleaseSpec, annotation};
use bko_apps_core::data_kind::DataKind;
use bko_apps_core::update_point::SavedData;
use bko_apps_data_core::dump::PROVED;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{history, source};
use crate::data::ops::objects::{annotate, existing};
use crate::data::ops::safety::lack;
use crate::ops::context::{Context, Outcome, failed, refused, uuid};

/// What a user can do if the data cannot be backed up.
pub(crate) const WITHOUT_BACKUP: &str = "nothing was updated; to update without a backup, pass --no-backup";

/// A volume or a database.
#[derive(Clone, Debug, Deserialize, Serialize, JsonSchema)]
#[schemars(rename = "UpdateData")]
pub(crate) struct DataName {
    /// The `kind` of its object.
    pub(crate) kind: String,
    /// Its name.
    pub(crate) name: String,
}

/// The backup of one volume or database for an update.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[schemars(rename = "UpdateBackup")]
pub(crate) struct Progress {
    /// What is backed up.
    pub(crate) data: DataName,
    /// Absent until the backup has begun.
    pub(crate) backup: Option<DatabaseBackup>,
    /// Whether a backup of this data is running, which may be an earlier one.
    pub(crate) busy: bool,
}

/// The kind that a request or an annotation names.
pub(super) fn kind(name: &str) -> Outcome<DataKind> {
    DataKind::from_name(name).ok_or_else(|| failed(format!("this version does not know data of the kind {name:?}")))
}

/// The data that a new image could change and that is backed up first, and a sentence about each that is not.
pub(crate) async fn covered(ctx: &Context, app: &App, live: &ReleaseSpec) -> Outcome<(Vec<DataName>, Vec<String>)> {
    let mounts = live.processes.values().flat_map(|process| &process.volumes).filter(|mount| !mount.read_only);
    let volumes = mounts.map(|mount| (DataKind::Volume.name(), mount.name.as_str()));
    let addons = live.bindings.iter().filter_map(|one| Some((one.addon_kind()?.name(), one.name.as_str())));
    let all = BTreeSet::from_iter(volumes.chain(addons));
    let (mut data, mut warnings) = (Vec::new(), Vec::new());
    for (kind_name, name) in all {
        let kind = kind(kind_name)?;
        let object = existing(ctx, kind, name).await?;
        let why_not = if kind == DataKind::Volume {
            source(kind, &object)?.is_opted_out(Some(&app.spec)).then_some("its backups are off")
        } else if kind.is_database() {
            (!object.data["spec"]["urlFrom"].is_null()).then_some("it is an external database")
        } else {
            Some("an update covers only volumes and databases")
        };
        match why_not {
            Some(why) => warnings.push(format!("{kind} {name} is not backed up first, because {why}")),
            None => data.push(DataName { kind: kind_name.into(), name: name.into() }),
        }
    }
    Ok((data, warnings))
}

/// Asks for all backups. Returns the `request` that they will have.
pub(crate) async fn ask_for(ctx: &Context, app: &App, live: &ReleaseSpec) -> Outcome<String> {
    let ((all, _), config, request) = (covered(ctx, app, live).await?, ctx.config().await.ok(), uuid()?);
    for DataName { kind: kind_name, name } in &all {
        let kind = kind(kind_name)?;
        if let Some(why) = config.as_ref().and_then(|config| lack(&config.backup, kind)) {
            return Err(refused(format!("{kind} {name} cannot be backed up: {why}")).hint(WITHOUT_BACKUP));
        }
    }
    for DataName { kind: kind_name, name } in &all {
        annotate(ctx, kind(kind_name)?, name, annotation::BACKUP_AT, Some(&request)).await?;
    }
    Ok(request)
}

/// How far the backups of a request are.
pub(crate) async fn progress(ctx: &Context, app: &App, live: &ReleaseSpec, request: &str) -> Outcome<Vec<Progress>> {
    let mut all = Vec::new();
    for data in covered(ctx, app, live).await?.0 {
        let object = existing(ctx, kind(&data.kind)?, &data.name).await?;
        let backups = history::runs(&object);
        let busy = backups.iter().any(is_running);
        let backup = backups.into_iter().find(|one| one.request.as_deref() == Some(request));
        all.push(Progress { data, backup, busy });
    }
    Ok(all)
}

/// The backups of a request. It fails unless each is verified.
pub(crate) async fn verified(ctx: &Context, app: &App, live: &ReleaseSpec, request: &str) -> Outcome<Vec<SavedData>> {
    let unfinished = |DataName { kind, name }: &DataName| {
        refused(format!("{kind} {name} has no finished backup for this update")).hint(WITHOUT_BACKUP)
    };
    let all = progress(ctx, app, live, request).await?;
    all.iter().map(|one| one.saved()?.ok_or_else(|| unfinished(&one.data))).collect()
}

fn is_running(backup: &DatabaseBackup) -> bool {
    backup.phase == "Running"
}

impl Progress {
    /// The backup once it is verified, and `None` while it may still become so. It fails if the backup has.
    pub(crate) fn saved(&self) -> Outcome<Option<SavedData>> {
        let DataName { kind, name } = self.data.clone();
        match self.backup.as_ref().filter(|backup| !is_running(backup)) {
            None => Ok(None),
            Some(backup) if backup.phase == PROVED => Ok(Some(SavedData { kind, name, backup: backup.name.clone() })),
            Some(backup) => {
                let why = backup.message.as_deref().unwrap_or(&backup.phase);
                Err(refused(format!("{kind} {name} has no verified backup: {why}")).hint(WITHOUT_BACKUP))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_verified_backup_lets_an_update_go_on() {
        let saved = |phase: Option<&str>| {
            let backup = phase.map(|it| DatabaseBackup { name: "b".into(), phase: it.into(), ..Default::default() });
            let data = DataName { kind: "Volume".into(), name: "data".into() };
            Progress { data, backup, busy: false }.saved().ok().map(|saved| saved.is_some())
        };
        let phases = [None, Some("Running"), Some("Proved"), Some("Unproved"), Some("Failed")];
        assert_eq!(phases.map(saved), [Some(false), Some(false), Some(true), None, None]);
    }
}
