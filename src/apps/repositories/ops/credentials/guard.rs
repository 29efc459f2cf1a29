//! Where a credential may be tried. IO: DNS.

use std::net::SocketAddr;

use bko_apps_core::config::Config;
use bko_forge::{Guard, Trouble};
use reqwest::Url;

use crate::ops::context::{Outcome, refused, usage};

/// Whose network a server is asked from.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Asker {
    /// It reaches what its callers must not.
    Console,
    /// The user's own machine.
    CommandLine,
}

/// A forge gets a token at the same addresses as any other server.
pub(crate) fn for_forge(config: &Config, asker: Asker) -> Outcome<Guard> {
    let guard = Guard::new(&config.credential_networks, &config.closed_networks)?;
    Ok(if asker == Asker::CommandLine { guard.opened() } else { guard })
}

/// The addresses at which a URL is asked. It is not resolved again.
pub(super) async fn resolve(guard: &Guard, url: &Url) -> Outcome<Vec<SocketAddr>> {
    let (host, port) = (url.host_str().unwrap_or_default(), url.port_or_known_default().unwrap_or_default());
    let found = tokio::net::lookup_host(format!("{host}:{port}")).await;
    let found = found.map_err(|_| refused(format!("cannot resolve {host}")).hint("check the address"))?;
    let chosen = guard.choose(host, found.collect()).map_err(Trouble::failure)?;
    if url.scheme() != "https" {
        guard.without_tls(host, &chosen).map_err(|trouble| usage(trouble.message).hint(trouble.hint))?;
    }
    Ok(chosen)
}
