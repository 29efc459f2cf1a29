//! Limits on concurrent connections. They may change while connections are open. [`super::tally`]
//! counts and evicts.

use bko_farm_core::config::{FarmConfig, help};
use clap::Args;
use serde::Deserialize;

/// How many connections at once, and bytes of their hellos; 0 stands for no limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Connections that have sent a server name, as in the reference.
    pub connections: usize,
    /// Of these, from one source: an IPv4 address, or 64 bits of an IPv6 address.
    pub per_source: usize,
    /// Of these, for one daemon.
    pub per_daemon: usize,
    /// Connections without a server name yet. A new one evicts the oldest.
    pub unidentified: usize,
    /// Connections that wait for their daemon.
    pub held: usize,
    /// Bytes of all hellos that no daemon has taken yet; the largest is ended first.
    pub hello_bytes: usize,
}

/// What a gateway of the default size can hold: 128 MiB, as a test shows.
impl Default for Limits {
    fn default() -> Self {
        FarmConfig::defaults().into()
    }
}

impl From<&FarmConfig> for Limits {
    fn from(FarmConfig { gateway, .. }: &FarmConfig) -> Self {
        Self {
            connections: gateway.max_conns,
            per_source: gateway.max_conns_per_source,
            per_daemon: gateway.max_conns_per_daemon,
            unidentified: gateway.max_unidentified,
            held: gateway.max_held,
            hello_bytes: gateway.max_hello_bytes,
        }
    }
}

impl Limits {
    /// Connections without a server name that one source may have: a quarter.
    pub(super) fn unidentified_per_source(&self) -> usize {
        self.unidentified.div_ceil(4)
    }
}

/// Flags of the limits, under the reference's names.
#[derive(Clone, Copy, Debug, Default, Args)]
#[command(next_help_heading = "Limits of the gateway")]
pub struct LimitArgs {
    #[arg(long, value_name = "N", help = help("gateway.maxConns"))]
    max_conns: Option<usize>,
    #[arg(long, value_name = "N", help = help("gateway.maxConnsPerSource"))]
    max_conns_per_source: Option<usize>,
    #[arg(long, value_name = "N", help = help("gateway.maxConnsPerDaemon"))]
    max_conns_per_daemon: Option<usize>,
    #[arg(long, value_name = "N", help = help("gateway.maxUnidentified"))]
    max_unidentified: Option<usize>,
    #[arg(long, value_name = "N", help = help("gateway.maxHeld"))]
    max_held: Option<usize>,
    #[arg(long, value_name = "BYTES", help = help("gateway.maxHelloBytes"))]
    max_hello_bytes: Option<usize>,
}

impl LimitArgs {
    /// `limits` with these flags on top.
    pub fn or(self, limits: Limits) -> Limits {
        Limits {
            connections: self.max_conns.unwrap_or(limits.connections),
            per_source: self.max_conns_per_source.unwrap_or(limits.per_source),
            per_daemon: self.max_conns_per_daemon.unwrap_or(limits.per_daemon),
            unidentified: self.max_unidentified.unwrap_or(limits.unidentified),
            held: self.max_held.unwrap_or(limits.held),
            hello_bytes: self.max_hello_bytes.unwrap_or(limits.hello_bytes),
        }
    }
}

/// Limits from a file. Absent ones stay unchanged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct SomeLimits {
    connections: Option<usize>,
    per_source: Option<usize>,
    per_daemon: Option<usize>,
    unidentified: Option<usize>,
    held: Option<usize>,
    hello_bytes: Option<usize>,
}

impl SomeLimits {
    /// These limits, with absent ones taken from `others`.
    pub(super) fn or(self, others: Limits) -> Limits {
        Limits {
            connections: self.connections.unwrap_or(others.connections),
            per_source: self.per_source.unwrap_or(others.per_source),
            per_daemon: self.per_daemon.unwrap_or(others.per_daemon),
            unidentified: self.unidentified.unwrap_or(others.unidentified),
            held: self.held.unwrap_or(others.held),
            hello_bytes: self.hello_bytes.unwrap_or(others.hello_bytes),
        }
    }
}

/// Which limit keeps a connection out, or ends it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Full {
    /// The total number of connections.
    Connections,
    /// From its source.
    Source,
    /// For its daemon.
    Daemon,
    /// Without a server name.
    Unidentified,
    /// Waiting for their daemon.
    Held,
    /// Bytes of hellos.
    HelloBytes,
    /// Wakes of one source.
    Wakes,
    /// Files that the process may open.
    OpenFiles,
}

impl Full {
    /// As logs and metrics name it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Connections => "connections",
            Self::Source => "per_source",
            Self::Daemon => "per_daemon",
            Self::Unidentified => "unidentified",
            Self::Held => "held",
            Self::HelloBytes => "hello_bytes",
            Self::Wakes => "wakes_per_source",
            Self::OpenFiles => "open_files",
        }
    }
}
