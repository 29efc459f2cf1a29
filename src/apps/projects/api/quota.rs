//! A project's quota. Its own admins only read it, since it is what holds them.

use bko_api::need::{PLATFORM_ADMIN, VIEWER};
use bko_api::{Call, Endpoint, Operation};

use crate::api::console::open;
use crate::ops::Outcome;
use crate::projects::ops::quota::{self, Quota, QuotaChange};

pub(crate) const GET_QUOTA: Operation<(), (), Quota> =
    Operation::get("/api/projects/{project}/quota", "getQuota", VIEWER)
        .summary("Returns a project's quota and its usage.");
pub(crate) const CHANGE_QUOTA: Operation<(), QuotaChange, Quota> =
    Operation::patch("/api/projects/{project}/quota", "changeQuota", PLATFORM_ADMIN)
        .summary("Sets and removes limits of a project's own quota.")
        .audited_as("Change a project's quota");
pub(crate) const RESET_QUOTA: Operation<(), (), Quota> =
    Operation::delete("/api/projects/{project}/quota", "resetQuota", PLATFORM_ADMIN)
        .summary("Resets a project to the installation's quota.")
        .audited_as("Reset a project's quota");

pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![GET_QUOTA.serve(get), CHANGE_QUOTA.serve(change), RESET_QUOTA.serve(reset)]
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
