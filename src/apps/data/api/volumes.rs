//! The endpoints for volumes. Only a switch creates a release.

use bko_api::need::{DEVELOPER, VIEWER};
use bko_api::{Call, Endpoint, Operation};
use bko_apps_core::api::{AccessMode, Volume, VolumeSpec};
use bko_apps_core::deletion::Deletion;
use bko_base::dns;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::addons::ResourceDeletion;
use crate::api::console::open;
use crate::api::routes::Events;
use crate::api::{Reported, Versioned, Wait};
use crate::data::ops::backups::BackupSettings;
use crate::data::ops::volumes;
use crate::deploy::api::bodies::check_text;
use crate::deploy::ops::order::Submitted;
use crate::ops::{Outcome, usage, version};

/// A volume to make.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct NewVolume {
    /// Its name.
    pub name: String,
    /// Such as `1Gi`.
    pub size: String,
    /// Default: the cluster's.
    pub storage_class: Option<String>,
    /// Whether many instances may mount it.
    #[serde(default)]
    pub shared: bool,
    /// Whether and when it is backed up.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backups: Option<BackupSettings>,
}

/// The new size of a volume.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct VolumeSize {
    /// Such as `5Gi`.
    pub size: String,
}

/// The mounted volume whose place a volume takes.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct VolumeSwitch {
    /// Its name. It keeps its files. Default: the volume that this one was restored from.
    pub replace: Option<String>,
    /// A note for the release.
    pub note: Option<String>,
}

/// A volume that was deleted.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct DeletedVolume {
    /// Whether its claim stays, with the data.
    pub claim_kept: bool,
    #[serde(flatten)]
    pub deletion: Deletion,
}

pub(crate) const LIST_VOLUMES: Operation<(), (), Vec<Versioned<Volume>>> =
    Operation::get("/api/projects/{project}/volumes", "listVolumes", VIEWER).summary("Lists volumes.");
pub(crate) const CREATE_VOLUME: Operation<Wait, NewVolume, Reported<Versioned<Volume>>> =
    Operation::post("/api/projects/{project}/volumes", "createVolume", DEVELOPER)
        .summary("Creates a volume.")
        .audited_as("Create a volume");
pub(crate) const RESIZE_VOLUME: Operation<Wait, VolumeSize, Versioned<Volume>> =
    Operation::put("/api/projects/{project}/volumes/{volume}", "resizeVolume", DEVELOPER)
        .summary("Enlarges a volume.")
        .audited_as("Resize a volume")
        .versioned();
pub(crate) const SWITCH_VOLUME: Operation<(), VolumeSwitch, Reported<Submitted>> =
    Operation::post("/api/projects/{project}/volumes/{volume}/switch", "switchVolume", DEVELOPER)
        .summary("Mounts a volume wherever another one is mounted, in one release.")
        .audited_as("Switch to another volume")
        .versioned();
pub(crate) const DELETE_VOLUME: Operation<ResourceDeletion, (), DeletedVolume> =
    Operation::delete("/api/projects/{project}/volumes/{volume}", "deleteVolume", DEVELOPER)
        .summary("Deletes a volume that is not mounted, or the data that a deleted volume has left.")
        .audited_as("Delete a volume")
        .versioned();

pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        LIST_VOLUMES.serve(volumes),
        CREATE_VOLUME.serve(create_volume),
        RESIZE_VOLUME.serve(resize_volume),
        SWITCH_VOLUME.serve(switch_volume),
        DELETE_VOLUME.serve(delete_volume),
    ]
}

async fn volumes(call: Call) -> Outcome<Vec<Versioned<Volume>>> {
    Ok(volumes::list(&open(&call, drop).await?).await?.into_iter().map(shown).collect())
}

async fn create_volume(call: Call, Wait { wait }: Wait, body: NewVolume) -> Outcome<Reported<Versioned<Volume>>> {
    let NewVolume { name, size, storage_class, shared, backups } = body;
    volumes::check_size("size", &size)?;
    let backups = backups.as_ref().map(BackupSettings::checked).transpose()?;
    if storage_class.as_ref().is_some_and(|class| !class.is_empty() && !dns::is_name(class)) {
        return Err(usage("storageClass: expected the name of a storage class"));
    }
    let access_mode = if shared { AccessMode::ReadWriteMany } else { AccessMode::ReadWriteOnce };
    let spec = VolumeSpec { size, storage_class, access_mode, backups, ..VolumeSpec::default() };
    let events = Events::default();
    let ctx = open(&call, events.sink()).await?;
    Ok(events.with(shown(volumes::create(&ctx, &name, spec, wait).await?)))
}

async fn resize_volume(call: Call, Wait { wait }: Wait, body: VolumeSize) -> Outcome<Versioned<Volume>> {
    volumes::check_size("size", &body.size)?;
    volumes::resize(&open(&call, drop).await?, call.parameter("volume"), &body.size, wait).await.map(shown)
}

async fn switch_volume(call: Call, body: VolumeSwitch) -> Outcome<Reported<Submitted>> {
    check_text("note", body.note.as_ref())?;
    let events = Events::default();
    let ctx = open(&call, events.sink()).await?;
    Ok(events.with(volumes::switch::submit(&ctx, call.parameter("volume"), body.replace, body.note).await?))
}

async fn delete_volume(call: Call, asked: ResourceDeletion) -> Outcome<DeletedVolume> {
    asked.authorise(&call)?;
    let ctx = open(&call, drop).await?;
    let deletion = volumes::deletion::delete(&ctx, call.parameter("volume"), asked.delete_data).await?;
    Ok(DeletedVolume { claim_kept: !deletion.deletes_data, deletion })
}

fn shown(mut volume: Volume) -> Versioned<Volume> {
    volume.metadata.managed_fields = None;
    Versioned { version: version::of(&volume), value: volume }
}
