//! The rehearsals of an app, and the acceptance of one that is held.

use bko_api::need::{DEVELOPER, VIEWER};
use bko_api::{Call, Endpoint, Operation};
use bko_apps_core::api::Rehearsal;

use super::ops::rehearsals;
use super::view::RehearsalView;
use crate::api::console::{open, snapshot};
use crate::api::routes::number;
use crate::deploy::ops::order::Submitted;
use crate::ops::Outcome;
use crate::projects::api::projects::{hide_values, may_see_values};

pub(crate) const LIST_REHEARSALS: Operation<(), (), Vec<Rehearsal>> =
    Operation::get("/api/projects/{project}/rehearsals", "listRehearsals", VIEWER)
        .summary("Lists the stored rehearsals, newest first.");
/// Returns one rehearsal, by its number.
pub const GET_REHEARSAL: Operation<(), (), Rehearsal> =
    Operation::get("/api/projects/{project}/rehearsals/{rehearsal}", "getRehearsal", VIEWER)
        .summary("Returns one rehearsal with its findings.");
const GET_REHEARSAL_REPORT: Operation<(), (), RehearsalView> =
    Operation::get("/api/projects/{project}/rehearsals/{rehearsal}/report", "getRehearsalReport", VIEWER)
        .summary("Returns a rehearsal's report as text.");
pub(crate) const ACCEPT_REHEARSAL: Operation<(), (), Submitted> =
    Operation::post("/api/projects/{project}/rehearsals/{rehearsal}/accept", "acceptRehearsal", DEVELOPER)
        .summary("Accepts a held rehearsal, so that its release continues.")
        .audited_as("Accept a held rehearsal")
        .versioned();

pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        LIST_REHEARSALS.serve(list),
        GET_REHEARSAL.serve(get),
        GET_REHEARSAL_REPORT.serve(report),
        ACCEPT_REHEARSAL.serve(accept),
    ]
}

async fn list(call: Call) -> Outcome<Vec<Rehearsal>> {
    Ok(rehearsals::list(&open(&call, drop).await?).await?.into_iter().map(|one| for_caller(&call, one)).collect())
}

async fn get(call: Call) -> Outcome<Rehearsal> {
    let (number, ctx) = (number(&call, "rehearsal")?, open(&call, drop).await?);
    ctx.app().await?;
    Ok(for_caller(&call, rehearsals::get(&ctx, number).await?))
}

fn for_caller(call: &Call, mut rehearsal: Rehearsal) -> Rehearsal {
    if !may_see_values(call) {
        hide_values(&mut rehearsal.spec.candidate);
    }
    rehearsal
}

async fn report(call: Call) -> Outcome<RehearsalView> {
    let (number, now) = (number(&call, "rehearsal")?, snapshot(&call).await?);
    let found = now.rehearsals.iter().find(|one| one.spec.number == number);
    Ok(RehearsalView::of(found.ok_or_else(|| rehearsals::no_rehearsal(number))?, &now))
}

async fn accept(call: Call) -> Outcome<Submitted> {
    let number = number(&call, "rehearsal")?;
    rehearsals::accept(&open(&call, drop).await?, number).await
}
