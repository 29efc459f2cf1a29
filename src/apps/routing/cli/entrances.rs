//! `app grant-port` and `app revoke-port`, and the lines of `app info` about sites, paths and public ports. Shell.

use bko_api::Operation;
use bko_apps_core::api::AppStatus;
use bko_apps_core::public_ports::Port;
use clap::Args;
use serde_json::json;

use crate::cli::session::Cli;
use crate::ops::Outcome;
use crate::routing::api::public_ports::{GRANT_PORT, PortChoice, REVOKE_PORT};
use crate::routing::ops::public_ports::GrantedPorts;

#[derive(Args)]
pub(crate) struct PortArgs {
    /// The port that clients connect to, such as 1883 or 53/udp
    port: Port,
}

pub(crate) async fn grant_port(cli: &Cli, PortArgs { port }: PortArgs) -> Outcome {
    let text = format!(
        "Granted port {port}. It opens once the app lists it in publicPorts, and `app info` then shows its address.\n\
         The port has no sign-in, and a firewall in front of the cluster must let it pass."
    );
    change(cli, GRANT_PORT, port, &text).await
}

pub(crate) async fn revoke_port(cli: &Cli, PortArgs { port }: PortArgs) -> Outcome {
    change(cli, REVOKE_PORT, port, &format!("Port {port} is no longer granted.")).await
}

async fn change(cli: &Cli, operation: Operation<(), PortChoice, GrantedPorts>, port: Port, done: &str) -> Outcome {
    let app = &cli.open().await?;
    let GrantedPorts { ports } = app.call(operation, &[]).json(&PortChoice { port: port.to_string() }).send().await?;
    let all = if ports.is_empty() { "none".to_owned() } else { ports.join(", ") };
    let text = format!("{done}\nPorts granted to {}: {all}", app.name());
    cli.show(&json!({"app": app.name(), "ports": ports}), &text)
}

/// One line for each site.
pub(crate) fn sites(status: &AppStatus) -> Option<String> {
    field(status.sites.iter().map(|(name, site)| {
        let address = site.url.as_ref().map(|url| format!("{url} ({})", site.access.as_str()));
        format!("{name}: {}", Vec::from_iter(address.into_iter().chain(site.message.clone())).join("; "))
    }))
}

/// One line for each path.
pub(crate) fn paths(status: &AppStatus) -> Option<String> {
    field(status.paths.iter().map(|one| {
        let strip = if one.strip { ", without the prefix" } else { "" };
        let why = one.message.as_ref().map(|why| format!(": {why}")).unwrap_or_default();
        format!("{} to {}{strip}{why}", one.url.as_ref().unwrap_or(&one.path), one.process)
    }))
}

/// One line for each public port.
pub(crate) fn ports(status: &AppStatus) -> Option<String> {
    field(status.ports.iter().map(|one| {
        let state = one.address.as_deref().or(one.message.as_deref()).unwrap_or_default();
        format!("{} to {}: {state}", one.port, one.process)
    }))
}

fn field(lines: impl Iterator<Item = String>) -> Option<String> {
    let text = Vec::from_iter(lines).join(&format!("\n{:11}", ""));
    (!text.is_empty()).then_some(text)
}
