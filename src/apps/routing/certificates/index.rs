//! Who asks for which certificate, who serves which host, and whom a change concerns. Pure.
//!
//! Every question is answered by a look-up, so the cost of a change does not grow with the number of hosts.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bko_apps_core::api::label;
use bko_apps_core::edge::{self, CertificateRequest, CertificateSource, annotation};
use bko_base::dns;
use k8s_openapi::api::networking::v1::Ingress;
use serde::Deserialize;

use crate::pair::names::covering;

/// Of an Ingress, what certificates depend on.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(from = "Ingress")]
pub(crate) struct Route {
    pub(crate) name: String,
    pub(crate) uid: String,
    /// Absent for the installer's.
    pub(crate) app: Option<String>,
    hosts: Vec<String>,
    /// Absent if they cannot be read.
    pub(crate) requests: Option<Vec<CertificateRequest>>,
}

impl From<Ingress> for Route {
    fn from(Ingress { metadata, spec, .. }: Ingress) -> Self {
        let text = metadata.annotations.and_then(|mut all| all.remove(annotation::CERTIFICATES));
        let text = text.filter(|_| metadata.deletion_timestamp.is_none());
        let requests = serde_json::from_str::<Vec<CertificateRequest>>(text.as_deref().unwrap_or("[]"));
        Self {
            name: metadata.name.unwrap_or_default(),
            uid: metadata.uid.unwrap_or_default(),
            app: metadata.labels.and_then(|mut all| all.remove(label::APP)),
            hosts: spec.and_then(|spec| spec.rules).into_iter().flatten().filter_map(|rule| rule.host).collect(),
            requests: requests.ok().filter(|requests| requests.iter().all(is_well_formed)),
        }
    }
}

/// The suffix keeps a request from naming another object of the edge.
fn is_well_formed(CertificateRequest { host, name, source }: &CertificateRequest) -> bool {
    let is_readable = !matches!(source, CertificateSource::Secret { secret, .. } if secret.is_empty());
    is_readable && dns::is_certificate_name(host) && name.ends_with("-tls") && is_object_name(name)
}

/// Unlike a host, it may have more than 63 characters without a dot.
fn is_object_name(name: &str) -> bool {
    name.len() <= 253 && dns::is_registry_host(name) && !name.contains(|c: char| c.is_ascii_uppercase())
}

impl Route {
    fn requests(&self) -> impl Iterator<Item = &CertificateRequest> {
        self.requests.iter().flatten()
    }

    /// The names that a certificate would have to have to be served for one of its hosts.
    fn names(&self) -> impl Iterator<Item = String> {
        self.hosts.iter().chain(self.requests().map(|request| &request.host)).flat_map(|host| covering(host))
    }
}

/// A request, and the Ingress that makes it.
#[derive(Clone, Debug)]
pub(crate) struct Ask {
    pub(crate) route: Arc<Route>,
    pub(crate) request: CertificateRequest,
}

/// A host of somebody else, for which Traefik might serve a project's certificate.
pub(crate) struct Rival {
    pub(crate) host: String,
    /// The request for the certificate that it should have.
    pub(crate) ask: Option<Ask>,
}

/// A relation between names.
#[derive(Default)]
struct Links(BTreeSet<(String, String)>);

impl Links {
    fn set(&mut self, from: &str, to: &str, is_linked: bool) {
        let link = (from.to_owned(), to.to_owned());
        if is_linked {
            self.0.insert(link);
        } else {
            self.0.remove(&link);
        }
    }

    fn of(&self, from: &str) -> Vec<String> {
        let links = self.0.range((from.to_owned(), String::new())..).take_while(|(first, _)| first == from);
        links.map(|(_, to)| to.clone()).collect()
    }
}

/// The Ingresses of the edge.
#[derive(Default)]
pub(crate) struct Index {
    routes: BTreeMap<String, Arc<Route>>,
    /// From a request's name to its Ingress.
    asked: Links,
    /// From a name in a certificate to the Ingresses with a host that it covers.
    served: Links,
    /// From a name in a certificate to the requests that have or want such a one, and back.
    holders: Links,
    held: Links,
}

impl Index {
    /// Takes in an Ingress, or its end. Returns the requests that need a pass.
    pub(crate) fn set(&mut self, name: &str, new: Option<Route>) -> BTreeSet<String> {
        let mut concerned = BTreeSet::new();
        if self.routes.get(name).map(Arc::as_ref) == new.as_ref() {
            return concerned;
        }
        let (old, new) = (self.routes.remove(name), new.map(Arc::new));
        for (route, is_linked) in old.iter().map(|old| (old, false)).chain(new.iter().map(|new| (new, true))) {
            for request in route.requests() {
                self.asked.set(&request.name, name, is_linked);
                concerned.insert(request.name.clone());
            }
            for covering in route.names() {
                self.served.set(&covering, name, is_linked);
                concerned.extend(self.holders.of(&covering));
            }
        }
        self.routes.extend(new.map(|new| (name.to_owned(), new)));
        concerned
    }

    pub(crate) fn ask(&self, name: &str) -> Option<Ask> {
        let route = self.routes.get(self.asked.of(name).first()?)?;
        Some(Ask { route: route.clone(), request: route.requests().find(|request| request.name == name)?.clone() })
    }

    /// The names of all requests to one source.
    pub(crate) fn asking(&self, source: &CertificateSource) -> Vec<String> {
        let requests = self.routes.values().flat_map(|route| route.requests());
        requests.filter(|request| request.source == *source).map(|request| request.name.clone()).collect()
    }

    /// Whether this Ingress exists, and nobody can tell what it asks for.
    pub(crate) fn is_unreadable(&self, ingress: &str) -> bool {
        self.routes.get(ingress).is_some_and(|route| route.requests.is_none())
    }

    /// Notes the names in the certificates that a request has or wants, so that it hears of hosts that they cover.
    pub(crate) fn hold(&mut self, request: &str, names: &[String]) {
        for (names, is_linked) in [(self.held.of(request).as_slice(), false), (names, true)] {
            for name in names {
                self.held.set(request, name, is_linked);
                self.holders.set(name, request, is_linked);
            }
        }
    }

    /// The requests whose certificates cover the host of this one.
    pub(crate) fn sharing(&self, request: &str) -> Vec<String> {
        let names = self.ask(request).into_iter().flat_map(|ask| covering(&ask.request.host));
        names.flat_map(|name| self.holders.of(&name)).collect()
    }

    /// What a certificate with these names covers of the platform's domain and hosts, and of other projects. The
    /// installer's certificates have no rivals.
    pub(crate) fn rivals(&self, own: &Ask, names: &[String], domain: &str) -> Vec<Rival> {
        let mut rivals = Vec::new();
        for name in names.iter().filter(|name| own.route.app.is_some() && **name != own.request.host) {
            if !domain.is_empty() && format!(".{name}").ends_with(&format!(".{domain}")) {
                rivals.push(Rival { host: name.clone(), ask: self.ask(edge::WILDCARD) });
                continue;
            }
            let routes = self.served.of(name).into_iter().filter_map(|ingress| self.routes.get(&ingress));
            for route in routes.filter(|route| route.app != own.route.app) {
                let hosts = route.hosts.iter().filter(|host| **host != own.request.host);
                rivals.extend(hosts.filter(|host| covering(host).contains(name)).map(|host| {
                    let request = route.requests().find(|request| request.host == *host).cloned();
                    Rival { host: host.clone(), ask: request.map(|request| Ask { route: route.clone(), request }) }
                }));
            }
        }
        rivals
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn route(app: &str, host: &str) -> Option<Route> {
        let request = CertificateRequest { host: host.into(), name: format!("{app}-tls"), source: PLATFORM };
        let (app, hosts) = (Some(app.into()), vec![host.into()]);
        Some(Route { app, hosts, requests: Some(vec![request]), ..Route::default() })
    }

    const PLATFORM: CertificateSource = CertificateSource::Platform;

    #[test]
    fn an_app_or_a_host_with_a_long_name_can_ask() {
        let asks = |name: String, host: &str| {
            is_well_formed(&CertificateRequest { host: host.into(), name, source: PLATFORM })
        };
        for app in ["shop", "customer-portal", &"a".repeat(50)] {
            let host = format!("{app}.apps.example.com");
            assert!(asks(edge::certificate_name(app, &host), &host), "{app}");
        }
        for name in ["../x-tls", "X-tls", &format!("{}-tls", "a".repeat(250))] {
            assert!(!asks(name.into(), "shop.example"), "{name}");
        }
    }

    #[test]
    fn a_change_concerns_its_own_requests_and_those_that_cover_its_hosts() {
        let mut index = Index::default();
        index.set("a", route("a", "a.shop.example"));
        index.set("c", route("c", "c.shop.example"));
        index.hold("a-tls", &["*.shop.example".into()]);
        assert_eq!(Vec::from_iter(index.set("b", route("b", "b.shop.example"))), ["a-tls", "b-tls"]);
        assert!(index.set("b", route("b", "b.shop.example")).is_empty());
        assert_eq!(index.sharing("b-tls"), ["a-tls"]);
        assert_eq!(Vec::from_iter(index.set("b", None)), ["a-tls", "b-tls"]);
        assert!(index.ask("b-tls").is_none());
        assert_eq!(Vec::from_iter(index.set("b", route("b", "x.b.shop.example"))), ["b-tls"]);
        index.hold("a-tls", &[]);
        assert_eq!(Vec::from_iter(index.set("c", None)), ["c-tls"]);
    }

    #[test]
    fn rivals_are_the_platforms_names_and_the_hosts_of_other_projects() {
        let mut index = Index::default();
        index.set("a", route("a", "a.shop.example"));
        index.set("a2", route("a", "www.shop.example"));
        index.set("b", route("b", "b.shop.example"));
        let mut own = index.ask("a-tls").unwrap();
        index.set("buckets", route("buckets", "files.example.net").map(|route| Route { app: None, ..route }));
        let rivals = |own: &Ask, name: &str| {
            Vec::from_iter(index.rivals(own, &[name.into()], "apps.corp.example").into_iter().map(|rival| rival.host))
        };
        for name in ["b.shop.example", "*.shop.example"] {
            assert_eq!(rivals(&own, name), ["b.shop.example"]);
        }
        for name in ["apps.corp.example", "*.apps.corp.example", "unborn.apps.corp.example", "files.example.net"] {
            assert_eq!(rivals(&own, name), [name]);
        }
        for name in ["a.shop.example", "www.shop.example", "*.example", "*.corp.example", "myapps.corp.example"] {
            assert!(rivals(&own, name).is_empty(), "{name}");
        }
        own.route = Arc::default();
        assert!(rivals(&own, "*.apps.corp.example").is_empty());
    }

    #[test]
    fn a_request_cannot_name_another_object_of_the_edge() {
        let read = |name: &str| {
            let requests = json!([{"host": "a.example", "name": name, "issuer": "acme"}]).to_string();
            let ingress = json!({"metadata": {"annotations": {annotation::CERTIFICATES: requests}}});
            bko_base::json::from_value::<Route>(&ingress).unwrap().requests.map(|requests| requests.len())
        };
        assert_eq!([read("a-tls"), read(edge::NAME), read("../a-tls")], [Some(1), None, None]);
    }
}
