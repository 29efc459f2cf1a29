//! What keeps builds from harming apps, from the values to the objects.

use bko_apps_core::config::Config;
use bko_apps_core::priority::Rank;
use bko_apps_core::quantity::millis;
use bko_apps_core::render::build_resources;
use bko_apps_data_core::resize;
use bko_core::manifest::Rendered;
use bko_farm_core::install::daemon;
use serde_json::{Value, json};

use crate::apps::list;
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
fn the_classes_that_pods_name_exist_in_the_documented_order() {
    let rendered = embedded("apps", &["warmPool.replicas=1", "apps.dedicatedCluster=true"]).unwrap();
    let value = |class: &str| object(&rendered, "PriorityClass", class).unwrap()["value"].as_i64().unwrap();
    let of = |rank: Rank| rank.class(&config(&rendered)).as_deref().map_or(0, value);
    let ranks = [
        value("buildkit-operator-warm-pool"),
        value(&config(&rendered).standby_class),
        of(Rank::Preview),
        of(Rank::Rehearsal),
        value(daemon_pod(&rendered)["priorityClassName"].as_str().unwrap()),
        of(Rank::Build),
        of(Rank::Backup),
        of(Rank::Process),
        of(Rank::Data),
    ];
    assert_eq!(ranks, [-10, -8, -7, -6, -5, -4, -2, 0, 1000]);
}

#[test]
fn only_a_dedicated_cluster_has_pods_that_preempt_those_of_others() {
    for (profile, is_dedicated) in [("apps", false), ("server", true)] {
        let rendered = embedded(profile, &["apps.routing.domain=apps.example.org"]).unwrap();
        assert_eq!(object(&rendered, "PriorityClass", "bko-data").is_some(), is_dedicated);
        for workload in rendered.objects.iter().filter(|object| object.id.kind != "Job") {
            let Some(pod) = workload.body.pointer("/spec/template/spec") else { continue };
            let is_critical = pod["priorityClassName"].as_str().is_some_and(|class| class.starts_with("system-"));
            assert_eq!(is_critical, is_dedicated, "{profile}: {}", workload.id);
        }
    }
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

/// Thousandths of a byte as MiB.
fn mebibytes(millis: i128) -> i128 {
    (millis / 1000) >> 20
}

/// The MiB that a container, or a rule for daemons, reserves.
fn request(owner: &Value) -> i128 {
    mebibytes(owner["resources"]["requests"]["memory"].as_str().map_or(0, |text| millis(text).unwrap()))
}

/// The MiB that the scheduler counts for a pod. An init container that is restarted runs beside the others.
fn reserved(pod: &Value) -> i128 {
    let (sidecars, steps): (Vec<_>, Vec<_>) =
        list(&pod["initContainers"]).partition(|it| it["restartPolicy"] == "Always");
    let running: i128 = list(&pod["containers"]).chain(sidecars).map(request).sum();
    steps.into_iter().map(request).fold(running, i128::max)
}

/// The MiB that a workload of the controller of add-ons reserves, by the snapshot that pins it.
fn reserved_in(snapshot: &str, kind: &str) -> i128 {
    let text = std::fs::read_to_string(format!("src/apps/data/core/tests/snapshots/{snapshot}.snap")).unwrap();
    let writes: Value = serde_yaml::from_str(text.splitn(3, "---\n").last().unwrap()).unwrap();
    let mut objects = list(&writes).filter_map(Value::as_object).flat_map(|write| write.values());
    reserved(&objects.find(|object| object["kind"] == kind).unwrap()["spec"]["template"]["spec"])
}

#[test]
fn a_server_of_2_gb_has_room_for_a_rollout_a_backup_and_a_build_at_once() {
    // The least memory that `cluster check` accepts, less what `cluster prepare` reserves of it.
    const ALLOCATABLE: i128 = 1850 - 448;
    // CoreDNS and metrics-server.
    const K3S_PODS: i128 = 140;
    let set = [
        "backup.url=s3://backups/one",
        "backup.secret=s3",
        "backup.recipients=age16k4nyayu6mtu5rffjpg52g3ncyx29hxrhg37a2d64u9f4hrmhcsqk9a7gm",
        "apps.logs.enabled=true",
    ];
    let rendered = embedded("small-server", &set).unwrap();
    let workloads = rendered.objects.iter().filter(|object| object.id.group == "apps");
    let platform: i128 = workloads.map(|workload| reserved(&workload.body["spec"]["template"]["spec"])).sum();

    let config = config(&rendered);
    let default_size = mebibytes(millis(&config.sizes[&config.default_size].memory).unwrap());
    let instance = default_size * i128::from(config.default_memory_percent) / 100;
    let database = mebibytes(resize::resources(None, &config).unwrap().amount("memory").unwrap());
    let (streamer, backup) = (reserved_in("postgres_log_s3", "Deployment"), reserved_in("postgres_dump", "Job"));
    let rules = file(&rendered, "buildkit-operator-project-defaults", "rules.yaml");
    let rule = serde_yaml::from_str::<Value>(rules).unwrap()["rules"][0].clone();
    let mut daemon = daemon_pod(&rendered);
    daemon["containers"][0]["resources"] = rule["resources"].clone();
    let build = mebibytes(build_resources().amount("memory").unwrap());

    let of_app = [instance, instance, database, streamer, backup, reserved(&daemon), build];
    assert_eq!(of_app, [64, 64, 256, 48, 128, 64, 64]);
    let total = K3S_PODS + platform + of_app.iter().sum::<i128>();
    assert!(total <= ALLOCATABLE, "pods reserve {total} MiB, of which the platform reserves {platform}");
    assert!(request(&rule) < instance, "the kernel would kill an app before a build of the same size");
}

#[test]
fn the_kernel_kills_the_only_edge_last() {
    let rendered = embedded("server", &[]).unwrap();
    let pod = &object(&rendered, "Deployment", "bko-edge").unwrap()["spec"]["template"]["spec"];
    assert_eq!(pod["priorityClassName"], "system-node-critical");
}
