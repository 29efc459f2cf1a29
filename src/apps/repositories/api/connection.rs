//! An app's connection to a forge.

use bko_api::need::{DEVELOPER, VIEWER};
use bko_api::{Call, Endpoint, Operation, Right};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::api::Reported;
use crate::api::console::{open, signed_in};
use crate::api::routes::Events;
use crate::deploy::api::bodies::check_text;
use crate::deploy::ops::order::Submitted;
use crate::ops::Outcome;
use crate::repositories::ops::connection::{self, ConnectionView, NewConnection};
use crate::repositories::ops::credentials::Asker;

/// A connection that was made.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub(crate) struct Connected {
    /// How it is.
    #[serde(flatten)]
    pub(crate) view: ConnectionView,
    /// The deploy of its branch, if one was asked for.
    pub(crate) submitted: Option<Submitted>,
}

pub(crate) const GET_CONNECTION: Operation<(), (), ConnectionView> =
    Operation::get("/api/projects/{project}/connection", "getConnection", VIEWER)
        .summary("Returns the connected repository and the status of its newest commit.");
pub(crate) const CONNECT: Operation<(), NewConnection, Reported<Connected>> =
    Operation::put("/api/projects/{project}/connection", "connect", DEVELOPER)
        .summary("Connects a repository of GitHub, GitLab, Gitea or Forgejo, registers a webhook, and deploys.")
        .audited_as("Connect a repository")
        .versioned();
pub(crate) const DISCONNECT: Operation<(), (), Reported<ConnectionView>> =
    Operation::delete("/api/projects/{project}/connection", "disconnect", DEVELOPER)
        .summary("Removes the webhook and the previews. The app keeps running, and pushes no longer deploy it.")
        .audited_as("Disconnect a repository")
        .versioned();

pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![GET_CONNECTION.serve(view), CONNECT.serve(connect), DISCONNECT.serve(disconnect)]
}

pub(crate) fn asker(call: &Call) -> Asker {
    if signed_in(call).is_some() { Asker::Console } else { Asker::CommandLine }
}

fn may_manage(call: &Call) -> bool {
    call.caller.may(Right::Manage, Some(call.parameter("project")))
}

async fn view(call: Call) -> Outcome<ConnectionView> {
    connection::view(&open(&call, drop).await?).await
}

async fn connect(call: Call, body: NewConnection) -> Outcome<Reported<Connected>> {
    check_text("note", body.note.as_ref())?;
    let events = Events::default();
    let ctx = open(&call, events.sink()).await?;
    let request = Box::pin(connection::connect(&ctx, body, asker(&call), may_manage(&call))).await?;
    let submitted =
        request.map(|request| Submitted { handle: request.handle(), request: request.token, version: None });
    Ok(events.with(Connected { view: connection::view(&ctx).await?, submitted }))
}

async fn disconnect(call: Call) -> Outcome<Reported<ConnectionView>> {
    let events = Events::default();
    let ctx = open(&call, events.sink()).await?;
    connection::disconnect(&ctx, asker(&call), may_manage(&call)).await?;
    Ok(events.with(connection::view(&ctx).await?))
}
