//! Constructors for the objects that lead HTTP requests to fixed addresses: Ingress rules, Services and EndpointSlices.
//!
//! In: hosts, names and addresses. Out: values of `k8s_openapi`. IO: none.

use k8s_openapi::api::core::v1::{Service, ServicePort, ServiceSpec};
use k8s_openapi::api::discovery::v1::{Endpoint, EndpointConditions, EndpointPort, EndpointSlice};
use k8s_openapi::api::networking::v1::{
    HTTPIngressPath, HTTPIngressRuleValue, IngressBackend, IngressRule, IngressServiceBackend, IngressSpec,
    ServiceBackendPort,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

const HTTP_PORT: i32 = 80;

/// A path of an Ingress that leads to a port of a Service. `path_type` is `Exact` or `Prefix`.
pub fn http_path(path: String, path_type: &str, service: &str, port: i32) -> HTTPIngressPath {
    let port = ServiceBackendPort { number: Some(port), name: None };
    let service = IngressServiceBackend { name: service.into(), port: Some(port) };
    let backend = IngressBackend { service: Some(service), resource: None };
    HTTPIngressPath { path: Some(path), path_type: path_type.into(), backend }
}

/// The spec of an Ingress that serves these paths of one host.
pub fn host_routes(host: &str, paths: Vec<HTTPIngressPath>) -> IngressSpec {
    let rule = IngressRule { host: Some(host.into()), http: Some(HTTPIngressRuleValue { paths }) };
    IngressSpec { rules: Some(vec![rule]), ..IngressSpec::default() }
}

/// One rule for each host, which leads the paths that begin with `prefix` to port 80 of a Service.
pub fn ingress_rules(hosts: &[&str], prefix: &str, service: &str) -> Vec<IngressRule> {
    let http = HTTPIngressRuleValue { paths: vec![http_path(prefix.into(), "Prefix", service, HTTP_PORT)] };
    hosts.iter().map(|host| IngressRule { host: Some((*host).into()), http: Some(http.clone()) }).collect()
}

/// A Service on port 80 without a cluster address or a selector. Its endpoints come from an [`endpoint_slice`].
pub fn headless_service(metadata: ObjectMeta, port_name: &str) -> Service {
    let port = ServicePort { name: Some(port_name.into()), port: HTTP_PORT, ..ServicePort::default() };
    let spec = ServiceSpec { cluster_ip: Some("None".into()), ports: Some(vec![port]), ..ServiceSpec::default() };
    Service { metadata, spec: Some(spec), status: None }
}

/// An EndpointSlice with a ready endpoint on port 80 of each address. `address_type` is `IPv4` or `IPv6`.
pub fn endpoint_slice(metadata: ObjectMeta, port_name: &str, address_type: &str, addresses: &[&str]) -> EndpointSlice {
    let endpoint = |address: &&str| Endpoint {
        addresses: vec![(*address).into()],
        conditions: Some(EndpointConditions { ready: Some(true), serving: Some(true), terminating: None }),
        ..Endpoint::default()
    };
    let port = EndpointPort { name: Some(port_name.into()), port: Some(HTTP_PORT), ..EndpointPort::default() };
    EndpointSlice {
        metadata,
        address_type: address_type.into(),
        endpoints: Some(addresses.iter().map(endpoint).collect()),
        ports: Some(vec![port]),
    }
}
