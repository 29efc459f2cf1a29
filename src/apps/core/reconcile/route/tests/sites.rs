//! What `edge` in an App's spec makes of its route.

use serde_json::{Value, json};

use super::{EDGE, OWN, World};
use crate::affinity;
use crate::api::DnsState;
use crate::edge::{self, Traffic};
use crate::reconcile::{Plan, Write, follow_instances, gone};
use crate::render::MIDDLEWARES;

const APEX: &str = "shop.example";
const WWW: &str = "www.shop.example";
const SERVICE: &str = "10.96.0.7:80";

impl World {
    /// Gives a Service its endpoints: the number of each pod, and whether it is ready.
    fn slice_of(&mut self, service: &str, instances: &[(u8, bool)]) {
        let metadata = json!({"name": service, "namespace": "app-shop", "labels": {edge::SERVICE_LABEL: service}});
        let endpoint = |(number, ready): &(u8, bool)| {
            let pod = json!({"name": format!("pod-{number}"), "uid": number.to_string()});
            json!({"addresses": [format!("10.1.0.{number}")], "conditions": {"ready": ready}, "targetRef": pod})
        };
        self.put(json!({
            "kind": "EndpointSlice", "metadata": metadata, "ports": [{"port": 8080}], "addressType": "IPv4",
            "endpoints": Vec::from_iter(instances.iter().map(endpoint)),
        }));
    }

    fn affinity_changes(&self) -> affinity::Changes {
        affinity::changes("shop", &self.observed.edge.route, &self.observed.objects)
    }

    /// Gives `web` these instances. The Service of pod N gets the address 10.96.1.N.
    fn instances(&mut self, instances: &[(u8, bool)]) {
        self.slice_of("shop-web", instances);
        for write in self.affinity_changes().writes {
            let Write::Create(mut service) = write else { continue };
            let number = service["spec"]["selector"][affinity::POD_LABEL].as_str().unwrap();
            service["spec"]["clusterIP"] = json!(format!("10.96.1.{number}"));
            self.put(service);
        }
        for instance in instances {
            self.slice_of(&format!("instance-{}", instance.0), &[*instance]);
        }
    }

    /// Where the edge connects.
    fn backends(&self) -> Vec<String> {
        let slice = self.routed("EndpointSlice");
        let all = slice["endpoints"].as_array().unwrap().iter();
        all.map(|one| format!("{}:{}", one["addresses"][0].as_str().unwrap(), slice["ports"][0]["port"])).collect()
    }

    fn followed(&self) -> Option<Plan> {
        follow_instances("shop", &self.observed.edge.route, || self.observed.objects.clone())
    }

    fn side_route(&self, name: &str) -> Value {
        let found = self.observed.edge.route.iter().find(|live| live["metadata"]["name"] == name);
        found.map(|live| Value::clone(live)).unwrap_or_default()
    }

    fn redirected(&self) -> Vec<String> {
        edge::hosts_of(&self.side_route(&edge::redirect_name("shop"))).map(String::from).collect()
    }

    fn certifies(&mut self, host: &str) {
        self.records(&edge::certificate_name("shop", host), Some(9000), None);
    }
}

#[test]
fn each_setting_adds_its_middleware_behind_the_sign_in_and_makes_no_release() {
    let mut world = World::running(json!({}));
    for (patch, want) in [
        (json!({"edge": {"compress": true}}), "compress@file,retry@file"),
        (json!({"edge": {"hsts": true, "compress": false}}), "hsts@file,retry@file"),
        (json!({"edge": {"hstsSubdomains": true}}), "hsts-subdomains@file,retry@file"),
        (json!({"edge": null}), "retry@file"),
        (
            json!({"edge": {"requestHeaders": true}, "access": "identified", "maintenance": true}),
            "identified@file,request-headers@file,maintenance@file,retry@file",
        ),
    ] {
        world.edit(patch);
        world.settle();
        assert_eq!((&*world.annotation("Ingress", "middlewares"), world.status().latest_release), (want, Some(1)));
    }
}

#[test]
fn an_app_from_heroku_gets_the_request_headers_unless_it_declines() {
    let mut world = World::running(json!({"compatibility": "heroku"}));
    assert_eq!(world.annotation("Ingress", "middlewares"), "request-headers@file,retry@file");
    world.edit(json!({"edge": {"requestHeaders": false}}));
    world.settle();
    assert_eq!(world.annotation("Ingress", "middlewares"), "retry@file");
}

#[test]
fn affinity_leads_to_the_ready_instances_and_else_to_the_service() {
    let mut world = World::running(json!({"edge": {"affinity": true}}));
    assert_eq!(world.backends(), [SERVICE]);
    assert_eq!(world.annotation("Service", "sticky.cookie.name"), "__Host-shpyrd-affinity");
    world.slice_of("shop-web", &[(2, true)]);
    world.settle();
    assert_eq!(world.backends(), [SERVICE], "the address of a pod is never used");
    assert_eq!(world.affinity_changes().unlabelled["2"], "pod-2");
    world.instances(&[(3, true), (2, true), (4, false)]);
    world.settle();
    assert_eq!(world.backends(), ["10.96.1.2:80", "10.96.1.3:80"]);
    world.instances(&[(3, false), (4, true)]);
    assert_eq!(world.affinity_changes(), affinity::Changes::default(), "a routed address stays reserved");
    world.settle();
    assert_eq!(world.backends(), ["10.96.1.4:80"]);
    let writes = world.affinity_changes().writes;
    assert_eq!(Vec::from_iter(writes.iter().map(|write| (write.verb(), write.name()))), [("delete", "instance-2")]);
    world.edit(json!({"edge": null}));
    world.settle();
    assert_eq!(world.backends(), [SERVICE]);
    assert_eq!((&*world.annotation("Service", "sticky.cookie"), world.followed()), ("", None));
}

#[test]
fn instances_are_followed_without_a_pass_which_then_agrees() {
    let mut world = World::running(json!({"edge": {"affinity": true}}));
    for (instance, want) in [((2, true), "10.96.1.2:80"), ((2, false), SERVICE)] {
        world.instances(&[instance]);
        for write in world.followed().unwrap().writes {
            world.apply(write);
        }
        assert_eq!(world.backends(), [want]);
        assert_eq!((world.followed(), world.settle()), (None, Vec::new()));
    }
}

#[test]
fn a_route_that_was_handed_back_to_the_service_follows_its_instances_again() {
    let mut world = World::running(json!({"edge": {"affinity": true}}));
    world.instances(&[(2, true)]);
    world.settle();
    let services = vec![world.object("Service", "shop-web").into()];
    for write in follow_instances("shop", &world.observed.edge.route, || services).unwrap().writes {
        world.apply(write);
    }
    assert_eq!(world.backends(), [SERVICE]);
    assert!(world.followed().is_some());
    assert_eq!(world.settle(), ["EndpointSlice"]);
    assert_eq!(world.backends(), ["10.96.1.2:80"]);
}

#[test]
fn a_route_with_the_waking_check_leads_to_the_service_in_spite_of_affinity() {
    let mut world =
        World::running(json!({"edge": {"affinity": true}, "processes": {"web": {"sleep": {"after": "10s"}}}}));
    world.instances(&[(2, true)]);
    world.settle();
    world.traffic = Traffic::Idle;
    assert_eq!(world.settle(), ["EndpointSlice", "Ingress"]);
    assert_eq!((world.backends(), world.followed()), (vec![SERVICE.to_owned()], None));
    world.traffic = Traffic::Busy;
    world.settle();
    assert_eq!(world.backends(), ["10.96.1.2:80"]);
}

#[test]
fn an_app_that_is_scaled_to_zero_leads_nowhere() {
    let mut world = World::running(json!({}));
    for (replicas, want) in [(0, &[][..]), (1, &[SERVICE])] {
        world.edit(json!({"processes": {"web": {"replicas": replicas}}}));
        world.run();
        assert_eq!(world.backends(), want);
    }
}

#[test]
fn a_host_is_redirected_only_to_one_that_answers_with_a_certificate() {
    let mut world = World::running(json!({"domains": [APEX, WWW, "api.shop.example"], "edge": {"redirect": "www"}}));
    world.resolves(APEX, &[EDGE, "\"shop\""]);
    world.resolves("api.shop.example", &[OWN, EDGE]);
    world.certifies(APEX);
    world.resolves(WWW, &[OWN, EDGE]);
    assert_eq!(world.redirected(), [""; 0]);
    world.certifies(WWW);
    assert_eq!(world.redirected(), [APEX]);
    world.resolves(WWW, &[]);
    assert_eq!(world.redirected(), [""; 0]);
    world.edit(json!({"edge": {"redirect": "apex", "hsts": true}}));
    world.settle();
    assert_eq!(world.redirected(), [WWW]);
    let annotations = &world.side_route(&edge::redirect_name("shop"))["metadata"]["annotations"];
    assert_eq!(annotations[MIDDLEWARES], "hsts@file,to-apex@file");
    assert_eq!(world.domain(WWW).source.as_deref(), Some("platform"));
}

#[test]
fn challenges_pass_no_sign_in_and_their_route_goes_with_the_setting_or_the_app() {
    let (mut world, name) = (World::running(json!({"access": "authenticated"})), edge::challenge_name("shop"));
    for is_on in [true, false, true] {
        world.edit(json!({"edge": {"cdn": is_on}}));
        assert_eq!(world.settle(), [if is_on { "Ingress" } else { "deletion" }]);
    }
    let route = world.side_route(&name);
    let (rule, annotations) = (&route["spec"]["rules"][0], &route["metadata"]["annotations"]);
    assert_eq!([&rule["host"], &rule["http"]["paths"][0]["path"]], [OWN, "/.well-known/acme-challenge/"]);
    assert!(annotations[MIDDLEWARES].is_null());
    assert_eq!(gone(&world.observed.edge.route).writes.len(), 4);
}

#[test]
fn an_alias_of_a_proved_host_of_the_app_is_proved() {
    for (target, words, is_served) in [
        (APEX, &[EDGE, "\"shop\""][..], true),
        (APEX, &[EDGE], false),
        (APEX, &[EDGE, "\"other\""], false),
        ("shop.localhost", &[], false),
    ] {
        let mut world = World::running(json!({"domains": [WWW, target]}));
        world.resolves(target, words);
        world.resolves(WWW, &[target, EDGE]);
        let www = world.domain(WWW);
        assert_eq!([www.served, www.dns == DnsState::Ok], [is_served; 2], "{target} {words:?}");
    }
    let mut world = World::running(json!({"domains": [APEX]}));
    world.resolves(APEX, &[EDGE, "\"shop\""]);
    world.resolves(APEX, &[EDGE]);
    world.edit(json!({"domains": [APEX, WWW]}));
    world.resolves(WWW, &[APEX, EDGE]);
    assert!(world.domain(WWW).served, "the apex was proved once, and still leads here");
}
