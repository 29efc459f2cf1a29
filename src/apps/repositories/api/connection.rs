//! An app's connection to a forge.

use axum::http::Method;
use bko_api::{Call, Endpoint, Right};

use crate::api::console::{open, signed_in};
use crate::api::routes::{Events, change, read};
use crate::api::wire::Reported;
use crate::deploy::ops::order::Submitted;
use crate::deploy::wire::changes::check_text;
use crate::ops::Outcome;
use crate::repositories::ops::connection::{self, ConnectionView, NewConnection};
use crate::repositories::ops::credentials::Asker;
use crate::repositories::wire::connection::Connected;

pub(crate) fn endpoints() -> Vec<Endpoint> {
    const PATH: &str = "/api/projects/{project}/connection";
    let connects = "Connects a repository of GitHub, GitLab, Gitea or Forgejo, registers a webhook, and deploys.";
    let disconnects = "Removes the webhook and the previews. The app keeps running, and pushes no longer deploy it.";
    vec![
        read(PATH, "getConnection", "Returns the connected repository and the status of its newest commit.")
            .gives(answers!(view)),
        change(Method::PUT, PATH, "connect", "Connect a repository", connects)
            .versioned()
            .takes(answers!(connect, body)),
        change(Method::DELETE, PATH, "disconnect", "Disconnect a repository", disconnects)
            .versioned()
            .gives(answers!(disconnect)),
    ]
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
