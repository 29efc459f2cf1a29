//! What the begin and the end of a project mean for its grants. IO: the database.

use axum::body::Body;
use axum::response::Response;
use bko_api::{Call, Endpoint, Outcome, Problem};

use crate::console::Console;

/// Runs a handler whose caller has the right that its route needs.
pub(crate) async fn handle(console: &Console, endpoint: &Endpoint, call: Call, body: Body) -> Outcome<Response> {
    let project = call.parameters.get("project").cloned();
    let Console { store, has_database, callers, .. } = console;
    let Some(project) = project.filter(|_| endpoint.route.ends_project && *has_database) else {
        return (endpoint.handler)(call, body).await;
    };
    // Grants that stayed would hold in the next project of this name, so the database must answer first.
    store.workspace().await?;
    let response = (endpoint.handler)(call, body).await?;
    store.end_project(&project).await.map_err(|problem| {
        let error = format!("the project \"{project}\" is destroyed, but its grants are left: {problem}");
        Problem::new(problem.reason, error).hint("remove them with `bko-install members`")
    })?;
    callers.forget();
    Ok(response)
}
