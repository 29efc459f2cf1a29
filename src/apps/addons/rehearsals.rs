//! The loop that carries out rehearsals. IO: the API server.

mod observe;

use std::sync::Arc;

use bko_apps_addons_core::names::{BACKUP_NAMESPACE, DUMP_OF};
use bko_apps_addons_core::pass::State;
use bko_apps_addons_core::stage::{self, Observed, Plan};
use bko_apps_core::api::{Postgres, Rehearsal, annotation, label};
use bko_base::write::Write as Request;
use bko_runtime::queue::{Key, Next, Queue};
use bko_runtime::watches::{Cache, Source};
use futures::{FutureExt as _, StreamExt as _};
use k8s_openapi::api::batch::v1::Job;
use serde_json::json;

use crate::context::{Context, Stop};
use crate::write::Writer;

/// It never ends.
pub(crate) async fn keep(context: &Arc<Context>) {
    let (all, queue) = (Cache::<Rehearsal>::new(Source::of::<Rehearsal>()), Queue::default());
    let own = queue.clone();
    all.on_change(move |old, new| {
        if let Some(open) = new.or(old).filter(|one| !one.phase().has_ended()) {
            own.add(Key::of(&open.metadata));
        }
    });
    let work = |key| pass(context.clone(), all.clone(), key).boxed();
    // One pass at a time, so that no two take the same turn.
    futures::join!(all.watch(&context.server.client, None).for_each(async |_| ()), queue.run(1, &work));
}

async fn pass(context: Arc<Context>, all: Cache<Rehearsal>, key: Key) -> Next {
    reconcile(&context, &all, &key).await.unwrap_or_else(|stop| {
        if let Stop::Failed(error) | Stop::Refused(State { message: error, .. }) = stop {
            tracing::warn!(object.kind = "Rehearsal", object.name = %key, error, "pass failed, trying again");
        }
        Next::Retry
    })
}

async fn reconcile(context: &Context, all: &Cache<Rehearsal>, key: &Key) -> Result<Next, Stop> {
    let Some(rehearsal) = context.requests.of::<Rehearsal>(Some(&key.namespace)).get::<Rehearsal>(&key.name).await?
    else {
        return abandon(context, key).await;
    };
    if rehearsal.phase().has_ended() {
        return Ok(Next::Done);
    }
    let mut observed = match observe::observe(context, all, &rehearsal).await {
        Err(error) if error.code() == Some(403) => Observed { refusal: Some(error.to_string()), ..Observed::default() },
        other => other?,
    };
    match act(context, &rehearsal, &mut observed).await {
        // The status is written last, so it is still the one that was read.
        Err(Stop::Refused(state)) => {
            observed.refusal = Some(state.message);
            act(context, &rehearsal, &mut observed).await
        }
        other => other,
    }
}

async fn act(context: &Context, rehearsal: &Rehearsal, observed: &mut Observed) -> Result<Next, Stop> {
    let namespace = rehearsal.metadata.namespace.as_deref().unwrap_or_default();
    let Plan { backups, writes, again } = loop {
        match stage::plan(rehearsal, observed, &context.settings.config, context.server.clock.now()) {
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

/// Ends the restores of a rehearsal that is gone. Its other Jobs go with it.
async fn abandon(context: &Context, key: &Key) -> Result<Next, Stop> {
    let Some((_, number)) = key.name.rsplit_once("-r").filter(|_| !context.settings.config.backup.url.is_empty())
    else {
        return Ok(Next::Done);
    };
    let selector = format!("{DUMP_OF}={},{}={number}", key.namespace, label::REHEARSAL);
    for job in context.requests.of::<Job>(Some(BACKUP_NAMESPACE)).list::<Job>(&selector).await? {
        context.writer().send(&Request::delete(&job).in_any_version()).await?;
    }
    Ok(Next::Done)
}
