//! An app's hosts, and who may open them. None of these operations makes a release.

use bko_api::need::{ADMIN, DEVELOPER, VIEWER};
use bko_api::{Call, Endpoint, Operation};
use bko_apps_core::api::{Access, DomainStatus, Exposure, Issuer};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::api::console::open;
use crate::api::routes::Events;
use crate::api::{Reported, Wait};
use crate::deploy::api::bodies::MOST_NAMED;
use crate::ops::{Outcome, usage};
use crate::routing::ops::domains::{self, Certificate};

/// Hosts to add, with at most one way to their certificate. It has no `Debug`, since it may hold a key.
#[derive(Default, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct NewDomains {
    /// Such as `www.example.com`.
    #[schemars(length(min = 1, max = MOST_NAMED))]
    pub hosts: Vec<String>,
    /// Who signs their certificates.
    pub issuer: Option<Issuer>,
    /// A Secret of the project with `tls.crt` and `tls.key`.
    pub secret: Option<String>,
    /// A certificate and its intermediates in PEM.
    pub certificate: Option<String>,
    /// Its key in PEM. No answer holds it.
    pub key: Option<String>,
    /// Whether to add nothing unless the platform's edge would serve them, for a caller that then waits for that.
    #[serde(default)]
    pub needs_edge: bool,
}

/// The hosts that were added.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub(crate) struct AddedDomains {
    /// The state of each.
    pub domains: Vec<DomainStatus>,
}

/// The hosts that were removed.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub(crate) struct RemovedDomains {
    /// Their names.
    pub removed: Vec<String>,
}

/// The maintenance page.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Maintenance {
    /// Whether the project's hosts show it.
    pub enabled: bool,
}

/// Who may open an app.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct AccessMode {
    /// In one word.
    pub access: Access,
}

/// Whether an app can be reached from outside the cluster.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ExposureChange {
    /// The exposure to set.
    pub(crate) exposure: Exposure,
}

/// The exposure of an app.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub(crate) struct AppExposure {
    /// What the App asks for.
    pub(crate) exposure: Exposure,
}

pub(crate) const LIST_DOMAINS: Operation<(), (), Vec<DomainStatus>> =
    Operation::get("/api/projects/{project}/domains", "listDomains", VIEWER)
        .summary("Lists hosts, with their DNS and certificates.");
pub(crate) const ADD_DOMAINS: Operation<Wait, NewDomains, Reported<AddedDomains>> =
    Operation::post("/api/projects/{project}/domains", "addDomains", DEVELOPER)
        .summary("Adds hosts, or changes their certificate.")
        .audited_as("Add domains")
        .versioned();
pub(crate) const REMOVE_DOMAINS: Operation<Wait, (), Reported<RemovedDomains>> =
    Operation::delete("/api/projects/{project}/domains/{host}", "removeDomains", DEVELOPER)
        .summary("Removes one host, or several separated by commas.")
        .audited_as("Remove domains")
        .versioned();
pub(crate) const SET_MAINTENANCE: Operation<Wait, Maintenance, Maintenance> =
    Operation::put("/api/projects/{project}/maintenance", "setMaintenance", DEVELOPER)
        .summary("Turns the maintenance page on or off.")
        .audited_as("Set maintenance")
        .versioned();
pub(crate) const GET_ACCESS: Operation<(), (), AccessMode> =
    Operation::get("/api/projects/{project}/access", "getAccess", VIEWER).summary("Returns who may open the app.");
pub(crate) const SET_ACCESS: Operation<Wait, AccessMode, AccessMode> =
    Operation::put("/api/projects/{project}/access", "setAccess", ADMIN)
        .summary("Sets who may open the app.")
        .audited_as("Set access")
        .versioned();
pub(crate) const GET_EXPOSURE: Operation<(), (), AppExposure> =
    Operation::get("/api/projects/{project}/exposure", "getExposure", VIEWER)
        .summary("Returns whether the app is internal or external.");
pub(crate) const SET_EXPOSURE: Operation<Wait, ExposureChange, Reported<AppExposure>> =
    Operation::put("/api/projects/{project}/exposure", "setExposure", ADMIN)
        .summary("Makes the app internal or external.")
        .audited_as("Set exposure")
        .versioned();
pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![
        LIST_DOMAINS.serve(domains),
        ADD_DOMAINS.serve(add_domains),
        REMOVE_DOMAINS.serve(remove_domains),
        SET_MAINTENANCE.serve(maintenance),
        GET_ACCESS.serve(access),
        SET_ACCESS.serve(set_access),
        GET_EXPOSURE.serve(exposure),
        SET_EXPOSURE.serve(set_exposure),
    ]
}

async fn domains(call: Call) -> Outcome<Vec<DomainStatus>> {
    domains::list(&open(&call, drop).await?).await
}

async fn add_domains(call: Call, Wait { wait }: Wait, body: NewDomains) -> Outcome<Reported<AddedDomains>> {
    let events = Events::default();
    check_count(&body.hosts)?;
    let certificate = match (body.issuer, body.secret, body.certificate, body.key) {
        (None, None, None, None) => None,
        (Some(issuer), None, None, None) => Some(Certificate::Issuer(issuer)),
        (None, Some(name), None, None) => Some(Certificate::Secret(name)),
        (None, None, Some(chain), Some(key)) => Some(Certificate::Uploaded { chain: chain.into(), key: key.into() }),
        _ => return Err(usage("expected at most one of issuer, secret, and certificate with key")),
    };
    let ctx = open(&call, events.sink()).await?;
    if body.needs_edge {
        domains::can_await(&ctx).await?;
    }
    Ok(events.with(AddedDomains { domains: domains::add(&ctx, &body.hosts, certificate, wait).await? }))
}

async fn remove_domains(call: Call, Wait { wait }: Wait) -> Outcome<Reported<RemovedDomains>> {
    let events = Events::default();
    let hosts = Vec::from_iter(call.parameter("host").split(',').map(String::from));
    check_count(&hosts)?;
    let removed = domains::remove(&open(&call, events.sink()).await?, &hosts, wait).await?;
    Ok(events.with(RemovedDomains { removed }))
}

fn check_count(hosts: &[String]) -> Outcome {
    if (1..=MOST_NAMED).contains(&hosts.len()) {
        Ok(())
    } else {
        Err(usage(format!("expected 1 to {MOST_NAMED} hosts")))
    }
}

async fn maintenance(call: Call, Wait { wait }: Wait, body: Maintenance) -> Outcome<Maintenance> {
    crate::routing::ops::maintenance::set(&open(&call, drop).await?, body.enabled, wait).await.map(|()| body)
}

async fn access(call: Call) -> Outcome<AccessMode> {
    Ok(AccessMode { access: crate::routing::ops::access::get(&open(&call, drop).await?).await? })
}

async fn set_access(call: Call, Wait { wait }: Wait, body: AccessMode) -> Outcome<AccessMode> {
    crate::routing::ops::access::set(&open(&call, drop).await?, body.access, wait).await.map(|()| body)
}

async fn exposure(call: Call) -> Outcome<AppExposure> {
    Ok(AppExposure { exposure: open(&call, drop).await?.app().await?.spec.exposure.unwrap_or_default() })
}

async fn set_exposure(
    call: Call,
    Wait { wait }: Wait,
    ExposureChange { exposure }: ExposureChange,
) -> Outcome<Reported<AppExposure>> {
    let events = Events::default();
    crate::routing::ops::access::set_exposure(&open(&call, events.sink()).await?, exposure, wait).await?;
    Ok(events.with(AppExposure { exposure }))
}
