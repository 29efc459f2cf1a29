//! What the installer renders for one server, and what it reads of its node. `tests/node/apps` runs it.

use bko_apps_core::api::Issuer;
use bko_apps_install::{configuration, host_ports, next_steps};
use bko_core::derive::NODES;
use bko_core::entry_point::{Addresses, EntryPoint};
use bko_core::first_use;
use bko_core::manifest::Rendered;
use bko_core::preflight::pods::trials;
use bko_core::preflight::requirements::{Listed, Observed};
use bko_core::profile::{self, Request};
use bko_install::PLATFORM;
use serde_json::{Value, json};

use crate::apps::{apps, body, list, pod};
use crate::rendering::embedded;

const TRAEFIK: &str = "Deployment bko-apps-edge/bko-edge";
const DOMAIN: &str = "apps.routing.domain=apps.example.org";
const ADDRESS: &str = "edge.publicAddress=203.0.113.7";

fn server(set: &[&str]) -> Rendered {
    embedded("server", set).unwrap()
}

#[test]
fn only_the_edge_is_exposed_and_nothing_runs_twice() {
    let rendered = server(&[DOMAIN, ADDRESS, "gateway.domains=builds.example.org"]);
    for object in &rendered.objects {
        let spec = &object.body["spec"];
        assert!(spec["type"] != "LoadBalancer" && spec["type"] != "NodePort", "{}", object.id);
        assert!(spec["replicas"].as_u64() <= Some(1) && object.id.kind != "PodDisruptionBudget", "{}", object.id);
    }
    let config = configuration(&rendered).unwrap();
    assert!(config.drains && config.garage.is_some());
    assert!(rendered.objects.iter().any(|object| object.component == "prometheus"));
}

#[test]
fn the_old_pod_gives_up_the_nodes_ports_before_a_new_one_is_waited_for() {
    let of = |rendered: &Rendered| {
        let ports = list(&pod(rendered, TRAEFIK)["containers"][0]["ports"]).map(|port| &port["hostPort"]);
        let labels = &body(rendered, "Namespace bko-apps-edge")["metadata"]["labels"];
        let needed = trials(rendered).into_iter().find(|trial| trial.what == TRAEFIK).unwrap().class.level;
        assert_eq!(labels["pod-security.kubernetes.io/enforce"], needed);
        json!([Vec::from_iter(ports), body(rendered, TRAEFIK)["spec"]["strategy"]["rollingUpdate"], needed])
    };
    assert_eq!(of(&server(&[])), json!([[80, 443, null], {"maxSurge": 0, "maxUnavailable": 1}, "privileged"]));
    assert_eq!(of(&apps(&[])), json!([[null, null, null], {"maxSurge": 1, "maxUnavailable": 0}, "restricted"]));
    let said = embedded("server", &["edge.replicas=2"]).unwrap_err().to_string();
    assert!(said.contains("set edge.replicas=1"), "{said}");
}

#[test]
fn a_domain_gets_acme_and_an_address_alone_gets_names_and_the_platforms_authority() {
    let (own, spelled) = ("apps.example.org", "203-0-113-7.sslip.io");
    for (set, domain, issuer, says) in crate::sample([
        (&[ADDRESS, DOMAIN][..], own, Issuer::Acme, "whose terms"),
        (&[ADDRESS, DOMAIN, "edge.certificates.issuer=platform"], own, Issuer::Platform, "cluster ca"),
        (&[ADDRESS, DOMAIN, "edge.certificates.acme.acceptTerms=false"], own, Issuer::Platform, "cluster ca"),
        (&[ADDRESS, DOMAIN, "edge.certificates.certManager.name=corp"], own, Issuer::CertManager, "80 and 443"),
        (&[ADDRESS], spelled, Issuer::Platform, "browsers warn"),
        (&[ADDRESS, "edge.certificates.issuer=acme"], spelled, Issuer::Acme, "a free third-party service"),
        (&["edge.publicAddress=10.0.0.7"], "10-0-0-7.sslip.io", Issuer::Platform, "--set edge.publicAddress="),
        (&["edge.publicAddress=2001:db8::"], "2001-db8-0-0-0-0-0-0.sslip.io", Issuer::Platform, "browsers warn"),
        (&[ADDRESS, "edge.hostPorts=false"], "apps.localhost", Issuer::Platform, "port-forward"),
    ]) {
        let rendered = server(set);
        let (config, said) = (configuration(&rendered).unwrap(), format!("{:?}", next_steps(&rendered).lines));
        assert_eq!((config.routing.domain.as_str(), config.edge.issuer), (domain, issuer), "{set:?}");
        assert!(said.contains(says), "{set:?}: {said}");
    }
}

#[test]
fn init_waits_for_the_record_of_a_domain_and_for_none_under_sslip_io() {
    let rendered = server(&[ADDRESS, DOMAIN]);
    let (entries, service) = (EntryPoint::all(&rendered), body(&rendered, "Service bko-apps-edge/bko-edge"));
    assert!(entries.len() == 1 && entries[0].is_load_balancer && entries[0].needs_dns, "{entries:?}");
    assert_eq!(entries[0].instructions(&Addresses::of(service)), ["*.apps.example.org. A 203.0.113.7"]);
    assert!(EntryPoint::all(&server(&[ADDRESS])).is_empty());
}

fn node(name: &str, year: u32, internal: &str, external: &str) -> Value {
    json!({
        "metadata": {"labels": {"kubernetes.io/hostname": name, "pool": name}, "creationTimestamp": format!("{year}-01-01T00:00:00Z")},
        "status": {"addresses": [{"type": "InternalIP", "address": internal}, {"type": "ExternalIP", "address": external}]},
    })
}

#[test]
fn the_edge_stays_on_the_node_whose_address_it_has() {
    let mut tainted = node("tainted", 2019, "10.0.0.9", "");
    tainted["spec"] = json!({"taints": [{"key": "a", "effect": "NoSchedule"}]});
    let nodes =
        vec![node("new", 2021, "10.0.0.2", "203.0.113.2"), tainted, node("old", 2020, "203.0.113.1", "2001:db8::1")];
    let observed = Observed { lists: [(NODES.to_owned(), Listed::Items(nodes))].into(), ..Observed::default() };
    for (set, want) in [
        ("edge.hostPorts=true", json!([{"kubernetes.io/hostname": "old"}, "203.0.113.1"])),
        ("edge.publicAddress=203.0.113.2", json!([{"kubernetes.io/hostname": "new"}, "203.0.113.2"])),
        ("edge.nodeSelector.pool=tainted", json!([null, "10.0.0.9"])),
        ("edge.hostPorts=false", json!([null, null])),
    ] {
        let request = Request { set: vec![set.to_owned()], ..Request::named("server", "example.com/image:1") };
        let (_, values) = profile::resolve(PLATFORM.bundle().unwrap(), &request).unwrap();
        let read = [host_ports::NODE, host_ports::ADDRESS].map(|it| (it.read)(&values, &observed));
        assert_eq!(json!(read), want, "{set}");
    }
}

#[test]
fn the_address_of_the_edge_is_closed_beside_those_that_were_read_before() {
    let closed = |set: &[&str]| {
        let rendered = server(&[&[r#"network.serverAddresses=["10.0.0.7/32"]"#][..], set].concat());
        configuration(&rendered).unwrap().server_addresses
    };
    assert_eq!(closed(&[ADDRESS]), ["10.0.0.7/32", "203.0.113.7/32"]);
    assert_eq!(closed(&["edge.publicAddress=2001:db8::7"]), ["10.0.0.7/32", "2001:db8::7/128"]);
    assert_eq!(closed(&["edge.publicAddress=10.0.0.7"]), ["10.0.0.7/32"]);
    assert_eq!(closed(&[ADDRESS, "edge.hostPorts=false"]), ["10.0.0.7/32"]);
}

#[test]
fn a_filling_disk_is_told_before_builds_are_ended() {
    let request = Request::named("server", "example.com/image:1");
    let (_, values) = profile::resolve(PLATFORM.bundle().unwrap(), &request).unwrap();
    assert_eq!(values.get("notify.diskPercent"), Some(&json!(80)));
}

#[test]
fn the_privileged_namespace_of_the_edge_is_audited_and_warns_of_nothing() {
    let rendered = server(&[]);
    let labels = &body(&rendered, "Namespace bko-apps-edge")["metadata"]["labels"];
    assert_eq!(labels["pod-security.kubernetes.io/audit"], "restricted");
    assert!(labels["pod-security.kubernetes.io/warn"].is_null(), "{labels}");
}

#[test]
fn only_a_new_installation_on_one_server_gets_the_log_store() {
    let derivation = bko_apps_install::FAMILY.derivations.iter().find(|it| it.value == "apps.logs.enabled");
    let derivation = derivation.unwrap();
    assert!(derivation.is_due(true, false, &[]) && !derivation.is_due(false, false, &[]));
    for (profile, drains, want) in [("server", true, Some(json!(true))), ("server", false, None), ("apps", true, None)]
    {
        let set = vec![format!("apps.drains.enabled={drains}")];
        let request = Request { set, ..Request::named(profile, "example.com/image:1") };
        let (_, values) = profile::resolve(PLATFORM.bundle().unwrap(), &request).unwrap();
        assert_eq!((derivation.read)(&values, &Observed::default()), want, "{profile} {drains}");
    }
}

#[test]
fn only_a_new_installation_on_one_server_starts_garage_with_the_first_bucket() {
    const VALUE: &str = "apps.buckets.startOnFirstUse";
    let derivation = bko_apps_install::FAMILY.derivations.iter().find(|it| it.value == VALUE).unwrap();
    assert!(derivation.is_due(true, false, &[]) && !derivation.is_due(false, false, &[]));
    for (profile, want) in [("server", Some(json!(true))), ("apps", None)] {
        let request = Request::named(profile, "example.com/image:1");
        let (_, values) = profile::resolve(PLATFORM.bundle().unwrap(), &request).unwrap();
        assert_eq!((derivation.read)(&values, &Observed::default()), want, "{profile}");
    }
    // The second number is that of an export.
    for (is_on, replicas) in [(true, json!([0, null])), (false, json!([1, 1]))] {
        let rendered = server(&[&format!("{VALUE}={is_on}")]);
        let installed = body(&rendered, "StatefulSet bko-apps/garage");
        let mut exported = rendered.objects.iter().find(|it| *it.body == *installed).unwrap().clone();
        first_use::leave_replicas_out(&mut exported);
        assert_eq!(json!([installed["spec"]["replicas"], exported.body["spec"]["replicas"]]), replicas);
        assert_eq!(first_use::is_unused_claim(body(&rendered, "PersistentVolumeClaim bko-apps/garage")), is_on);
        assert_eq!(configuration(&rendered).unwrap().garage.unwrap().starts_on_first_use, is_on);
    }
}

#[test]
fn one_app_cannot_fill_the_log_store() {
    let has_limit = |set: &str, mebibytes: u64| {
        let rendered = server(&["apps.logs.enabled=true", set]);
        let args = &pod(&rendered, "Deployment bko-apps/bko-drains")["containers"][0]["args"];
        list(args).any(|arg| *arg == format!("--store-app-bytes={}", mebibytes << 20))
    };
    assert!(has_limit("apps.logs.retentionDays=7", 64) && has_limit("apps.logs.retentionDays=30", 24));
}
