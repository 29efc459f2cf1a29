//! Grants: those of the workspace, and a project's members. The path's project tells them apart.

use axum::http::Method;
use bko_api::{Call, Endpoint, Need, Outcome, Problem, Reason, Right, Route};
use bko_api_core::page::{Page, PageQuery};
use bko_api_core::people::{Member, NewMember};
use schemars::JsonSchema;
use serde::Serialize;

use crate::console::Console;
use crate::lifetimes;

pub(super) fn endpoints() -> Vec<Endpoint> {
    let (grants, one_grant) = ("/api/workspace/grants", "/api/workspace/grants/{grant}");
    let (members, member) = ("/api/projects/{project}/members", "/api/projects/{project}/members/{grant}");
    let (persons, teams) = ("/api/workspace/people/{person}/grants", "/api/teams/{team}/grants");
    let (viewer, manager) = (Need::Platform(Right::ViewPlatform), Need::Platform(Right::ManagePlatform));
    let admin = Need::Project(Right::Manage);
    vec![
        Route::new(Method::GET, grants, "listGrants", viewer, "Lists the grants of the platform and of all projects.")
            .with_query::<PageQuery>()
            .gives(list),
        Route::new(Method::POST, grants, "addGrant", manager, "Grants a role on the platform.")
            .audited_as("Grant a platform role")
            .takes(grant),
        Route::new(Method::DELETE, one_grant, "removeGrant", manager, "Revokes any role.")
            .audited_as("Revoke a role")
            .gives(revoke),
        Route::new(
            Method::GET,
            persons,
            "listPersonGrants",
            viewer,
            "Lists a person's grants, including those through teams.",
        )
        .with_query::<PageQuery>()
        .gives(of_person),
        Route::new(Method::GET, teams, "listTeamGrants", viewer, "Lists a team's grants.")
            .with_query::<PageQuery>()
            .gives(of_team),
        Route::new(Method::GET, members, "listMembers", Need::Project(Right::View), "Lists a project's grants.")
            .with_query::<PageQuery>()
            .gives(list),
        Route::new(Method::POST, members, "addMember", admin, "Grants a role in a project.")
            .audited_as("Grant a project role")
            .takes(grant),
        Route::new(Method::DELETE, member, "removeMember", admin, "Revokes a role in a project.")
            .audited_as("Revoke a project role")
            .gives(revoke),
    ]
}

/// A role that has just been granted.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct GrantedMember {
    /// The grant.
    #[serde(flatten)]
    member: Member,
    /// Whether nobody had its address, which has become a person. It may be mistyped.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_new_person: bool,
}

fn project(call: &Call) -> Option<&str> {
    call.parameters.get("project").map(String::as_str)
}

async fn list(call: Call) -> Outcome<Page<Member>> {
    let console = call.state::<Console>()?;
    let parent = console.parent(project(&call));
    console.store.members(parent.as_deref().or(project(&call)), &call.query()?).await
}

async fn of_person(call: Call) -> Outcome<Page<Member>> {
    call.state::<Console>()?.store.grants_of_person(call.parameter("person"), &call.query()?).await
}

async fn of_team(call: Call) -> Outcome<Page<Member>> {
    call.state::<Console>()?.store.grants_of_team(call.parameter("team"), &call.query()?).await
}

async fn grant(call: Call, member: NewMember) -> Outcome<GrantedMember> {
    let console = call.state::<Console>()?;
    // Such a role would hold nowhere now, and later in the next project of this name.
    if let Some(parent) = console.parent(project(&call)) {
        let problem = Problem::new(Reason::Refused, format!("this project inherits its members from \"{parent}\""));
        return Err(problem.hint("grant the role in that project"));
    }
    if let Some(project) = project(&call)
        && lifetimes::clear_name(&console, project).await?
        && !call.caller.may(Right::ManagePlatform, None)
    {
        let problem = Problem::new(Reason::Forbidden, format!("your role was revoked when \"{project}\" was deleted"));
        return Err(problem.hint("ask a platform-admin to grant it again"));
    }
    let store = &console.store;
    let is_new_person = match &member.email {
        Some(email) => store.person(email).await.is_err_and(|problem| problem.reason == Reason::NotFound),
        None => false,
    };
    let member = store.grant(&call.caller, project(&call), &member).await?;
    if project(&call).is_some() {
        lifetimes::record_new(&console).await;
    }
    Ok(GrantedMember { member, is_new_person })
}

async fn revoke(call: Call) -> Outcome<Member> {
    call.state::<Console>()?.store.revoke(&call.caller, project(&call), call.parameter("grant")).await
}
