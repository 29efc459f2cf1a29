//! Keeps each project's [`Listing`] of the backup location. IO: the API server.

use std::sync::Arc;
use std::time::Duration;

use bko_apps_core::api::{App, DatabaseBackup, label};
use bko_apps_core::backup_source::BackupSource;
use bko_apps_data_core::dump::listing::{KEY, Listing, REQUEST, SECRET};
use bko_apps_data_core::dump::{SEED, SEED_SECRET};
use bko_apps_data_core::names::MANAGED_BY;
use bko_base::error::one_line;
use bko_base::printable;
use bko_base::write::Write;
use bko_runtime::controller::Controller;
use bko_runtime::queue::{Key, Next, Queue};
use bko_runtime::requests::{Error, path};
use bko_runtime::watches::{Cache, Metadata};
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::core::ObjectMeta;
use serde_json::json;

use crate::context::Context;
use crate::{backups, location};

/// Projects that are listed at once.
const PASSES: usize = 4;
/// Between two listings that nothing has asked for. Somebody may delete dumps by hand.
const LIST_INTERVAL: Duration = Duration::from_secs(3600);
/// The same while the location cannot be read.
const RETRY_INTERVAL: Duration = Duration::from_secs(60);

/// Lists a project on request, and when one of its databases comes, goes, ends a backup or a base, or its
/// log stops or goes on. It never ends.
pub(crate) async fn keep(context: &Arc<Context>, apps: &Cache<Metadata>) {
    let queue = Queue::default();
    apps.enqueue(&queue, |old, new| {
        let app = new.filter(|new| request(&new.metadata) != old.and_then(|old| request(&old.metadata)))?;
        Some(project_of(&app.metadata))
    });
    let (own, has_location) = (queue.clone(), !context.settings.config.backup.url.is_empty());
    let on_change = move |old: Option<BackupSource>, new: Option<BackupSource>| {
        let (old, new) = (old.as_ref(), new.as_ref());
        if let Some(database) = new.or(old).filter(|_| has_location && old.map(news) != new.map(news)) {
            own.add(project_of(&database.metadata));
        }
    };
    let passes = Controller::new("backup listings", &queue, PASSES).run(|project| pass(context.clone(), project));
    futures::join!(backups::follow_databases(&context.server, on_change), passes);
}

fn request(app: &ObjectMeta) -> Option<&String> {
    app.annotations.as_ref()?.get(REQUEST)
}

/// The parts of a database's status that change whenever the backup location does.
fn news(source: &BackupSource) -> (Option<&String>, Option<&String>, Option<&Time>) {
    let log = source.database().log.as_ref();
    let base = log.and_then(|log| last_ended(&log.bases));
    (last_ended(&source.data.backups), base, log.and_then(|log| log.streaming_since.as_ref()))
}

fn last_ended(backups: &[DatabaseBackup]) -> Option<&String> {
    backups.iter().find(|backup| backup.ended_at.is_some()).map(|backup| &backup.name)
}

/// The key of the App in this object's namespace.
fn project_of(object: &ObjectMeta) -> Key {
    let namespace = object.namespace.as_deref().unwrap_or_default();
    Key::new(namespace, namespace.strip_prefix("app-").unwrap_or(namespace))
}

async fn pass(context: Arc<Context>, project: Key) -> Result<Next, Error> {
    match list(&context, &project).await {
        // It is no project, or is being deleted. The status of its databases says so.
        Err(error) if matches!(error.code(), Some(403 | 404)) => Ok(Next::Done),
        outcome => outcome,
    }
}

async fn list(context: &Context, project: &Key) -> Result<Next, Error> {
    let namespace = project.namespace.as_str();
    let seed = secret(context, namespace, SEED_SECRET).await?.and_then(|secret| secret.data?.remove(SEED));
    let Some(seed) = seed else { return Ok(Next::Done) };
    // Before the location is read, so that the answer is not older than the request.
    let app = context.requests.of::<App>(Some(namespace)).get::<App>(&project.name).await?;
    let request = app.and_then(|app| request(&app.metadata).map(|text| printable::line(text, 64)));
    let stored = secret(context, namespace, SECRET).await?;
    let old = stored.as_ref().and_then(Listing::of).unwrap_or_default();
    let listed_at = Some(context.server.clock.now());
    let new = match location::list(context, namespace, &seed.0).await {
        Ok(found) => Listing { request, listed_at, ..found },
        Err(error) => Listing { request, problem: Some(printable::line(&one_line(&error), 600)), ..old.clone() },
    };
    // What it says of a log holds only for its time.
    let is_same = new == Listing { listed_at: if new.logs.is_empty() { new.listed_at } else { old.listed_at }, ..old };
    if stored.is_none() || !is_same {
        write(context, project, stored, &new).await?;
    }
    Ok(Next::After(if new.problem.is_some() { RETRY_INTERVAL } else { LIST_INTERVAL }))
}

/// The controller may list a project's Secrets, and not get one.
async fn secret(context: &Context, namespace: &str, name: &str) -> Result<Option<Secret>, Error> {
    let path = path("v1", namespace, &format!("secrets?fieldSelector=metadata.name%3D{name}"));
    Ok(context.requests.get(&path).await?.items()?.pop())
}

async fn write(context: &Context, project: &Key, stored: Option<Secret>, listing: &Listing) -> Result<(), Error> {
    let labels = [(label::APP.into(), project.name.clone()), (label::MANAGED_BY.into(), MANAGED_BY.into())];
    let metadata = ObjectMeta {
        name: Some(SECRET.into()),
        namespace: Some(project.namespace.clone()),
        labels: Some(labels.into()),
        resource_version: stored.and_then(|stored| stored.metadata.resource_version),
        ..ObjectMeta::default()
    };
    let string_data = Some([(KEY.into(), json!(listing).to_string())].into());
    let secret = Secret { metadata, string_data, ..Secret::default() };
    let write =
        if secret.metadata.resource_version.is_some() { Write::update(&secret) } else { Write::create(&secret) };
    context.writer().send(&write).await.map(drop)
}
