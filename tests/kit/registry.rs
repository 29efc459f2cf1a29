//! A container registry on the sandbox's address.

use std::net::SocketAddr;

use crate::Family;
use crate::process::{Process, START, answers};
use crate::tools::Tools;

/// What it is called in IPv6, where containerd 1.6 takes no address in the name of an image.
pub(crate) const NAME: &str = "registry.test";

const CONFIG: &str = "\
version: 0.1
log: {level: warn, accesslog: {disabled: true}}
storage: {filesystem: {rootdirectory: /run/bko/registry}, delete: {enabled: true}}
";

/// The same from tests, nodes and pods.
pub fn address() -> &'static str {
    Family::chosen().pick("192.168.64.2:5000", "registry.test:5000")
}

/// Starts the registry.
///
/// # Errors
/// It does not answer; with the end of its log.
pub async fn start(tools: &Tools) -> anyhow::Result<Process> {
    let config = "/run/bko/registry.yaml";
    let address = SocketAddr::new(Family::chosen().sandbox(), 5000);
    // Builds on the k3s node reach it at the sandbox's outside address.
    let listen = crate::k3s::pick(address.to_string(), "0.0.0.0:5000".to_owned());
    std::fs::write(config, format!("{CONFIG}http: {{addr: '{listen}'}}\n"))?;
    let mut command = tools.command("docker-registry");
    command.args(["serve", config]);
    let registry = Process::spawn("registry", command)?;
    registry.wait_until(START, async || answers(&format!("http://{address}/v2/")).await).await?;
    Ok(registry)
}
