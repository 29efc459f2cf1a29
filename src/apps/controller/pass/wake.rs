//! Wakes an app, changes its sign-in, or tells the edge its instances, if its own pass does not get to it: that may wait
//! for a registry or for a free place, or end at a write that is refused. The two may run at once, as those of two
//! controllers may.
//! IO: the API server.

use std::sync::Arc;
use std::time::Duration;

use bko_apps_core::api::App;
use bko_apps_core::edge;
use bko_apps_core::reconcile::{self, Plan};
use bko_runtime::controller::PassError;
use bko_runtime::queue::{Key, Next};

use super::{Pass, Stop, affinity};
use crate::caches::is_project;
use crate::context::Context;

/// The head start of the app's own pass, so that the two seldom write the same object.
const HEAD_START: Duration = Duration::from_millis(500);

pub(crate) async fn run(context: Arc<Context>, key: Key) -> Result<Next, PassError> {
    let services = async { !is_project(&key) || affinity::keep_services(&context, &key).await };
    let (has_services, next) = futures::join!(services, keep_route(context.clone(), key.clone()));
    next.map(|next| if next == Next::Done && !has_services { Next::Retry } else { next })
}

async fn keep_route(context: Arc<Context>, key: Key) -> Result<Next, PassError> {
    let is_waking = || edge::is_waking(&context.caches.route(&key));
    let is_due =
        || is_project(&key) && (is_waking() || lacks_access(&context, &key) || instances(&context, &key).is_some());
    if !is_due() {
        return Ok(Next::Done);
    }
    if is_waking() {
        // Its own pass may not notice this sleep's end, after which the time without requests begins again.
        context.edge.traffic.forget(&key);
    }
    tokio::time::sleep(HEAD_START).await;
    if !is_due() {
        return Ok(Next::Done);
    }
    wake(&context, &key).await.map_err(PassError::from)
}

fn lacks_access(context: &Context, key: &Key) -> bool {
    let app = context.caches.apps.get(&key.namespace, &key.name);
    app.is_some_and(|app| {
        let (route, sites) = (context.caches.route(key), app.site_access());
        !reconcile::has_access(&route, app.access())
            || !reconcile::sites_have_access(&route, |site| sites.get(site).copied())
    })
}

fn instances(context: &Context, key: &Key) -> Option<Plan> {
    reconcile::follow_instances(&key.name, &context.caches.route(key), || context.caches.objects(&key.namespace))
}

async fn wake(context: &Context, key: &Key) -> Result<Next, Stop> {
    let app = context.requests.of::<App>(Some(&key.namespace)).get::<App>(&key.name).await?;
    let Some(app) = app.filter(|app| app.metadata.deletion_timestamp.is_none()) else { return Ok(Next::Done) };
    let mut pass = Pass { context, key, settings: context.environment.settings(), app, reading: None };
    // These need no right in the project.
    let plan = match reconcile::guard(&pass.app, &context.caches.route(key)).or_else(|| instances(context, key)) {
        Some(plan) => plan,
        None => pass.plan(&mut pass.read().await?, reconcile::wake).await?,
    };
    pass.write(&plan).await?;
    Ok(plan.again.into())
}
