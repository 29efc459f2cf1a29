//! Log drains.

use bko_api::need::{DEVELOPER, VIEWER};
use bko_api::{Call, Endpoint, Operation};

use crate::api::Wait;
use crate::api::console::open;
use crate::logs::ops::drains::{self, Drain, Drains, NewDrain};
use crate::ops::Outcome;

pub(crate) const LIST_DRAINS: Operation<(), (), Drains> =
    Operation::get("/api/projects/{project}/drains", "listDrains", VIEWER)
        .summary("Lists log drains, without their credentials.");
pub(crate) const ADD_DRAIN: Operation<Wait, NewDrain, Drain> =
    Operation::post("/api/projects/{project}/drains", "addDrain", DEVELOPER)
        .summary("Sends the project's logs to a receiver.")
        .audited_as("Add a log drain");
pub(crate) const REMOVE_DRAIN: Operation<(), (), Drain> =
    Operation::delete("/api/projects/{project}/drains/{drain}", "removeDrain", DEVELOPER)
        .summary("Removes a log drain.")
        .audited_as("Remove a log drain")
        .versioned();

pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![LIST_DRAINS.serve(list), ADD_DRAIN.serve(add), REMOVE_DRAIN.serve(remove)]
}

async fn list(call: Call) -> Outcome<Drains> {
    drains::list(&open(&call, drop).await?).await
}

async fn add(call: Call, Wait { wait }: Wait, body: NewDrain) -> Outcome<Drain> {
    drains::add(&open(&call, drop).await?, body, wait).await
}

async fn remove(call: Call) -> Outcome<Drain> {
    drains::remove(&open(&call, drop).await?, call.parameter("drain")).await
}
