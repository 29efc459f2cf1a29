//! The endpoints for add-ons, their backups, and bindings. None waits: a client polls the add-on until it is ready.

use bko_api::need::{DEPLOYER, DEVELOPER, VIEWER};
use bko_api::{Call, Endpoint, Operation, Reason};
use bko_apps_core::api::DatabaseBackup;
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::deletion::Deletion;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::data_loss;
use crate::api::Reported;
use crate::api::console::open;
use crate::api::routes::Events;
use crate::data::ops::addons::spec::{self, NewResource, ResourceSettings};
use crate::data::ops::addons::upgrade::{self, DatabaseUpgrade, UpgradeRequest};
use crate::data::ops::addons::{self, Resource, deletion};
use crate::data::ops::backups::restore::{self, DatabaseRestore};
use crate::data::ops::backups::{self, history};
use crate::deploy::api::changes::submit;
use crate::deploy::ops::order::{Order, Submitted};
use crate::ops::{Outcome, because, usage};

/// How much of an add-on or a volume is deleted.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct ResourceDeletion {
    /// Whether its data is deleted too. That needs the right to manage the project.
    #[serde(default)]
    pub delete_data: bool,
}

impl ResourceDeletion {
    /// Refuses a caller who asks to delete data, and may not.
    pub(super) fn authorise(&self, call: &Call) -> Outcome {
        if self.delete_data && !data_loss::is_allowed(call) {
            let failure = data_loss::refusal("delete data");
            return Err(failure.hint("ask an admin of the project, or delete it and keep its data"));
        }
        Ok(())
    }
}

/// An add-on that is being deleted.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct DeletedResource {
    /// Whether the deletion of its data was requested.
    pub delete_data: bool,
    #[serde(flatten)]
    pub deletion: Deletion,
}

/// A backup that has been asked for.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub(crate) struct BackupRequest {
    /// The `request` that it has in the database's list of backups, once it has begun.
    pub request: String,
}

/// An add-on to attach.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewBinding {
    /// Its kind.
    pub kind: AddonKind,
    /// Its name.
    pub name: String,
    /// The first word of its variables. Default: `DATABASE`, `REDIS` or `BUCKET`.
    pub prefix: Option<String>,
    /// Or an attached add-on of the same kind, whose variables it takes over in the same release.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replace: Option<String>,
    /// A note for the release.
    pub note: Option<String>,
}

/// What goes with the removal of a binding.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Detachment {
    /// A note for the release.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

pub(crate) const LIST_RESOURCES: Operation<(), (), Vec<Resource>> =
    Operation::get("/api/projects/{project}/resources", "listResources", VIEWER)
        .summary("Lists databases, Redis add-ons and buckets.");
pub(crate) const CREATE_RESOURCE: Operation<(), NewResource, Reported<Resource>> =
    Operation::post("/api/projects/{project}/resources", "createResource", DEVELOPER)
        .summary("Creates an add-on.")
        .audited_as("Create an add-on");
pub(crate) const GET_RESOURCE: Operation<(), (), Resource> =
    Operation::get("/api/projects/{project}/resources/{kind}/{name}", "getResource", VIEWER)
        .summary("Returns an add-on's status and settings.");
pub(crate) const UPDATE_RESOURCE: Operation<(), ResourceSettings, Resource> =
    Operation::patch("/api/projects/{project}/resources/{kind}/{name}", "updateResource", DEVELOPER)
        .summary("Changes an add-on's settings.")
        .audited_as("Change an add-on");
pub(crate) const DELETE_RESOURCE: Operation<ResourceDeletion, (), DeletedResource> =
    Operation::delete("/api/projects/{project}/resources/{kind}/{name}", "deleteResource", DEVELOPER)
        .summary("Deletes an add-on that is not attached.")
        .audited_as("Delete an add-on");
pub(crate) const LIST_DATABASE_BACKUPS: Operation<(), (), Vec<DatabaseBackup>> =
    Operation::get("/api/projects/{project}/resources/{kind}/{name}/backups", "listDatabaseBackups", VIEWER)
        .summary("Lists the newest backups of a database.");
pub(crate) const BACK_UP_DATABASE: Operation<(), (), BackupRequest> =
    Operation::post("/api/projects/{project}/resources/{kind}/{name}/backups", "backUpDatabase", DEPLOYER)
        .summary("Starts a backup now.")
        .audited_as("Back up a database");
pub(crate) const RESTORE_DATABASE: Operation<(), DatabaseRestore, Resource> =
    Operation::post("/api/projects/{project}/resources/{kind}/{name}/restore", "restoreDatabase", DEVELOPER)
        .summary("Creates a new database from a backup.")
        .audited_as("Restore a database");
pub(crate) const UPGRADE_DATABASE: Operation<(), DatabaseUpgrade, UpgradeRequest> =
    Operation::post("/api/projects/{project}/resources/{kind}/{name}/upgrade", "upgradeDatabase", DEVELOPER)
        .summary("Changes a database's major version.")
        .audited_as("Upgrade a database");
pub(crate) const ATTACH: Operation<(), NewBinding, Reported<Submitted>> =
    Operation::post("/api/projects/{project}/bindings", "attach", DEVELOPER)
        .summary("Adds an add-on's variables to the app.")
        .audited_as("Attach an add-on")
        .versioned();
pub(crate) const DETACH: Operation<Detachment, (), Reported<Submitted>> =
    Operation::delete("/api/projects/{project}/bindings/{kind}/{name}", "detach", DEVELOPER)
        .summary("Removes an add-on's variables from the app.")
        .audited_as("Detach an add-on")
        .versioned();

pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        LIST_RESOURCES.serve(list),
        CREATE_RESOURCE.serve(create),
        GET_RESOURCE.serve(get),
        UPDATE_RESOURCE.serve(update),
        DELETE_RESOURCE.serve(delete),
        LIST_DATABASE_BACKUPS.serve(backups),
        BACK_UP_DATABASE.serve(back_up),
        RESTORE_DATABASE.serve(restore),
        UPGRADE_DATABASE.serve(upgrade),
        ATTACH.serve(attach),
        DETACH.serve(detach),
    ]
}

/// The kind and the name of the add-on in the request's path.
pub(crate) fn named(call: &Call) -> Outcome<(AddonKind, &str)> {
    let kind = call.parameter("kind").parse().map_err(|why| because(Reason::NotFound, format!("kind: {why}")))?;
    Ok((kind, call.parameter("name")))
}

fn database(call: &Call) -> Outcome<(AddonKind, &str)> {
    match named(call)? {
        (kind, name) if kind.is_database() => Ok((kind, name)),
        _ => Err(because(Reason::NotFound, "backups of kinds other than databases are under the path `data`")),
    }
}

async fn list(call: Call) -> Outcome<Vec<Resource>> {
    addons::list(&open(&call, drop).await?).await
}

async fn get(call: Call) -> Outcome<Resource> {
    let (kind, name) = named(&call)?;
    addons::get(&open(&call, drop).await?, kind, name).await
}

async fn create(call: Call, body: NewResource) -> Outcome<Reported<Resource>> {
    data_loss::check_new(&call, &body.spec.clone().into())?;
    let events = Events::default();
    let ctx = open(&call, events.sink()).await?;
    Ok(events.with(spec::create(&ctx, body).await?))
}

async fn update(call: Call, body: ResourceSettings) -> Outcome<Resource> {
    let ((kind, name), ctx) = (named(&call)?, open(&call, drop).await?);
    data_loss::check_patch(&call, &ctx, (kind.into(), name), body.spec.clone().into()).await?;
    spec::update(&ctx, kind, name, body).await
}

async fn delete(call: Call, asked: ResourceDeletion) -> Outcome<DeletedResource> {
    let (kind, name) = named(&call)?;
    asked.authorise(&call)?;
    let deletion = deletion::delete(&open(&call, drop).await?, kind, name, asked.delete_data).await?;
    Ok(DeletedResource { delete_data: asked.delete_data, deletion })
}

async fn backups(call: Call) -> Outcome<Vec<DatabaseBackup>> {
    let (kind, name) = database(&call)?;
    history::list(&open(&call, drop).await?, kind.into(), name).await
}

async fn back_up(call: Call) -> Outcome<BackupRequest> {
    let (kind, name) = database(&call)?;
    Ok(BackupRequest { request: backups::ask_for(&open(&call, drop).await?, kind.into(), name).await? })
}

async fn restore(call: Call, body: DatabaseRestore) -> Outcome<Resource> {
    let (kind, name) = database(&call)?;
    let (ctx, new) = (open(&call, drop).await?, body.name.clone());
    restore::start(&ctx, kind.into(), name, body.into()).await?;
    addons::get(&ctx, kind, &new).await
}

async fn upgrade(call: Call, body: DatabaseUpgrade) -> Outcome<UpgradeRequest> {
    let (AddonKind::Postgres, name) = named(&call)? else {
        return Err(because(Reason::NotFound, "only Postgres add-ons can be upgraded"));
    };
    if body.delete_kept && !data_loss::is_allowed(&call) {
        return Err(data_loss::refusal("delete data"));
    }
    upgrade::request(&open(&call, drop).await?, name, &body).await
}

async fn attach(call: Call, body: NewBinding) -> Outcome<Reported<Submitted>> {
    let NewBinding { kind, name, prefix, replace, note } = body;
    let order = match (replace, prefix) {
        (None, prefix) => Order::Attach(kind, name, prefix),
        (Some(old), None) => Order::Replace { kind, name, old },
        (Some(_), Some(_)) => {
            return Err(usage("specify either prefix or replace, not both: a replacement keeps the prefixes"));
        }
    };
    submit(&call, order, note).await
}

async fn detach(call: Call, Detachment { note }: Detachment) -> Outcome<Reported<Submitted>> {
    let (kind, name) = named(&call)?;
    submit(&call, Order::Detach(kind, name.into()), note).await
}
