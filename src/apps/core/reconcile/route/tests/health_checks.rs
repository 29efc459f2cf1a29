//! The headers with which instances are checked.

use serde_json::{Value, json};

use super::{OWN, World, image, text};

fn checked(check: Value) -> Value {
    let mut spec = json!({"processes": {"web": {}}});
    spec["processes"]["web"]["healthCheck"] = check;
    spec
}

/// All three probes have the same.
fn headers(world: &World, process: &str) -> Vec<String> {
    let deployment = world.object("Deployment", &format!("shop-{process}"));
    let container = &deployment["spec"]["template"]["spec"]["containers"][0];
    let [startup, readiness, liveness] =
        ["startupProbe", "readinessProbe", "livenessProbe"].map(|probe| &container[probe]["httpGet"]);
    assert!(startup["path"].is_string() && startup == readiness && startup == liveness, "{container}");
    let all = startup["httpHeaders"].as_array().into_iter().flatten();
    all.map(|header| format!("{}: {}", text(&header["name"]), text(&header["value"]))).collect()
}

#[test]
fn a_health_check_of_web_looks_like_a_request_from_the_edge() {
    let mut world = World::new("edge", checked(json!({"path": "/up"})));
    world.settings.config.edge.https_port = 8443;
    world.edit(json!({"processes": {"worker": {"command": ["work"], "port": 90, "healthCheck": {"path": "/"}}}}));
    world.run();
    let want = [
        "Host: shop.apps.example:8443",
        "X-Forwarded-For: 127.0.0.1",
        "X-Forwarded-Host: shop.apps.example:8443",
        "X-Forwarded-Port: 8443",
        "X-Forwarded-Proto: https",
        "X-Real-Ip: 127.0.0.1",
    ];
    assert_eq!(headers(&world, "web"), want);
    assert_eq!(headers(&world, "worker"), [""; 0]);
}

#[test]
fn a_live_health_check_without_a_host_stays_so_until_the_app_names_one() {
    // Without routing, a release has no host.
    let mut world = World::new("none", checked(json!({"path": "/up"})));
    world.run();
    let template = |world: &World| world.object("Deployment", "shop-web")["spec"]["template"].take();
    let stored = template(&world);
    world.settings = World::new("edge", json!({})).settings;
    world.run();
    assert_eq!((world.status().latest_release, template(&world)), (Some(1), stored));

    world.edit(json!({"image": image("2")}));
    world.edit(checked(json!({"path": "/health"})));
    world.run();
    assert_eq!((world.status().live_release, headers(&world, "web")), (Some(2), Vec::new()));

    for (host, want) in [(json!("www.example.org"), "www.example.org"), (Value::Null, OWN)] {
        world.edit(checked(json!({"host": host})));
        world.run();
        let headers = headers(&world, "web");
        assert_eq!(
            [headers[0].as_str(), headers[3].as_str()],
            [format!("Host: {want}").as_str(), "X-Forwarded-Port: 443"]
        );
    }
}

#[test]
fn the_first_health_check_by_path_of_a_running_app_has_its_host() {
    let mut world = World::running(json!({}));
    world.edit(checked(json!({"path": "/"})));
    world.run();
    assert_eq!(headers(&world, "web")[0], format!("Host: {OWN}"));
}
