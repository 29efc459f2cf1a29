//! The rollback of code and data.

use axum::http::Method;
use bko_api::{Call, Endpoint};

use crate::api::console::open;
use crate::api::routes::{Events, change, number};
use crate::api::wire::Reported;
use crate::data::ops::restore_points;
use crate::deploy::ops::order::Submitted;
use crate::deploy::wire::changes::{DataRollback, check_text};
use crate::ops::Outcome;

pub(crate) fn endpoints() -> Vec<Endpoint> {
    const PATH: &str = "/api/projects/{project}/releases/{release}/restore";
    let summary = "Rolls back code and data to just before a release command or a new image.";
    let route = change(Method::POST, PATH, "rollBackData", "Roll back code and data", summary);
    vec![route.versioned().takes(answers!(roll_back, body))]
}

async fn roll_back(call: Call, body: DataRollback) -> Outcome<Reported<Submitted>> {
    check_text("note", body.note.as_ref())?;
    let (number, events) = (number(&call, "release")?, Events::default());
    let ctx = open(&call, events.sink()).await?;
    Ok(events.with(restore_points::roll_back(&ctx, number, body.config, body.note).await?))
}
