//! The route of an app in the edge's namespace.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::process::PORT;
use crate::api::{Access, EdgeSettings, MANAGER, Protocol, RedirectTarget, label};
use crate::edge::{self, annotation, provided};

pub(crate) const MIDDLEWARES: &str = "traefik.ingress.kubernetes.io/router.middlewares";
const TRANSPORT: &str = "traefik.ingress.kubernetes.io/service.serverstransport";
const SCHEME: &str = "traefik.ingress.kubernetes.io/service.serversscheme";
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
/// The priority of a main Ingress is the length of its rule, which is less than either.
const REDIRECT_PRIORITY: &str = "1000";
const CHALLENGE_PRIORITY: &str = "2000";

/// The annotations of a route that are the controller's to set and to remove.
pub(crate) const ROUTE_ANNOTATIONS: [&str; 16] = [
    MIDDLEWARES,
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
    pub(crate) port: i64,
    /// Whether it is to change with the instances of `web`.
    pub(crate) follows_instances: bool,
}

impl<'a> Backend<'a> {
    /// The Service of `web`.
    pub(crate) fn at(cluster_address: &'a str) -> Self {
        let address_type = if cluster_address.contains(':') { "IPv6" } else { "IPv4" };
        Self { address_type, addresses: vec![cluster_address], port: 80, follows_instances: false }
    }
}

/// All that a route is made of.
pub(crate) struct EdgeRoute<'a> {
    pub(crate) app: &'a str,
    /// The UID of the edge's ConfigMap.
    pub(crate) owner: &'a str,
    pub(crate) hosts: Vec<&'a str>,
    /// The hosts whose own certificate has a Secret.
    pub(crate) secured: Vec<&'a str>,
    /// Those of [`annotation`].
    pub(crate) annotations: Annotations,
    pub(crate) access: Access,
    pub(crate) is_in_maintenance: bool,
    pub(crate) protocol: Protocol,
    pub(crate) keeps_connections: bool,
    pub(crate) settings: EdgeSettings,
    /// The hosts that `settings.redirect` applies to.
    pub(crate) redirected: Vec<&'a str>,
    /// None until the Service of `web` has its address.
    pub(crate) backend: Option<Backend<'a>>,
}

fn metadata(app: &str, owner: &str, annotations: &Annotations) -> Value {
    json!({
        "name": edge::route_name(app),
        "namespace": edge::NAMESPACE,
        "labels": {label::APP: app, label::MANAGED_BY: MANAGER},
        "annotations": annotations,
        "ownerReferences": [{"apiVersion": "v1", "kind": "ConfigMap", "name": edge::NAME, "uid": owner}],
    })
}

pub(crate) fn edge_slice(app: &str, owner: &str, backend: &Backend<'_>) -> Value {
    let annotations = Annotations::from_iter(backend.follows_instances.then(|| (annotation::INSTANCES, "true".into())));
    let mut metadata = metadata(app, owner, &annotations);
    metadata["labels"][edge::SERVICE_LABEL] = json!(edge::route_name(app));
    metadata["labels"]["endpointslice.kubernetes.io/managed-by"] = json!(MANAGER);
    let endpoint = |address: &&str| json!({"addresses": [address], "conditions": {"ready": true, "serving": true}});
    json!({
        "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "metadata": metadata,
        "addressType": backend.address_type,
        "endpoints": Vec::from_iter(backend.addresses.iter().map(endpoint)),
        "ports": [{"name": PORT, "port": backend.port}],
    })
}

fn rules(hosts: &[&str], path: &str, service: &str) -> Vec<Value> {
    let backend = json!({"service": {"name": service, "port": {"number": 80}}});
    let http = json!({"paths": [{"path": path, "pathType": "Prefix", "backend": backend}]});
    hosts.iter().map(|host| json!({"host": host, "http": http})).collect()
}

impl EdgeRoute<'_> {
    /// The Ingresses come last, so that they lead somewhere from the start.
    pub(crate) fn objects(&self) -> Vec<Value> {
        let slice = self.backend.as_ref().map(|backend| edge_slice(self.app, self.owner, backend));
        let all = [slice, Some(self.service()), Some(self.main_route()), self.redirect(), self.challenges()];
        all.into_iter().flatten().collect()
    }

    fn service(&self) -> Value {
        let transport = if self.keeps_connections { provided::KEPT } else { provided::FRESH };
        let mut annotations = Annotations::from([(TRANSPORT, transport.into())]);
        annotations.extend((self.protocol == Protocol::H2c).then(|| (SCHEME, "h2c".into())));
        if self.settings.affinity {
            annotations.extend(AFFINITY.map(|(name, value)| (name, value.into())));
        }
        let spec = json!({"clusterIP": "None", "ports": [{"name": PORT, "port": 80}]});
        let metadata = metadata(self.app, self.owner, &annotations);
        json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec})
    }

    fn hsts(&self) -> Option<&'static str> {
        self.settings.hsts.then_some(if self.settings.hsts_subdomains {
            provided::HSTS_SUBDOMAINS
        } else {
            provided::HSTS
        })
    }

    fn main_route(&self) -> Value {
        let middlewares = [
            // A stranger wakes nothing, and learns nothing.
            provided::sign_in(self.access),
            (self.settings.request_headers == Some(true)).then_some(provided::REQUEST_HEADERS),
            self.hsts(),
            self.settings.compress.then_some(provided::COMPRESS),
            self.is_in_maintenance.then_some(provided::MAINTENANCE),
            self.annotations.contains_key(annotation::SLEEP).then_some(provided::WAKING),
            // Traefik's retry damages answers in HTTP/2.
            (self.protocol != Protocol::H2c).then_some(provided::RETRY),
        ];
        let rules = rules(&self.hosts, "/", &edge::route_name(self.app));
        let mut ingress = self.ingress(self.annotations.clone(), &middlewares, &rules);
        let tls = |host: &&str| json!({"hosts": [host], "secretName": edge::certificate_name(self.app, host)});
        // The API server drops an empty list, and the spec is compared with what it keeps.
        if !self.secured.is_empty() {
            ingress["spec"]["tls"] = self.secured.iter().map(tls).collect();
        }
        ingress
    }

    fn redirect(&self) -> Option<Value> {
        let redirect = match self.settings.redirect.filter(|_| !self.redirected.is_empty())? {
            RedirectTarget::Www => provided::TO_WWW,
            RedirectTarget::Apex => provided::TO_APEX,
        };
        let (name, rules) = (edge::redirect_name(self.app), rules(&self.redirected, "/", provided::NO_SERVICE));
        Some(self.side_route(&name, REDIRECT_PRIORITY, &[self.hsts(), Some(redirect)], &rules))
    }

    fn challenges(&self) -> Option<Value> {
        self.settings.cdn.then(|| {
            let rules = rules(&self.hosts, "/.well-known/acme-challenge/", provided::CONSOLE_SERVICE);
            self.side_route(&edge::challenge_name(self.app), CHALLENGE_PRIORITY, &[], &rules)
        })
    }

    fn side_route(&self, name: &str, priority: &str, middlewares: &[Option<&str>], rules: &[Value]) -> Value {
        let mut ingress = self.ingress(Annotations::from([(PRIORITY, priority.into())]), middlewares, rules);
        ingress["metadata"]["name"] = json!(name);
        ingress["metadata"]["labels"][edge::SIDE_ROUTE_LABEL] = json!("true");
        ingress
    }

    fn ingress(&self, mut annotations: Annotations, middlewares: &[Option<&str>], rules: &[Value]) -> Value {
        let middlewares = Vec::from_iter(middlewares.iter().flatten().copied()).join(",");
        annotations.insert(CLASS, edge::CLASS.into());
        annotations.extend((!middlewares.is_empty()).then_some((MIDDLEWARES, middlewares)));
        let metadata = metadata(self.app, self.owner, &annotations);
        json!({"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": metadata, "spec": {"rules": rules}})
    }
}
