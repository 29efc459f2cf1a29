//! The names of a stack, the order of its start, and its shared volumes.

use k8s_openapi::ByteString;

use super::*;
use crate::api::label;

/// A stack that has had its first passes, in which no instance has started yet.
fn stack(processes: Value) -> World {
    let mut world = World::new("none", json!({"processes": processes}));
    world.settle();
    world
}

fn deployments(world: &World) -> Vec<String> {
    let all = world.observed.objects.iter().filter(|object| object["kind"] == "Deployment");
    let mut names = Vec::from_iter(all.map(|object| text(&object["metadata"]["labels"][label::PROCESS])));
    names.sort();
    names
}

fn template(world: &World, process: &str) -> Value {
    world.object("Deployment", &format!("shop-{process}"))["spec"]["template"].take()
}

fn message(world: &World) -> &str {
    &world.status().conditions[0].message
}

fn end_last_job(world: &mut World, condition: &str) {
    let status = json!({"conditions": [{"type": condition, "status": "True"}]});
    world.observed.jobs.last_mut().unwrap().status = bko_base::json::from_value(&status).unwrap();
}

#[test]
fn processes_and_addons_get_names_and_an_ordinary_app_gets_none() {
    let bindings = json!([{"kind": "Redis", "name": "cache"}]);
    let mut world = World::new("none", json!({"bindings": bindings, "processes": {"web": {}}}));
    let data = serde_json::Map::from_iter(
        ["url", "host", "port", "password"].map(|key| (key.to_owned(), json!(ByteString("x".into())))),
    );
    world.put(json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "cache"}, "data": data}));
    let cache = json!({"metadata": {"name": "cache"}, "status": {"phase": "Ready", "credentialsSecret": "cache"}});
    world.addons.insert(AddonKind::Redis, vec![Addon::try_from(cache).unwrap()]);
    world.run();
    assert!(world.object("Service", "web").is_null() && world.object("Service", "cache").is_null());

    world.edit(json!({"image": image("2"), "processes": {"web": {"hostNames": ["app", "shop-web"]}}}));
    world.run();
    let selector = json!({label::APP: "shop", label::PROCESS: "web"});
    let want = json!({"clusterIP": "None", "publishNotReadyAddresses": true, "selector": selector});
    assert_eq!(["web", "app"].map(|name| world.object("Service", name)["spec"].take()), [want.clone(), want]);
    assert_eq!(world.object("Service", "cache")["spec"]["selector"], json!({label::REDIS: "cache"}));
    let ports = world.object("Service", "shop-web")["spec"]["ports"].take();
    assert!(ports[0]["port"] == 80 && ports.as_array().unwrap().iter().any(|port| port["port"] == 8080), "{ports}");
}

#[test]
fn a_process_waits_for_what_it_names_and_each_stage_has_its_own_deadline() {
    let mut world = stack(json!({"db": {"command": ["db"]}, "web": {"after": ["db"]}}));
    assert_eq!(deployments(&world), ["db"]);
    assert_eq!(message(&world), "v1 is rolling out, and db is starting; web is waiting for db");
    world.second = 590;
    world.converge();
    world.settle();
    assert_eq!(deployments(&world), ["db", "web"]);
    world.second = 1100;
    world.settle();
    assert_eq!(world.status().failure, None);
    world.second = 1200;
    world.settle();
    assert!(message(&world).contains("did not finish within 1200 s"), "{}", message(&world));
}

#[test]
fn a_single_run_is_repeated_only_after_a_failure_or_a_change() {
    let mut world = stack(json!({"init": {"image": image("7"), "once": true}, "web": {"after": ["init"]}}));
    assert_eq!((deployments(&world).len(), world.observed.jobs.len()), (0, 1));
    end_last_job(&mut world, "Failed");
    world.settle();
    assert_eq!(world.conditions()[0], "Ready False RunOnceFailed");

    world.edit(json!({"image": image("2")}));
    world.settle();
    assert_eq!(world.observed.jobs[0].status, None, "the next release tries again");
    end_last_job(&mut world, "Complete");
    world.run();
    let finished = world.observed.jobs.clone();
    world.edit(json!({"image": image("3")}));
    world.run();
    assert_eq!((world.status().live_release, &world.observed.jobs), (Some(3), &finished));

    world.edit(json!({"image": image("4"), "processes": {"init": {"args": ["again"]}}}));
    world.settle();
    assert_eq!(template(&world, "web")["metadata"]["labels"][label::RELEASE], "3");
    end_last_job(&mut world, "Complete");
    world.run();
    assert_eq!((world.status().live_release, world.observed.jobs.len()), (Some(4), 1));
    assert_ne!(world.observed.jobs[0].metadata.name, finished[0].metadata.name);
}

#[test]
fn a_single_run_takes_no_lasting_share_of_a_quota() {
    let mut world = stack(json!({"init": {"image": image("7"), "once": true}, "web": {"after": ["init"]}}));
    end_last_job(&mut world, "Complete");
    world.run();
    for (pods, surge) in [("2", json!("100%")), ("1", json!(1))] {
        let quota = json!({"metadata": {"name": "all"}, "spec": {"hard": {"count/pods": pods}}});
        world.observed.quotas = vec![Arc::new(bko_base::json::from_value(&quota).unwrap())];
        world.run();
        let strategy = &world.object("Deployment", "shop-web")["spec"]["strategy"];
        assert_eq!(strategy["rollingUpdate"]["maxSurge"], surge, "{pods}");
        assert!(world.conditions().iter().all(|one| !one.contains("QuotaExceeded")), "{:?}", world.conditions());
    }
}

#[test]
fn a_service_starts_before_the_release_command_that_needs_it() {
    let processes = json!({"db": {"image": image("7")}, "release": {"command": ["migrate"]}, "web": {"after": ["db"]}});
    let mut world = stack(processes);
    assert_eq!((deployments(&world), world.observed.jobs.len()), (vec!["db".to_owned()], 0));
    assert!(!world.object("Service", "db").is_null());
    let started = template(&world, "db");
    world.converge();
    world.settle();
    assert_eq!((deployments(&world).len(), world.observed.jobs.len()), (1, 1));
    end_last_job(&mut world, "Complete");
    world.run();
    assert_eq!((world.status().live_release, &world.status().prestart), (Some(1), &None));
    assert_eq!(template(&world, "db"), started);
}

#[test]
fn sharers_stay_on_one_node_and_neither_a_release_nor_an_upgrade_restarts_their_fillers() {
    let mounts = json!([{"name": "site", "path": "/site"}]);
    let processes = json!({"php": {"image": image("7"), "volumes": mounts}, "web": {"volumes": mounts}});
    let mut world = World::new("none", json!({"processes": processes, "volumes": {"site": {"size": "1Gi"}}}));
    world.settings.config.addons.wait_architectures.clear();
    world.settings.config.image = "own:1".into();
    world.run();
    let before = template(&world, "php");
    let terms = &before["spec"]["affinity"]["podAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"];
    assert_eq!(terms[0]["labelSelector"]["matchExpressions"][0]["values"], json!(["php", "web"]));
    assert_eq!(before["spec"]["initContainers"][0]["image"], "own:1");
    world.settings.config.image = "own:2".into();
    world.edit(json!({"image": image("2")}));
    world.run();
    assert_eq!((world.status().live_release, template(&world, "php")), (Some(2), before));
}

#[test]
fn nginx_gets_a_stable_address_for_the_upstream_that_its_file_names() {
    let files = json!([{"path": "/etc/nginx/conf.d/site.conf", "content": "fastcgi_pass php:9000;"}]);
    let world = stack(json!({
        "php": {"image": image("7")}, "proxy": {"image": image("8"), "files": files}, "queue": {"image": image("9")},
        "web": {},
    }));
    assert_eq!(template(&world, "proxy")["spec"]["hostAliases"], json!([{"hostnames": ["php"], "ip": "10.96.0.7"}]));
    assert_eq!(world.object("Service", "stable--php")["spec"]["ports"][2]["port"], 9000);
    assert_eq!(world.object("Service", "php")["spec"]["clusterIP"], "None");
    assert!(template(&world, "queue")["spec"]["hostAliases"].is_null());
}
