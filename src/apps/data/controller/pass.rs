//! One pass over an add-on of any kind: observe, plan, write. IO: the API server.

use std::sync::Arc;
use std::time::Duration;

use bko_apps_core::api::AddonStatus;
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::fit::Replaced;
use bko_apps_data_core::pass::{Plan, State, tell};
use bko_apps_data_core::project::Project;
use bko_apps_data_core::{own, resize};
use bko_base::json;
use bko_base::names::RESTORING;
use bko_runtime::queue::{Key, Next, Queue};
use kube::{Resource, ResourceExt as _};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::context::{Context, Stop};
use crate::observe::observe;
use crate::waiting::Loop;
use crate::write::Writer;

/// Between two tries after a refusal. Roles and quotas are not watched.
const WHILE_REFUSED: Duration = Duration::from_secs(5);

/// A kind of add-on.
pub(crate) trait Addon:
    Resource<DynamicType = ()> + Clone + Serialize + DeserializeOwned + Send + Sync + 'static
{
    const KIND: AddonKind;

    /// The part of its status that every kind has.
    fn common(&mut self) -> &mut AddonStatus;

    /// Asks whom only this kind needs, and decides.
    fn plan(&self, context: &Context, project: &Project) -> impl Future<Output = Result<Plan, Stop>> + Send;
}

pub(crate) async fn run<K: Addon>(context: Arc<Context>, queue: Queue, key: Key) -> Result<Next, Stop> {
    match reconcile::<K>(&context, &queue, &key).await {
        Err(Stop::Refused(state)) => refuse::<K>(&context, &key, &state).await,
        other => other,
    }
}

async fn reconcile<K: Addon>(context: &Context, queue: &Queue, key: &Key) -> Result<Next, Stop> {
    let addons = context.requests.of::<K>(Some(&key.namespace));
    let Some(addon) = addons.get::<K>(&key.name).await? else { return Ok(Next::Done) };
    // The annotation's removal comes through the watch.
    if addon.annotations().contains_key(RESTORING) {
        return Ok(Next::Done);
    }
    let mut project = observe(context, K::KIND, addon.meta()).await?;
    // The deletion of its namespace will reach it.
    if project.is_leaving && addon.meta().deletion_timestamp.is_none() {
        return Ok(Next::Done);
    }
    // A pass that was held up may have seen the objects of a later add-on of this name, and would delete its data.
    let live = addons.get_metadata(&key.name).await?;
    if live.is_none_or(|live| live.uid != addon.meta().uid) {
        return Err(Stop::Conflict);
    }
    let mut plan = addon.plan(context, &project).await?;
    // A preview's servers displace nothing, and may wait for a node.
    if !project.is_preview && resize::needs_capacity(&plan, addon.clone().common()) {
        let own = Replaced { namespace: key.namespace.clone(), label: K::KIND.label(), values: vec![key.name.clone()] };
        project.capacity = crate::capacity::read(&context.requests, &own).await?;
        if project.capacity.is_some() {
            plan = addon.plan(context, &project).await?;
        }
    }
    let Plan { writes, again, awaits_slot } = plan;
    context.waiting.set(Loop::Addons(K::KIND), queue, key, awaits_slot);
    // A change of the add-on itself comes back through its watch.
    let has_changed = Writer::new(context, &addon).write(&writes).await?;
    Ok(if has_changed { Next::After(Duration::from_millis(200)) } else { again.into() })
}

/// Says in the status why nothing goes on.
async fn refuse<K: Addon>(context: &Context, key: &Key, state: &State) -> Result<Next, Stop> {
    let Some(addon) = context.requests.of::<K>(Some(&key.namespace)).get::<K>(&key.name).await? else {
        return Ok(Next::Done);
    };
    let mut refused = addon.clone();
    let before = refused.common().clone();
    let event = tell(refused.common(), state, addon.meta(), context.server.clock.now());
    if *refused.common() != before {
        let status = own::status(&json::to_value(&refused)["status"]);
        let writes = Vec::from_iter([status].into_iter().chain(event));
        Writer::new(context, &addon).write(&writes).await?;
    }
    Ok(Next::After(WHILE_REFUSED))
}
