//! Kept projects. Who destroyed an app has lost the role there, so these handlers check rights themselves.

use bko_api::need::{ADMIN, SIGNED_IN};
use bko_api::{Call, Endpoint, Need, Operation, Right, authorise};

use crate::api::Reported;
use crate::api::console::{Console, context, open, signed_in};
use crate::api::routes::Events;
use crate::ops::Outcome;
use crate::projects::api::bodies::Destruction;
use crate::projects::ops::kept::{self, KeptProject, Remains};
use crate::projects::ops::lifecycle;

pub(crate) const GET_REMAINS: Operation<(), (), Remains> =
    Operation::get("/api/projects/{project}/remains", "getRemains", ADMIN)
        .summary("Lists what destroying the app would keep and what it would remove.");
pub(crate) const LIST_KEPT_PROJECTS: Operation<(), (), Vec<KeptProject>> =
    Operation::get("/api/kept-projects", "listKeptProjects", SIGNED_IN)
        .summary("Lists the projects visible to the caller whose app is destroyed and whose data is kept.");
pub(crate) const GET_KEPT_PROJECT: Operation<(), (), KeptProject> =
    Operation::get("/api/kept-projects/{project}", "getKeptProject", SIGNED_IN)
        .summary("Returns what a kept project contains, to its viewers and to the admin who destroyed its app.");
pub(crate) const DELETE_KEPT_PROJECT: Operation<(), (), Reported<Destruction>> =
    Operation::delete("/api/kept-projects/{project}", "deleteKeptProject", SIGNED_IN)
        .summary("Deletes a kept project's data, for its admins and for the admin who destroyed its app.")
        .audited_as("Delete a destroyed app's data")
        .ends_project();

pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        GET_REMAINS.serve(remains),
        LIST_KEPT_PROJECTS.serve(list),
        GET_KEPT_PROJECT.serve(get),
        DELETE_KEPT_PROJECT.serve(delete),
    ]
}

async fn list(call: Call) -> Outcome<Vec<KeptProject>> {
    call.state::<Console>()?.kept(&call.caller).await
}

async fn get(call: Call) -> Outcome<KeptProject> {
    let project = find(&call, Right::View, |_| true).await?;
    let remains = kept::remains(&open(&call, drop).await?, signed_in(&call)).await?;
    Ok(KeptProject { remains: Some(remains), ..project })
}

async fn delete(call: Call) -> Outcome<Reported<Destruction>> {
    find(&call, Right::Manage, |project| project.may_delete).await?;
    let events = Events::default();
    let ctx = open(&call, events.sink()).await?.based_on(None);
    lifecycle::destroy(&ctx, signed_in(&call), true).await?;
    Ok(events.with(Destruction { delete_data: true }))
}

async fn remains(call: Call) -> Outcome<Remains> {
    kept::remains(&open(&call, drop).await?, signed_in(&call)).await
}

/// The kept project of the path. A caller who is not let in learns nothing about it.
async fn find(call: &Call, right: Right, is_allowed: fn(&KeptProject) -> bool) -> Outcome<KeptProject> {
    let name = call.parameter("project");
    match kept::find(&context(call, name, drop)?, signed_in(call)).await {
        Ok(Some(project)) if is_allowed(&project) => Ok(project),
        other => {
            authorise(Need::Project(right), &call.caller, Some(name))?;
            Err(other.err().unwrap_or_else(|| kept::not_kept(name)))
        }
    }
}
