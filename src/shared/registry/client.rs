//! The client and its settings. IO: reads the proxy variables.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};

use bko_runtime::http_client::{self, Proxy, USER_AGENT};
use bko_runtime::lock;
use futures::future::BoxFuture;
use url::Url;

use crate::auth::Session;
use crate::budget::{Backoff, Budget};
use crate::reference::{canonical, is_loopback};
use crate::transport::STALLED;
use crate::{Credentials, Error, Repository};

/// Idle hosts are forgotten beyond this number, since tenants can name any.
const HOSTS: usize = 1024;

/// How registries are reached. Proxies come from `HTTPS_PROXY`, `HTTP_PROXY` and `NO_PROXY`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// Certificate authorities in PEM, trusted beside the system's and the public ones.
    pub authorities: Vec<u8>,
    /// Hosts that are asked without TLS. One on this machine falls back to that by itself.
    pub plain_http: Vec<String>,
    /// For a host, the `HOST[/PREFIX]` that are read first. Writes go to the host itself.
    pub mirrors: BTreeMap<String, Vec<String>>,
    /// Requests to one host at once.
    pub concurrency: usize,
    /// Requests to one host a second; 0 is no limit.
    pub rate: u32,
    /// How often a request is tried.
    pub attempts: u32,
}

impl Default for Settings {
    fn default() -> Self {
        let (authorities, plain_http, mirrors) = Default::default();
        Self { authorities, plain_http, mirrors, concurrency: 8, rate: 0, attempts: 4 }
    }
}

/// The TLS of a client with these [`Settings::authorities`].
pub fn tls_config(authorities: &[u8]) -> Result<rustls::ClientConfig, Error> {
    http_client::tls::config(authorities).map_err(|error| Error::Configure(error.to_string()))
}

/// Decides whether and how a server is reached.
pub trait Connector: Send + Sync {
    /// The HTTP client for one request. It must follow no redirect.
    fn client_for<'a>(&'a self, url: &'a Url) -> BoxFuture<'a, Result<reqwest::Client, Error>>;
}

/// Talks to any number of registries for one user. Clones share connections, budgets and tokens.
#[derive(Clone)]
pub struct Client {
    shared: Arc<Shared>,
    pub(crate) session: Arc<Session>,
    connector: Option<Arc<dyn Connector>>,
    mirrored: bool,
    /// Whether reads ask for the right to push too.
    pub(crate) writing: bool,
}

struct Shared {
    settings: Settings,
    proxied: reqwest::Client,
    direct: reqwest::Client,
    hosts: Mutex<BTreeMap<String, Arc<Host>>>,
}

/// What is known of one registry.
pub(crate) struct Host {
    pub(crate) budget: Budget,
    pub(crate) plain: AtomicBool,
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").finish_non_exhaustive()
    }
}

impl Client {
    /// Makes a client. It connects when it is used.
    ///
    /// # Errors
    /// An authority or a mirror is not valid.
    pub fn new(settings: Settings, credentials: Credentials) -> Result<Self, Error> {
        for mirror in settings.mirrors.values().flatten() {
            Repository::under(mirror, "any")?;
        }
        let tls = tls_config(&settings.authorities)?;
        let build = |proxy| {
            let builder = http_client::builder(tls.clone(), proxy).user_agent(USER_AGENT).connect_timeout(STALLED / 2);
            builder.build().map_err(|error| Error::Configure(format!("cannot set up HTTP: {error}")))
        };
        let (proxied, direct) = (build(Proxy::FromEnvironment)?, build(Proxy::Never)?);
        let shared = Arc::new(Shared { settings, proxied, direct, hosts: Mutex::default() });
        Ok(Self {
            shared,
            session: Arc::new(Session::new(credentials)),
            connector: None,
            mirrored: true,
            writing: false,
        })
    }

    /// A client for another user, with the same connections and budgets.
    #[must_use]
    pub fn with_credentials(&self, credentials: Credentials) -> Self {
        Self { session: Arc::new(Session::new(credentials)), ..self.clone() }
    }

    /// A client that asks `connector` before each request, also to a token service or the target of a redirect.
    #[must_use]
    pub fn with_connector(&self, connector: Arc<dyn Connector>) -> Self {
        Self { connector: Some(connector), ..self.clone() }
    }

    /// A client that ignores mirrors, for a read that a write depends on.
    #[must_use]
    pub fn origin(&self) -> Self {
        Self { mirrored: false, ..self.clone() }
    }

    /// A client for the reads that prepare a write to the same repository. It ignores mirrors, and asks for the
    /// right to push at once: Quay creates a repository for such a token, and refuses to read one that is missing.
    #[must_use]
    pub fn writer(&self) -> Self {
        Self { writing: true, ..self.origin() }
    }

    /// Where a repository is read before its own registry is asked.
    pub fn mirrors(&self, repository: &Repository) -> Vec<Repository> {
        let all = self.settings().mirrors.iter();
        let own = all.filter(|(host, _)| self.mirrored && canonical(host) == repository.host());
        own.flat_map(|(_, mirrors)| mirrors).filter_map(|at| Repository::under(at, repository.path()).ok()).collect()
    }

    pub(crate) fn settings(&self) -> &Settings {
        &self.shared.settings
    }

    pub(crate) fn backoff(&self) -> Backoff {
        Backoff::new(self.settings().attempts)
    }

    pub(crate) async fn http(&self, url: &Url) -> Result<reqwest::Client, Error> {
        match &self.connector {
            Some(connector) => connector.client_for(url).await,
            None if url.host_str().is_some_and(is_loopback) => Ok(self.shared.direct.clone()),
            None => Ok(self.shared.proxied.clone()),
        }
    }

    pub(crate) fn is_declared_plain(&self, name: &str) -> bool {
        self.settings().plain_http.iter().any(|host| canonical(host) == name)
    }

    pub(crate) fn host(&self, name: &str) -> Arc<Host> {
        let mut hosts = lock(&self.shared.hosts);
        if hosts.len() > HOSTS {
            hosts.retain(|_, host| !host.budget.is_idle());
        }
        let Settings { concurrency, rate, .. } = *self.settings();
        let new = || Host { budget: Budget::new(concurrency, rate), plain: self.is_declared_plain(name).into() };
        hosts.entry(name.to_owned()).or_insert_with(|| Arc::new(new())).clone()
    }
}
