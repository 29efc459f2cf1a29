//! The backups of every kind of data: their settings, and the request for a new one. Shell.

pub(crate) mod copies;
pub(crate) mod fetch;
pub mod history;
pub(crate) mod lost;
pub mod restore;
pub(crate) mod update_backups;

use bko_apps_core::api::{App, BACKUPS, DataBackups, DatabaseBackup, RESTORED, annotation};
use bko_apps_core::backup_source::BackupSource;
use bko_apps_core::data_kind::DataKind;
use bko_apps_data_core::backups;
use bko_base::clock::Clock;
use bko_base::{condition, json};
use kube::ResourceExt as _;
use kube::api::DynamicObject;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use self::history::History;
use super::objects::{annotate, existing, patch, pending_requests, status};
use super::safety::{Judge, Piece, lack};
use crate::ops::context::{Context, Outcome, Reason, because, ready, usage, uuid};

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
    /// The name of the data whose backup it is a copy of.
    pub(crate) restored_from: Option<String>,
    /// Whether the app's settings mount or attach it.
    #[serde(default)]
    pub(crate) in_use: bool,
    /// When it is backed up, in a sentence.
    pub(crate) schedule: Option<String>,
    /// What its spec says of backups.
    pub(crate) settings: DataBackups,
    /// The newest first.
    pub(crate) backups: Vec<DatabaseBackup>,
    /// The requests for a backup that have not begun yet.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) pending_requests: Vec<String>,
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
    /// The settings as `spec.backups`, if they are valid.
    pub(crate) fn checked(&self) -> Outcome<DataBackups> {
        let given = |text: &Option<String>| text.clone().filter(|text| !text.is_empty());
        let (schedule, retention) = (given(&self.schedule), given(&self.retention));
        let backups = DataBackups { enabled: self.enabled, schedule, retention };
        backups::check(&backups).map(|()| backups).map_err(usage)
    }

    /// The settings as a merge patch of `spec.backups`.
    pub(crate) fn patch(&self) -> Value {
        let mut fields = json::to_value(self);
        super::addons::spec::clear_empty_texts(&mut fields);
        fields
    }
}

/// Whether the data of this kind and spec lives only in memory.
pub(super) fn is_cache(kind: DataKind, spec: &Value) -> bool {
    kind == DataKind::Redis && spec["persistent"] != true
}

fn refuse_cache(kind: DataKind, object: &DynamicObject) -> Outcome {
    if !is_cache(kind, &object.data["spec"]) {
        return Ok(());
    }
    let failure = because(Reason::Refused, format!("Redis {} is a cache, which has no backups", object.name_any()));
    Err(failure.hint("only a Redis created with --persistent has backups"))
}

/// Whether the object does not yet hold the backup that its `spec.recovery` names.
fn awaits_restore(object: &DynamicObject) -> bool {
    !object.data["spec"]["recovery"].is_null() && !condition::is_true(&status(object).conditions, RESTORED)
}

/// Decodes the fields that the backups of an object depend on.
fn source(kind: DataKind, object: &DynamicObject) -> Outcome<BackupSource> {
    Ok(BackupSource::read(kind, &json::to_value(object))?)
}

/// Reads an object that exists and can have backups.
async fn read(ctx: &Context, kind: DataKind, name: &str) -> Outcome<DynamicObject> {
    let object = existing(ctx, kind, name).await?;
    refuse_cache(kind, &object).map(|()| object)
}

/// The state of an object's backups, by the last listing of the backup location.
pub(crate) async fn get(ctx: &Context, kind: DataKind, name: &str) -> Outcome<Data> {
    let object = read(ctx, kind, name).await?;
    let source = source(kind, &object)?;
    let (app, config) = (ctx.get::<App>(&ctx.name).await?, ctx.config().await.ok());
    let (place, now) = (config.as_ref().map(|config| &config.backup), Clock::default().now());
    let piece = Judge { project: ctx.name.clone(), app: app.as_ref(), place, now }.snapshots(&source);
    let history = History::last(ctx, kind).await;
    Ok(Data {
        piece,
        restored_from: source.recovery.as_ref().map(|recovery| recovery.from.clone()).filter(|from| from != name),
        in_use: app.as_ref().is_some_and(|app| is_used_by(app, kind, name)),
        message: ready(&source.conditions).1.into(),
        restored: condition::find_true(&source.conditions, RESTORED).map(|restored| restored.message.clone()),
        schedule: condition::find(&source.conditions, BACKUPS).map(|backups| backups.message.clone()),
        phase: source.phase.unwrap_or_else(|| "Pending".into()),
        settings: source.backups,
        backups: history.backups(name, Some(&object)),
        pending_requests: pending_requests(&object),
        warning: history.warning(),
    })
}

fn is_used_by(app: &App, kind: DataKind, name: &str) -> bool {
    match kind.addon() {
        Some(kind) => app.spec.bindings.iter().any(|binding| binding.is_to(kind, name)),
        None => bko_apps_core::volume_moves::is_mounted(&app.spec, name),
    }
}

/// Requests a backup. Returns the value that the backup's `request` field will have.
pub(crate) async fn ask_for(ctx: &Context, kind: DataKind, name: &str) -> Outcome<String> {
    let object = read(ctx, kind, name).await?;
    if !kind.is_database() {
        let lacking = ctx.config().await.ok().and_then(|config| lack(&config.backup, kind));
        if let Some(why) = lacking.or(awaits_restore(&object).then_some("its restore has not finished")) {
            return Err(because(Reason::Refused, format!("{kind} {name} cannot be backed up: {why}")));
        }
    }
    let request = uuid()?;
    annotate(ctx, kind, name, annotation::BACKUP_AT, Some(&request)).await?;
    Ok(request)
}

/// Changes whether and when a volume or an add-on is backed up.
pub(crate) async fn configure(ctx: &Context, kind: DataKind, name: &str, settings: &BackupSettings) -> Outcome<Data> {
    settings.checked()?;
    read(ctx, kind, name).await?;
    patch(ctx, kind, name, json!({"spec": {"backups": settings.patch()}})).await?;
    get(ctx, kind, name).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_that_is_left_out_stays_and_an_empty_one_goes() {
        let settings = BackupSettings { enabled: Some(false), schedule: Some(String::new()), retention: None };
        assert_eq!(settings.patch(), json!({"enabled": false, "schedule": null}));
        assert_eq!(settings.checked().ok(), Some(DataBackups { enabled: Some(false), ..DataBackups::default() }));
        assert!(BackupSettings { retention: Some("7".into()), ..settings }.checked().is_err());
    }
}
