//! Feeds the gateway's directory from watched Services, EndpointSlices and Pods.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use bko_farm_core::availability;
use bko_farm_core::build::DAEMON_SELECTOR;
use bko_farm_core::cached::{Cached, CachedService, ContainerStatus};
use bko_farm_core::names::DAEMON_PREFIX;
use bko_runtime::admin::Readiness;
use bko_runtime::watches::watch_all;
use k8s_openapi::api::core::v1::{Pod, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::runtime::WatchStreamExt;
use kube::runtime::watcher::{self, Event};
use kube::{Api, Client, ResourceExt};
use serde::Deserialize;
use serde::de::IgnoredAny;
use tokio_util::sync::CancellationToken;

use crate::controller::caches::{PAGE, SHORT_PAGE, Store, Watch, next};
use crate::gateway::directory::{Backend, Directory};

const SERVICE_NAME: &str = "kubernetes.io/service-name";

/// A pod with its addresses and the state of its containers.
type AddressedPod = Cached<IgnoredAny, PodStatus>;

#[derive(Clone, Debug, Default, Deserialize)]
struct PodStatus {
    #[serde(default, rename = "podIPs")]
    addresses: Vec<Address>,
    #[serde(default, rename = "containerStatuses")]
    containers: Box<[ContainerStatus]>,
}

impl PodStatus {
    fn ips(&self) -> impl Iterator<Item = IpAddr> {
        self.addresses.iter().filter_map(|address| address.ip.parse().ok())
    }
}

#[derive(Clone, Debug, Deserialize)]
struct Address {
    ip: String,
}

/// Tracks the daemons' pods, to end streams whose pod vanished without a reset. Endpoints cannot
/// show that: they also disappear while a gate is closed.
#[derive(Default)]
struct Pods(Store<AddressedPod>);

impl Pods {
    /// Applies an event. Returns the daemons that it concerns, and the daemon and address of every pod that has left
    /// the API.
    fn on(&self, event: Event<AddressedPod>) -> (Vec<String>, Vec<(String, IpAddr)>) {
        let (mut changed, mut lost) = (Vec::new(), Vec::new());
        for (old, new) in self.0.apply(event) {
            let Some(pod) = new.as_ref().or(old.as_ref()) else { continue };
            // Each daemon is a StatefulSet of one.
            let daemon = pod.metadata.name.strip_suffix("-0").unwrap_or(&pod.metadata.name).to_owned();
            if let Some(old) = old.filter(|old| new.is_none_or(|new| new.metadata.uid != old.metadata.uid)) {
                lost.extend(old.status.ips().map(|ip| (daemon.clone(), ip)));
            }
            changed.push(daemon);
        }
        (changed, lost)
    }
}

/// What is known so far: which daemons exist, and their slices and pods.
#[derive(Default)]
struct Table {
    services: Store<CachedService>,
    pods: Pods,
    /// The endpoints of each slice, by daemon.
    slices: HashMap<String, BTreeMap<String, Backend>>,
    /// During a relist, the slices that it has not listed yet.
    gone_slices: BTreeSet<(String, String)>,
}

impl Table {
    /// The daemon as the gateway should see it; `None` when it has no Service.
    fn backend(&self, daemon: &str) -> Option<Backend> {
        self.services.get(daemon).filter(|_| daemon.starts_with(DAEMON_PREFIX)).map(|service| {
            let mut backend = Backend::default();
            for slice in self.slices.get(daemon).into_iter().flat_map(BTreeMap::values) {
                backend.ready.extend(&slice.ready);
                backend.terminating.extend(&slice.terminating);
            }
            if backend.ready.is_empty() {
                backend.ready = self.announced(&service).unwrap_or_default();
            }
            backend
        })
    }

    /// The addresses of a daemon that serves before the kubelet has reported it.
    fn announced(&self, service: &CachedService) -> Option<Vec<SocketAddr>> {
        let pod = self.pods.0.get(&format!("{}-0", service.metadata.name))?;
        let Some(IntOrString::Int(port)) = &service.spec.ports.first()?.target_port else { return None };
        let port = u16::try_from(*port).ok()?;
        let is_announced = availability::announces(service, &pod.metadata, &pod.status.containers);
        is_announced.then(|| pod.status.ips().map(|ip| SocketAddr::new(ip, port)).collect())
    }

    fn remove_slice(&mut self, daemon: &str, name: &str) {
        if let Some(slices) = self.slices.get_mut(daemon) {
            slices.remove(name);
            if slices.is_empty() {
                self.slices.remove(daemon);
            }
        }
    }
}

/// Keeps the directory until `shutdown`. Reports `directory` ready once both
/// watches have been filled.
pub async fn feed(
    client: Client,
    namespace: String,
    directory: Arc<Directory>,
    readiness: Readiness,
    shutdown: CancellationToken,
) {
    readiness.set("directory", false);
    let config = |page| watcher::Config::default().labels(DAEMON_SELECTOR).page_size(page);
    let mut services = Watch::start::<Service>(&client, &namespace, config(PAGE)).events;
    let mut pods = Watch::start::<Pod>(&client, &namespace, config(SHORT_PAGE)).events;
    let slices = Api::<EndpointSlice>::namespaced(client, &namespace);
    let mut slices = Box::pin(watch_all(slices, config(PAGE)).default_backoff());
    let mut table = Table::default();
    let (mut have_services, mut have_slices) = (false, false);
    loop {
        let changed = tokio::select! {
            event = next(&mut services, "Service", &shutdown) => match event {
                Some(event) => {
                    have_services |= matches!(event, Event::InitDone);
                    on_service(&table, event)
                }
                None => return,
            },
            event = next(&mut slices, "EndpointSlice", &shutdown) => match event {
                Some(event) => {
                    have_slices |= matches!(event, Event::InitDone);
                    on_slice(&mut table, event)
                }
                None => return,
            },
            event = next(&mut pods, "Pod", &shutdown) => match event {
                Some(event) => {
                    let (changed, lost) = table.pods.on(event);
                    lost.iter().for_each(|(daemon, ip)| directory.lose(daemon, *ip));
                    changed
                }
                None => return,
            },
        };
        for daemon in changed {
            directory.set(&daemon, table.backend(&daemon));
        }
        readiness.set("directory", have_services && have_slices);
    }
}

fn on_service(table: &Table, event: Event<CachedService>) -> Vec<String> {
    table.services.apply(event).into_iter().filter_map(|(old, new)| Some(new.or(old)?.metadata.name.clone())).collect()
}

fn daemon_of(slice: &EndpointSlice) -> String {
    slice.labels().get(SERVICE_NAME).cloned().unwrap_or_default()
}

fn on_slice(table: &mut Table, event: Event<EndpointSlice>) -> Vec<String> {
    match event {
        Event::Apply(slice) | Event::InitApply(slice) => {
            let daemon = daemon_of(&slice);
            table.gone_slices.remove(&(daemon.clone(), slice.name_any()));
            table.slices.entry(daemon.clone()).or_default().insert(slice.name_any(), endpoints(&slice));
            vec![daemon]
        }
        Event::Delete(slice) => {
            table.remove_slice(&daemon_of(&slice), &slice.name_any());
            vec![daemon_of(&slice)]
        }
        Event::Init => {
            let all = table.slices.iter().flat_map(|(daemon, s)| s.keys().map(|name| (daemon.clone(), name.clone())));
            table.gone_slices = all.collect();
            Vec::new()
        }
        Event::InitDone => {
            let gone = std::mem::take(&mut table.gone_slices);
            for (daemon, name) in &gone {
                table.remove_slice(daemon, name);
            }
            gone.into_iter().map(|(daemon, _)| daemon).collect()
        }
    }
}

fn port_of(slice: &EndpointSlice) -> Option<u16> {
    slice.ports.iter().flatten().find_map(|p| p.port).and_then(|p| u16::try_from(p).ok())
}

fn endpoints(slice: &EndpointSlice) -> Backend {
    let mut backend = Backend::default();
    let Some(port) = port_of(slice) else { return backend };
    for endpoint in slice.endpoints.iter().flatten() {
        let conditions = endpoint.conditions.clone().unwrap_or_default();
        let terminating = conditions.terminating.unwrap_or(false);
        // Absent means unknown, which consumers should take for ready.
        let ready = conditions.ready.unwrap_or(true);
        let serving = conditions.serving.unwrap_or(ready);
        let addresses = endpoint.addresses.iter().filter_map(|a| a.parse::<IpAddr>().ok());
        let addresses = addresses.map(|ip| SocketAddr::new(ip, port));
        match (terminating, ready, serving) {
            (false, true, _) => backend.ready.extend(addresses),
            (true, _, true) => backend.terminating.extend(addresses),
            _ => {}
        }
    }
    backend
}

#[cfg(test)]
mod tests {
    use bko_farm_core::build::{GATE, SERVING_POD};
    use serde_json::json;

    use super::*;

    fn service(name: &str) -> CachedService {
        bko_base::json::from_value(&json!({"metadata": {"name": name}})).unwrap()
    }

    fn slice(name: &str, daemon: &str, endpoints: serde_json::Value) -> EndpointSlice {
        bko_base::json::from_value(&json!({
            "metadata": {"name": name, "labels": {SERVICE_NAME: daemon}},
            "addressType": "IPv4", "ports": [{"port": 1234}], "endpoints": endpoints,
        }))
        .unwrap()
    }

    fn address(text: &str) -> Vec<SocketAddr> {
        vec![text.parse().unwrap()]
    }

    #[test]
    fn ready_and_terminating_endpoints_are_told_apart() {
        let mut table = Table::default();
        on_service(&table, Event::Apply(service("buildkitd-p1")));
        let endpoints = json!([
            {"addresses": ["10.0.0.1"], "conditions": {"ready": true, "serving": true, "terminating": false}},
            {"addresses": ["10.0.0.2"], "conditions": {"ready": false, "serving": true, "terminating": true}},
            {"addresses": ["10.0.0.3"], "conditions": {"ready": false, "serving": false, "terminating": false}},
            {"addresses": ["10.0.0.4"], "conditions": {"ready": false, "serving": false, "terminating": true}},
        ]);
        assert_eq!(on_slice(&mut table, Event::Apply(slice("s", "buildkitd-p1", endpoints))), ["buildkitd-p1"]);
        let backend = table.backend("buildkitd-p1").unwrap();
        assert_eq!((backend.ready, backend.terminating), (address("10.0.0.1:1234"), address("10.0.0.2:1234")));
        assert_eq!(table.backend("buildkitd-p2"), None);
    }

    fn pod(name: &str, uid: &str, ip: &str) -> AddressedPod {
        bko_base::json::from_value(&json!({"metadata": {"name": name, "uid": uid}, "status": {"podIPs": [{"ip": ip}]}}))
            .unwrap()
    }

    #[test]
    fn a_pod_is_lost_when_its_uid_has_left_the_api() {
        let pods = Pods::default();
        let on = |event| pods.on(event).1;
        let lost = |daemon: &str, ip: &str| vec![(daemon.to_owned(), ip.parse::<IpAddr>().unwrap())];
        assert!(on(Event::Apply(pod("buildkitd-p1-0", "a", "10.0.0.1"))).is_empty());
        assert!(on(Event::Apply(pod("buildkitd-p2-0", "b", "10.0.0.2"))).is_empty());
        assert!(on(Event::Apply(pod("buildkitd-p1-0", "a", "10.0.0.1"))).is_empty(), "it only changed");
        assert_eq!(on(Event::Apply(pod("buildkitd-p1-0", "c", "10.0.0.3"))), lost("buildkitd-p1", "10.0.0.1"));
        assert_eq!(on(Event::Delete(pod("buildkitd-p1-0", "c", "10.0.0.3"))), lost("buildkitd-p1", "10.0.0.3"));
        assert!(on(Event::Init).is_empty());
        assert_eq!(on(Event::InitDone), lost("buildkitd-p2", "10.0.0.2"), "a relist leaves it out");
    }

    #[test]
    fn an_announced_pod_is_dialled_until_the_kubelet_reports_it() {
        let waiting = json!({"name": "buildkitd", "state": {"waiting": {"reason": "PodInitializing"}}});
        for (pointer, value, ready) in [
            ("/service/spec/selector", json!({}), address("10.0.0.1:4321")),
            ("/service/spec/selector", json!({GATE: "closed"}), vec![]),
            ("/service/spec/ports/0/targetPort", json!("named"), vec![]),
            ("/pod/metadata/uid", json!("next"), vec![]),
            ("/pod/metadata/deletionTimestamp", json!("2026-11-30T08:00:00Z"), vec![]),
            ("/pod/status/containerStatuses/0/state", json!({"running": {}}), vec![]),
        ] {
            let mut all = json!({
                "service": {
                    "metadata": {"name": "buildkitd-p1", "annotations": {SERVING_POD: "a"}},
                    "spec": {"selector": {}, "ports": [{"targetPort": 4321}]},
                },
                "pod": {
                    "metadata": {"name": "buildkitd-p1-0", "uid": "a", "deletionTimestamp": null},
                    "status": {"podIPs": [{"ip": "10.0.0.1"}], "containerStatuses": [waiting]},
                },
            });
            *all.pointer_mut(pointer).unwrap() = value;
            let table = Table::default();
            let pod: AddressedPod = bko_base::json::from_value(&all["pod"]).unwrap();
            on_service(&table, Event::Apply(bko_base::json::from_value(&all["service"]).unwrap()));
            assert_eq!(table.pods.on(Event::Apply(pod.clone())).0, ["buildkitd-p1"]);
            assert_eq!(table.backend("buildkitd-p1").unwrap().ready, ready, "{pointer}");
            assert_eq!(table.pods.on(Event::Delete(pod)).0, ["buildkitd-p1"]);
            assert_eq!(table.backend("buildkitd-p1"), Some(Backend::default()));
        }
    }

    #[test]
    fn what_a_relist_leaves_out_has_gone() {
        let mut table = Table::default();
        let ready = json!([{"addresses": ["10.0.0.1"], "conditions": {"ready": true}}]);
        for daemon in ["buildkitd-p1", "buildkitd-p2"] {
            on_service(&table, Event::Apply(service(daemon)));
            on_slice(&mut table, Event::Apply(slice(daemon, daemon, ready.clone())));
        }
        on_service(&table, Event::Init);
        on_service(&table, Event::InitApply(service("buildkitd-p1")));
        assert_eq!(on_service(&table, Event::InitDone), ["buildkitd-p2"]);
        on_slice(&mut table, Event::Init);
        assert_eq!(on_slice(&mut table, Event::InitDone).len(), 2);
        assert_eq!(table.backend("buildkitd-p1"), Some(Backend::default()));
        assert_eq!(table.backend("buildkitd-p2"), None);
    }
}
