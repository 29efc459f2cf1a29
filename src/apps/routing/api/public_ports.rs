//! The grants of public TCP and UDP ports. A port belongs to the whole platform, so a project's admin cannot take one.

use bko_api::need::PLATFORM_ADMIN;
use bko_api::{Call, Endpoint, Operation};
use bko_apps_core::public_ports::Port;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::api::console::open;
use crate::ops::{Outcome, usage};
use crate::routing::ops::public_ports::{self, GrantedPorts};

/// A public port.
#[derive(Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct PortChoice {
    /// Such as `1883` or `53/udp`.
    pub port: String,
}

impl PortChoice {
    fn read(&self) -> Outcome<Port> {
        self.port.parse().map_err(|fault: String| usage(format!("port: {fault}")))
    }
}

pub(crate) const GRANT_PORT: Operation<(), PortChoice, GrantedPorts> =
    Operation::post("/api/projects/{project}/ports/grant", "grantPort", PLATFORM_ADMIN)
        .summary("Grants a project a public TCP or UDP port.")
        .audited_as("Grant a public port");
pub(crate) const REVOKE_PORT: Operation<(), PortChoice, GrantedPorts> =
    Operation::post("/api/projects/{project}/ports/revoke", "revokePort", PLATFORM_ADMIN)
        .summary("Withdraws the grant of a public port.")
        .audited_as("Revoke a public port");

pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![GRANT_PORT.serve(grant), REVOKE_PORT.serve(revoke)]
}

async fn grant(call: Call, body: PortChoice) -> Outcome<GrantedPorts> {
    let port = body.read()?;
    public_ports::grant(&open(&call, drop).await?, port).await
}

async fn revoke(call: Call, body: PortChoice) -> Outcome<GrantedPorts> {
    let port = body.read()?;
    public_ports::revoke(&open(&call, drop).await?, port).await
}
