//! Kept projects. Who destroyed an app has lost the role there, so these handlers check rights themselves.

use bko_api::{Call, Need, Right, authorise};
use bko_engine::cli::exit::{Code, Failure};

use super::Events;
use crate::api::console::{Console, context, open};
use crate::api::wire::{Destruction, Reported};
use crate::ops::kept::{self, KeptProject, Remains};
use crate::ops::{Outcome, lifecycle};

pub(super) async fn list(call: Call) -> Outcome<Vec<KeptProject>> {
    call.state::<Console>()?.kept(&call.caller).await
}

pub(super) async fn get(call: Call) -> Outcome<KeptProject> {
    let project = find(&call, Right::View, |_| true).await?;
    let remains = kept::remains(&open(&call, drop).await?, Some(&call.caller)).await?;
    Ok(KeptProject { remains: Some(remains), ..project })
}

pub(super) async fn delete(call: Call) -> Outcome<Reported<Destruction>> {
    find(&call, Right::Manage, |project| project.may_delete).await?;
    let events = Events::default();
    let ctx = open(&call, events.sink()).await?.based_on(None);
    lifecycle::destroy_as(&ctx, Some(&call.caller), true, || Ok(())).await?;
    Ok(events.with(Destruction { delete_data: true }))
}

pub(super) async fn remains(call: Call) -> Outcome<Remains> {
    kept::remains(&open(&call, drop).await?, Some(&call.caller)).await
}

/// The kept project of the path. A caller who is not let in learns nothing about it.
async fn find(call: &Call, right: Right, is_allowed: fn(&KeptProject) -> bool) -> Outcome<KeptProject> {
    let name = call.parameter("project");
    match kept::find(&context(call, name, drop)?, Some(&call.caller)).await {
        Ok(Some(project)) if is_allowed(&project) => Ok(project),
        other => {
            let granted = authorise(Need::Project(right), &call.caller, Some(name));
            granted.map_err(|problem| Failure::new(Code::Failed, problem))?;
            Err(other.err().unwrap_or_else(|| kept::not_kept(name)))
        }
    }
}
