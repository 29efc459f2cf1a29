//! What is read from the nodes of a distribution, and when their ports are refused.

use bko_apps_install::{FAMILY, address};
use bko_core::derive::{NODES, SERVICES};
use bko_core::preflight::CheckStatus::{Fail, Ok, Warn};
use bko_core::preflight::ports::{self, CHARTS, PODS};
use bko_core::preflight::requirements::{Host, Listed, Observed};
use bko_core::preflight::{CheckStatus, Finding};
use bko_core::profile::{self, Request};
use bko_install::PLATFORM;
use serde_json::{Value, json};

use crate::apps::{apps, find};

const K3S: &str = "v1.34.3+k3s1";
const K3S_FOLDER: &str = "/var/lib/rancher/k3s/agent/etc/containerd/certs.d";
const DOMAIN: &str = "apps.routing.domain=apps.example.com";
const HOST_PORTS: &[&str] = &["edge.hostPorts=true", "edge.replicas=1", DOMAIN];

fn node(name: &str, version: &str) -> Value {
    json!({"metadata": {"name": name}, "status": {"nodeInfo": {"kubeletVersion": version}}})
}

fn cluster(version: &str, lists: &[(&str, &[Value])]) -> Observed {
    let nodes = [node("box", version)];
    let usual: [(&str, &[Value]); 3] = [(NODES, &nodes), (SERVICES, &[]), (PODS, &[])];
    let mut observed = Observed::default();
    for (path, items) in usual.iter().chain(lists) {
        observed.lists.insert((*path).to_owned(), Listed::Items(items.to_vec()));
    }
    observed
}

fn service(namespace: &str, name: &str, spec: Value) -> Value {
    json!({"metadata": {"namespace": namespace, "name": name}, "spec": spec})
}

fn balancer(namespace: &str, name: &str) -> Value {
    service(namespace, name, json!({"type": "LoadBalancer", "ports": [{"port": 80}, {"port": 443}]}))
}

fn pod(namespace: &str, name: &str) -> Value {
    let spec = json!({"nodeName": "box", "containers": [{"ports": [{"hostPort": 80}, {"hostPort": 443}]}]});
    service(namespace, name, spec)
}

fn read(name: &str, observed: &Observed) -> Option<Value> {
    let (_, values) = profile::resolve(PLATFORM.bundle().unwrap(), &Request::named("apps", "i:1")).unwrap();
    (FAMILY.derivations.iter().find(|it| it.value == name).unwrap().read)(&values, observed)
}

#[track_caller]
fn assert_only(findings: &[Finding], verdict: CheckStatus, says: &str) {
    let is_it = matches!(findings, [only] if only.verdict == verdict && only.to_string().contains(says));
    assert!(is_it, "{says}: {findings:?}");
}

#[test]
fn a_derived_value_is_declared_and_has_no_earlier_default() {
    let bundle = PLATFORM.bundle().unwrap();
    for name in PLATFORM.families().iter().flat_map(|family| family.derivations).map(|it| it.value) {
        assert!(bundle.values.contains_key(name), "{name}");
        assert!(bundle.components.values().all(|it| !it.earlier_defaults.contains_key(name)), "{name}");
    }
}

#[test]
fn the_folders_are_read_only_where_all_nodes_agree() {
    let folders =
        |observed: &Observed| json!(["apps.nodes.containerdPath", "apps.nodes.crioPath"].map(|it| read(it, observed)));
    assert_eq!(folders(&cluster(K3S, &[])), json!([K3S_FOLDER, ""]));
    assert_eq!(folders(&cluster("v1.34.3", &[])), json!([null, null]));
    assert_eq!(folders(&cluster(K3S, &[(NODES, &[node("a", K3S), node("b", "v1.34.3")])])), json!([null, null]));
    assert_eq!(folders(&Observed::default()), json!([null, null]));
}

#[test]
fn the_disk_is_measured_by_default_only_on_one_server_with_k3s() {
    const SOCKET: &str = "/run/k3s/containerd/containerd.sock";
    let paths = |name: &str, version: &str, arguments: &[&str]| {
        let (_, values) = profile::resolve(PLATFORM.bundle().unwrap(), &Request::named(name, "i:1")).unwrap();
        let mut server = node("box", version);
        server["metadata"]["annotations"] = json!({"k3s.io/node-args": json!(arguments).to_string()});
        let observed = cluster(version, &[(NODES, &[server])]);
        let late = |value: &str| *FAMILY.derivations.iter().find(|it| it.value == value && it.is_late).unwrap();
        json!(["apps.nodes.storagePath", "apps.nodes.runtimeSocket"].map(|it| (late(it).read)(&values, &observed)))
    };
    assert_eq!(paths("server", K3S, &[]), json!(["/var/lib/rancher/k3s/storage", SOCKET]));
    assert_eq!(paths("server", K3S, &["--data-dir", "/big"]), json!(["/big/storage", SOCKET]));
    let moved = ["--default-local-storage-path", "/data", "--container-runtime-endpoint", "/run/other.sock"];
    assert_eq!(paths("server", K3S, &moved), json!(["/data", null]));
    assert_eq!(paths("server", "v1.34.3", &[]), json!([null, null]));
    assert_eq!(paths("apps", K3S, &[]), json!([null, null]));
}

#[test]
fn pods_wait_for_their_policies_only_where_k3s_enforces_them() {
    const SWITCH: &str = "--disable-network-policy";
    let seconds = |version: &str, arguments: &[&str]| {
        let mut server = node("box", version);
        server["metadata"]["annotations"] = json!({"k3s.io/node-args": json!(arguments).to_string()});
        read("apps.policyWaitSeconds", &cluster(version, &[(NODES, &[node("agent", version), server])]))
    };
    assert_eq!(seconds(K3S, &["server", "--disable", "traefik"]), Some(json!(30)));
    assert_eq!(seconds(K3S, &["server", SWITCH, "false"]), Some(json!(30)));
    assert_eq!(seconds(K3S, &["server", SWITCH]), None);
    assert_eq!(seconds(K3S, &["server", SWITCH, "true"]), None);
    assert_eq!(seconds(K3S, &["server", SWITCH, "--flannel-backend", "none"]), None);
    assert_eq!(seconds("v1.34.3", &[]), None);
}

#[test]
fn the_hosts_of_the_nodes_are_touched_only_where_one_runs_crio() {
    let entry = |runtimes: [&str; 2]| {
        let nodes = runtimes.map(|it| json!({"status": {"nodeInfo": {"containerRuntimeVersion": it}}}));
        read("apps.nodes.hostsEntry", &cluster(K3S, &[(NODES, &nodes)]))
    };
    assert_eq!(entry(["containerd://2.1.4", "cri-o://1.34.0"]), Some(true.into()));
    assert_eq!(entry(["containerd://2.1.4"; 2]), None);
    let mounts = |set: &[&str]| {
        let rendered = apps(set);
        format!("{:?}", find(&rendered, "DaemonSet bko-apps-nodes/bko-apps-nodes").unwrap()).contains("/etc/hosts")
    };
    assert_eq!((mounts(&[]), mounts(&["apps.nodes.hostsEntry=true"])), (false, true));
}

#[test]
fn the_registry_gets_a_free_address_and_keeps_its_own() {
    let held = |namespace: &str, name: &str, address: &str| service(namespace, name, json!({"clusterIPs": [address]}));
    let cases: [(&[&str], Value, &str); 7] = [
        (&["10.43.0.0/16"], held("default", "kubernetes", "10.43.0.1"), "10.43.0.50"),
        (&["10.43.0.0/16"], held("shop", "db", "10.43.0.50"), "10.43.0.51"),
        (&["10.43.0.0/16"], held("bko-apps", "registry", "10.43.7.7"), "10.43.7.7"),
        (&["fd00::/108", "10.96.0.0/12"], held("shop", "db", "None"), "10.96.0.50"),
        (&["fd00::/108"], held("shop", "db", "None"), "fd00::32"),
        // Before Kubernetes 1.33.
        (&[], held("default", "kubernetes", "10.152.183.1"), "10.152.183.50"),
        (&[], held("default", "kubernetes", "10.96.0.1"), "10.96.0.50"),
    ];
    for (cidrs, service, want) in cases {
        let observed = cluster(K3S, &[(address::RANGES, &[json!({"spec": {"cidrs": cidrs}})]), (SERVICES, &[service])]);
        assert_eq!(read("apps.registry.clusterIP", &observed), Some(want.into()));
        assert_ne!(address::judge(want.parse().unwrap(), &observed).verdict, Fail, "{want}");
    }
}

#[test]
#[ignore = "make test-full PART=variants"]
fn in_variants_a_folder_that_containerd_does_not_read_is_named() {
    let found = |version: &str, set: &[&str]| {
        let mut findings = (FAMILY.check)(&apps(set), &cluster(version, &[]));
        findings.retain(|finding| finding.check.name() == "node-folder");
        findings
    };
    let right = format!("apps.nodes.containerdPath={K3S_FOLDER}");
    assert_only(&found(K3S, &[]), Warn, &format!("--set {right}"));
    assert_only(&found(K3S, &[&right]), Ok, K3S_FOLDER);
    assert_only(&found("v1.34.3+k0s", &[]), Warn, "drop-in");
    assert_eq!(found("v1.34.3", &[]), []);
}

#[test]
fn the_traefik_of_k3s_is_refused_with_the_remedy_for_a_new_and_an_installed_k3s() {
    let traefik = [balancer("kube-system", "traefik")];
    let running = cluster(K3S, &[(SERVICES, &traefik), (PODS, &[pod("kube-system", "svclb-traefik-1a2b-x")])]);
    let coming = cluster(K3S, &[(CHARTS, &[service("kube-system", "traefik", json!({}))])]);
    for rendered in [apps(&[DOMAIN]), apps(HOST_PORTS)] {
        assert!(ports::lists(&rendered, running.items(NODES)).contains(&CHARTS));
        for observed in [&running, &coming] {
            for says in ["k3s's own Traefik uses ports 80 and 443", "--disable=traefik", "cluster prepare"] {
                assert_only(&ports::judge(&rendered, observed), Fail, says);
            }
        }
        assert_only(&ports::judge(&rendered, &cluster(K3S, &[])), Ok, "ports 80 and 443");
    }
}

#[test]
fn a_load_balancer_takes_ports_only_under_service_lb_and_one_that_is_installed_is_never_refused() {
    let (rendered, other) = (apps(&[DOMAIN]), balancer("shop", "nginx"));
    let judged =
        |version: &str, services: &[Value]| ports::judge(&rendered, &cluster(version, &[(SERVICES, services)]));
    assert_eq!(judged("v1.34.3", std::slice::from_ref(&other)), []);
    assert_only(&judged(K3S, std::slice::from_ref(&other)), Fail, "delete Service shop/nginx");
    let mut ours = balancer("bko-apps-edge", "bko-edge");
    assert_only(&judged(K3S, &[other.clone(), ours.clone()]), Warn, "Service shop/nginx uses");
    ours["status"] = json!({"loadBalancer": {"ingress": [{"ip": "203.0.113.7"}]}});
    assert_only(&judged(K3S, &[other, ours]), Ok, "bko-edge has ports");
}

#[test]
fn pods_and_programs_with_the_ports_are_named() {
    let rendered = apps(HOST_PORTS);
    let judged = |version: &str, pod: Value| ports::judge(&rendered, &cluster(version, &[(PODS, &[pod])]));
    let bundled = pod("kube-system", "rke2-ingress-nginx-controller-x");
    assert_only(&judged("v1.34.3+rke2r1", bundled), Fail, "ingress-controller: none");
    assert_only(&judged("v1.34.3", pod("shop", "proxy")), Fail, "remove pod shop/proxy");
    let mut ended = pod("shop", "proxy");
    ended["status"] = json!({"phase": "Succeeded"});
    assert_only(&judged("v1.34.3", ended), Ok, "nothing else seems");

    let two = [node("box", "v1.34.3"), node("free", "v1.34.3")];
    let observed = cluster("", &[(NODES, &two), (PODS, &[pod("shop", "proxy")])]);
    assert_only(&ports::judge(&rendered, &observed), Warn, "on node \"box\"");
    assert_only(&ports::judge(&rendered, &Observed::default()), Warn, "may not list pods");

    let host = Host { nodes: ["box".to_owned()].into(), listening: [22, 80].into(), ..Host::default() };
    let observed = Observed { host: Some(host.clone()), ..cluster(K3S, &[]) };
    assert_only(&ports::judge(&rendered, &observed), Fail, "a program on this machine uses port 80 on node \"box\"");
    let mut ours = pod("bko-apps-edge", "bko-edge-x");
    let edge = find(&rendered, "Deployment bko-apps-edge/bko-edge").unwrap();
    ours["metadata"]["labels"] = edge["spec"]["selector"]["matchLabels"].clone();
    let observed = Observed { host: Some(host), ..cluster(K3S, &[(PODS, &[ours])]) };
    assert_only(&ports::judge(&rendered, &observed), Ok, "bko-edge has ports 80 and 443");
}
