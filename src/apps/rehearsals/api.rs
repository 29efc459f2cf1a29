//! The rehearsals of an app, and the acceptance of one that is held.

use axum::http::Method;
use bko_api::{Call, Endpoint};
use bko_apps_core::api::Rehearsal;

use super::ops::rehearsals;
use super::view::RehearsalView;
use crate::api::console::{open, snapshot};
use crate::api::routes::{change, number, read};
use crate::deploy::ops::order::Submitted;
use crate::ops::Outcome;
use crate::projects::api::projects::{hide_values, may_see_values};

pub(crate) fn endpoints() -> Vec<Endpoint> {
    const ALL: &str = "/api/projects/{project}/rehearsals";
    const ONE: &str = "/api/projects/{project}/rehearsals/{rehearsal}";
    const REPORT: &str = "/api/projects/{project}/rehearsals/{rehearsal}/report";
    const ACCEPT: &str = "/api/projects/{project}/rehearsals/{rehearsal}/accept";
    let accepts = "Accepts a held rehearsal, so that its release continues.";
    vec![
        read(ALL, "listRehearsals", "Lists the stored rehearsals, newest first.").gives(answers!(list)),
        read(ONE, "getRehearsal", "Returns one rehearsal with its findings.").gives(answers!(get)),
        read(REPORT, "getRehearsalReport", "Returns a rehearsal's report as text.").gives(answers!(report)),
        change(Method::POST, ACCEPT, "acceptRehearsal", "Accept a held rehearsal", accepts)
            .versioned()
            .gives(answers!(accept)),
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
