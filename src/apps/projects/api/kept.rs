//! Kept projects. Who destroyed an app has lost the role there, so these handlers check rights themselves.

use axum::http::Method;
use bko_api::{Call, Endpoint, Need, Right, Route, authorise};

use crate::api::console::{Console, context, open, signed_in};
use crate::api::routes::Events;
use crate::api::wire::{Destruction, Reported};
use crate::ops::Outcome;
use crate::projects::ops::kept::{self, KeptProject, Remains};
use crate::projects::ops::lifecycle;

pub(crate) fn endpoints() -> Vec<Endpoint> {
    const ONE: &str = "/api/kept-projects/{project}";
    let known = |method, path, id, summary| Route::new(method, path, id, Need::SignIn, summary);
    let all = "Lists the projects visible to the caller whose app is destroyed and whose data is kept.";
    let one = "Returns what a kept project contains, to its viewers and to the admin who destroyed its app.";
    let deletes = "Deletes a kept project's data, for its admins and for the admin who destroyed its app.";
    let (admin, outlives) =
        (Need::Project(Right::Manage), "Lists what destroying the app would keep and what it would remove.");
    vec![
        Route::new(Method::GET, "/api/projects/{project}/remains", "getRemains", admin, outlives)
            .gives(answers!(remains)),
        known(Method::GET, "/api/kept-projects", "listKeptProjects", all).gives(answers!(list)),
        known(Method::GET, ONE, "getKeptProject", one).gives(answers!(get)),
        Route { ends_project: true, ..known(Method::DELETE, ONE, "deleteKeptProject", deletes) }
            .audited_as("Delete a destroyed app's data")
            .gives(answers!(delete)),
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
    lifecycle::destroy_as(&ctx, signed_in(&call), true, || Ok(())).await?;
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
