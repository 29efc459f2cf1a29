//! How a proxy sends requests to a service. `routes` finds that out. Pure.

#[derive(Clone)]
pub(super) struct Route {
    /// The port in the container, if the route names it.
    pub(super) port: Option<u16>,
    /// Why the proxy may turn some visitors away.
    pub(super) doubt: Option<String>,
}

/// What the proxies do for a service, for a stack, in which a proxy with a configuration of its own keeps running.
#[derive(Default)]
pub(super) struct Proxied {
    /// The route that its labels or variables ask a proxy for.
    pub(super) route: Option<Route>,
    /// Why the route of a template may turn visitors away. Coolify and Dokploy apply the service's labels to it.
    pub(super) template_doubt: Option<String>,
    /// Why it is a proxy whose rules would not hold here, so that none of its ports is published.
    pub(super) lost_rules: Option<String>,
}

impl Route {
    pub(super) fn is_open(&self) -> bool {
        self.doubt.is_none()
    }
}
