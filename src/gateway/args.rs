//! Command-line flags of the gateway, under the reference's names.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use super::limits::LimitArgs;
use crate::names::DAEMON_PORT;
use crate::runtime::listen::ListenAddress;
use crate::runtime::network::Networks;

/// Flags of the gateway.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Gateway")]
pub struct GatewayArgs {
    /// Address that builds connect to
    #[arg(long, value_name = "ADDRESS", default_value_t = ListenAddress::Any(DAEMON_PORT))]
    pub listen: ListenAddress,
    /// Domains whose names `buildkitd-<key>.<domain>` are relayed, separated by commas
    #[arg(long, env = "BUILDKIT_OPERATOR_GATEWAY_DOMAIN", value_name = "DOMAIN,…", value_delimiter = ',')]
    pub domain: Vec<String>,
    /// File with domains, limits and proxyFrom, which override the flags; read again when it changes
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// Daemons that one source may wake a minute; 0 lifts the limit
    #[arg(long, value_name = "N", default_value_t = 60)]
    pub wakes_per_source: u32,
    /// Networks of load balancers whose PROXY header is trusted, separated by commas
    #[arg(long, value_name = "CIDR,…", default_value = "", hide_default_value = true)]
    pub proxy_from: Networks,
    /// How long a stream may be idle; 0s lifts the limit
    #[arg(long, value_name = "DURATION", default_value = "0s", value_parser = humantime::parse_duration)]
    pub stream_idle: Duration,
    /// Seconds that open streams may continue after shutdown begins
    #[arg(long, value_name = "SECONDS", default_value_t = 3600)]
    pub drain_seconds: u64,
    /// How much at once.
    #[command(flatten)]
    pub limits: LimitArgs,
}
