//! Add-ons, their backups, and bindings. None of these waits: a client asks for the add-on until it is ready.

use axum::http::Method;
use bko_api::{Call, Endpoint, Reason, Right};
use bko_apps_core::api::DatabaseBackup;
use bko_apps_core::bindings::AddonKind;

use crate::api::console::open;
use crate::api::routes::{Events, change, read};
use crate::api::wire::Reported;
use crate::data::ops::addons::backups::{self, Restore};
use crate::data::ops::addons::spec::{self, Wanted};
use crate::data::ops::addons::upgrade::{self, DatabaseUpgrade, UpgradeRequest};
use crate::data::ops::addons::{self, Resource, deletion};
use crate::data::wire::{BackupRequest, Detachment, NewBinding, NewResource, ResourceDeletion};
use crate::deploy::api::changes::submit;
use crate::deploy::ops::order::{Order, Submitted};
use crate::ops::{Outcome, because, usage};

pub(crate) fn endpoints() -> Vec<Endpoint> {
    const ALL: &str = "/api/projects/{project}/resources";
    const ONE: &str = "/api/projects/{project}/resources/{kind}/{name}";
    const BACKUPS: &str = "/api/projects/{project}/resources/{kind}/{name}/backups";
    const RESTORE: &str = "/api/projects/{project}/resources/{kind}/{name}/restore";
    const UPGRADE: &str = "/api/projects/{project}/resources/{kind}/{name}/upgrade";
    const BINDINGS: &str = "/api/projects/{project}/bindings";
    const BINDING: &str = "/api/projects/{project}/bindings/{kind}/{name}";
    vec![
        read(ALL, "listResources", "Lists databases, Redis add-ons and buckets.").gives(answers!(list)),
        change(Method::POST, ALL, "createResource", "Create an add-on", "Creates an add-on.")
            .takes(answers!(create, body)),
        read(ONE, "getResource", "Returns an add-on's status and settings.").gives(answers!(get)),
        change(Method::PATCH, ONE, "updateResource", "Change an add-on", "Changes an add-on's settings.")
            .takes(answers!(update, body)),
        change(Method::DELETE, ONE, "deleteResource", "Delete an add-on", "Deletes an add-on that is not attached.")
            .with_query::<ResourceDeletion>()
            .gives(answers!(delete)),
        read(BACKUPS, "listDatabaseBackups", "Lists the newest backups of a database.").gives(answers!(backups)),
        change(Method::POST, BACKUPS, "backUpDatabase", "Back up a database", "Starts a backup now.")
            .gives(answers!(back_up)),
        change(Method::POST, RESTORE, "restoreDatabase", "Restore a database", "Creates a new database from a backup.")
            .takes(answers!(restore, body)),
        change(Method::POST, UPGRADE, "upgradeDatabase", "Upgrade a database", "Changes a database's major version.")
            .takes(answers!(upgrade, body)),
        change(Method::POST, BINDINGS, "attach", "Attach an add-on", "Adds an add-on's variables to the app.")
            .versioned()
            .takes(answers!(attach, body)),
        change(Method::DELETE, BINDING, "detach", "Detach an add-on", "Removes an add-on's variables from the app.")
            .versioned()
            .with_query::<Detachment>()
            .gives(answers!(detach)),
    ]
}

/// The add-on of the path.
pub(crate) fn named(call: &Call) -> Outcome<(AddonKind, &str)> {
    let kind = call.parameter("kind").parse().map_err(|why| because(Reason::NotFound, format!("kind: {why}")))?;
    Ok((kind, call.parameter("name")))
}

fn database(call: &Call) -> Outcome<(AddonKind, &str)> {
    match named(call)? {
        (kind, name) if kind.is_database() => Ok((kind, name)),
        _ => {
            Err(because(Reason::NotFound, "backups of kinds other than Postgres and MariaDB are under the path `data`"))
        }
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
    let (NewResource { kind, name, spec, url }, events) = (body, Events::default());
    let ctx = open(&call, events.sink()).await?;
    Ok(events.with(spec::create(&ctx, kind, &name, Wanted { spec, url, ..Wanted::default() }).await?))
}

async fn update(call: Call, body: Wanted) -> Outcome<Resource> {
    let (kind, name) = named(&call)?;
    spec::update(&open(&call, drop).await?, kind, name, body).await
}

async fn delete(call: Call) -> Outcome<ResourceDeletion> {
    let ((kind, name), asked) = (named(&call)?, call.query::<ResourceDeletion>()?);
    if asked.delete_data && !call.caller.may(Right::Manage, Some(call.parameter("project"))) {
        let failure = because(Reason::Forbidden, "only an admin of the project may delete data");
        return Err(failure.hint("ask an admin of the project, or delete the add-on and keep its data"));
    }
    deletion::delete(&open(&call, drop).await?, kind, name, asked.delete_data).await.map(|()| asked)
}

async fn backups(call: Call) -> Outcome<Vec<DatabaseBackup>> {
    let (kind, name) = database(&call)?;
    addons::listing::backups_of(&open(&call, drop).await?, kind, name).await
}

async fn back_up(call: Call) -> Outcome<BackupRequest> {
    let (kind, name) = database(&call)?;
    Ok(BackupRequest { request: backups::ask_for_one_of(&open(&call, drop).await?, kind, name).await? })
}

async fn restore(call: Call, body: Restore) -> Outcome<Resource> {
    let (kind, name) = database(&call)?;
    backups::restore_of(&open(&call, drop).await?, kind, name, body).await
}

async fn upgrade(call: Call, body: DatabaseUpgrade) -> Outcome<UpgradeRequest> {
    let (AddonKind::Postgres, name) = named(&call)? else {
        return Err(because(Reason::NotFound, "only Postgres add-ons can be upgraded"));
    };
    if body.delete_kept && !call.caller.may(Right::Manage, Some(call.parameter("project"))) {
        return Err(because(Reason::Forbidden, "only an admin of the project may delete data")
            .hint("ask an admin of the project"));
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

async fn detach(call: Call) -> Outcome<Reported<Submitted>> {
    let ((kind, name), Detachment { note }) = (named(&call)?, call.query()?);
    submit(&call, Order::Detach(kind, name.into()), note).await
}
