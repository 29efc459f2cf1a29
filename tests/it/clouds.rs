//! What clouds need of the rendered manifests. No test here meets a cloud, or a network that enforces policies.

use bko_core::entry_point::EntryPoint;
use bko_core::manifest::Rendered;
use bko_core::preflight::CheckStatus;
use bko_core::preflight::requirements::{Listed, Observed};
use bko_farm_core::install::FAMILY;
use serde_json::{Value, json};

use crate::rendering::embedded;

fn body<'a>(rendered: &'a Rendered, kind: &str, name: &str) -> &'a Value {
    &rendered.objects.iter().find(|object| object.id.kind == kind && object.id.name == name).unwrap().body
}

#[test]
fn daemons_are_kept_from_the_same_ranges_as_apps() {
    let rendered = embedded("default", &["networkPolicy.forkEgressStrict=false"]).unwrap();
    let want: Vec<_> = bko_base::network::ranges::internal().iter().map(|range| json!(range.to_string())).collect();
    for name in ["buildkit-operator-daemon-egress", "buildkit-operator-fork-egress"] {
        let internet = body(&rendered, "NetworkPolicy", name)["spec"]["egress"][1]["to"].as_array().unwrap();
        let excepted = internet.iter().flat_map(|peer| peer["ipBlock"]["except"].as_array().unwrap().clone());
        assert_eq!(excepted.collect::<Vec<_>>(), want, "{name}");
    }
}

#[test]
fn one_value_names_the_resolvers_of_daemons_forks_and_apps() {
    let resolvers = |set: &[&str]| {
        let rendered = embedded("apps", set).unwrap();
        let config = body(&rendered, "ConfigMap", "bko-apps")["data"]["settings.json"].as_str().unwrap();
        let peers = serde_json::from_str::<Value>(config).unwrap()["dnsPeers"].take();
        for name in ["buildkit-operator-daemon-egress", "buildkit-operator-fork-egress"] {
            let ports = json!([{"port": 53, "protocol": "UDP"}, {"port": 53, "protocol": "TCP"}]);
            assert_eq!(
                body(&rendered, "NetworkPolicy", name)["spec"]["egress"][0],
                json!({"to": peers, "ports": ports})
            );
        }
        peers
    };
    let usual = resolvers(&[]).to_string();
    for peer in ["kube-dns", "node-local-dns", "169.254.20.10/32", "169.254.169.254/32"] {
        assert!(usual.contains(peer), "{usual}");
    }
    let own = resolvers(&["networkPolicy.dnsPeers=[{ipBlock: {cidr: 172.20.0.10/32}}]"]);
    assert_eq!(own, json!([{"ipBlock": {"cidr": "172.20.0.10/32"}}]));
    for (peers, want) in [
        ("[]", "expected at least one peer"),
        ("[{}]", "expected either ipBlock"),
        ("[{ipBlock: {cidr: 10.0.0.10/32}, podSelector: {}}]", "expected either ipBlock"),
        ("[{ipBlock: {cidr: 10.0.0.10}}]", "expected networks such as"),
        ("[{ipBlok: {cidr: 10.0.0.10/32}}]", "ipBlok"),
    ] {
        let faults = embedded("default", &[&format!("networkPolicy.dnsPeers={peers}")]).err().unwrap().to_string();
        assert!(faults.contains(want), "{faults}");
    }
}

/// The warnings of one check, each with its hint.
fn warnings(rendered: &Rendered, check: &str) -> Vec<String> {
    let findings = (FAMILY.check)(rendered, &Observed::default()).into_iter();
    let warnings = findings.filter(|found| found.check.name() == check && found.verdict == CheckStatus::Warn);
    warnings.map(|found| format!("{} {}", found.message, found.hint.unwrap())).collect()
}

#[test]
fn a_service_for_outside_callers_is_let_in_unless_that_would_undo_a_limit() {
    let balanced = ["server.service.type=LoadBalancer", "server.service.loadBalancerSourceRanges=192.0.2.0/24"];
    let port = "server.service.type=NodePort";
    for (set, open, warned) in [
        (&[][..], false, false),
        (&balanced, true, false),
        (&[port], true, false),
        (&[port, "server.service.aliases=old"], true, false),
        (&[port, "networkPolicy.apiNetworks=192.0.2.0/24"], false, false),
        (&[port, balanced[1]], false, false),
        (&[port, "networkPolicy.apiNamespaces=ci"], false, true),
        (&[port, "auth.open=true"], false, true),
    ] {
        let rendered = embedded("default", set).unwrap();
        let rules = &body(&rendered, "NetworkPolicy", "buildkit-operator-buildd-ingress")["spec"]["ingress"];
        let for_anybody: Vec<_> = rules.as_array().unwrap().iter().filter(|rule| rule.get("from").is_none()).collect();
        let api = json!({"ports": [{"port": "http", "protocol": "TCP"}, {"port": "https", "protocol": "TCP"}]});
        assert_eq!(for_anybody, Vec::from_iter(open.then_some(&api)), "{set:?}");
        assert_eq!(warnings(&rendered, "network-policies").concat().contains("apiNetworks"), warned, "{set:?}");
    }
}

#[test]
fn a_cloud_that_enforces_no_policy_at_first_is_warned_of() {
    let of = |profile: &str, set: &[&str]| warnings(&embedded(profile, set).unwrap(), "network-policies").concat();
    assert!(of("eks", &[]).contains("VPC CNI") && of("gke", &[]).contains("Dataplane V2"));
    assert!(of("eks", &[]).contains("untrusted builds are refused"));
    assert!(of("eks", &["networkPolicy.requireEnforcement=false"]).contains("can reach the cluster"));
    assert!(of("eks,apps", &[]).contains("VPC CNI") && of("default", &["cloud=oci"]).contains("Calico"));
    assert_eq!([of("default", &[]), of("ovh", &[]), of("eks", &["networkPolicy.enabled=false"])], ["", "", ""]);
}

#[test]
fn a_class_of_ours_without_its_driver_is_warned_of() {
    let is_warned = |profile: &str, drivers: Listed| {
        let (rendered, path) = (embedded(profile, &[]).unwrap(), "/apis/storage.k8s.io/v1/csidrivers");
        assert_eq!((FAMILY.requirements)(&rendered).lists.iter().any(|list| list == path), profile == "eks");
        let observed = Observed { lists: [(path.to_owned(), drivers)].into(), ..Observed::default() };
        (FAMILY.check)(&rendered, &observed).iter().any(|found| found.message.contains("CSI driver ebs.csi.aws.com"))
    };
    let with = |name: &str| Listed::Items(vec![json!({"metadata": {"name": name}})]);
    assert!(is_warned("eks", with("efs.csi.aws.com")));
    assert!(!is_warned("eks", with("ebs.csi.aws.com")) && !is_warned("eks", Listed::Forbidden));
    assert!(!is_warned("default", with("efs.csi.aws.com")));
}

#[test]
fn check_and_export_warn_of_a_risky_provider() {
    for (provider, want) in [
        ("{type: acme, issuer: 'https://a.b', host: a.b, repoClaim: repo}", "type: \"acme\" is a custom type"),
        ("{type: github, issuer: 'https://ghe.example.org/_services/token'}", "host: is missing, so"),
    ] {
        let set = format!("oidc.providers=[{{type: GitLab}}, {provider}]");
        let want = format!("oidc.providers[1].{want}");
        let found = warnings(&embedded("default", &[&set]).unwrap(), "identity");
        assert!(found.len() == 1 && found[0].starts_with(&want), "{found:?}");
        let folder = tempfile::tempdir().unwrap();
        let mut export = std::process::Command::new(crate::executable());
        export.args(["export", "--image=registry.example.com/bko-install:1", "--set", &set, "--dir"]);
        let refused = export.arg(folder.path().join("out")).output().unwrap();
        let said = String::from_utf8_lossy(&refused.stderr);
        assert!(refused.status.code() == Some(2) && said.contains("oidc.repoAllowlist is empty"), "{said}");
        let output = export.arg("--set=oidc.repoAllowlist=[gitlab.com/acme/*]").output().unwrap();
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success() && said.contains("oidc.providers[1]."), "{said}");
    }
}

#[test]
fn a_gateway_on_eks_waits_for_its_load_balancer_and_keeps_its_streams() {
    let rendered = embedded("eks", &["gateway.domains=builds.example.com"]).unwrap();
    let annotations = &body(&rendered, "Service", "buildkit-operator-gateway")["metadata"]["annotations"];
    let attributes = annotations["service.beta.kubernetes.io/aws-load-balancer-target-group-attributes"].as_str();
    let attributes: Vec<_> = attributes.unwrap().split(',').collect();
    for attribute in [
        "preserve_client_ip.enabled=true",
        "deregistration_delay.timeout_seconds=3600",
        "target_health_state.unhealthy.connection_termination.enabled=false",
    ] {
        assert!(attributes.contains(&attribute), "{attributes:?}");
    }
    let labels = &body(&rendered, "Namespace", "buildkit-operator")["metadata"]["labels"];
    assert_eq!(labels["elbv2.k8s.aws/pod-readiness-gate-inject"], "enabled");
    let pod = &body(&rendered, "Deployment", "buildkit-operator-gateway")["spec"]["template"]["spec"];
    assert!(pod["containers"][0]["args"].as_array().unwrap().contains(&json!("--shutdown-delay-seconds=180")));
    assert!(pod["terminationGracePeriodSeconds"].as_u64().unwrap() > 180 + 3600);
    let weaker = embedded("eks", &["namespaces.operatorLabels.pod-security.kubernetes.io/enforce=privileged"]);
    assert!(weaker.err().unwrap().to_string().contains("sets pod-security.kubernetes.io/enforce itself"));
}

#[test]
fn oci_asks_only_for_what_oke_gives() {
    let set = ["gateway.domains=builds.example.com", "delivery.enabled=true", "mirror.enabled=true"];
    let rendered = embedded("oci", &set).unwrap();
    let service = body(&rendered, "Service", "buildkit-operator-gateway");
    assert_eq!(service["metadata"]["annotations"]["oci.oraclecloud.com/load-balancer-type"], "nlb");
    assert_eq!(service["spec"]["externalTrafficPolicy"], "Local");
    assert!(warnings(&rendered, "network-policies").concat().contains("Calico"));
    // CRI-O takes no short names.
    let apps = embedded("apps", &[]).unwrap();
    let objects = rendered.objects.iter().chain(&apps.objects);
    let pods = (FAMILY.requirements)(&rendered).pods.into_iter().map(|trial| trial.pod);
    let pods = pods.chain(objects.filter_map(|object| object.body.pointer("/spec/template").cloned()));
    let containers: Vec<_> = pods.filter_map(|pod| pod["spec"]["containers"].as_array().cloned()).flatten().collect();
    assert!(containers.len() > 5, "{containers:?}");
    for image in containers.iter().map(|container| container["image"].as_str().unwrap()) {
        assert!(image.split_once('/').is_some_and(|(registry, _)| registry.contains('.')), "{image}");
    }
}

const DOMAINS: [&str; 2] = ["gateway.domains=builds.example.com", "apps.routing.domain=apps.example.com"];

#[test]
#[ignore = "make test-full PART=variants"]
fn in_variants_a_reserved_address_is_where_its_cloud_reads_it() {
    for (service, value) in [("buildkit-operator-gateway", "gateway"), ("bko-edge", "edge")] {
        let with =
            |cloud: &str, more: &[&str]| embedded("apps", &[&DOMAINS, more, &[&format!("cloud={cloud}")]].concat());
        let [ip, allocations, nonsense] =
            ["192.0.2.1", "eipalloc-0a,eipalloc-1b", "mine"].map(|text| format!("{value}.service.address={text}"));
        for cloud in crate::sample(["ovh", "none", "gke", "oci"]) {
            let rendered = with(cloud, &[&ip]).unwrap();
            let service = body(&rendered, "Service", service);
            assert_eq!(service["spec"]["loadBalancerIP"], "192.0.2.1");
            let is_kept = service["metadata"]["annotations"]["loadbalancer.openstack.org/keep-floatingip"] == "true";
            assert_eq!(is_kept, cloud == "ovh");
        }
        let rendered = with("eks", &[&allocations]).unwrap();
        let service = body(&rendered, "Service", service);
        let annotation =
            &service["metadata"]["annotations"]["service.beta.kubernetes.io/aws-load-balancer-eip-allocations"];
        assert_eq!((annotation, &service["spec"]["loadBalancerIP"]), (&json!("eipalloc-0a,eipalloc-1b"), &Value::Null));
        for (refused, want) in [
            (with("eks", &[&ip]), "expected allocation IDs"),
            (with("gke", &[&allocations]), "an address such as"),
            (with("gke", &[&nonsense]), "an address such as"),
            (with("gke", &[&ip, &format!("{value}.service.type=NodePort")]), "applies only to a load balancer"),
        ] {
            let said = refused.err().unwrap().to_string();
            assert!(said.contains(want), "{said}");
        }
    }
}

#[test]
fn the_edge_gets_its_clouds_annotations_below_the_users() {
    let edge =
        |set: &[&str]| body(&embedded("apps", &[&DOMAINS, set].concat()).unwrap(), "Service", "bko-edge").clone();
    for (set, key, want) in crate::sample([
        (&["cloud=eks"][..], "service.beta.kubernetes.io/aws-load-balancer-nlb-target-type", json!("ip")),
        (&["cloud=gke"], "cloud.google.com/l4-rbs", json!("enabled")),
        (&["cloud=gke", "edge.service.type=NodePort"], "cloud.google.com/l4-rbs", Value::Null),
        (&["cloud=oci"], "oci.oraclecloud.com/load-balancer-type", json!("nlb")),
        (&["cloud=ovh"], "loadbalancer.openstack.org/proxy-protocol", Value::Null),
        (
            &["cloud=ovh", "edge.proxyProtocol=true", "edge.trustedProxies=10.0.0.0/24"],
            "loadbalancer.openstack.org/proxy-protocol",
            json!("v2"),
        ),
        (
            &["cloud=ovh", "edge.service.annotations.loadbalancer.ovhcloud.com/flavor=large"],
            "loadbalancer.ovhcloud.com/flavor",
            json!("large"),
        ),
    ]) {
        assert_eq!(edge(set)["metadata"]["annotations"][key], want, "{set:?}");
    }
    for cloud in crate::sample(["eks", "gke", "oci", "ovh"]) {
        let request = bko_core::profile::Request::named(cloud, "i:1");
        let (_, values) = bko_core::profile::resolve(&bko_core::family::bundle(&[FAMILY]).unwrap(), &request).unwrap();
        assert_eq!(values.get("cloud"), Some(&json!(cloud)), "in an executable without apps");
    }
}

#[test]
fn only_an_edge_that_orders_by_acme_needs_dns_and_it_awaits_what_its_ingress_asks_for() {
    let acme = "edge.certificates.acme.email=ops@example.com";
    for (set, needs_dns) in crate::sample([
        (&[acme][..], true),
        (&[], false),
        (&[acme, "edge.certificates.issuer=platform"], false),
        (&[acme, "edge.certificates.wildcardSecret=mine"], false),
        (&["edge.certificates.certManager.name=mine"], false),
        (&[acme, "edge.certificates.certManager.name=mine", "edge.certificates.certManager.wildcard=true"], false),
    ]) {
        let rendered = embedded("apps", &[&DOMAINS, set].concat()).unwrap();
        let entry_points = EntryPoint::all(&rendered);
        let of = |component: &str| entry_points.iter().find(|entry| entry.component == component).unwrap();
        assert_eq!((of("edge").needs_dns, of("gateway").needs_dns), (needs_dns, false), "{set:?}");
        let asked = &body(&rendered, "Ingress", "loaded")["spec"]["tls"][0]["secretName"];
        assert_eq!(of("edge").certificate.as_ref().map(|record| record.name.as_str()), asked.as_str(), "{set:?}");
    }
    assert!(EntryPoint::all(&embedded("apps", &[]).unwrap()).is_empty());
}

#[test]
fn networks_that_are_closed_to_builds_are_excepted_in_their_family() {
    let rendered = embedded("default", &["networkPolicy.closedToBuilds=2001:db8::/56,198.51.100.0/24"]).unwrap();
    let internet = &body(&rendered, "NetworkPolicy", "buildkit-operator-daemon-egress")["spec"]["egress"][1]["to"];
    let last = |family: usize| internet[family]["ipBlock"]["except"].as_array().unwrap().last().unwrap().clone();
    assert_eq!([last(0), last(1)], ["198.51.100.0/24", "2001:db8::/56"]);
}
