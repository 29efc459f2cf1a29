//! Teams. None can have the role `owner`, so who manages them cannot name owners.

use bko_api::console::{ADD_TEAM, CHANGE_TEAM, GET_TEAM, LIST_TEAMS, REMOVE_TEAM};
use bko_api::{Call, Endpoint, Outcome};
use bko_api_core::page::{Page, PageQuery};
use bko_api_core::people::{NewTeam, Team, TeamChange};

use crate::console::Console;

pub(super) fn endpoints() -> Vec<Endpoint> {
    vec![
        LIST_TEAMS.serve(list),
        ADD_TEAM.serve(add),
        GET_TEAM.serve(show),
        CHANGE_TEAM.serve(change),
        REMOVE_TEAM.serve(remove),
    ]
}

async fn list(call: Call, query: PageQuery) -> Outcome<Page<Team>> {
    call.state::<Console>()?.store.teams(&query).await
}

async fn show(call: Call) -> Outcome<Team> {
    call.state::<Console>()?.store.team(call.parameter("team")).await
}

async fn add(call: Call, team: NewTeam) -> Outcome<Team> {
    call.state::<Console>()?.store.add_team(&team).await
}

async fn change(call: Call, change: TeamChange) -> Outcome<Team> {
    call.state::<Console>()?.store.change_team(call.parameter("team"), &change).await
}

async fn remove(call: Call) -> Outcome<Team> {
    call.state::<Console>()?.store.remove_team(call.parameter("team")).await
}
