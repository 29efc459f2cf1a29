//! A project's quota. Its own admins only read it, since it is what holds them.

use axum::http::Method;
use bko_api::{Call, Endpoint, Need, Right, Route};

use crate::api::console::open;
use crate::api::routes::read;
use crate::ops::Outcome;
use crate::projects::ops::quota::{self, Quota, QuotaChange};

pub(crate) fn endpoints() -> Vec<Endpoint> {
    const PATH: &str = "/api/projects/{project}/quota";
    let platform = Need::Platform(Right::ManagePlatform);
    vec![
        read(PATH, "getQuota", "Returns a project's quota and its usage.").gives(answers!(get)),
        Route::new(Method::PATCH, PATH, "changeQuota", platform, "Sets and removes limits of a project's own quota.")
            .audited_as("Change a project's quota")
            .takes(answers!(change, body)),
        Route::new(Method::DELETE, PATH, "resetQuota", platform, "Resets a project to the installation's quota.")
            .audited_as("Reset a project's quota")
            .gives(answers!(reset)),
    ]
}

async fn get(call: Call) -> Outcome<Quota> {
    quota::get(&open(&call, drop).await?).await
}

async fn change(call: Call, body: QuotaChange) -> Outcome<Quota> {
    quota::change(&open(&call, drop).await?, body).await
}

async fn reset(call: Call) -> Outcome<Quota> {
    quota::reset(&open(&call, drop).await?).await
}
