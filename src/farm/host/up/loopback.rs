//! The routing API, the metrics and the dashboard on their usual ports of 127.0.0.1, where no flag names an address.

use std::net::Ipv4Addr;

use bko_runtime::listen::ListenAddress;
use tokio::net::TcpListener;

use crate::args::UpArgs;

/// A listener that `up` opens unasked.
#[derive(Clone, Copy, Debug)]
pub(super) struct Usual {
    port: u16,
    what: &'static str,
    flag: &'static str,
}

pub(super) const API: Usual = Usual { port: 8080, what: "the routing API", flag: "--api-listen" };
pub(super) const METRICS: Usual = Usual { port: 8081, what: "metrics", flag: "--metrics-addr" };
pub(super) const DASHBOARD: Usual = Usual { port: 8082, what: "the dashboard", flag: "--dashboard-addr" };

impl Usual {
    /// Listens, unless steps could reach the port or it is taken. Neither stops the farm: builds need only its sockets.
    pub(super) fn open(self, args: &UpArgs) -> Option<TcpListener> {
        if args.sockets_only {
            return None;
        }
        let Self { port, what, flag } = self;
        let address = ListenAddress::One((Ipv4Addr::LOCALHOST, port).into());
        let why = if args.daemons.allow_host_network {
            "builds could reach it (--allow-host-network)".to_owned()
        } else if args.daemons.host_port.contains(&port) {
            format!("builds could reach it (--host-port {port})")
        } else {
            match address.bind() {
                Ok(listener) => return Some(listener),
                Err(error) => error.to_string(),
            }
        };
        tracing::warn!("not serving {what} on {address}: {why}. Set an address with {flag}, or pass --sockets-only");
        None
    }
}
