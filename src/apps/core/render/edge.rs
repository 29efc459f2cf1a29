//! Builds the objects in the edge's namespace by which Traefik routes requests to an app.
//!
//! In: an [`EdgeRoute`]. Out: an EndpointSlice, a Service, the main Ingress, and side routes, which are further
//! Ingresses for redirects, ACME challenges and refusals. IO: none.
//!
//! A path is a rule of the main Ingress, so it cannot lack a middleware of its host. What differs by path is on its
//! Service, whose middlewares come after those of the Ingress.

use std::collections::BTreeMap;

use bko_base::json;
use bko_workload::fields::MetadataExt as _;
use bko_workload::{owner, parts, routes};
use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::networking::v1::{
    HTTPIngressPath, HTTPIngressRuleValue, Ingress, IngressRule, IngressSpec, IngressTLS,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::Value;

use super::process::PORT;
use crate::api::{EdgeSettings, MANAGER, Protocol, RedirectTarget, label};
use crate::edge::{self, annotation, provided};

pub(crate) const MIDDLEWARES: &str = "traefik.ingress.kubernetes.io/router.middlewares";
const TRANSPORT: &str = "traefik.ingress.kubernetes.io/service.serverstransport";
const SCHEME: &str = "traefik.ingress.kubernetes.io/service.serversscheme";
const SERVICE_MIDDLEWARES: &str = "traefik.ingress.kubernetes.io/service.middlewares";
const MATCHER: &str = "traefik.ingress.kubernetes.io/router.pathmatcher";
const CLASS: &str = "kubernetes.io/ingress.class";
const PRIORITY: &str = "traefik.ingress.kubernetes.io/router.priority";
/// The cookie grants nothing, so the pages of other sites may send it too. A sign-in would remove it, before Traefik
/// reads it, if its name began with `__Host-shpyrd_`.
const AFFINITY: [(&str, &str); 5] = [
    ("traefik.ingress.kubernetes.io/service.sticky.cookie", "true"),
    ("traefik.ingress.kubernetes.io/service.sticky.cookie.name", "__Host-shpyrd-affinity"),
    ("traefik.ingress.kubernetes.io/service.sticky.cookie.secure", "true"),
    ("traefik.ingress.kubernetes.io/service.sticky.cookie.httponly", "true"),
    ("traefik.ingress.kubernetes.io/service.sticky.cookie.samesite", "none"),
];
/// The priority of a main Ingress is the length of its rule, which is less than these.
const REDIRECT_PRIORITY: &str = "1000";
const REFUSAL_PRIORITY: &str = "1500";
const CHALLENGE_PRIORITY: &str = "2000";
/// A path with the segment `..`, also between the other separators that some servers know. Traefik has decoded dots and
/// backslashes before it compares. The path of an Ingress must begin with a slash.
const PARENT_SEGMENT: &str = r"/([^/]*(%2F|\x5C))?[.][.](/|%2F|\x5C|;|%3B|$)";

/// The annotations of a route that are the controller's to set and to remove.
pub(crate) const ROUTE_ANNOTATIONS: [&str; 17] = [
    MIDDLEWARES,
    SERVICE_MIDDLEWARES,
    TRANSPORT,
    SCHEME,
    CLASS,
    annotation::ACCESS_OF,
    annotation::CERTIFICATES,
    annotation::SLEEP,
    annotation::SLEEP_NUMBER,
    annotation::SLEEP_BASIS,
    annotation::RESUMING,
    annotation::INSTANCES,
    AFFINITY[0].0,
    AFFINITY[1].0,
    AFFINITY[2].0,
    AFFINITY[3].0,
    AFFINITY[4].0,
];

type Annotations = BTreeMap<&'static str, String>;

/// Where the edge connects for an app.
pub(crate) struct Backend<'a> {
    pub(crate) address_type: &'static str,
    pub(crate) addresses: Vec<&'a str>,
    /// Whether the addresses change with the instances of `web`.
    pub(crate) follows_instances: bool,
}

impl<'a> Backend<'a> {
    /// The Service of `web`.
    pub(crate) fn at(cluster_address: &'a str) -> Self {
        let address_type = if cluster_address.contains(':') { "IPv6" } else { "IPv4" };
        Self { address_type, addresses: vec![cluster_address], follows_instances: false }
    }
}

/// A prefix of a route's hosts that has its own backend.
pub(crate) struct EdgePath<'a> {
    pub(crate) prefix: &'a str,
    pub(crate) stripped_segments: Option<usize>,
    pub(crate) protocol: Protocol,
    /// None until the Service that it leads to has its address.
    pub(crate) backend: Option<Backend<'a>>,
}

/// All that a route is made of.
pub(crate) struct EdgeRoute<'a> {
    pub(crate) app: &'a str,
    /// None for the route of `web`.
    pub(crate) site: Option<&'a str>,
    /// The UID of the edge's ConfigMap.
    pub(crate) owner: &'a str,
    pub(crate) hosts: Vec<&'a str>,
    /// The hosts whose own certificate has a Secret.
    pub(crate) secured: Vec<&'a str>,
    /// Annotations of the main Ingress, with the keys of [`annotation`].
    pub(crate) annotations: Annotations,
    /// The middleware that decides which identity headers a request has, such as a sign-in.
    pub(crate) identity: Option<&'static str>,
    pub(crate) is_in_maintenance: bool,
    /// Whether requests wait until the app is awake.
    pub(crate) has_waking_check: bool,
    pub(crate) protocol: Protocol,
    pub(crate) keeps_connections: bool,
    pub(crate) settings: EdgeSettings,
    /// The hosts that `settings.redirect` applies to.
    pub(crate) redirected: Vec<&'a str>,
    /// None until the Service that it leads to has its address.
    pub(crate) backend: Option<Backend<'a>>,
    pub(crate) paths: Vec<EdgePath<'a>>,
}

fn route_name(app: &str, site: Option<&str>) -> String {
    site.map_or_else(|| edge::route_name(app), |site| edge::site_route_name(app, site))
}

fn metadata(app: &str, site: Option<&str>, owner: &str, annotations: Annotations) -> ObjectMeta {
    let mut labels = vec![(label::APP, app), (label::MANAGED_BY, MANAGER)];
    if let Some(site) = site {
        labels.extend([(edge::SITE_LABEL, site), (edge::SITE_OF_LABEL, app)]);
    }
    ObjectMeta {
        annotations: Some(annotations.into_iter().map(|(key, value)| (key.to_owned(), value)).collect()),
        owner_references: Some(vec![owner::reference("v1", "ConfigMap", edge::NAME, owner)]),
        ..parts::metadata(edge::NAMESPACE, &route_name(app, site), &labels)
    }
}

/// The EndpointSlice with the addresses of `web`. `owner` is the UID of the edge's ConfigMap.
pub(crate) fn edge_slice(app: &str, owner: &str, backend: &Backend<'_>) -> Value {
    slice(metadata(app, None, owner, Annotations::new()), backend)
}

/// The EndpointSlice of the Service with the same name.
fn slice(mut metadata: ObjectMeta, backend: &Backend<'_>) -> Value {
    if backend.follows_instances {
        metadata.set_annotation(annotation::INSTANCES, "true");
    }
    let service = metadata.name.clone().unwrap_or_default();
    metadata.set_label(edge::SERVICE_LABEL, &service);
    metadata.set_label("endpointslice.kubernetes.io/managed-by", MANAGER);
    json::to_value(&routes::endpoint_slice(metadata, PORT, backend.address_type, &backend.addresses))
}

/// Traefik's retry damages answers in HTTP/2.
fn retry(protocol: Protocol) -> Option<&'static str> {
    (protocol != Protocol::H2c).then_some(provided::RETRY)
}

fn listed(key: &'static str, middlewares: &[Option<&str>]) -> Option<(&'static str, String)> {
    let list = Vec::from_iter(middlewares.iter().flatten().copied()).join(",");
    (!list.is_empty()).then_some((key, list))
}

fn service_annotations(transport: &str, protocol: Protocol, middlewares: &[Option<&str>]) -> Annotations {
    let mut annotations = Annotations::from([(TRANSPORT, transport.into())]);
    annotations.extend((protocol == Protocol::H2c).then(|| (SCHEME, "h2c".into())));
    annotations.extend(listed(SERVICE_MIDDLEWARES, middlewares));
    annotations
}

impl EdgeRoute<'_> {
    /// All objects of the route. The Ingresses come last, so that they lead somewhere from the start.
    pub(crate) fn objects(&self) -> Vec<Value> {
        let own = || metadata(self.app, self.site, self.owner, Annotations::new());
        let mut objects = Vec::from_iter(self.backend.as_ref().map(|backend| slice(own(), backend)));
        objects.push(json::to_value(&self.service()));
        objects.extend(self.paths.iter().flat_map(|path| self.path_objects(path)));
        let ingresses = [self.refusal(), Some(self.main_route()), self.redirect(), self.challenges()];
        objects.extend(ingresses.iter().flatten().map(json::to_value));
        objects
    }

    fn service(&self) -> Service {
        let transport = if self.keeps_connections { provided::KEPT } else { provided::FRESH };
        let retry = retry(self.protocol).filter(|_| !self.paths.is_empty());
        let mut annotations = service_annotations(transport, self.protocol, &[retry]);
        if self.settings.affinity {
            annotations.extend(AFFINITY.map(|(name, value)| (name, value.into())));
        }
        routes::headless_service(metadata(self.app, self.site, self.owner, annotations), PORT)
    }

    fn path_objects(&self, path: &EdgePath<'_>) -> Vec<Value> {
        let name = edge::path_service_name(self.app, self.site, path.prefix);
        let own = |annotations| {
            let mut own = metadata(self.app, self.site, self.owner, annotations);
            own.name = Some(name.clone());
            own.set_label(edge::SITE_OF_LABEL, self.app);
            own
        };
        let strip = path.stripped_segments.map(provided::strip_prefix);
        let annotations =
            service_annotations(provided::FRESH, path.protocol, &[strip.as_deref(), retry(path.protocol)]);
        let endpoints = path.backend.as_ref().map(|backend| slice(own(Annotations::new()), backend));
        endpoints.into_iter().chain([json::to_value(&routes::headless_service(own(annotations), PORT))]).collect()
    }

    /// One rule for each host, all with these paths.
    fn rules(&self, paths: Vec<HTTPIngressPath>) -> Vec<IngressRule> {
        let http = Some(HTTPIngressRuleValue { paths });
        self.hosts.iter().map(|host| IngressRule { host: Some((*host).into()), http: http.clone() }).collect()
    }

    fn hsts(&self) -> Option<&'static str> {
        let middleware = if self.settings.hsts_subdomains { provided::HSTS_SUBDOMAINS } else { provided::HSTS };
        self.settings.hsts.then_some(middleware)
    }

    fn main_route(&self) -> Ingress {
        let middlewares = [
            // A stranger wakes nothing, and learns nothing.
            self.identity,
            (self.settings.request_headers == Some(true)).then_some(provided::REQUEST_HEADERS),
            self.hsts(),
            self.settings.compress.then_some(provided::COMPRESS),
            self.is_in_maintenance.then_some(provided::MAINTENANCE),
            self.has_waking_check.then_some(provided::WAKING),
            // With paths, each Service has its own: protocols differ, and a second try must not strip a prefix again.
            retry(self.protocol).filter(|_| self.paths.is_empty()),
        ];
        let to = |prefix: &str, service: String| routes::http_path(prefix.into(), "Prefix", &service, 80);
        let further =
            self.paths.iter().map(|it| to(it.prefix, edge::path_service_name(self.app, self.site, it.prefix)));
        let rules = self.rules([to("/", route_name(self.app, self.site))].into_iter().chain(further).collect());
        let mut ingress = self.ingress(self.annotations.clone(), &middlewares, &rules);
        // Without certificates `tls` stays unset: the API server drops an empty list, and specs are compared.
        for &host in &self.secured {
            let secret_name = Some(edge::certificate_name(self.app, host));
            let tls = IngressTLS { hosts: Some(vec![host.into()]), secret_name };
            ingress.spec.get_or_insert_default().tls.get_or_insert_default().push(tls);
        }
        ingress
    }

    fn redirect(&self) -> Option<Ingress> {
        let redirect = match self.settings.redirect.filter(|_| !self.redirected.is_empty())? {
            RedirectTarget::Www => provided::TO_WWW,
            RedirectTarget::Apex => provided::TO_APEX,
        };
        let rules = routes::ingress_rules(&self.redirected, "/", provided::NO_SERVICE);
        let name = edge::redirect_of_route(&route_name(self.app, self.site));
        Some(self.side_route(&name, REDIRECT_PRIORITY, &[self.hsts(), Some(redirect)], &rules))
    }

    fn challenges(&self) -> Option<Ingress> {
        self.settings.cdn.then(|| {
            let rules = routes::ingress_rules(&self.hosts, "/.well-known/acme-challenge/", provided::CONSOLE_SERVICE);
            let name = edge::challenge_of_route(&route_name(self.app, self.site));
            self.side_route(&name, CHALLENGE_PRIORITY, &[], &rules)
        })
    }

    /// The edge normalises no path. So `/public/../admin` would pass as one of `/public`, to a process that may resolve it.
    fn refusal(&self) -> Option<Ingress> {
        (!self.paths.is_empty()).then(|| {
            let path = routes::http_path(PARENT_SEGMENT.into(), "ImplementationSpecific", provided::NO_SERVICE, 80);
            let name = format!("refusal-{}", route_name(self.app, self.site));
            let middlewares = [self.hsts(), Some(provided::MALFORMED)];
            let mut ingress = self.side_route(&name, REFUSAL_PRIORITY, &middlewares, &self.rules(vec![path]));
            ingress.metadata.set_annotation(MATCHER, "PathRegexp");
            ingress.metadata.set_label(edge::SITE_OF_LABEL, self.app);
            ingress
        })
    }

    fn side_route(&self, name: &str, priority: &str, middlewares: &[Option<&str>], rules: &[IngressRule]) -> Ingress {
        let mut ingress = self.ingress(Annotations::from([(PRIORITY, priority.into())]), middlewares, rules);
        ingress.metadata.name = Some(name.into());
        ingress.metadata.set_label(edge::SIDE_ROUTE_LABEL, "true");
        ingress
    }

    fn ingress(&self, mut annotations: Annotations, middlewares: &[Option<&str>], rules: &[IngressRule]) -> Ingress {
        annotations.insert(CLASS, edge::CLASS.into());
        annotations.extend(listed(MIDDLEWARES, middlewares));
        let spec = IngressSpec { rules: Some(rules.to_vec()), ..IngressSpec::default() };
        Ingress { metadata: metadata(self.app, self.site, self.owner, annotations), spec: Some(spec), status: None }
    }
}
