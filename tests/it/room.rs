//! What keeps builds from harming apps, from the values to the objects.

use bko_apps_core::config::Config;
use bko_core::manifest::Rendered;
use bko_farm_core::install::daemon;
use serde_json::{Value, json};

use crate::rendering::embedded;

fn object<'a>(rendered: &'a Rendered, kind: &str, name: &str) -> Option<&'a Value> {
    rendered.objects.iter().find(|object| object.id.kind == kind && object.id.name == name).map(|object| &*object.body)
}

fn file<'a>(rendered: &'a Rendered, map: &str, key: &str) -> &'a str {
    object(rendered, "ConfigMap", map).unwrap()["data"][key].as_str().unwrap()
}

fn daemon_pod(rendered: &Rendered) -> Value {
    daemon::trials(&daemon::settings(rendered).unwrap())[0].pod["spec"].clone()
}

fn config(rendered: &Rendered) -> Config {
    file(rendered, "bko-apps", "settings.json").parse().unwrap()
}

#[test]
fn standby_pods_rank_below_daemons_and_those_below_apps() {
    let rendered = embedded("apps", &["warmPool.replicas=1"]).unwrap();
    let rank = |class: &str| object(&rendered, "PriorityClass", class).unwrap()["value"].as_i64().unwrap();
    let daemons = rank(daemon_pod(&rendered)["priorityClassName"].as_str().unwrap());
    let ranks = [
        rank("buildkit-operator-warm-pool"),
        rank(&config(&rendered).standby_class),
        daemons,
        rank("bko-rehearsal"),
        0,
    ];
    assert!(ranks.is_sorted_by(|lower, higher| lower < higher), "{ranks:?}");
}

#[test]
fn an_installation_that_does_not_give_way_keeps_its_pods_and_its_sizes() {
    let rendered = embedded("apps", &["apps.builds.giveWay=false"]).unwrap();
    let pod = daemon_pod(&rendered).to_string();
    assert!(["priorityClassName", "limit", "--keep-free-pct"].iter().all(|new| !pod.contains(new)), "{pod}");
    assert!(config(&rendered).standby_class.is_empty() && object(&rendered, "PriorityClass", "bko-builds").is_none());
    assert!(!file(&rendered, "buildkit-operator-project-defaults", "rules.yaml").contains("cacheVolumeGi"));
}

#[test]
fn the_caches_of_apps_begin_small_unless_their_rule_has_a_size() {
    let sizes = |set: &[&str]| {
        let rendered = embedded("apps", set).unwrap();
        let rules = file(&rendered, "buildkit-operator-project-defaults", "rules.yaml");
        let rules: Value = serde_yaml::from_str(rules).unwrap();
        json!(rules["rules"].as_array().unwrap().iter().map(|rule| &rule["cacheVolumeGi"]).collect::<Vec<_>>())
    };
    assert_eq!([sizes(&[]), sizes(&["cache.sizeGi=5"])], [json!([10]), json!([5])]);
    let own = r#"projects.defaults=[{"repo": "acme/*"}, {"match": {"repo": "apps/*"}, "cacheVolumeGi": 30}]"#;
    assert_eq!(sizes(&[own]), json!([null, 30]));
}

#[test]
fn the_guard_knows_the_limit_that_the_container_has() {
    for (set, limit, bytes) in [("1536Mi", "1536Mi", 1536_u64 << 20), ("100Mi", "512Mi", 512 << 20)] {
        let rendered = embedded("default", &[&format!("daemon.limits.memory={set}"), "cache.keepFreePct=18"]).unwrap();
        let pod = daemon_pod(&rendered);
        assert_eq!(pod["containers"][0]["resources"]["limits"], json!({"memory": limit}), "never below the request");
        let hook = pod["containers"][0]["lifecycle"]["postStart"].to_string();
        assert!(hook.contains(&format!("\"--memory-limit={bytes}\"")) && hook.contains("--keep-free-pct=18"), "{hook}");
        assert!(pod["initContainers"][0]["args"].to_string().contains("--keep-free-pct=18"));
    }
}

#[test]
fn the_server_is_closed_to_daemons_but_for_the_ports_of_the_edge() {
    let rendered = embedded("apps", &[r#"network.serverAddresses=["203.0.113.7/32", "2001:db8::7/128"]"#]).unwrap();
    let egress = |name: &str| object(&rendered, "NetworkPolicy", name).unwrap()["spec"]["egress"].clone();
    let internet = &egress("buildkit-operator-daemon-egress")[1]["to"];
    let last = |family: usize| internet[family]["ipBlock"]["except"].as_array().unwrap().last().unwrap().clone();
    assert_eq!([last(0), last(1)], ["203.0.113.7/32", "2001:db8::7/128"]);
    let open = json!({
        "to": [{"ipBlock": {"cidr": "203.0.113.7/32"}}, {"ipBlock": {"cidr": "2001:db8::7/128"}}],
        "ports": [{"port": 80, "protocol": "TCP"}, {"port": 443, "protocol": "TCP"}],
    });
    assert_eq!(egress("bko-apps-daemons")[2], open);
    assert_eq!(config(&rendered).server_addresses, ["203.0.113.7/32", "2001:db8::7/128"]);
}
