//! Who may begin a project, and what its begin and its end mean for its grants. IO: the database.

use std::time::Duration;

use axum::body::{Body, Bytes, to_bytes};
use axum::response::Response;
use bko_api::{Call, Caller, Endpoint, LONGEST_BODY, Outcome, Problem, Reason, Right, Route};
use bko_api_core::page::PageQuery;
use bko_api_core::people::NewMember;
use bko_api_core::rights::Role;
use bko_api_core::valid;
use serde_json::Value;
use tokio::time::{sleep, timeout};

use crate::callers::FRESH;
use crate::console::Console;
use crate::settings::Creators;
use crate::{enrolment, lifetimes};

const BODY_TIMEOUT: Duration = Duration::from_secs(30);

/// Lets in who has the right that a route needs, and to a route that begins a project also the creators.
pub(crate) fn authorise(creators: &Creators, route: &Route, caller: &Caller, project: Option<&str>) -> Outcome<()> {
    enrolment::check_route(route, caller)?;
    let Err(refusal) = bko_api::authorise(route.need, caller, project) else { return Ok(()) };
    if !route.begins_project {
        return Err(refusal);
    }
    if !creators.everybody && !creators.teams.iter().any(|team| caller.teams.contains(team)) {
        let hint = format!(
            "ask a platform-admin to create the project, or to add you to a team that may create projects: {}",
            creators.teams.join(", ")
        );
        return Err(if creators.teams.is_empty() { refusal } else { refusal.hint(hint) });
    }
    // A token that is limited must not win its owner a role, nor use up the owner's projects.
    if caller.ceiling.as_ref().is_some_and(|most| !most.gives(Right::ManagePlatform, None)) {
        let problem = Problem::new(Reason::Forbidden, "a token that is limited to a role cannot create projects");
        return Err(problem.hint("sign in, or use a token without a limit"));
    }
    Ok(())
}

/// Runs a handler whose caller [`authorise`] has let in.
pub(crate) async fn handle(console: &Console, endpoint: &Endpoint, call: Call, body: Body) -> Outcome<Response> {
    if endpoint.route.begins_project && !call.caller.may(Right::ManagePlatform, None) {
        return begin(console, endpoint, call, body).await;
    }
    match call.parameters.get("project").filter(|_| endpoint.route.ends_project && console.has_database).cloned() {
        Some(project) => end(console, endpoint, call, body, &project).await,
        None => (endpoint.handler)(call, body).await,
    }
}

/// Makes a creator the admin of the project. For such a caller the handler succeeds only if the project is new.
async fn begin(console: &Console, endpoint: &Endpoint, call: Call, body: Body) -> Outcome<Response> {
    let (caller, (project, body)) = (call.caller.clone(), named(body).await?);
    // Roles that are granted ahead reserve a name, and their holders would be in the creator's project.
    if !console.store.members(Some(&project), &PageQuery::default()).await?.items.is_empty() {
        let problem = Problem::new(Reason::Refused, format!("the name \"{project}\" is taken"));
        return Err(problem.hint("choose another name, or ask a platform-admin"));
    }
    let response = (endpoint.handler)(call, body.into()).await?;
    let admin = NewMember { role: Role::Admin, email: caller.email.clone(), team: None };
    console.store.grant(&caller, Some(&project), &admin).await.map_err(|problem| {
        let error = format!("the project \"{project}\" was created, but granting you a role in it failed: {problem}");
        let command = format!("bko-install members set {} admin -a {project}", caller.actor());
        Problem::new(problem.reason, error).hint(format!("ask a platform-admin to run `{command}`"))
    })?;
    lifetimes::record_new(console).await;
    // The next request may reach another replica, which believes the caller's earlier roles for so long.
    sleep(FRESH).await;
    Ok(response)
}

/// The `name` in a body, and that body.
async fn named(body: Body) -> Outcome<(String, Bytes)> {
    let late = |_| {
        Problem::new(Reason::Timeout, format!("the request body did not arrive within {} s", BODY_TIMEOUT.as_secs()))
    };
    let long = |_| {
        Problem::new(Reason::TooLarge, format!("the request body is incomplete, or larger than {LONGEST_BODY} bytes"))
    };
    let bytes = timeout(BODY_TIMEOUT, to_bytes(body, LONGEST_BODY)).await.map_err(late)?.map_err(long)?;
    let fields: Value = bko_base::json::from_slice(&bytes)
        .map_err(|error| Problem::new(Reason::Invalid, format!("the request body is not valid JSON: {error}")))?;
    let name = fields["name"].as_str().unwrap_or_default();
    valid::label("name", name)?;
    Ok((name.into(), bytes))
}

async fn end(console: &Console, endpoint: &Endpoint, call: Call, body: Body, project: &str) -> Outcome<Response> {
    // Grants that stayed would hold in the next project of this name, so the database must answer first.
    console.store.workspace().await?;
    let response = (endpoint.handler)(call, body).await?;
    console.store.end_project(project).await.map_err(|problem| {
        let error = format!("the project \"{project}\" was destroyed, but revoking its roles failed: {problem}");
        Problem::new(problem.reason, error).hint("remove them with `bko-install members`")
    })?;
    console.callers.forget();
    Ok(response)
}

#[cfg(test)]
mod tests {
    use axum::http::Method;
    use bko_api::Need;
    use bko_api_core::rights::Grant;

    use super::*;

    #[test]
    fn self_service_admits_the_creators_to_nothing_but_a_new_project() {
        let other = Route::new(Method::POST, "/api/a", "a", Need::Platform(Right::ManagePlatform));
        let create = Route { begins_project: true, ..other.clone() };
        let caller = |team: &str, most: Option<Role>| Caller {
            teams: vec![team.into()],
            grants: Vec::new(),
            ceiling: most.map(|role| Grant { role, project: (!role.is_of_platform()).then(|| "shop".into()) }),
            ..Caller::admin()
        };
        let callers = [("devs", None), ("guests", None), ("devs", Some(Role::Admin)), ("devs", Some(Role::Owner))];
        let admitted = |teams: &[&str], everybody, route: &Route| {
            let creators = Creators { teams: teams.iter().map(ToString::to_string).collect(), everybody };
            callers.map(|(team, most)| authorise(&creators, route, &caller(team, most), None).is_ok())
        };
        assert_eq!(admitted(&[], false, &create), [false; 4]);
        assert_eq!(admitted(&["devs"], false, &create), [true, false, false, true]);
        assert_eq!(admitted(&[], true, &create), [true, true, false, true]);
        assert_eq!(admitted(&["devs"], true, &other), [false; 4]);
    }
}
