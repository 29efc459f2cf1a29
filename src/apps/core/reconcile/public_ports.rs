//! The public TCP and UDP ports of an app. A port is open while the App and its release both have it, and an
//! administrator has granted it.

use std::collections::BTreeMap;
use std::net::IpAddr;

use bko_base::json;
use bko_workload::live;
use k8s_openapi::api::core::v1::Service;
use serde_json::Value;

use super::Question;
use super::context::{Pass, Step, ask};
use crate::api::{Process, PublicPort, PublicPortStatus, Transport, label};
use crate::config::RoutingMode;
use crate::public_ports::{Offer, Port, transport_name};
use crate::render::{self, Entrance, Reach};

/// Seconds between two looks at the grants and the edge's nodes, whose changes start no pass.
const CHECK_INTERVAL: u64 = 300;
/// The same while a granted port has no address.
const WAIT_INTERVAL: u64 = 15;

/// The Services and policies of the open ports. Notes the state of each port in the status.
pub(super) fn objects(pass: &mut Pass<'_>) -> Step<Vec<Value>> {
    pass.status.ports.clear();
    let wanted = declared(&pass.app.spec.processes);
    if wanted.is_empty() || pass.preview.is_some() {
        return Ok(Vec::new());
    }
    let Some(offer) = &pass.observed.answers.ports else { return ask(Question::Ports) };
    pass.again(CHECK_INTERVAL);
    let release = pass.release(pass.status.target_release).or(pass.release(pass.status.live_release));
    let released = release.map(|release| declared(&release.spec.processes)).unwrap_or_default();

    // Many load balancers take only one transport.
    let mut open = BTreeMap::<(&str, Transport), Vec<&PublicPort>>::new();
    for (port, (process, _)) in wanted {
        let message = match (refusal(pass, offer, port), released.get(&port)) {
            (Some(refusal), _) => refusal,
            (None, None) => "it is granted, and opens with the first release that has it".into(),
            (None, Some(&(running, settings))) => {
                open.entry((running, port.transport)).or_default().push(settings);
                continue;
            }
        };
        let message = Some(message);
        pass.status.ports.push(PublicPortStatus {
            port: port.to_string(),
            process: process.into(),
            address: None,
            message,
        });
    }
    let mut objects = Vec::new();
    for ((process, transport), ports) in open {
        objects.extend(opened(pass, offer, process, transport, &ports));
    }
    Ok(objects)
}

/// The ports of these processes, each with the name of its process.
fn declared(processes: &BTreeMap<String, Process>) -> BTreeMap<Port, (&str, &PublicPort)> {
    let mut all = BTreeMap::new();
    for (name, process) in processes {
        all.extend(process.public_ports.iter().filter_map(|one| Some((Port::of(one)?, (name.as_str(), one)))));
    }
    all
}

/// Why the project may not have a port.
fn refusal(pass: &Pass<'_>, offer: &Offer, port: Port) -> Option<String> {
    let remedy = format!("choose another port, with {} as its target", port.number);
    if let Some(reservation) = port.reservation(pass.config) {
        return Some(format!("{reservation}: {remedy}"));
    }
    match offer.holders.get(&port) {
        Some(holder) if holder == pass.name => None,
        Some(_) => Some(format!("it is granted to another project: {remedy}")),
        None => Some(format!("it is not granted: ask an administrator to run `{}`", port.grant_command(pass.name))),
    }
}

/// The objects of the granted ports that one process has with one transport.
fn opened(
    pass: &mut Pass<'_>,
    offer: &Offer,
    process: &str,
    transport: Transport,
    ports: &[&PublicPort],
) -> Vec<Value> {
    let name = format!("{}--{process}", transport_name(transport));
    let present = live::find(&pass.observed.objects, "Service", &name);
    let present: Service = present.and_then(|found| json::from_value(found.0).ok()).unwrap_or_default();
    let reach = reach(pass, offer, &present);
    let address = match &reach {
        Some(Reach::Nodes { addresses, .. }) => addresses.first().cloned(),
        Some(Reach::Balancer { .. }) => balancer_address(&present),
        None => None,
    };
    let awaited = if reach.is_some() { "its load balancer" } else { "the edge" };
    if address.is_none() {
        pass.again(WAIT_INTERVAL);
    }
    for port in ports.iter().copied().filter_map(Port::of) {
        pass.status.ports.push(PublicPortStatus {
            port: port.to_string(),
            process: process.into(),
            address: address.as_ref().map(|host| with_port(host, port.number)),
            message: address.is_none().then(|| format!("it is granted, but {awaited} has no address yet")),
        });
    }
    let Some(reach) = reach else { return Vec::new() };
    let metadata = render::labelled(pass.metadata(name), label::ENTRANCE, "ports");
    let entrance = Entrance { metadata, app: pass.name, process };
    let mut objects = vec![json::to_value(&entrance.public_service(ports, reach))];
    objects.extend(pass.config.network_policy.then(|| json::to_value(&entrance.public_policy(ports))));
    objects
}

/// Ports are reached as the edge is: by a load balancer, or else at the addresses of its nodes.
fn reach<'a>(pass: &Pass<'_>, offer: &'a Offer, present: &Service) -> Option<Reach<'a>> {
    let (edge, present) = (offer.edge.as_ref(), present.spec.clone().unwrap_or_default());
    let edge_type = edge.and_then(|edge| edge.spec.as_ref()?.type_.as_deref());
    if pass.config.routing.mode != RoutingMode::Edge || edge_type == Some("LoadBalancer") {
        // A webhook may have set the class, and it cannot change.
        return Some(Reach::Balancer { edge, class: present.load_balancer_class });
    }
    // The ports stay open while the edge's only pod is replaced.
    let kept = present.external_ips.filter(|_| offer.node_addresses.is_empty()).unwrap_or_default();
    let mut addresses = Vec::new();
    for address in offer.edge_addresses.iter().chain(&offer.node_addresses).chain(&kept) {
        if address.parse::<IpAddr>().is_ok_and(|ip| !ip.is_loopback()) && !addresses.contains(address) {
            addresses.push(address.clone());
        }
    }
    let is_known = edge.is_some() && (!offer.node_addresses.is_empty() || !kept.is_empty()) && !addresses.is_empty();
    is_known.then_some(Reach::Nodes { addresses, is_single_node: pass.observed.nodes <= 1 })
}

fn balancer_address(service: &Service) -> Option<String> {
    let first = service.status.as_ref()?.load_balancer.as_ref()?.ingress.as_ref()?.first()?;
    first.ip.clone().or_else(|| first.hostname.clone())
}

fn with_port(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}
