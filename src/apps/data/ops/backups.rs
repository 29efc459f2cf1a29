//! The backups of volumes, buckets and key-value stores, and data that could not be restored. Shell.

pub(crate) mod fetch;
pub(crate) mod lost;
pub(crate) mod restore;
pub(crate) mod update_backups;
pub(crate) mod update_copies;

use bko_apps_core::api::{
    AddonStatus, App, BACKUPS, DataBackups, DatabaseBackup, ObjectBucket, RESTORED, Redis, Volume, annotation,
};
use bko_apps_core::backup_source::BackupSource;
use bko_apps_core::data_kind::DataKind;
use bko_apps_data_core::unfilled::{self, EMPTY, RESTORE_FAILED};
use bko_base::clock::Clock;
use bko_base::{condition, dns, json, printable};
use kube::api::{DynamicObject, Patch, PatchParams};
use kube::{Api, ResourceExt as _};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::addons::{annotation_patch, listing};
use super::safety::{Judge, Piece, lack};
use crate::ops::context::{Context, Failure, Outcome, Reason, ask, because, failed, ready, unless, usage, uuid};
use crate::ops::update::retry_on_conflict;

/// A volume, a bucket or a persistent key-value store, with its backups.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "DataDetail")]
pub(crate) struct Data {
    #[serde(flatten)]
    pub(crate) piece: Piece,
    /// The phase of its object.
    pub(crate) phase: String,
    /// Why it has that phase.
    pub(crate) message: String,
    /// What it was filled from, once it is.
    pub(crate) restored: Option<String>,
    /// When it is backed up, in a sentence.
    pub(crate) schedule: Option<String>,
    /// What its spec says of backups.
    pub(crate) settings: DataBackups,
    /// The newest first.
    pub(crate) backups: Vec<DatabaseBackup>,
    /// Why that list may be out of date.
    pub(crate) warning: Option<String>,
}

/// Whether and when data is backed up. What is left out stays, and an empty text brings back the default.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct BackupSettings {
    /// With `false`, a backup is taken only on request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,
    /// A cron expression in UTC. Default: `0 2 * * *`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schedule: Option<String>,
    /// How long backups are kept, in `h`, `d` or `w`. Default: `14d`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retention: Option<String>,
}

impl BackupSettings {
    /// As a spec has them.
    pub(crate) fn checked(&self) -> Outcome<DataBackups> {
        let given = |text: &Option<String>| text.clone().filter(|text| !text.is_empty());
        let (schedule, retention) = (given(&self.schedule), given(&self.retention));
        let backups = DataBackups { enabled: self.enabled, schedule, retention };
        bko_apps_data_core::backups::check(&backups).map(|()| backups).map_err(usage)
    }

    /// As a merge patch of `spec.backups`.
    pub(crate) fn patch(&self) -> Value {
        let mut fields = json::to_value(self);
        let all = fields.as_object_mut().into_iter().flat_map(|fields| fields.values_mut());
        all.filter(|value| value.as_str() == Some("")).for_each(|value| *value = Value::Null);
        fields
    }
}

fn api(ctx: &Context, kind: DataKind) -> Api<DynamicObject> {
    Api::namespaced_with(ctx.client.clone(), &ctx.namespace, &kind.resource())
}

async fn find(ctx: &Context, kind: DataKind, name: &str) -> Outcome<Option<DynamicObject>> {
    // Other text could lead to another path of the API server.
    if !dns::is_name(name) {
        return Ok(None);
    }
    ask(format!("read {kind} {name}"), api(ctx, kind).get_opt(name)).await
}

async fn existing(ctx: &Context, kind: DataKind, name: &str) -> Outcome<DynamicObject> {
    find(ctx, kind, name).await?.ok_or_else(|| absent(kind, name))
}

pub(crate) fn absent(kind: DataKind, name: &str) -> Failure {
    because(Reason::NotFound, format!("{kind} \"{}\" does not exist", printable::line(name, 64)))
        .hint(format!("see `bko-install app {} list`", kind.verb()))
}

/// Makes a merge patch fail with a conflict if the object has changed since it was read.
fn if_unchanged(object: &DynamicObject, mut patch: Value) -> Value {
    patch["metadata"]["resourceVersion"] = object.resource_version().into();
    patch
}

/// `None` after a conflict.
async fn patch(ctx: &Context, kind: DataKind, name: &str, patch: Value) -> Outcome<Option<DynamicObject>> {
    let (api, params, patch) = (api(ctx, kind), PatchParams::default(), Patch::Merge(patch));
    ask(format!("change {kind} {name}"), unless(409, api.patch(name, &params, &patch))).await
}

/// It fails for what has no backups of this sort.
fn typed(kind: DataKind, object: &DynamicObject) -> Outcome<BackupSource> {
    let (name, object) = (object.name_any(), json::to_value(object));
    Ok(match kind {
        DataKind::Volume => BackupSource::from(&json::from_value::<Volume>(&object)?),
        DataKind::ObjectBucket => BackupSource::from(&json::from_value::<ObjectBucket>(&object)?),
        DataKind::Redis if object["spec"]["persistent"] == true => {
            BackupSource::from(&json::from_value::<Redis>(&object)?)
        }
        DataKind::Redis => {
            let failure = because(Reason::Refused, format!("Redis {name} is a cache, which has no backups"));
            return Err(failure.hint("only a Redis created with --persistent has backups"));
        }
        DataKind::Postgres | DataKind::MariaDb => return Err(failed(format!("{kind} {name} is backed up by dumps"))),
    })
}

async fn read(ctx: &Context, kind: DataKind, name: &str) -> Outcome<BackupSource> {
    typed(kind, &existing(ctx, kind, name).await?)
}

/// One, with the last list of the backup location.
pub(crate) async fn get(ctx: &Context, kind: DataKind, name: &str) -> Outcome<Data> {
    let backup_source = read(ctx, kind, name).await?;
    let (app, config) = (ctx.get::<App>(&ctx.name).await?, ctx.config().await.ok());
    let (place, now) = (config.as_ref().map(|config| &config.backup), Clock::default().now());
    let piece = Judge { project: ctx.name.clone(), app: app.as_ref(), place, now }.backup_source(kind, &backup_source);
    let (listing, warning) = listing::current(ctx).await;
    let conditions = &backup_source.conditions;
    Ok(Data {
        piece,
        phase: backup_source.phase.clone().unwrap_or_else(|| "Pending".into()),
        message: ready(conditions).1.into(),
        restored: condition::find_true(conditions, RESTORED).map(|restored| restored.message.clone()),
        schedule: condition::find(conditions, BACKUPS).map(|backups| backups.message.clone()),
        settings: backup_source.backups.clone(),
        backups: listing.backups(kind, name, backup_source.data.backups.clone()),
        warning: warning.map(|why| format!("the list of backups may be out of date: {why}")),
    })
}

/// Has the location read again. Returns the backups of an object that may be gone, and why they may be out of date.
async fn listed(
    ctx: &Context,
    (kind, name): (DataKind, &str),
    object: Option<&DynamicObject>,
) -> Outcome<(Vec<DatabaseBackup>, Option<String>)> {
    let runs = object.map(|object| typed(kind, object)).transpose()?.map(|backup_source| backup_source.data.backups);
    listing::refresh(ctx).await;
    let (listing, warning) = listing::current(ctx).await;
    Ok((listing.backups(kind, name, runs.unwrap_or_default()), warning))
}

/// What the backup location holds of one, which may have been deleted, with its running and failed backups.
pub(crate) async fn backups(ctx: &Context, kind: DataKind, name: &str) -> Outcome<Vec<DatabaseBackup>> {
    let object = find(ctx, kind, name).await?;
    match listed(ctx, (kind, name), object.as_ref()).await? {
        (all, _) if object.is_some() => Ok(all),
        // No status could carry the warning.
        (_, Some(why)) => {
            let name = printable::line(name, 64);
            Err(failed(format!("{kind} \"{name}\" does not exist, and its backups cannot be listed: {why}")))
        }
        (all, None) if all.is_empty() => Err(absent(kind, name)),
        (all, None) => Ok(all),
    }
}

/// Asks for a backup. Returns the `request` that it will have.
pub(crate) async fn ask_for(ctx: &Context, kind: DataKind, name: &str) -> Outcome<String> {
    let backup_source = read(ctx, kind, name).await?;
    let refusal = |why: &str| because(Reason::Refused, format!("{kind} {name} cannot be backed up: {why}"));
    if let Some(why) = ctx.config().await.ok().and_then(|config| lack(&config.backup, kind)) {
        return Err(refusal(why));
    }
    if backup_source.recovery.is_some() && !condition::is_true(&backup_source.conditions, RESTORED) {
        return Err(refusal("its restore has not finished"));
    }
    let request = uuid()?;
    patch(ctx, kind, name, annotation_patch(annotation::BACKUP_AT, Some(&request))).await?;
    Ok(request)
}

/// Changes whether and when it is backed up.
pub(crate) async fn configure(ctx: &Context, kind: DataKind, name: &str, settings: &BackupSettings) -> Outcome<Data> {
    settings.checked()?;
    read(ctx, kind, name).await?;
    patch(ctx, kind, name, json!({"spec": {"backups": settings.patch()}})).await?;
    get(ctx, kind, name).await
}

/// Lets an object whose disk is lost, or whose restore has failed, begin without its data. Any kind will do.
pub(crate) async fn accept_empty(ctx: &Context, kind: DataKind, name: &str) -> Outcome {
    if lost::is_lost(&existing(ctx, kind, name).await?) {
        return lost::answer(ctx, kind, name, Value::Null).await;
    }
    let attempt = || async {
        let object = existing(ctx, kind, name).await?;
        let status = json::from_value::<AddonStatus>(&object.data["status"]).unwrap_or_default();
        if object.data["spec"]["recovery"].is_null() || condition::is_true(&status.conditions, RESTORED) {
            return Err(because(Reason::Refused, format!("{kind} {name} is not waiting for a restore")));
        }
        if status.phase.as_deref() != Some("Failed") {
            let failure = because(Reason::Refused, format!("{kind} {name} is being restored"));
            return Err(failure.hint("wait for the restore to finish; `bko-install app backups` shows its progress"));
        }
        // A try that begins meanwhile may succeed.
        patch(ctx, kind, name, if_unchanged(&object, acceptance(kind, &status))).await
    };
    retry_on_conflict(&format!("change {kind} {name}"), attempt).await.map(drop)
}

/// The patch for that. Only a volume and a bucket can hold a part of a backup, which the controller deletes first.
fn acceptance(kind: DataKind, status: &AddonStatus) -> Value {
    let may_be_partial = match kind {
        DataKind::Volume | DataKind::ObjectBucket => true,
        DataKind::Postgres | DataKind::MariaDb | DataKind::Redis => false,
    };
    match condition::find(&status.conditions, RESTORED).filter(|restored| restored.reason == RESTORE_FAILED) {
        Some(failed) if may_be_partial => annotation_patch(EMPTY, Some(&unfilled::failure(failed))),
        _ => json!({"spec": {"recovery": null}}),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_that_may_be_half_restored_keeps_its_app_waiting_until_it_is_emptied() {
        let patch = |kind, reason: &str| {
            let told = condition::new(RESTORED, false, reason, "", None, jiff::Timestamp::from_second(7).unwrap());
            acceptance(kind, &AddonStatus { conditions: vec![told], ..AddonStatus::default() })
        };
        for kind in [DataKind::Volume, DataKind::ObjectBucket] {
            assert_eq!(patch(kind, RESTORE_FAILED), json!({"metadata": {"annotations": {EMPTY: "7"}}}));
            assert_eq!(patch(kind, "NoBackup"), json!({"spec": {"recovery": null}}));
        }
        assert_eq!(patch(DataKind::Redis, RESTORE_FAILED), json!({"spec": {"recovery": null}}));
    }

    #[test]
    fn a_setting_that_is_left_out_stays_and_an_empty_one_goes() {
        let settings = BackupSettings { enabled: Some(false), schedule: Some(String::new()), retention: None };
        assert_eq!(settings.patch(), json!({"enabled": false, "schedule": null}));
        assert_eq!(settings.checked().ok(), Some(DataBackups { enabled: Some(false), ..DataBackups::default() }));
        assert!(BackupSettings { retention: Some("7".into()), ..settings }.checked().is_err());
    }
}
