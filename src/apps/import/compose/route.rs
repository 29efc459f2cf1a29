//! How a proxy sends requests to a service. `routes` finds that out. Pure.

use super::nginx::Plain;

/// Where visitors ask for a route. Routes with the same address are parts of one host.
#[derive(Clone, Default, PartialEq)]
pub(super) struct Address {
    /// None stands for every name.
    pub(super) name: Option<String>,
    /// The proxy's port, unless it is the usual one of HTTP or HTTPS.
    pub(super) port: Option<u16>,
}

#[derive(Clone, Default)]
pub(super) struct Route {
    /// The port in the container, if the route names it.
    pub(super) port: Option<u16>,
    /// Why the proxy may turn some visitors away, or why the edge cannot do the same.
    pub(super) doubt: Option<String>,
    pub(super) address: Address,
    /// The prefix that it is for, without a slash at its end. It is empty for the whole host.
    pub(super) path: String,
    pub(super) strip: bool,
    /// The prefixes that it leaves to other routes.
    pub(super) excluded: Vec<String>,
    pub(super) is_h2c: bool,
    pub(super) compresses: bool,
    /// What else the proxy does on this route, and the edge does not.
    pub(super) extras: Vec<String>,
}

/// What the proxies do for a service, and what becomes of a service that is a proxy.
#[derive(Default)]
pub(super) struct Proxied {
    /// The routes to it that the edge is to take over. Those of a proxy that keeps running are not among them.
    pub(super) routes: Vec<Route>,
    /// Why the route of a template may turn visitors away. Coolify and Dokploy apply the service's labels to it.
    pub(super) template_doubt: Option<String>,
    /// Why none of its ports is published: it is a proxy whose rules would not hold here, or it exposes a known secret.
    pub(super) lost_rules: Option<String>,
    /// Whether it is a proxy that only routes, so that the edge takes its place.
    pub(super) is_replaced: bool,
    /// Whether a proxy decides who reaches it, so that a port whose number Docker chooses is not meant for visitors.
    pub(super) is_behind: bool,
    /// The indexes of the proxies that stay processes and probably pass requests to it.
    pub(super) kept_proxies: Vec<usize>,
    /// What else of its labels or its settings does not work here.
    pub(super) losses: Vec<String>,
    /// The path of its Caddyfile in the container, and the copy that serves any host over plain HTTP.
    pub(super) plain_caddyfile: Option<(String, Plain)>,
}

impl Address {
    pub(super) fn overlaps(&self, other: &Self) -> bool {
        self.port == other.port && (self.name.is_none() || other.name.is_none() || self.name == other.name)
    }
}

impl Route {
    pub(super) fn is_open(&self) -> bool {
        self.doubt.is_none()
    }

    /// Whether anybody reaches a whole host by it.
    pub(super) fn is_open_host(&self) -> bool {
        self.is_open() && self.path.is_empty()
    }
}
