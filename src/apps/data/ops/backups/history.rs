//! The backups of any kind of data, as the backup location and the object's status list them. Shell.
//!
//! The controller reads the location, so the caller need not reach it.

use std::time::Duration;

use bko_apps_core::api::{AddonStatus, App, DataStatus, DatabaseBackup};
use bko_apps_core::data_kind::DataKind;
use bko_apps_data_core::backups::dump::LOG;
use bko_apps_data_core::dump::listing::{Listing, REQUEST, SECRET};
use bko_apps_data_core::dump::log::Span;
use bko_apps_data_core::dump::{PROVED, SEED_SECRET, UNPROVED};
use bko_base::{condition, json};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt as _;
use kube::api::{DynamicObject, Patch, PatchParams};
use serde::{Deserialize, Serialize};

use super::{refuse_cache, source};
use crate::data::ops::addons::Resource;
use crate::data::ops::objects::{absent, annotation_patch, existing, find};
use crate::ops::context::{Context, Outcome, uuid};
use crate::ops::{failed, instant};

/// The key in a database's status that says why its list of backups may be out of date.
pub const WARNING: &str = "backupsWarning";
/// The key in a database's status that lists the time spans to which it can be restored, oldest first.
pub(crate) const RESTORABLE: &str = "restorable";
/// How long to wait for the controller's listing. The controller gives up on an unreachable location after 8 seconds.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(15);
const ANSWER_INTERVAL: Duration = Duration::from_millis(250);

/// A time span to which a database can be restored, as listed under [`RESTORABLE`].
#[derive(Deserialize, Serialize)]
pub(crate) struct Restorable {
    #[serde(flatten)]
    pub(crate) span: Span,
    /// Whether the log is still being stored, so that the span's end moves on.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) ongoing: bool,
}

/// What the backup location holds of one kind of data in a project.
pub(super) struct History {
    kind: DataKind,
    listing: Listing,
    /// Why the listing may be out of date.
    pub(super) problem: Option<String>,
    /// Whether the controller has just answered a request for a listing.
    pub(super) is_refreshed: bool,
}

impl History {
    /// The last listing. It is empty for a caller who may not read Secrets.
    pub(super) async fn last(ctx: &Context, kind: DataKind) -> Self {
        let Ok(listing) = stored(ctx).await else {
            return Self { kind, listing: Listing::default(), problem: None, is_refreshed: false };
        };
        let unanswered = request(ctx).await.filter(|request| listing.request.as_ref() != Some(request));
        let problem = listing.problem.as_ref().map(|why| format!("the backup location cannot be read: {why}"));
        let problem = problem.or(unanswered.map(|_| "the backup location has not been read yet".into()));
        Self { kind, listing, problem, is_refreshed: false }
    }

    /// Asks the controller for a new listing, and falls back to the last one.
    pub(super) async fn refreshed(ctx: &Context, kind: DataKind) -> Self {
        let is_refreshed = refresh(ctx).await.is_some();
        Self { is_refreshed, ..Self::last(ctx, kind).await }
    }

    /// The backups of `name`, the newest first. Its object, if it exists, adds the running and the failed ones.
    pub(super) fn backups(&self, name: &str, object: Option<&DynamicObject>) -> Vec<DatabaseBackup> {
        match object.and_then(|object| source(self.kind, object).ok()) {
            Some(source) => self.listing.backups_of(&source),
            None => self.listing.stored(self.kind, name).to_vec(),
        }
    }

    /// The listing with the dumps and logs of this kind alone. It is empty unless the kind is a database.
    pub(super) fn dumps(&self) -> Listing {
        let database = self.kind.addon().filter(|kind| kind.is_database());
        database.map(|kind| self.listing.clone().of_kind(kind)).unwrap_or_default()
    }

    pub(super) fn warning(&self) -> Option<String> {
        self.problem.as_ref().map(|why| format!("the list of backups may be out of date: {why}"))
    }
}

/// The hint for a name without backups, if other names have some.
pub(super) fn other_names(listing: &Listing) -> Option<String> {
    let names = Vec::from_iter(listing.databases.keys().take(20).map(String::as_str));
    (!names.is_empty()).then(|| format!("the backup location has backups of {}", names.join(", ")))
}

/// The backups in an object's status. They exclude the backups of earlier objects with the same name.
pub(super) fn runs(object: &DynamicObject) -> Vec<DatabaseBackup> {
    json::from_value::<DataStatus>(&object.data["status"]).unwrap_or_default().backups
}

/// Reads the backup location again, and returns the backups of a volume or an add-on, which may have been deleted.
pub async fn list(ctx: &Context, kind: DataKind, name: &str) -> Outcome<Vec<DatabaseBackup>> {
    let history = History::refreshed(ctx, kind).await;
    if let Some(object) = find(ctx, kind, name).await? {
        return refuse_cache(kind, &object).map(|()| history.backups(name, Some(&object)));
    }
    // No status could carry a warning.
    if let Some(why) = history.problem.as_ref().filter(|_| !history.is_refreshed || history.listing.problem.is_some()) {
        let name = bko_base::printable::line(name, 64);
        return Err(failed(format!("{kind} \"{name}\" does not exist, and its backups cannot be listed: {why}")));
    }
    match (history.backups(name, None), other_names(&history.dumps())) {
        (all, _) if !all.is_empty() => Ok(all),
        (_, Some(hint)) => Err(absent(kind, name).hint(hint)),
        (_, None) => Err(absent(kind, name)),
    }
}

/// The backups under a name that can be restored, the newest first. For a deleted object the location is read again,
/// since no status lists its newest ones.
pub(crate) async fn restorable(
    ctx: &Context,
    kind: DataKind,
    name: &str,
    object: Option<&DynamicObject>,
) -> Vec<DatabaseBackup> {
    let history = if object.is_some() { History::last(ctx, kind).await } else { History::refreshed(ctx, kind).await };
    let mut all = history.backups(name, object);
    all.retain(|backup| [PROVED, UNPROVED].contains(&backup.phase.as_str()));
    all
}

/// When the newest verified backup of a volume or an add-on was begun.
pub(crate) async fn last_verified(ctx: &Context, kind: DataKind, name: &str) -> Outcome<Option<Timestamp>> {
    let object = existing(ctx, kind, name).await?;
    let all = History::last(ctx, kind).await.backups(name, Some(&object));
    let verified = all.into_iter().filter(|backup| backup.phase == PROVED && !backup.of_deleted);
    Ok(verified.filter_map(|backup| backup.started_at).map(|time| time.0).max())
}

/// The listing of all kinds of data, and why it may be out of date.
pub(crate) async fn listing(ctx: &Context, should_refresh: bool) -> (Listing, Option<String>) {
    if should_refresh {
        refresh(ctx).await;
    }
    let history = History::last(ctx, DataKind::Volume).await;
    let warning = history.warning();
    (history.listing, warning)
}

/// Puts the last listing into the status of a database.
pub(crate) async fn complete(ctx: &Context, mut database: Resource, object: &DynamicObject) -> Resource {
    let history = History::last(ctx, database.kind.into()).await;
    let listing = &history.listing;
    if listing.listed_at.is_some() {
        let all = history.backups(&database.name, Some(object));
        match all.iter().find(|backup| backup.phase == PROVED && !backup.of_deleted) {
            Some(newest) => database.status.insert("lastGoodBackup".into(), json::to_value(&newest.started_at)),
            None => database.status.remove("lastGoodBackup"),
        };
        database.status.insert("backups".into(), json::to_value(&all));
    }
    if let Some(log) = listing.logs.get(&database.name).filter(|_| history.kind == DataKind::Postgres) {
        let mut spans = Vec::from_iter(log.spans.iter().map(|&span| Restorable { span, ongoing: false }));
        let is_streaming = condition::is_true(&database.status_as::<AddonStatus>().conditions, LOG);
        if let Some(last) = spans.last_mut().filter(|_| is_streaming && !log.wants_base) {
            last.ongoing = true;
        }
        database.status.insert(RESTORABLE.into(), json::to_value(&spans));
    }
    database.status.extend(history.warning().map(|warning| (WARNING.to_owned(), warning.into())));
    database
}

async fn stored(ctx: &Context) -> Outcome<Listing> {
    Ok(ctx.get::<Secret>(SECRET).await?.as_ref().and_then(Listing::of).unwrap_or_default())
}

async fn request(ctx: &Context) -> Option<String> {
    ctx.get::<App>(&ctx.name).await.ok()??.annotations().get(REQUEST).cloned()
}

/// Requests a new listing, and waits for it. Returns `None` if none arrives, for example without an App or the right to
/// change it. The caller then uses the last listing.
async fn refresh(ctx: &Context) -> Option<()> {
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
