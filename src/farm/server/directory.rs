//! Feeds the gateway's directory from watched Services, EndpointSlices and Pods.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use bko_farm_core::availability;
use bko_farm_core::cached::{Cached, CachedService, ContainerStatus};
use bko_farm_core::names::DAEMON_PREFIX;
use bko_runtime::admin::Readiness;
use bko_runtime::watches::{self, Cache, Signal, Source};
use futures::StreamExt as _;
use k8s_openapi::api::core::v1::{Pod, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::{Client, ResourceExt};
use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::controller::caches::{SHORT_PAGE, of_daemons};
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

/// What is cached of an EndpointSlice.
#[derive(Deserialize)]
#[serde(from = "EndpointSlice")]
struct Slice {
    daemon: String,
    backend: Backend,
}

impl From<EndpointSlice> for Slice {
    fn from(slice: EndpointSlice) -> Self {
        Self { daemon: slice.labels().get(SERVICE_NAME).cloned().unwrap_or_default(), backend: endpoints(&slice) }
    }
}

/// What is known so far: which daemons exist, and their slices and pods.
struct Table {
    namespace: String,
    services: Cache<CachedService>,
    slices: Cache<Slice>,
    /// They show when a pod has vanished without a reset. Endpoints also disappear while a gate is closed.
    pods: Cache<AddressedPod>,
}

impl Table {
    /// An empty table. It calls `lose` with the daemon and each address of a pod that has left the API, and then `set`
    /// with each daemon that may have changed.
    fn new(
        namespace: String,
        set: impl Fn(&str, Option<Backend>) + Clone + Send + Sync + 'static,
        lose: impl Fn(&str, IpAddr) + Send + Sync + 'static,
    ) -> Arc<Self> {
        let table = Arc::new(Self {
            namespace,
            services: Cache::new(of_daemons::<Service>()),
            slices: Cache::new(Source { index: Some(SERVICE_NAME), ..of_daemons::<EndpointSlice>() }),
            pods: Cache::new(Source { page_size: SHORT_PAGE, ..of_daemons::<Pod>() }),
        });
        let update = move |table: &Self, daemon: &str| set(daemon, table.backend(daemon));
        let (on_service, on_slice) = (update.clone(), update.clone());
        table.services.subscribe(&table, move |table, old, new| {
            new.or(old).iter().for_each(|service| on_service(table, &service.metadata.name));
        });
        table.slices.subscribe(&table, move |table, old, new| {
            old.into_iter().chain(new).for_each(|slice| on_slice(table, &slice.daemon));
        });
        table.pods.subscribe(&table, move |table, old, new| {
            let Some(pod) = new.or(old) else { return };
            // Each daemon is a StatefulSet of one.
            let daemon = pod.metadata.name.strip_suffix("-0").unwrap_or(&pod.metadata.name);
            if let Some(old) = old.filter(|old| new.is_none_or(|new| new.metadata.uid != old.metadata.uid)) {
                old.status.ips().for_each(|ip| lose(daemon, ip));
            }
            update(table, daemon);
        });
        table
    }

    /// The daemon as the gateway should see it; `None` when it has no Service.
    fn backend(&self, daemon: &str) -> Option<Backend> {
        self.services.get(&self.namespace, daemon).filter(|_| daemon.starts_with(DAEMON_PREFIX)).map(|service| {
            let mut backend = Backend::default();
            for slice in self.slices.indexed(&self.namespace, daemon) {
                backend.ready.extend(&slice.backend.ready);
                backend.terminating.extend(&slice.backend.terminating);
            }
            if backend.ready.is_empty() {
                backend.ready = self.announced(&service).unwrap_or_default();
            }
            backend
        })
    }

    /// The addresses of a daemon that serves before the kubelet has reported it.
    fn announced(&self, service: &CachedService) -> Option<Vec<SocketAddr>> {
        let pod = self.pods.get(&self.namespace, &format!("{}-0", service.metadata.name))?;
        let Some(IntOrString::Int(port)) = &service.spec.ports.first()?.target_port else { return None };
        let port = u16::try_from(*port).ok()?;
        let is_announced = availability::announces(service, &pod.metadata, &pod.status.containers);
        is_announced.then(|| pod.status.ips().map(|ip| SocketAddr::new(ip, port)).collect())
    }
}

/// Keeps the directory until it is dropped. Reports `directory` ready once Services and slices have been listed.
pub(super) async fn feed(client: Client, namespace: String, directory: Arc<Directory>, readiness: Readiness) {
    readiness.set("directory", false);
    let lives = directory.clone();
    let set = move |daemon: &str, backend: Option<Backend>| directory.set(daemon, backend);
    let table = Table::new(namespace, set, move |daemon, ip| lives.lose(daemon, ip));
    let namespace = Some(table.namespace.as_str());
    let mut listed =
        watches::merge(vec![table.services.watch(&client, namespace), table.slices.watch(&client, namespace)]);
    let report = async {
        while let Some(signal) = listed.next().await {
            if signal == Signal::Filled {
                readiness.set("directory", true);
            }
        }
    };
    futures::join!(report, watches::follow(table.pods.watch(&client, namespace)));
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
    use std::collections::BTreeMap;
    use std::sync::Mutex;

    use bko_farm_core::build::{GATE, SERVING_POD};
    use bko_runtime::lock;
    use kube::core::DynamicObject;
    use kube::runtime::watcher::Event;
    use serde_json::json;

    use super::*;
    use crate::controller::caches::ready_tests::{NAMESPACE, feed, versioned};

    /// What a table has passed on to its directory.
    #[derive(Default)]
    struct Reported {
        backends: BTreeMap<String, Option<Backend>>,
        lost: Vec<String>,
    }

    fn table() -> (Arc<Table>, Arc<Mutex<Reported>>) {
        let reported = Arc::<Mutex<Reported>>::default();
        let (backends, lost) = (reported.clone(), reported.clone());
        let set = move |daemon: &str, backend: Option<Backend>| {
            _ = lock(&backends).backends.insert(daemon.to_owned(), backend)
        };
        let lose = move |daemon: &str, ip: IpAddr| lock(&lost).lost.push(format!("{daemon} {ip}"));
        (Table::new(NAMESPACE.into(), set, lose), reported)
    }

    fn service(name: &str) -> DynamicObject {
        versioned(json!({"metadata": {"name": name}}))
    }

    fn slice(name: &str, daemon: &str, endpoints: serde_json::Value) -> DynamicObject {
        versioned(json!({
            "metadata": {"name": name, "labels": {SERVICE_NAME: daemon}},
            "addressType": "IPv4", "ports": [{"port": 1234}], "endpoints": endpoints,
        }))
    }

    fn address(text: &str) -> Vec<SocketAddr> {
        vec![text.parse().unwrap()]
    }

    #[test]
    fn ready_and_terminating_endpoints_are_told_apart() {
        let (table, reported) = table();
        feed(&table.services, vec![Event::Apply(service("buildkitd-p1"))]);
        let endpoints = json!([
            {"addresses": ["10.0.0.1"], "conditions": {"ready": true, "serving": true, "terminating": false}},
            {"addresses": ["10.0.0.2"], "conditions": {"ready": false, "serving": true, "terminating": true}},
            {"addresses": ["10.0.0.3"], "conditions": {"ready": false, "serving": false, "terminating": false}},
            {"addresses": ["10.0.0.4"], "conditions": {"ready": false, "serving": false, "terminating": true}},
        ]);
        feed(&table.slices, vec![Event::Apply(slice("s", "buildkitd-p1", endpoints))]);
        let backend = lock(&reported).backends["buildkitd-p1"].clone().unwrap();
        assert_eq!((backend.ready, backend.terminating), (address("10.0.0.1:1234"), address("10.0.0.2:1234")));
        assert_eq!(table.backend("buildkitd-p2"), None);
    }

    fn pod(name: &str, uid: &str, ip: &str) -> DynamicObject {
        versioned(json!({"metadata": {"name": name, "uid": uid}, "status": {"podIPs": [{"ip": ip}]}}))
    }

    #[test]
    fn a_pod_is_lost_when_its_uid_has_left_the_api() {
        let (table, reported) = table();
        let on = |event| {
            feed(&table.pods, vec![event]);
            std::mem::take(&mut lock(&reported).lost)
        };
        assert!(on(Event::Apply(pod("buildkitd-p1-0", "a", "10.0.0.1"))).is_empty());
        assert!(on(Event::Apply(pod("buildkitd-p2-0", "b", "10.0.0.2"))).is_empty());
        assert!(on(Event::Apply(pod("buildkitd-p1-0", "a", "10.0.0.1"))).is_empty(), "it only changed");
        assert_eq!(on(Event::Apply(pod("buildkitd-p1-0", "c", "10.0.0.3"))), ["buildkitd-p1 10.0.0.1"]);
        assert_eq!(on(Event::Delete(pod("buildkitd-p1-0", "c", "10.0.0.3"))), ["buildkitd-p1 10.0.0.3"]);
        assert!(on(Event::Init).is_empty());
        assert_eq!(on(Event::InitDone), ["buildkitd-p2 10.0.0.2"], "a relist leaves it out");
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
            let ((table, reported), pod) = (table(), versioned(all["pod"].take()));
            feed(&table.services, vec![Event::Apply(versioned(all["service"].take()))]);
            feed(&table.pods, vec![Event::Apply(pod.clone())]);
            assert_eq!(lock(&reported).backends["buildkitd-p1"].clone().unwrap().ready, ready, "{pointer}");
            feed(&table.pods, vec![Event::Delete(pod)]);
            assert_eq!(lock(&reported).backends["buildkitd-p1"], Some(Backend::default()));
        }
    }

    #[test]
    fn what_a_relist_leaves_out_has_gone() {
        let (table, reported) = table();
        let ready = json!([{"addresses": ["10.0.0.1"], "conditions": {"ready": true}}]);
        for daemon in ["buildkitd-p1", "buildkitd-p2"] {
            feed(&table.services, vec![Event::Apply(service(daemon))]);
            feed(&table.slices, vec![Event::Apply(slice(daemon, daemon, ready.clone()))]);
        }
        feed(&table.services, vec![Event::Init, Event::InitApply(service("buildkitd-p1")), Event::InitDone]);
        assert_eq!(lock(&reported).backends["buildkitd-p2"], None);
        feed(&table.slices, vec![Event::Init, Event::InitDone]);
        assert_eq!(Vec::from_iter(lock(&reported).backends.values().cloned()), [Some(Backend::default()), None]);
    }
}
