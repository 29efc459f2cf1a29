//! From the flags of a family's `server` to the runtime's shell.

use anyhow::Context as _;
use bko_runtime::flags::ControllerArgs;
use bko_runtime::server::Server;
use tokio::net::TcpListener;

use super::Global;
use super::connect::connect_as;
use super::exit::{Code, Failure};

/// Connects as `user_agent`, and binds the admin listener.
///
/// # Errors
/// The timers make no election, the API server cannot be reached, or the address is taken.
pub async fn start(args: &ControllerArgs, user_agent: &str, global: &Global) -> Result<(Server, TcpListener), Failure> {
    let candidate = args.election.candidate().map_err(|error| Failure::new(Code::Usage, error))?;
    let client = connect_as(user_agent, global).await?;
    let listener = args.metrics_addr.bind().with_context(|| format!("listen on {}", args.metrics_addr))?;
    Ok((Server::new(client, candidate), listener))
}
