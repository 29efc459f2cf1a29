//! The backups of a database as the backup location has them. The controller reads it, so the caller need not reach it.
//! Shell.

use std::time::Duration;

use bko_apps_core::api::{AddonStatus, App, DatabaseBackup};
use bko_apps_core::bindings::AddonKind::{self, Postgres};
use bko_apps_data_core::backups::dump::LOG;
use bko_apps_data_core::dump::listing::{Listing, REQUEST, SECRET};
use bko_apps_data_core::dump::log::Span;
use bko_apps_data_core::dump::{PROVED, SEED_SECRET};
use bko_base::{condition, json};
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt as _;
use kube::api::{Patch, PatchParams};
use serde::{Deserialize, Serialize};

use super::{Resource, absent, annotation_patch, find};
use crate::ops::context::{Context, Outcome, uuid};
use crate::ops::{failed, instant};

/// The key in a database's status that says why its list of backups may be out of date.
pub const WARNING: &str = "backupsWarning";
/// The key there for the spans of time that it can return to, the oldest first.
pub(crate) const RESTORABLE: &str = "restorable";
/// How long the controller may take. It gives up on a location that refuses connections after 8 seconds.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(15);
const ANSWER_INTERVAL: Duration = Duration::from_millis(250);

/// A span of time to which a database can return, as listed under [`RESTORABLE`].
#[derive(Deserialize, Serialize)]
pub(crate) struct Restorable {
    #[serde(flatten)]
    pub(crate) span: Span,
    /// Whether the log is still being stored, so that the span's end moves on.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) ongoing: bool,
}

/// Has the location read again, and returns the backups of a database, which may have been deleted.
pub async fn backups(ctx: &Context, name: &str) -> Outcome<Vec<DatabaseBackup>> {
    backups_of(ctx, Postgres, name).await
}

/// Has the location read again, and returns the backups of a Postgres or a MariaDB, which may have been deleted.
pub(crate) async fn backups_of(ctx: &Context, kind: AddonKind, name: &str) -> Outcome<Vec<DatabaseBackup>> {
    let is_answered = refresh(ctx).await.is_some();
    let (listing, warning) = current(ctx).await;
    if let Some(database) = find(ctx, kind, name).await? {
        return Ok(listing.backups(kind.into(), name, Resource::new(kind, &database, &[]).backups()));
    }
    let listing = listing.of_kind(kind);
    match (listing.databases.get(name), warning.filter(|_| !is_answered || listing.problem.is_some())) {
        // No status could carry the warning.
        (_, Some(why)) => {
            let name = bko_base::printable::line(name, 64);
            Err(failed(format!("{kind} \"{name}\" does not exist, and its backups cannot be listed: {why}")))
        }
        (Some(dumps), None) => Ok(dumps.clone()),
        (None, None) if listing.databases.is_empty() => Err(absent(kind, name)),
        (None, None) => {
            let names = Vec::from_iter(listing.databases.keys().take(20).map(String::as_str));
            Err(absent(kind, name).hint(format!("the backup location has backups of {}", names.join(", "))))
        }
    }
}

/// Puts the last listing into the status of a database, which by itself knows only the backups of this one object.
pub(super) async fn complete(ctx: &Context, mut database: Resource) -> Resource {
    let (listing, warning) = current(ctx).await;
    if listing.listed_at.is_some() {
        let all = listing.backups(database.kind.into(), &database.name, database.backups());
        match all.iter().find(|backup| backup.phase == PROVED) {
            Some(newest) => database.status.insert("lastGoodBackup".into(), json::to_value(&newest.started_at)),
            None => database.status.remove("lastGoodBackup"),
        };
        database.status.insert("backups".into(), json::to_value(&all));
    }
    if let Some(log) = listing.logs.get(&database.name).filter(|_| database.kind == Postgres) {
        let mut spans = Vec::from_iter(log.spans.iter().map(|&span| Restorable { span, ongoing: false }));
        let is_streaming = condition::is_true(&database.status_as::<AddonStatus>().conditions, LOG);
        if let Some(last) = spans.last_mut().filter(|_| is_streaming && !log.wants_base) {
            last.ongoing = true;
        }
        database.status.insert(RESTORABLE.into(), json::to_value(&spans));
    }
    if let Some(why) = warning {
        database.status.insert(WARNING.into(), format!("the list of backups may be out of date: {why}").into());
    }
    database
}

/// The last listing, and why it may be out of date. Whoever may not read Secrets sees the status alone.
pub(crate) async fn current(ctx: &Context) -> (Listing, Option<String>) {
    let Ok(listing) = stored(ctx).await else { return (Listing::default(), None) };
    let unanswered = request(ctx).await.filter(|request| listing.request.as_ref() != Some(request));
    let problem = listing.problem.as_ref().map(|why| format!("the backup location cannot be read: {why}"));
    (listing, problem.or(unanswered.map(|_| "the backup location has not been read yet".into())))
}

async fn stored(ctx: &Context) -> Outcome<Listing> {
    Ok(ctx.get::<Secret>(SECRET).await?.as_ref().and_then(Listing::of).unwrap_or_default())
}

async fn request(ctx: &Context) -> Option<String> {
    ctx.get::<App>(&ctx.name).await.ok()??.annotations().get(REQUEST).cloned()
}

/// Asks for a new listing, and waits for it. Without an App, or the right to change it, the last one must do.
pub(crate) async fn refresh(ctx: &Context) -> Option<()> {
    // Without a seed the project has never had a dump.
    ctx.get::<Secret>(SEED_SECRET).await.ok()??;
    let mut requests = vec![uuid().ok()?];
    let patch = Patch::Merge(annotation_patch(REQUEST, Some(&requests[0])));
    ctx.api::<App>().patch(&ctx.name, &PatchParams::default(), &patch).await.ok()?;
    let begun = instant();
    while begun.elapsed() < ANSWER_TIMEOUT {
        tokio::time::sleep(ANSWER_INTERVAL).await;
        // Somebody else may have asked since, and the answer to that does as well.
        requests.extend(request(ctx).await);
        if stored(ctx).await.ok()?.request.is_some_and(|answered| requests.contains(&answered)) {
            return Some(());
        }
    }
    None
}
