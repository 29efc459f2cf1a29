//! The sites and the public ports of an app.

use serde_json::{Value, json};

use super::{OWN, World, text};
use crate::api::Access;
use crate::edge::{self, HostRecords, Traffic, provided};
use crate::preview::Terms;
use crate::reconcile::context::Pass;
use crate::reconcile::{guard, has_access, own_address};
use crate::render::MIDDLEWARES;

const ADMIN: &str = "admin--shop.apps.example";

/// A spec with the process `panel` and its site `admin`.
fn with_site(site: Value) -> Value {
    json!({"processes": {"web": {}, "panel": {"command": ["panel"], "port": 5555, "sites": {"admin": site}}}})
}

/// An object of the route of the site `admin`, or null.
fn of_site(world: &World, kind: &str) -> Value {
    let mut all = world.observed.edge.route.iter();
    let found = all.find(|it| it["kind"] == kind && edge::site_of(it) == Some("admin"));
    found.map(|found| Value::clone(found)).unwrap_or_default()
}

fn hosts(ingress: &Value) -> Vec<String> {
    edge::hosts_of(ingress).map(String::from).collect()
}

fn middlewares(world: &World) -> String {
    text(&of_site(world, "Ingress")["metadata"]["annotations"][MIDDLEWARES])
}

#[test]
fn a_site_has_its_own_route_sign_in_and_policy() {
    let mut world = World::running(with_site(json!({"access": "authenticated"})));
    assert_eq!(hosts(&of_site(&world, "Ingress")), [ADMIN]);
    assert!(middlewares(&world).starts_with(provided::AUTHENTICATED));
    assert!(has_access(&world.observed.edge.route, Access::Public));
    assert_eq!(of_site(&world, "EndpointSlice")["endpoints"][0]["addresses"], json!(["10.96.0.7"]));
    assert_eq!(world.object("Service", "site--admin")["spec"]["ports"][0]["targetPort"], 5555);
    let policy = world.object("NetworkPolicy", "site--admin");
    assert_eq!(policy["spec"]["ingress"][0]["ports"], json!([{"port": 5555, "protocol": "TCP"}]));
    assert_eq!(world.status().sites["admin"].url, Some(format!("https://{ADMIN}")));

    world.edit(json!({"maintenance": true}));
    world.run();
    assert!(middlewares(&world).contains(provided::MAINTENANCE));

    world.edit(json!({"processes": {"panel": {"sites": null}}}));
    world.settle();
    assert!(of_site(&world, "Ingress").is_null() && world.object("Service", "site--admin").is_null());
    assert_eq!(world.hosts(), [OWN]);
}

#[test]
fn the_public_routes_of_an_app_with_a_sign_in_remove_disguised_headers() {
    for (of_app, of_admin, want) in [
        ("public", "public", ["retry@file", "retry@file"]),
        ("public", "identified", ["recall@file,retry@file", "identified@file,retry@file"]),
        ("authenticated", "public", ["authenticated@file,retry@file", "recall@file,retry@file"]),
    ] {
        let mut spec = with_site(json!({"access": of_admin}));
        spec["access"] = of_app.into();
        let world = World::running(spec);
        let route = &world.observed.edge.route;
        let of_web = route.iter().find(|it| it["kind"] == "Ingress" && edge::site_of(it).is_none()).unwrap();
        assert_eq!([text(&of_web["metadata"]["annotations"][MIDDLEWARES]), middlewares(&world)], want);
        assert!(guard(&world.observed.app, route).is_none());
    }
}

#[test]
fn a_site_has_the_waking_check_while_its_app_sleeps() {
    let mut spec = with_site(json!({"access": "authenticated"}));
    spec["processes"]["web"] = json!({"sleep": {"after": "10s"}});
    let mut world = World::running(spec);
    assert!(!middlewares(&world).contains(provided::WAKING));
    world.traffic = Traffic::Checked;
    world.run();
    assert_eq!(world.object("Deployment", "shop-web")["spec"]["replicas"], 0);
    assert_eq!(middlewares(&world), [provided::AUTHENTICATED, provided::WAKING, provided::RETRY].join(","));

    world.edit(json!({"processes": {"web": {"sleep": null}}}));
    world.run();
    assert!(!middlewares(&world).contains(provided::WAKING));
}

#[test]
fn the_service_of_a_site_names_its_app() {
    let world = World::running(with_site(json!({})));
    let service = edge::service_of_route(&text(&of_site(&world, "Ingress")["metadata"]["name"]));
    let prefix = |app: &str| edge::site_service_prefix(&edge::service_name(app));
    assert!(service.starts_with(&prefix("shop")) && !service.starts_with(&prefix("shop-a")), "{service}");
    assert_eq!(edge::site_service_prefix(&service), prefix("shop"));
    assert!(edge::site_route_name(&"a".repeat(63), &"b".repeat(63)).len() <= 63);
}

#[test]
fn a_site_closes_with_its_app_before_anything_else_is_written() {
    let mut world = World::running(with_site(json!({})));
    world.edit(json!({"access": "authenticated"}));
    for write in guard(&world.observed.app, &world.observed.edge.route).unwrap().writes {
        world.apply(write);
    }
    assert!(middlewares(&world).starts_with(provided::AUTHENTICATED));
}

#[test]
fn a_site_needs_neither_web_nor_its_route() {
    let panel = json!({"command": ["serve"], "sites": {"admin": {"port": 5555}}});
    let without_web = World::running(json!({"processes": {"panel": panel}}));
    assert!(without_web.object("Deployment", "shop-web").is_null());
    let mut internal = with_site(json!({}));
    internal["exposure"] = "internal".into();
    for world in [without_web, World::running(internal)] {
        assert_eq!(Vec::from_iter(world.status().domains.iter().map(|it| it.host.as_str())), [ADMIN]);
        assert_eq!(hosts(&of_site(&world, "Ingress")), [ADMIN]);
        assert!(!world.conditions().iter().any(|condition| condition.ends_with("NoRoute")));
    }
}

#[test]
fn a_site_serves_only_hosts_that_are_proved_and_not_taken() {
    let mut world = World::running(with_site(json!({"domains": ["admin.shop.test"]})));
    assert_eq!(hosts(&of_site(&world, "Ingress")), [ADMIN]);
    world.dns.insert("admin.shop.test".into(), HostRecords { aliases: vec![ADMIN.into()], ..HostRecords::default() });
    world.run();
    let ingress = of_site(&world, "Ingress");
    assert_eq!(hosts(&ingress), [ADMIN, "admin.shop.test"]);
    assert!(text(&ingress["metadata"]["annotations"][edge::annotation::CERTIFICATES]).contains("admin.shop.test"));

    world.taken = vec![ADMIN.into()];
    world.run();
    assert_eq!(hosts(&of_site(&world, "Ingress")), ["admin.shop.test"]);
    assert_eq!(world.status().sites["admin"].url, None);
}

#[test]
fn the_site_of_a_preview_is_no_more_open_than_the_preview() {
    let mut world = World::running(with_site(json!({"access": "public", "domains": ["admin.localhost"]})));
    let mut terms = Terms { access: Access::Authenticated, sleep_after: "10s".into(), ..Terms::default() };
    terms.write(&mut world.observed.app);
    world.run();
    assert!(middlewares(&world).starts_with(provided::AUTHENTICATED));
    assert_eq!(hosts(&of_site(&world, "Ingress")), [ADMIN]);
    terms.is_internal = true;
    terms.write(&mut world.observed.app);
    world.run();
    assert!(world.observed.edge.route.is_empty());
}

#[test]
fn without_the_edge_only_a_public_site_has_a_route() {
    for (mode, kind) in [("ingress", "Ingress"), ("gateway-api", "HTTPRoute")] {
        let mut world = World::new(mode, with_site(json!({})));
        world.run();
        assert_eq!(hosts(&world.object(kind, "site--admin")), [ADMIN]);
        world.edit(with_site(json!({"access": "authenticated"})));
        world.settle();
        assert!(world.object(kind, "site--admin").is_null());
    }
}

#[test]
fn each_site_has_two_variables() {
    let world = World::new("edge", json!({"processes": {"web": {"sites": {"my-api": {}}}}}));
    let pass = Pass::new(&world.observed, &world.settings, jiff::Timestamp::UNIX_EPOCH);
    let want = json!({
        "SHPYRD_SITE_MY_API_HOST": "my-api--shop.apps.example",
        "SHPYRD_SITE_MY_API_URL": "https://my-api--shop.apps.example",
    });
    assert_eq!(json!(own_address::of_sites(&pass, &world.observed.app.spec.processes)), want);
}

/// An app that asks for port 1883 behind this Service of the edge.
fn with_port(edge: Value) -> World {
    let mut world = World::running(json!({"processes": {"web": {"publicPorts": [{"port": 1883, "target": 11883}]}}}));
    world.ports.edge = Some(bko_base::json::from_value(&edge).unwrap());
    world.run();
    world
}

fn grant(world: &mut World, app: &str) {
    world.ports.holders.insert("1883".parse().unwrap(), app.into());
    world.run();
}

#[test]
fn a_port_is_open_at_the_server_only_while_it_is_granted() {
    let mut world = with_port(json!({"metadata": {}, "spec": {"type": "ClusterIP"}}));
    let message = world.status().ports[0].message.clone().unwrap();
    assert!(message.contains("`bko-install app grant-port 1883 --app shop`"), "{message}");
    assert!(world.object("Service", "tcp--web").is_null());

    (world.ports.edge_addresses, world.ports.node_addresses) = (vec!["192.0.2.1".into()], vec!["10.0.0.5".into()]);
    grant(&mut world, "shop");
    assert_eq!(world.status().ports[0].address.as_deref(), Some("192.0.2.1:1883"));
    let rules = json!([{"ports": [{"port": 11883, "protocol": "TCP"}]}]);
    assert_eq!(world.object("NetworkPolicy", "tcp--web")["spec"]["ingress"], rules);
    // The edge's pod is being replaced.
    world.ports.node_addresses.clear();
    world.run();
    assert_eq!(world.object("Service", "tcp--web")["spec"]["externalIPs"], json!(["192.0.2.1", "10.0.0.5"]));

    grant(&mut world, "blog");
    assert!(world.object("Service", "tcp--web").is_null() && world.object("NetworkPolicy", "tcp--web").is_null());
}

#[test]
fn the_load_balancer_of_a_port_is_as_private_as_that_of_the_edge() {
    let scheme = "service.beta.kubernetes.io/aws-load-balancer-scheme";
    let annotations = json!({scheme: "internal", "service.beta.kubernetes.io/aws-load-balancer-eip-allocations": "a"});
    let spec = json!({"type": "LoadBalancer", "loadBalancerSourceRanges": ["192.0.2.0/24"]});
    let mut world = with_port(json!({"metadata": {"annotations": annotations}, "spec": spec}));
    grant(&mut world, "shop");
    let mut service = world.object("Service", "tcp--web");
    assert_eq!(service["metadata"]["annotations"][scheme], "internal");
    assert!(!service.to_string().contains("eip-allocations"));
    assert_eq!(service["spec"]["loadBalancerSourceRanges"], spec["loadBalancerSourceRanges"]);
    assert_eq!(world.status().ports[0].address, None);

    service["status"] = json!({"loadBalancer": {"ingress": [{"hostname": "lb.example"}]}});
    world.put(service);
    world.run();
    assert_eq!(world.status().ports[0].address.as_deref(), Some("lb.example:1883"));
}
