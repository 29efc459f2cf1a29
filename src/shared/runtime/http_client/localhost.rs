//! Names below `.localhost` mean this machine (RFC 6761), though many resolvers do not know them.

use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

/// A hosts file answers at once. A name server that is asked instead may never do.
const LOOKUP: Duration = Duration::from_secs(2);

/// Whether the name is below `.localhost`.
pub fn is_below_localhost(host: &str) -> bool {
    host.trim_end_matches('.').to_ascii_lowercase().ends_with(".localhost")
}

/// 127.0.0.1 for a name below `.localhost`, unless this machine's resolver puts it elsewhere.
pub async fn localhost_address(host: &str) -> Option<IpAddr> {
    if !is_below_localhost(host) {
        return None;
    }
    let loopback = IpAddr::from(Ipv4Addr::LOCALHOST);
    match tokio::time::timeout(LOOKUP, tokio::net::lookup_host((host, 0))).await {
        Ok(Ok(found)) => found.map(|address| address.ip()).find(|address| *address == loopback),
        _ => Some(loopback),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_label_counts() {
        assert!(["api.buildkit.localhost", "a.LOCALHOST."].into_iter().all(is_below_localhost));
        assert!(!["localhost.example.org", "notlocalhost", "localhost"].into_iter().any(is_below_localhost));
    }
}
