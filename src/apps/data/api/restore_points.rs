//! The rollback of code and data.

use bko_api::need::DEVELOPER;
use bko_api::{Call, Endpoint, Operation};

use crate::api::Reported;
use crate::api::console::open;
use crate::api::routes::{Events, number};
use crate::data::ops::restore_points;
use crate::deploy::api::bodies::{DataRollback, check_text};
use crate::deploy::ops::order::Submitted;
use crate::ops::Outcome;

pub(crate) const ROLL_BACK_DATA: Operation<(), DataRollback, Reported<Submitted>> =
    Operation::post("/api/projects/{project}/releases/{release}/restore", "rollBackData", DEVELOPER)
        .summary("Rolls back code and data to just before a release command or a new image.")
        .audited_as("Roll back code and data")
        .versioned();

pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![ROLL_BACK_DATA.serve(roll_back)]
}

async fn roll_back(call: Call, body: DataRollback) -> Outcome<Reported<Submitted>> {
    check_text("note", body.note.as_ref())?;
    let (number, events) = (number(&call, "release")?, Events::default());
    let ctx = open(&call, events.sink()).await?;
    Ok(events.with(restore_points::roll_back(&ctx, number, body.config, body.note).await?))
}
