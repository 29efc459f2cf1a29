//! Grants: those of the workspace, and a project's members. The path's project tells them apart.

use bko_api::console::{
    ADD_GRANT, ADD_MEMBER, LIST_GRANTS, LIST_MEMBERS, LIST_PERSON_GRANTS, LIST_TEAM_GRANTS, REMOVE_GRANT, REMOVE_MEMBER,
};
use bko_api::{Call, Endpoint, Outcome, Problem, Reason, Right};
use bko_api_core::page::{Page, PageQuery};
use bko_api_core::people::{GrantedMember, Member, NewMember};

use crate::console::Console;
use crate::lifetimes;

pub(super) fn endpoints() -> Vec<Endpoint> {
    vec![
        LIST_GRANTS.serve(list),
        ADD_GRANT.serve(grant),
        REMOVE_GRANT.serve(revoke),
        LIST_PERSON_GRANTS.serve(of_person),
        LIST_TEAM_GRANTS.serve(of_team),
        LIST_MEMBERS.serve(list),
        ADD_MEMBER.serve(grant),
        REMOVE_MEMBER.serve(revoke),
    ]
}

fn project(call: &Call) -> Option<&str> {
    call.parameters.get("project").map(String::as_str)
}

async fn list(call: Call, query: PageQuery) -> Outcome<Page<Member>> {
    let console = call.state::<Console>()?;
    let parent = console.parent(project(&call));
    console.store.members(parent.as_deref().or(project(&call)), &query).await
}

async fn of_person(call: Call, query: PageQuery) -> Outcome<Page<Member>> {
    call.state::<Console>()?.store.grants_of_person(call.parameter("person"), &query).await
}

async fn of_team(call: Call, query: PageQuery) -> Outcome<Page<Member>> {
    call.state::<Console>()?.store.grants_of_team(call.parameter("team"), &query).await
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
    let held = store.replaced_role(project(&call), &member).await?;
    let member = store.grant(&call.caller, project(&call), &member).await?;
    if project(&call).is_some() {
        lifetimes::record_new(&console).await;
    }
    Ok(GrantedMember::new(member, is_new_person, held))
}

async fn revoke(call: Call) -> Outcome<Member> {
    call.state::<Console>()?.store.revoke(&call.caller, project(&call), call.parameter("grant")).await
}
