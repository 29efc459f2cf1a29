//! Add-ons, their backups, and bindings. None of these waits: a client asks for the add-on until it is ready.

use bko_api::{Call, Reason, Right};
use bko_apps_core::api::DatabaseBackup;
use bko_apps_core::bindings::AddonKind;

use super::changes::submit;
use crate::api::console::open;
use crate::api::wire::{BackupRequest, Detachment, NewBinding, NewResource, Reported, ResourceDeletion};
use crate::ops::addons::backups::{self, Restore};
use crate::ops::addons::spec::{self, Wanted};
use crate::ops::addons::{self, Resource, deletion};
use crate::ops::{Order, Outcome, Submitted, because, usage};

/// The add-on of the path.
fn named(call: &Call) -> Outcome<(AddonKind, &str)> {
    let kind = call.parameter("kind").parse().map_err(|why| because(Reason::NotFound, format!("kind: {why}")))?;
    Ok((kind, call.parameter("name")))
}

fn database(call: &Call) -> Outcome<&str> {
    match named(call)? {
        (AddonKind::Postgres, name) => Ok(name),
        _ => Err(because(Reason::NotFound, "only a Postgres has backups")),
    }
}

pub(super) async fn list(call: Call) -> Outcome<Vec<Resource>> {
    addons::list(&open(&call, drop).await?).await
}

pub(super) async fn get(call: Call) -> Outcome<Resource> {
    let (kind, name) = named(&call)?;
    addons::get(&open(&call, drop).await?, kind, name).await
}

pub(super) async fn create(call: Call, body: NewResource) -> Outcome<Resource> {
    let NewResource { kind, name, spec, url } = body;
    spec::create(&open(&call, drop).await?, kind, &name, Wanted { spec, url, ..Wanted::default() }).await
}

pub(super) async fn update(call: Call, body: Wanted) -> Outcome<Resource> {
    let (kind, name) = named(&call)?;
    spec::update(&open(&call, drop).await?, kind, name, body).await
}

pub(super) async fn delete(call: Call) -> Outcome<ResourceDeletion> {
    let ((kind, name), asked) = (named(&call)?, call.query::<ResourceDeletion>()?);
    if asked.delete_data && !call.caller.may(Right::Manage, Some(call.parameter("project"))) {
        let failure = because(Reason::Forbidden, "only an admin of the project may delete data");
        return Err(failure.hint("ask one, or delete the add-on and keep its data"));
    }
    deletion::delete(&open(&call, drop).await?, kind, name, asked.delete_data).await.map(|()| asked)
}

pub(super) async fn backups(call: Call) -> Outcome<Vec<DatabaseBackup>> {
    let name = database(&call)?;
    addons::listing::backups(&open(&call, drop).await?, name).await
}

pub(super) async fn back_up(call: Call) -> Outcome<BackupRequest> {
    let name = database(&call)?;
    Ok(BackupRequest { request: backups::ask_for(&open(&call, drop).await?, name).await? })
}

pub(super) async fn restore(call: Call, body: Restore) -> Outcome<Resource> {
    let name = database(&call)?;
    backups::restore(&open(&call, drop).await?, name, body).await
}

pub(super) async fn attach(call: Call, body: NewBinding) -> Outcome<Reported<Submitted>> {
    let NewBinding { kind, name, prefix, replace, note } = body;
    let order = match (replace, prefix) {
        (None, prefix) => Order::Attach(kind, name, prefix),
        (Some(old), None) => Order::Replace { kind, name, old },
        (Some(_), Some(_)) => return Err(usage("want prefix or replace, not both: a replacement keeps the prefixes")),
    };
    submit(&call, order, note).await
}

pub(super) async fn detach(call: Call) -> Outcome<Reported<Submitted>> {
    let ((kind, name), Detachment { note }) = (named(&call)?, call.query()?);
    submit(&call, Order::Detach(kind, name.into()), note).await
}
