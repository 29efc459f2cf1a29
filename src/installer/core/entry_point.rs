//! Services that clients reach by a DNS name, and the records that lead there.
//!
//! In: rendered and live Services. Out: [`EntryPoint`], [`Record`]. IO: none. A Service is one by its annotations.

use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;

use bko_base::json::from_value;
use bko_base::object::{Live, Object, ObjectId};
use k8s_openapi::api::core::v1::Service;
use serde::Serialize;
use serde_json::Value;

use crate::manifest::Rendered;

/// The names that should lead to the Service, with commas between them. A name may begin with `*.`.
const NAMES: &str = "bko-install/dns-names";
/// `true` if the installation does not work before they do.
const NEEDS_DNS: &str = "bko-install/needs-dns";
/// The ConfigMap beside the Service that tells of its certificate, by the keys `host`, `state` and `message`.
const CERTIFICATE: &str = "bko-install/certificate-record";
/// The address at which clients reach its pods without a load balancer.
const ADDRESS: &str = "bko-install/address";

/// A Service that needs DNS records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EntryPoint {
    /// The Service.
    pub service: ObjectId,
    /// The component that it belongs to.
    pub component: String,
    /// Its names, except those below `.localhost`, which need no record.
    pub names: Vec<String>,
    /// Its ports.
    pub ports: Vec<i64>,
    /// Whether it asks for an address, or names one.
    pub is_load_balancer: bool,
    /// Whether the installation does not work without the records.
    pub needs_dns: bool,
    /// The ConfigMap that tells of its certificate.
    pub certificate: Option<ObjectId>,
}

impl EntryPoint {
    /// Those of an installation.
    pub fn all(rendered: &Rendered) -> Vec<Self> {
        rendered.objects.iter().filter(|object| object.id.kind == "Service").filter_map(Self::of).collect()
    }

    fn of(object: &Object) -> Option<Self> {
        let (declared, spec) = (Live(&object.body), &object.body["spec"]);
        let names = declared.annotation(NAMES)?.split(',').map(str::trim);
        let names: Vec<_> =
            names.filter(|name| !name.is_empty() && !name.ends_with(".localhost")).map(str::to_owned).collect();
        let beside = |name| ObjectId::core("ConfigMap", object.id.namespace.as_deref(), name);
        (!names.is_empty()).then(|| Self {
            service: object.id.clone(),
            component: object.component.clone(),
            names,
            ports: spec["ports"].as_array().into_iter().flatten().filter_map(|port| port["port"].as_i64()).collect(),
            is_load_balancer: spec["type"] == "LoadBalancer" || declared.annotation(ADDRESS).is_some(),
            needs_dns: declared.annotation(NEEDS_DNS) == Some("true"),
            certificate: declared.annotation(CERTIFICATE).map(beside),
        })
    }

    /// The records to create. There are none without an address.
    pub fn records(&self, addresses: &Addresses) -> Vec<Record> {
        self.names.iter().flat_map(|name| addresses.records(name)).collect()
    }

    /// For people: each record, or else where the names must lead.
    pub fn instructions(&self, addresses: &Addresses) -> Vec<String> {
        if !addresses.is_empty() {
            return self.records(addresses).iter().map(Record::to_string).collect();
        }
        let service = format!("{}/{}", self.service.namespace.as_deref().unwrap_or_default(), self.service.name);
        let mut lines: Vec<_> =
            self.ports.iter().map(|port| advice(&self.names.join(", "), &service, *port, addresses)).collect();
        lines.dedup();
        lines
    }
}

/// A DNS record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Record {
    /// Its name, without the last dot.
    pub name: String,
    /// `A`, `AAAA` or `CNAME`.
    #[serde(rename = "type")]
    pub kind: &'static str,
    /// An address, or a name without the last dot.
    pub value: String,
}

/// As a line of a zone file.
impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}. {} {}{}", self.name, self.kind, self.value, if self.kind == "CNAME" { "." } else { "" })
    }
}

/// Where a Service is reached from outside, as it says itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Addresses {
    /// Addresses.
    pub ips: BTreeSet<IpAddr>,
    /// Host names, as some clouds give instead.
    pub hosts: BTreeSet<String>,
    /// The Service requests no external address, so the way to it is unknown.
    pub unasked: bool,
}

impl Addresses {
    /// Those that a Service has been given, or names itself.
    pub fn of(service: &Value) -> Self {
        let mut addresses = Self::default();
        let Service { spec, status, .. } = from_value(service).unwrap_or_default();
        let spec = spec.unwrap_or_default();
        for entry in status.and_then(|status| status.load_balancer?.ingress).unwrap_or_default() {
            addresses.ips.extend(entry.ip.and_then(|ip| ip.parse::<IpAddr>().ok()));
            addresses.hosts.extend(entry.hostname.map(|host| host.trim_end_matches('.').to_owned()));
        }
        addresses.ips.extend(spec.external_ips.iter().flatten().filter_map(|ip| ip.parse::<IpAddr>().ok()));
        addresses.ips.extend(Live(service).annotation(ADDRESS).and_then(|ip| ip.parse::<IpAddr>().ok()));
        addresses.unasked = spec.type_.is_some_and(|kind| kind != "LoadBalancer");
        addresses
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.ips.is_empty() && self.hosts.is_empty()
    }

    /// The records that lead a name here.
    pub fn records(&self, name: &str) -> Vec<Record> {
        let record = |kind, value| Record { name: name.to_owned(), kind, value };
        // A name with a CNAME has no other record.
        if let Some(host) = self.hosts.first() {
            return vec![record("CNAME", host.clone())];
        }
        // Some clouds list a public load balancer's private address too, which its clients cannot reach.
        let is_private = |ip: &IpAddr| matches!(ip, IpAddr::V4(ip) if ip.is_private());
        let is_public = self.ips.iter().any(|ip| ip.is_ipv4() && !is_private(ip));
        let ips = self.ips.iter().filter(|ip| !(is_public && is_private(ip)));
        ips.map(|ip| record(if ip.is_ipv4() { "A" } else { "AAAA" }, ip.to_string())).collect()
    }
}

/// Where to point `names` while their Service has no address to make records of.
pub fn advice(names: &str, service: &str, port: i64, addresses: &Addresses) -> String {
    if addresses.unasked {
        format!(
            "point {names} at an address whose port {port} is forwarded to Service {service}, which is not a load \
             balancer"
        )
    } else {
        format!("point {names} at the address of Service {service}, once it has one")
    }
}

#[cfg(test)]
mod tests {
    use bko_base::object::Runlevel;
    use serde_json::json;

    use super::*;

    fn declared(names: &str) -> Option<EntryPoint> {
        let body = json!({
            "metadata": {"annotations": {NAMES: names, CERTIFICATE: "tls"}},
            "spec": {"type": "LoadBalancer", "ports": [{"port": 80}, {"port": 443}]},
        });
        let id = ObjectId::core("Service", Some("n"), "s");
        let (component, source) = (String::new(), String::new());
        EntryPoint::of(&Object { id, component, runlevel: Runlevel::Rc4, body: body.into(), source })
    }

    #[test]
    fn names_below_localhost_need_no_record() {
        assert_eq!(declared("*.a.localhost,*.localhost"), None);
        let entry = declared("*.a.localhost, *.a.test,b.test").unwrap();
        assert_eq!(entry.names, ["*.a.test", "b.test"]);
        assert_eq!(entry.certificate, Some(ObjectId::core("ConfigMap", Some("n"), "tls")));
    }

    #[test]
    fn the_instructions_follow_what_the_service_was_given() {
        let told = |kind: &str, ingress: Value| {
            let service = json!({"spec": {"type": kind}, "status": {"loadBalancer": {"ingress": ingress}}});
            declared("*.a.test").unwrap().instructions(&Addresses::of(&service))
        };
        for (ingress, want) in [
            (json!([{"ip": "192.0.2.1"}, {"ip": "10.0.0.1"}]), &["*.a.test. A 192.0.2.1"][..]),
            (
                json!([{"ip": "2001:db8::1"}, {"ip": "10.0.0.1"}]),
                &["*.a.test. A 10.0.0.1", "*.a.test. AAAA 2001:db8::1"],
            ),
            (json!([{"ip": "192.0.2.1", "hostname": "x.test"}, {"hostname": "y.test"}]), &["*.a.test. CNAME x.test."]),
            (json!([]), &["point *.a.test at the address of Service n/s, once it has one"]),
        ] {
            assert_eq!(told("LoadBalancer", ingress), want);
        }
        let ports = told("NodePort", json!([]));
        assert!(ports[0].contains("port 80 is forwarded to Service n/s") && ports[1].contains("port 443"), "{ports:?}");
    }
}
