//! The controller of Rehearsals, which try a release on copies of the app's databases.
//!
//! In: a watch of all Rehearsals. Each pass observes the cluster, calls the pure [`rehearsal::plan`], and applies the
//! result. Out: requests for backups, Jobs, Secrets and the Rehearsal's status. IO: the API server.

mod glance;
mod observe;
mod slots;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use bko_apps_core::api::{Postgres, Rehearsal, annotation, label};
use bko_apps_data_core::names::{BACKUP_NAMESPACE, DUMP_OF};
use bko_apps_data_core::rehearsal::{self, Observed, Plan};
use bko_base::write::Write;
use bko_runtime::controller::Controller;
use bko_runtime::lock;
use bko_runtime::queue::{Key, Next, Queue};
use bko_runtime::watches::{Cache, Metadata, Source};
use k8s_openapi::api::batch::v1::Job;
use serde_json::json;

use self::glance::LastPass;
use self::slots::Slots;
use crate::context::{Context, Stop};
use crate::write::Writer;

/// The last full pass over each Rehearsal whose next glance is scheduled.
type LastPasses = Mutex<BTreeMap<Key, LastPass>>;

/// Watches and reconciles all Rehearsals. Never returns.
pub(crate) async fn keep(context: &Arc<Context>, apps: &Cache<Metadata>) {
    let (cache, queue) = (Cache::<Rehearsal>::new(Source::of::<Rehearsal>()), Queue::default());
    cache.enqueue(&queue, |old, new| {
        new.or(old).filter(|one| !one.phase().has_ended()).map(|open| Key::of(&open.metadata))
    });
    let slots = Arc::new(Slots { rehearsals: cache.clone(), apps: apps.clone(), failures: Mutex::default() });
    let last_passes = Arc::new(LastPasses::default());
    // One pass at a time, so that no two take the same slot.
    Controller::new("Rehearsal", &queue, 1)
        .watching(cache.watch(&context.server.client, None))
        .run(|key| pass(context.clone(), slots.clone(), last_passes.clone(), key))
        .await;
}

/// Reconciles one Rehearsal, and records whether that has failed.
async fn pass(context: Arc<Context>, slots: Arc<Slots>, last_passes: Arc<LastPasses>, key: Key) -> Result<Next, Stop> {
    let outcome = reconcile(&context, &slots, &last_passes, &key).await;
    match &outcome {
        Ok(_) => lock(&slots.failures).record_success(&key.to_string()),
        Err(_) => lock(&slots.failures).record_error(&key.to_string()),
    }
    outcome
}

/// Makes a full pass over one Rehearsal, unless a glance shows that nothing has changed since a recent one.
async fn reconcile(context: &Context, slots: &Slots, last_passes: &LastPasses, key: &Key) -> Result<Next, Stop> {
    let last = lock(last_passes).remove(key);
    let Some(rehearsal) = context.requests.of::<Rehearsal>(Some(&key.namespace)).get::<Rehearsal>(&key.name).await?
    else {
        return delete_orphaned_restores(context, key).await;
    };
    if rehearsal.phase().has_ended() {
        return Ok(Next::Done);
    }
    let Some(versions) = glance::versions(context, &rehearsal).await else {
        return advance(context, slots, &rehearsal).await;
    };
    let last = match last {
        Some(last) if last.is_current(&versions, context.server.clock.now()) => last,
        _ => {
            if advance(context, slots, &rehearsal).await? == Next::Done {
                return Ok(Next::Done);
            }
            LastPass { versions, ended_at: context.server.clock.now() }
        }
    };
    lock(last_passes).insert(key.clone(), last);
    Ok(Next::After(glance::INTERVAL))
}

/// Advances one Rehearsal. A request that the API server refuses goes into the plan, which then fails the rehearsal.
async fn advance(context: &Context, slots: &Slots, rehearsal: &Rehearsal) -> Result<Next, Stop> {
    let mut observed = match observe::observe(context, slots, rehearsal).await {
        Err(error) if error.code() == Some(403) => Observed { refusal: Some(error.to_string()), ..Observed::default() },
        other => other?,
    };
    match plan_and_apply(context, rehearsal, &mut observed).await {
        // The status is written last, so it is still the one that was read.
        Err(Stop::Refused(state)) => {
            observed.refusal = Some(state.message);
            plan_and_apply(context, rehearsal, &mut observed).await
        }
        other => other,
    }
}

/// Makes the plan, reading each container log that it asks for, and sends its writes.
async fn plan_and_apply(context: &Context, rehearsal: &Rehearsal, observed: &mut Observed) -> Result<Next, Stop> {
    let namespace = rehearsal.metadata.namespace.as_deref().unwrap_or_default();
    let Plan { backups, writes, again } = loop {
        match rehearsal::plan(rehearsal, observed, &context.settings.config, context.server.clock.now()) {
            Ok(plan) => break plan,
            Err(log) => {
                let text = observe::log(context, namespace, &log).await;
                observed.logs.insert(log, text);
            }
        }
    };
    for (database, request) in backups {
        let fields = json!({"metadata": {"annotations": {annotation::BACKUP_AT: request}}});
        context.requests.of::<Postgres>(Some(namespace)).patch(&database, None, fields).await?;
    }
    Writer::new(context, rehearsal).write(&writes).await?;
    Ok(again.into())
}

/// Deletes the restore Jobs of a deleted Rehearsal. They run in the namespace of backups, where Kubernetes cannot
/// collect them by their owner.
async fn delete_orphaned_restores(context: &Context, key: &Key) -> Result<Next, Stop> {
    let Some((_, number)) = key.name.rsplit_once("-r").filter(|_| !context.settings.config.backup.url.is_empty())
    else {
        return Ok(Next::Done);
    };
    let selector = format!("{DUMP_OF}={},{}={number}", key.namespace, label::REHEARSAL);
    for job in context.requests.of::<Job>(Some(BACKUP_NAMESPACE)).list::<Job>(&selector).await? {
        context.writer().send(&Write::delete(&job).in_any_version()).await?;
    }
    Ok(Next::Done)
}
