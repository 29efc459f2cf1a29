//! Paths of one host that lead to different processes.

use serde_json::{Value, json};

use super::{OWN, World, text};
use crate::edge::{self, Traffic, provided};
use crate::preview::Terms;
use crate::render::MIDDLEWARES;

fn with_paths(paths: Value) -> Value {
    json!({"processes": {"web": {}, "api": {"command": ["api"], "port": 8000, "paths": paths}}})
}

fn at_edge(world: &World, kind: &str, name: &str) -> Value {
    let found = world.observed.edge.route.iter().find(|it| it["kind"] == kind && it["metadata"]["name"] == name);
    found.map(|found| Value::clone(found)).unwrap_or_default()
}

/// The paths of an Ingress's first host, each with its Service.
fn rules(ingress: &Value) -> Vec<(String, String)> {
    let paths = ingress["spec"]["rules"][0]["http"]["paths"].as_array().into_iter().flatten();
    paths.map(|one| (text(&one["path"]), text(&one["backend"]["service"]["name"]))).collect()
}

fn prefixes(world: &World) -> Vec<String> {
    rules(&world.routed("Ingress")).into_iter().map(|(path, _)| path).collect()
}

#[test]
fn a_path_is_a_rule_of_its_host_with_a_service_and_a_policy_of_its_own() {
    let grpc = json!({"path": "/grpc", "port": 9000, "protocol": "h2c"});
    let mut spec = with_paths(json!([{"path": "/v1/old", "strip": true}, {"path": "/api"}, grpc]));
    (spec["access"], spec["maintenance"], spec["edge"]) = (json!("authenticated"), json!(true), json!({"hsts": true}));
    let world = World::running(spec);
    let ingress = world.routed("Ingress");
    let of_host = [provided::AUTHENTICATED, provided::HSTS, provided::MAINTENANCE].join(",");
    assert_eq!(ingress["metadata"]["annotations"][MIDDLEWARES], of_host);
    assert_eq!(prefixes(&world), ["/", "/api", "/grpc", "/v1/old"]);
    let of_service = |(_, name): &(String, String)| {
        assert_eq!(at_edge(&world, "EndpointSlice", name)["endpoints"][0]["addresses"], json!(["10.96.0.7"]));
        let annotations = &at_edge(&world, "Service", name)["metadata"]["annotations"];
        ["middlewares", "serversscheme"]
            .map(|key| text(&annotations[format!("traefik.ingress.kubernetes.io/service.{key}")]))
    };
    let want = [["retry@file", ""], ["retry@file", ""], ["", "h2c"], ["prefix-2@file,retry@file", ""]];
    assert_eq!(Vec::from_iter(rules(&ingress).iter().map(of_service)), want);
    // Sleep, metrics and logs count a service by this prefix.
    let own = edge::site_service_prefix(&edge::service_name("shop"));
    assert!(edge::service_of_route(&rules(&ingress)[1].1).starts_with(&own));
    for (name, target, port) in [("path--api", json!("http"), 8000), ("path--api--9000", json!(9000), 9000)] {
        assert_eq!(world.object("Service", name)["spec"]["ports"][0]["targetPort"], target);
        let ports = json!([{"port": port, "protocol": "TCP"}]);
        assert_eq!(world.object("NetworkPolicy", name)["spec"]["ingress"][0]["ports"], ports);
    }
    let want = json!({"path": "/api", "process": "api", "url": format!("https://{OWN}/api")});
    assert_eq!(json!(world.status().paths[0]), want);
}

#[test]
fn a_path_comes_and_goes_with_the_live_release() {
    let mut world = World::running(json!({}));
    let before = world.observed.edge.route.len();
    world.edit(with_paths(json!([{"path": "/api"}])));
    world.settle();
    assert_eq!((world.status().target_release, prefixes(&world)), (Some(2), vec!["/".to_owned()]));
    assert!(!world.object("Service", "path--api").is_null());
    world.run();
    assert_eq!(prefixes(&world), ["/", "/api"]);
    world.edit(with_paths(Value::Null));
    world.settle();
    assert_eq!(prefixes(&world), ["/", "/api"]);
    world.run();
    assert_eq!((world.observed.edge.route.len(), world.status().paths.len()), (before, 0));
    assert!(world.object("Service", "path--api").is_null() && world.object("NetworkPolicy", "path--api").is_null());
}

#[test]
fn an_internal_app_keeps_only_the_paths_of_its_sites() {
    let mut spec = with_paths(json!([{"path": "/api"}, {"path": "/v1", "port": 9000, "site": "admin"}]));
    (spec["exposure"], spec["processes"]["web"]) = (json!("internal"), json!({"sites": {"admin": {}}}));
    let world = World::running(spec);
    assert_eq!(
        (world.hosts(), prefixes(&world)),
        (vec!["admin--shop.apps.example".into()], vec!["/".into(), "/v1".into()])
    );
    assert!(world.object("NetworkPolicy", "path--api").is_null());
    let urls = Vec::from_iter(world.status().paths.iter().map(|path| path.url.as_deref()));
    assert_eq!(urls, [None, Some("https://admin--shop.apps.example/v1")]);
}

#[test]
fn a_waking_preview_holds_requests_until_the_processes_of_its_paths_are_ready() {
    let mut world = World::running(with_paths(json!([{"path": "/api"}])));
    Terms { sleep_after: "10s".into(), ..Terms::default() }.write(&mut world.observed.app);
    world.traffic = Traffic::Checked;
    world.run();
    assert_eq!(world.object("Deployment", "shop-api")["spec"]["replicas"], 0);
    world.traffic = Traffic::Busy;
    world.knock("waking");
    world.settle();
    world.converge();
    let mut api = world.object("Deployment", "shop-api");
    api["status"]["readyReplicas"] = 0.into();
    world.put(api);
    world.settle();
    assert!(world.annotation("Ingress", "middlewares").contains(provided::WAKING));
    world.run();
    assert!(!world.annotation("Ingress", "middlewares").contains(provided::WAKING));
}

#[test]
fn without_the_edge_a_path_is_a_rule_of_the_route_in_the_project() {
    let [ingress, gateway] = [("ingress", "Ingress"), ("gateway-api", "HTTPRoute")].map(|(mode, kind)| {
        let mut world = World::new(mode, with_paths(json!([{"path": "/api"}])));
        world.run();
        assert!(!world.object("Service", "path--api").is_null());
        assert_eq!(world.status().paths[0].url, Some(format!("http://{OWN}/api")));
        world.object(kind, "shop-web")
    });
    assert_eq!(json!(rules(&ingress)), json!([["/", "shop-web"], ["/api", "path--api"]]));
    let matches = json!([{"path": {"type": "PathPrefix", "value": "/api"}}]);
    let want = json!({"matches": matches, "backendRefs": [{"name": "path--api", "port": 80}]});
    assert_eq!(gateway["spec"]["rules"][1], want);
}
