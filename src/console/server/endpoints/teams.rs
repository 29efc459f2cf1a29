//! Teams. None can have the role `owner`, so who manages them cannot name owners.

use axum::http::Method;
use bko_api::{Call, Endpoint, Need, Outcome, Right, Route};
use bko_api_core::page::{Page, PageQuery};
use bko_api_core::people::{NewTeam, Team, TeamChange};

use crate::console::Console;

pub(super) fn endpoints() -> Vec<Endpoint> {
    let (all, one) = ("/api/teams", "/api/teams/{team}");
    let (viewer, manager) = (Need::Platform(Right::ViewPlatform), Need::Platform(Right::ManagePlatform));
    vec![
        Route::new(Method::GET, all, "listTeams", viewer, "Lists teams.").with_query::<PageQuery>().gives(list),
        Route::new(Method::POST, all, "addTeam", manager, "Adds a team.").audited_as("Add a team").takes(add),
        Route::new(Method::GET, one, "getTeam", viewer, "Shows a team, by its name.").gives(show),
        Route::new(Method::PATCH, one, "changeTeam", manager, "Changes a team or its members.")
            .audited_as("Change a team")
            .takes(change),
        Route::new(Method::DELETE, one, "removeTeam", manager, "Removes a team with its grants.")
            .audited_as("Remove a team")
            .gives(remove),
    ]
}

async fn list(call: Call) -> Outcome<Page<Team>> {
    call.state::<Console>()?.store.teams(&call.query()?).await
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
