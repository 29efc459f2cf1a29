//! What follows from switching on the mirror or the warm pool.

use bko_core::manifest::Rendered;
use bko_farm_core::build::config::{Base, buildkitd_toml};
use bko_farm_core::build::room::{Room, gib};
use bko_farm_core::install::daemon;
use serde_json::{Value, json};

use crate::rendering::embedded;

fn spec<'a>(rendered: &'a Rendered, kind: &str, name: &str) -> &'a Value {
    let name = format!("buildkit-operator-{name}");
    &rendered.objects.iter().find(|object| object.id.kind == kind && object.id.name == name).unwrap().body["spec"]
}

#[test]
fn egress_and_the_daemons_configuration_follow_the_mirror() {
    let rendered = embedded("default", &["mirror.enabled=true", "namespaces.builds=b"]).unwrap();
    let pods = &spec(&rendered, "Deployment", "mirror")["selector"];
    let rule = json!({"to": [{"podSelector": pods}], "ports": [{"port": 5000, "protocol": "TCP"}]});
    for policy in ["daemon-egress", "fork-egress"] {
        assert!(spec(&rendered, "NetworkPolicy", policy)["egress"].as_array().unwrap().contains(&rule), "{policy}");
    }
    let daemons = &spec(&rendered, "NetworkPolicy", "daemon-ingress")["podSelector"];
    let admitted = &spec(&rendered, "NetworkPolicy", "mirror-ingress")["ingress"][0]["from"];
    assert_eq!(*admitted, json!([{"podSelector": daemons}]));

    let own = Base::parse("[registry.\"docker.io\"]\nmirrors = [\"own.test\"]\n", None).unwrap();
    let base = own.with_mirror(&daemon::settings(&rendered).unwrap());
    let toml: toml::Table = buildkitd_toml(&base, Room::on_disk(gib(1), gib(9))).parse().unwrap();
    let host = "buildkit-operator-mirror.b.svc:5000";
    assert_eq!(json!(toml["registry"]), json!({"docker.io": {"mirrors": [host, "own.test"]}, host: {"http": true}}));
}

#[test]
fn placeholders_wait_on_the_nodes_of_daemons() {
    let terms = json!({"nodeSelectorTerms": [{"matchExpressions": [{"key": "ssd", "operator": "Exists"}]}]});
    let scheduling = json!({
        "nodeSelector": {"pool": "builds", "kubernetes.io/arch": "arm64"},
        "tolerations": [{"key": "builds", "operator": "Exists"}],
        "affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": terms}},
    });
    let rendered = embedded("default", &["warmPool.replicas=2", &format!("daemon.scheduling={scheduling}")]).unwrap();
    for (field, want) in scheduling.as_object().unwrap() {
        assert_eq!(&spec(&rendered, "Deployment", "warm-pool")["template"]["spec"][field], want, "{field}");
    }
}
