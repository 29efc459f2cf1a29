//! Reads what the deletion of a volume or an add-on depends on, and predicts it. Shell.

use bko_apps_core::api::{App, DatabaseBackup, Volume, VolumeSpec};
use bko_apps_core::backup_source::BackupSource;
use bko_apps_core::data_kind::DataKind;
use bko_apps_core::deletion::{self, Circumstances, Deletion, Subject};
use bko_apps_core::{claims, preview, project};
use bko_base::json;
use bko_workload::fields::is_pod_ready;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::backups::history;
use super::objects::{absent, find};
use super::{deleted, volumes};
use crate::ops::context::{Context, Outcome, refused};
use crate::ops::version;

/// What each way to delete a volume or an add-on would do.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct DeletionChoices {
    /// The deletion without `deleteData`. It is absent if that would be refused.
    pub plain: Option<Deletion>,
    /// The deletion with `deleteData`.
    pub with_data: Deletion,
    /// For `If-Match`, if it is a volume that exists.
    pub version: Option<String>,
}

/// A volume or an add-on that can be deleted, or the claim that a deleted volume has left.
pub(crate) struct Target {
    source: BackupSource,
    /// The version of its object. A kept claim has none.
    version: Option<String>,
    lacks_disk: bool,
    backups: Vec<DatabaseBackup>,
    circumstances: Circumstances,
}

impl Target {
    pub(crate) async fn read(ctx: &Context, kind: DataKind, name: &str) -> Outcome<Self> {
        let object = find(ctx, kind, name).await?;
        let listed = if kind == DataKind::Volume { deleted::claims(ctx).await? } else { None };
        let claim = listed.iter().flatten().find(|claim| claim.name_any() == project::claim(name));
        let source = match &object {
            Some(object) => BackupSource::read(kind, &json::to_value(object))?,
            None if claim.is_some_and(|claim| claims::owner_by_labels(claim.labels()) == Some((kind, name))) => {
                BackupSource::from(&Volume::new(name, VolumeSpec::default()))
            }
            None if kind == DataKind::Volume => return Err(volumes::absent(name)),
            None => return Err(absent(kind, name)),
        };
        Ok(Self {
            version: object.as_ref().map(version::of),
            lacks_disk: listed.is_some() && claim.is_none_or(claims::is_unbound),
            backups: history::restorable(ctx, kind, name, object.as_ref()).await,
            circumstances: circumstances(ctx, kind, name).await?,
            source,
        })
    }

    /// What the deletion does, or why it is refused.
    pub(crate) fn plan(&self, delete_data: bool) -> Outcome<Deletion> {
        let (kind, name) = (self.source.kind, self.source.name());
        if !delete_data && self.version.is_none() {
            let hint =
                format!("its data is kept; delete that with `bko-install app volumes delete {name} --delete-data`");
            return Err(volumes::absent(name).hint(hint));
        }
        if !delete_data && kind != DataKind::Volume && deletion::has_delete_policy(&self.source) {
            let why = format!("{kind} {name} has the deletionPolicy Delete, so its data would be deleted too");
            return Err(refused(why).hint("pass --delete-data, or change the policy"));
        }
        let subject = Subject { source: &self.source, lacks_disk: self.lacks_disk, backups: &self.backups };
        Ok(deletion::predict(&subject, Circumstances { is_data_requested: delete_data, ..self.circumstances }))
    }

    pub(crate) fn choices(self) -> Outcome<DeletionChoices> {
        let (plain, with_data) = (self.plan(false).ok(), self.plan(true)?);
        Ok(DeletionChoices { plain, with_data, version: self.version.filter(|_| self.source.kind == DataKind::Volume) })
    }
}

/// Observes what the controller will observe when it deletes the object.
async fn circumstances(ctx: &Context, kind: DataKind, name: &str) -> Outcome<Circumstances> {
    let is_preview = ctx.get::<App>(&ctx.name).await?.is_some_and(|app| preview::parent(&app.metadata).is_some());
    let Some(database) = kind.addon().filter(|kind| kind.is_database()) else {
        return Ok(Circumstances { is_preview, ..Circumstances::default() });
    };
    let config = ctx.config().await.unwrap_or_default();
    let pods = ctx.list::<Pod>(&format!("{}={name}", database.label())).await?;
    let can_back_up = !config.backup.url.is_empty() && pods.iter().any(is_pod_ready);
    Ok(Circumstances { is_data_requested: false, is_preview, can_back_up, is_drill: config.drill })
}
