//! Which pods wait until their node can read the pull secrets.

use serde_json::{Value, json};

use super::{World, image};
use crate::preview::Terms;

fn volumes(world: &World) -> Value {
    world.object("Deployment", "shop-web")["spec"]["template"]["spec"]["volumes"].clone()
}

fn deploy(world: &mut World, digit: &str) {
    world.edit(json!({"image": image(digit)}));
    world.run();
}

#[test]
fn a_first_pod_mounts_its_pull_secrets_and_sees_nothing_of_them() {
    let world = World::running(json!({}));
    let secret = json!({"name": "bko-pull", "optional": true, "items": [{"key": "bko-absent", "path": "bko-pull"}]});
    assert_eq!(volumes(&world), json!([{"name": "bko-pull", "projected": {"sources": [{"secret": secret}]}}]));
    let container = world.object("Deployment", "shop-web")["spec"]["template"]["spec"]["containers"][0].clone();
    assert_eq!(container["volumeMounts"], json!([{"name": "bko-pull", "mountPath": "/.bko-pull", "readOnly": true}]));
}

#[test]
fn a_later_pod_waits_only_if_its_node_may_run_no_other_of_the_app() {
    let mut world = World::running(json!({}));
    deploy(&mut world, "2");
    assert!(volumes(&world).is_null(), "the only node runs the release before it");
    world.observed.nodes = 2;
    world.run();
    assert!(volumes(&world).is_null(), "a node that joins restarts nothing");
    deploy(&mut world, "3");
    assert_eq!(volumes(&world)[0]["name"], "bko-pull");

    world.observed.nodes = 1;
    world.edit(json!({"processes": {"web": {"replicas": 0}}}));
    world.run();
    deploy(&mut world, "4");
    assert_eq!(volumes(&world)[0]["name"], "bko-pull", "no instance runs");
}

#[test]
fn a_pod_waits_for_a_pull_secret_that_no_running_pod_names() {
    let mut world = World::running(json!({}));
    world.edit(json!({"imagePullSecret": "login"}));
    deploy(&mut world, "2");
    assert_eq!(volumes(&world)[0]["projected"]["sources"][1]["secret"]["name"], "login");
    deploy(&mut world, "3");
    assert!(volumes(&world).is_null(), "the release before it names the same");
}

#[test]
fn a_pod_with_a_volume_waits_since_the_one_before_it_has_ended() {
    let mut world = World::running(
        json!({"processes": {"web": {"volumes": [{"name": "data", "path": "/data"}]}}, "volumes": {"data": {"size": "1Gi"}}}),
    );
    deploy(&mut world, "2");
    assert_eq!((world.status().live_release, &volumes(&world)[1]["name"]), (Some(2), &json!("bko-pull")));
}

#[test]
fn an_app_that_may_sleep_waits_from_its_next_release_on() {
    let with_sleep: fn(&mut World) = |world| world.edit(json!({"processes": {"web": {"sleep": {"after": "10s"}}}}));
    let as_preview: fn(&mut World) =
        |world| Terms { sleep_after: "10s".into(), ..Terms::default() }.write(&mut world.observed.app);
    for let_sleep in [with_sleep, as_preview] {
        let mut world = World::running(json!({}));
        deploy(&mut world, "2");
        let_sleep(&mut world);
        world.run();
        assert_eq!((world.status().latest_release, volumes(&world)), (Some(2), Value::Null), "nothing restarts");
        deploy(&mut world, "3");
        assert_eq!((world.status().live_release, &volumes(&world)[0]["name"]), (Some(3), &json!("bko-pull")));
    }
}
