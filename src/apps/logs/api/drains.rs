//! Log drains.

use axum::http::Method;
use bko_api::{Call, Endpoint};

use crate::api::console::open;
use crate::api::routes::{change, read, waits};
use crate::api::wire::Wait;
use crate::logs::ops::drains::{self, Drain, Drains, NewDrain};
use crate::ops::Outcome;

pub(crate) fn endpoints() -> Vec<Endpoint> {
    const ALL: &str = "/api/projects/{project}/drains";
    const ONE: &str = "/api/projects/{project}/drains/{drain}";
    vec![
        read(ALL, "listDrains", "Lists log drains, without their credentials.").gives(answers!(list)),
        change(Method::POST, ALL, "addDrain", "Add a log drain", "Sends the project's logs to a receiver.")
            .with_query::<Wait>()
            .takes(answers!(add, body)),
        change(Method::DELETE, ONE, "removeDrain", "Remove a log drain", "Removes a log drain.")
            .versioned()
            .gives(answers!(remove)),
    ]
}

async fn list(call: Call) -> Outcome<Drains> {
    drains::list(&open(&call, drop).await?).await
}

async fn add(call: Call, body: NewDrain) -> Outcome<Drain> {
    let wait = waits(&call)?;
    drains::add(&open(&call, drop).await?, body, wait).await
}

async fn remove(call: Call) -> Outcome<Drain> {
    drains::remove(&open(&call, drop).await?, call.parameter("drain")).await
}
