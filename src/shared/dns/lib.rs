//! What DNS answers for a name, now.
//!
//! In: a name, and the servers to ask. Out: its aliases, addresses and texts. IO: DNS. Nothing is cached.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use hickory_resolver::TokioResolver;
use hickory_resolver::config::{NameServerConfig, ResolveHosts, ResolverConfig};
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::proto::rr::{RData, RecordType};

const PORT: u16 = 53;
const TIMEOUT: Duration = Duration::from_secs(3);

/// Why DNS gave no answer. A name that does not exist is an answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Error(String);

/// Where a name leads.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Answer {
    /// The targets of its chain of CNAME records, in order, in lower case and without the last dot.
    pub aliases: Vec<String>,
    /// The addresses at the end of that chain, sorted.
    pub addresses: Vec<IpAddr>,
}

/// Asks DNS servers. Search domains and `/etc/hosts` do not count, since nobody else sees them.
#[derive(Clone)]
pub struct Resolver(TokioResolver);

/// Reads the address of a DNS server, with or without a port.
///
/// # Errors
/// When it is none.
pub fn server(text: &str) -> Result<SocketAddr, Error> {
    let address = text.parse().or_else(|_| text.parse().map(|address| SocketAddr::new(address, PORT)));
    address.map_err(|_| Error(format!("expected the address of a DNS server, such as 192.0.2.53:53, found {text:?}")))
}

impl Resolver {
    /// One that asks these servers, or without any those of `/etc/resolv.conf`.
    ///
    /// # Errors
    /// When that file cannot be used.
    pub fn new(servers: &[SocketAddr]) -> Result<Self, Error> {
        let unusable = |error| Error(format!("cannot use the DNS servers: {error}"));
        let mut builder = if servers.is_empty() {
            TokioResolver::builder_tokio().map_err(unusable)?
        } else {
            let config = ResolverConfig::from_parts(None, Vec::new(), servers.iter().map(name_server).collect());
            TokioResolver::builder_with_config(config, TokioRuntimeProvider::default())
        };
        let options = builder.options_mut();
        (options.cache_size, options.timeout, options.attempts) = (0, TIMEOUT, 1);
        (options.use_hosts_file, options.preserve_intermediates) = (ResolveHosts::Never, true);
        builder.build().map(Self).map_err(unusable)
    }

    /// The aliases and addresses of a name.
    ///
    /// # Errors
    /// When no server answers, or one fails.
    pub async fn resolve(&self, name: &str) -> Result<Answer, Error> {
        let kinds = [RecordType::CNAME, RecordType::A, RecordType::AAAA];
        let mut answer = Answer::default();
        // The alias is asked for by itself, since its target may have no address.
        for record in futures::future::try_join_all(kinds.map(|kind| self.records(name, kind))).await?.concat() {
            match record {
                RData::A(address) => answer.addresses.push(address.0.into()),
                RData::AAAA(address) => answer.addresses.push(address.0.into()),
                RData::CNAME(target) => {
                    let target = target.0.to_ascii().trim_end_matches('.').to_ascii_lowercase();
                    if !answer.aliases.contains(&target) {
                        answer.aliases.push(target);
                    }
                }
                _ => {}
            }
        }
        answer.addresses.sort();
        answer.addresses.dedup();
        Ok(answer)
    }

    /// The TXT records of a name, sorted, each with its strings joined.
    ///
    /// # Errors
    /// When no server answers, or one fails.
    pub async fn texts(&self, name: &str) -> Result<Vec<String>, Error> {
        let text = |record| match record {
            RData::TXT(text) => Some(String::from_utf8_lossy(&text.txt_data.concat()).into_owned()),
            _ => None,
        };
        let mut texts: Vec<String> = self.records(name, RecordType::TXT).await?.into_iter().filter_map(text).collect();
        texts.sort();
        Ok(texts)
    }

    async fn records(&self, name: &str, kind: RecordType) -> Result<Vec<RData>, Error> {
        match self.0.lookup(format!("{}.", name.trim_end_matches('.')), kind).await {
            Ok(lookup) => Ok(lookup.answers().iter().map(|record| record.data.clone()).collect()),
            Err(error) if error.is_no_records_found() => Ok(Vec::new()),
            Err(error) => Err(Error(format!("cannot look up {name}: {error}"))),
        }
    }
}

fn name_server(address: &SocketAddr) -> NameServerConfig {
    let mut server = NameServerConfig::udp_and_tcp(address.ip());
    server.connections.iter_mut().for_each(|connection| connection.port = address.port());
    server
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_is_an_address_with_or_without_a_port() {
        for (text, want) in [("192.0.2.1", "192.0.2.1:53"), ("::1", "[::1]:53"), ("[::1]:8053", "[::1]:8053")] {
            assert_eq!(server(text).map(|address| address.to_string()), Ok(want.to_owned()));
        }
        assert!(server("dns.example.com").is_err());
    }
}
