//! HTTP clients for the servers that tenants name. IO: DNS, and the proxy variables.
//!
//! The controller reaches networks that tenants must not. So each client serves one origin, and connects only to the
//! addresses that the guard has permitted for it. A name that resolves differently a moment later gains nothing.
#![expect(clippy::disallowed_methods, reason = "shell: clients expire by the monotonic clock")]

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::time::Duration;

use bko_apps_core::reconcile::Unavailable;
use bko_forge::Guard;
use bko_registry::{Connector, Error};
use bko_runtime::http_client::Proxy;
use bko_runtime::lock;
use futures::future::BoxFuture;
use hyper_util::client::proxy::matcher::Matcher;
use reqwest::{Client, ClientBuilder, Url};
use tokio::net::lookup_host;
use tokio::time::{Instant, timeout};

use crate::forge;

const DNS_TIMEOUT: Duration = Duration::from_secs(15);
/// Behind a proxy, the resolver may never answer for a public name.
const PROXIED_DNS_TIMEOUT: Duration = Duration::from_secs(3);
/// For how long a client keeps its addresses and connections.
const CLIENT_LIFETIME: Duration = Duration::from_secs(30);

pub(crate) struct GuardedClients {
    guard: Guard,
    proxies: Matcher,
    builder: Box<dyn Fn(Proxy) -> ClientBuilder + Send + Sync>,
    by_origin: Mutex<BTreeMap<String, (Instant, Client)>>,
}

impl GuardedClients {
    /// The clients of `builder` must follow no redirect to another origin.
    pub(crate) fn new(guard: Guard, builder: impl Fn(Proxy) -> ClientBuilder + Send + Sync + 'static) -> Self {
        Self { guard, proxies: Matcher::from_env(), builder: Box::new(builder), by_origin: Mutex::default() }
    }

    /// The client for the origin of this URL, unless the guard refuses it.
    pub(crate) async fn client(&self, url: &Url) -> Result<Client, Unavailable> {
        let origin = url.origin().ascii_serialization();
        if let Some(client) = self.recent(&origin) {
            return Ok(client);
        }
        let (host, port) = (url.host_str().unwrap_or_default(), url.port_or_known_default().unwrap_or_default());
        // A proxy resolves the name again. Only TLS shows that it has reached the server of that name.
        let is_proxied =
            url.scheme() == "https" && origin.parse().is_ok_and(|uri| self.proxies.intercept(&uri).is_some());
        let limit = if is_proxied { PROXIED_DNS_TIMEOUT } else { DNS_TIMEOUT };
        let found = timeout(limit, lookup_host(format!("{host}:{port}"))).await.ok().and_then(Result::ok);
        let addresses = self.permitted(host, found.map(Vec::from_iter), is_proxied)?;
        let builder = (self.builder)(if is_proxied { Proxy::FromEnvironment } else { Proxy::Never });
        let client = builder.resolve_to_addrs(host, &addresses).build();
        let client = client.map_err(|error| Unavailable::Away(format!("cannot set up HTTP: {error}")))?;
        lock(&self.by_origin).insert(origin, (Instant::now(), client.clone()));
        Ok(client)
    }

    fn recent(&self, origin: &str) -> Option<Client> {
        let mut clients = lock(&self.by_origin);
        clients.retain(|_, (created, _)| created.elapsed() < CLIENT_LIFETIME);
        clients.get(origin).map(|(_, client)| client.clone())
    }

    /// The addresses to which the client may connect by itself. A name that only the proxy can resolve has none.
    fn permitted(
        &self,
        host: &str,
        found: Option<Vec<SocketAddr>>,
        is_proxied: bool,
    ) -> Result<Vec<SocketAddr>, Unavailable> {
        match found {
            Some(found) => self.guard.choose(host, found).map_err(forge::unavailable),
            None if is_proxied => Ok(Vec::new()),
            None => Err(Unavailable::Away(format!("cannot resolve \"{host}\": check the address"))),
        }
    }
}

impl Connector for GuardedClients {
    fn client_for<'a>(&'a self, url: &'a Url) -> BoxFuture<'a, Result<Client, Error>> {
        Box::pin(async move {
            let host = url.authority().to_owned();
            self.client(url).await.map_err(|cause| match cause {
                Unavailable::Missing(why) => Error::Invalid { what: host, why },
                Unavailable::Away(why) | Unavailable::RateLimited(why) => Error::Unreachable { host, why },
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_proxy_gets_names_that_do_not_resolve_but_no_private_ones() {
        let clients = GuardedClients::new(Guard::default(), |_| Client::builder());
        assert_eq!(clients.permitted("a.example", None, true), Ok(Vec::new()));
        assert!(matches!(clients.permitted("a.example", None, false), Err(Unavailable::Away(_))));
        let private = vec!["10.0.0.1:443".parse().unwrap()];
        assert!(matches!(clients.permitted("a.example", Some(private), true), Err(Unavailable::Missing(_))));
    }
}
