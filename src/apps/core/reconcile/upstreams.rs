//! Stable addresses for the upstreams of a stack's proxies.
//!
//! nginx and HAProxy resolve a name once, when they start, and a pod's address changes when the pod is replaced. So
//! each upstream also gets a Service with a cluster address, which the proxy's `/etc/hosts` gives its names. Such a
//! Service has only the ports that the release mentions, which is why all other clients keep the headless name.

use std::collections::BTreeSet;

use bko_base::json;
use bko_workload::live::{self, LiveExt as _};
use bko_workload::parts;
use k8s_openapi::api::core::v1::{HostAlias, PodSpec, Service, ServicePort, ServiceSpec};
use serde_json::Value;

use super::Write;
use super::context::{Pass, Step, Stop};
use crate::api::{Process, ReleaseSpec, label};
use crate::validate::order;

const PROXIES: [&str; 3] = ["nginx", "openresty", "haproxy"];
/// The ports of a URL that names none.
const DEFAULT_PORTS: [i32; 2] = [80, 443];
/// Each port is a rule on every node.
const MAX_PORTS: usize = 64;

/// Gives the pod of a proxy the addresses of its upstreams, and adds their Services to the wanted objects. Ends the
/// pass if one is missing, since only the API server knows its address.
pub(super) fn pin(
    pass: &Pass<'_>,
    pod: Option<&mut PodSpec>,
    release: &ReleaseSpec,
    name: &str,
    objects: &mut Vec<Value>,
) -> Step {
    let proxy = release.processes.get(name).filter(|process| is_proxy(release, name, process));
    let (Some(pod), Some(proxy)) = (pod, proxy) else { return Ok(()) };
    // The configuration of a built proxy is in its image, and may name any process.
    let is_opaque = proxy.build.is_some() && !crate::image::is_static_site(release.image_of(name));
    let mut missing = Vec::new();
    for (other, process) in release.processes.iter().filter(|(other, process)| *other != name && !process.once) {
        let hosts = order::host_names(other, process);
        let is_used =
            is_opaque || proxy.after.contains(other) || words(proxy).any(|word| hosts.contains(host_of(word)));
        let Some(ports) = is_used.then(|| ports(release, other)).flatten().filter(|_| !hosts.is_empty()) else {
            continue;
        };
        let service_name = format!("{}{other}", order::STABLE_PREFIX);
        let wanted = json::to_value(&service(pass, service_name.clone(), other, ports));
        match live::find(&pass.observed.objects, "Service", &service_name).and_then(|live| live.cluster_ip()) {
            Some(address) => {
                let hostnames = Some(hosts.into_iter().map(str::to_owned).collect());
                pod.host_aliases.get_or_insert_default().push(HostAlias { ip: address.into(), hostnames });
            }
            None => missing.push(Write::Create(wanted.clone())),
        }
        if !objects.iter().any(|known| live::is_same(known, &wanted)) {
            objects.push(wanted);
        }
    }
    if missing.is_empty() { Ok(()) } else { Err(Stop::Change(missing)) }
}

/// Adds the known ports of a process to its Service.
pub(super) fn add_ports(service: &mut Value, release: &ReleaseSpec, name: &str) {
    let Some(listed) = service["spec"]["ports"].as_array_mut() else { return };
    let own = release.processes.get(name).and_then(|process| process.port);
    for port in ports(release, name).into_iter().flatten().chain(own) {
        if listed.iter().all(|known| known["port"] != port) {
            listed.push(json::to_value(&service_port(port)));
        }
    }
}

fn service_port(port: i32) -> ServicePort {
    ServicePort { name: Some(format!("tcp-{port}")), port, ..ServicePort::default() }
}

fn service(pass: &Pass<'_>, name: String, process: &str, ports: BTreeSet<i32>) -> Service {
    let spec = ServiceSpec {
        selector: Some(parts::string_map(&[(label::APP, pass.name), (label::PROCESS, process)])),
        ports: Some(ports.into_iter().map(service_port).collect()),
        ..ServiceSpec::default()
    };
    Service { metadata: pass.metadata(name), spec: Some(spec), status: None }
}

/// A proxy that forwards UDP is left alone, because the stable addresses have only TCP ports.
fn is_proxy(release: &ReleaseSpec, name: &str, process: &Process) -> bool {
    let of_image = release.image_of(name).config.iter().flat_map(|config| config.entrypoint.iter().chain(&config.cmd));
    let paths = process.files.iter().map(|file| &file.path);
    let mut signs = process.image.iter().chain(&process.command).chain(&process.args).chain(of_image).chain(paths);
    process.has_own_image()
        && signs.any(|text| PROXIES.iter().any(|proxy| text.contains(*proxy)))
        && !words(process).any(|word| word == "udp")
}

/// Splits a text so that an address such as `php:9000` stays one word.
fn split(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter: char| !letter.is_ascii_alphanumeric() && !"_.:-".contains(letter))
}

/// The words of the command, the variables and the files of a process.
fn words(process: &Process) -> impl Iterator<Item = &str> {
    let files = process.files.iter().map(|file| &file.content);
    process.command.iter().chain(&process.args).chain(process.env.values()).chain(files).flat_map(|text| split(text))
}

fn host_of(word: &str) -> &str {
    word.split_once(':').map_or(word, |(host, _)| host)
}

fn port_of(word: &str) -> Option<i32> {
    word.rsplit(':').next()?.parse::<u16>().ok().filter(|port| *port > 0).map(i32::from)
}

/// The TCP ports on which a process may be reached. `None` if the release names none, or a proxy has one in a variable.
fn ports(release: &ReleaseSpec, name: &str) -> Option<BTreeSet<i32>> {
    let process = release.processes.get(name)?;
    let mut ports = BTreeSet::from_iter(process.port);
    ports.extend(process.sites.values().filter_map(|site| site.port));
    ports.extend(process.paths.iter().filter_map(|path| path.port));
    ports.extend(process.public_ports.iter().map(|public| public.target.unwrap_or(public.port)));
    ports.extend(release.image_of(name).config.iter().flat_map(|config| config.exposed.iter().copied()));
    let hosts = order::host_names(name, process);
    for (client, settings) in &release.processes {
        for word in words(settings).filter(|word| word.contains(':') && hosts.contains(host_of(word))) {
            match port_of(word) {
                None if is_proxy(release, client, settings) => return None,
                port => ports.extend(port),
            }
        }
    }
    if ports.is_empty() {
        return None;
    }
    // An option or a variable may move the server away from the port that its image declares.
    let variables = release.processes.values().flat_map(|one| &one.env).filter(|(key, _)| key.contains("PORT"));
    let settings = process.command.iter().chain(&process.args).chain(variables.map(|(_, value)| value));
    ports.extend(settings.flat_map(|text| split(text)).filter_map(port_of).chain(DEFAULT_PORTS));
    Some(ports).filter(|ports| ports.len() <= MAX_PORTS)
}
