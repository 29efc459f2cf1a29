//! What clouds need of the rendered manifests. No test here meets a cloud, or a network that enforces policies.

use bko_core::manifest::Rendered;
use serde_json::{Value, json};

use crate::rendering::embedded;

fn body<'a>(rendered: &'a Rendered, kind: &str, name: &str) -> &'a Value {
    &rendered.objects.iter().find(|object| object.id.kind == kind && object.id.name == name).unwrap().body
}

#[test]
fn one_value_names_the_resolvers_of_daemons_forks_and_apps() {
    let resolvers = |set: &[&str]| {
        let rendered = embedded("apps", set).unwrap();
        let config = body(&rendered, "ConfigMap", "bko-apps")["data"]["config.json"].as_str().unwrap();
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
        ("[]", "want at least one peer"),
        ("[{}]", "want either ipBlock"),
        ("[{ipBlock: {cidr: 10.0.0.10/32}, podSelector: {}}]", "want either ipBlock"),
        ("[{ipBlock: {cidr: 10.0.0.10}}]", "want networks such as"),
        ("[{ipBlok: {cidr: 10.0.0.10/32}}]", "ipBlok"),
    ] {
        let faults = embedded("default", &[&format!("networkPolicy.dnsPeers={peers}")]).err().unwrap().to_string();
        assert!(faults.contains(want), "{faults}");
    }
}
