//! What stays known of a request after later ones: its result, and the tag of its image.

use serde_json::json;

use super::World;
use crate::api::annotation::{REQUEST, ROLLBACK_TO};
use crate::image::describe;
use crate::reconcile::Unavailable;

fn deploy(world: &mut World, tag: &str, digit: Option<&str>) {
    let (written, config) = (format!("registry.example/shop:{tag}"), json!({"config": {"User": "1000", "Cmd": ["a"]}}));
    let found = digit.map(|digit| describe(super::image(digit), &config, vec!["amd64".into()]));
    world.observed.answers.images.insert(written.clone(), found.ok_or(Unavailable::Missing("not found".into())));
    world.edit(json!({"image": written}));
    world.request_at(REQUEST, tag);
}

#[test]
fn the_result_of_a_request_outlasts_later_ones() {
    let mut world = World::running(json!({}));
    deploy(&mut world, "good", Some("2"));
    deploy(&mut world, "typo", None);
    deploy(&mut world, "next", Some("3"));
    let results = world.status().requests.iter().map(|it| (&*it.request, it.latest_release, it.reason.as_deref()));
    let want = [("next", Some(3), None), ("typo", Some(2), Some("ImageNotFound")), ("good", Some(2), None)];
    assert_eq!(Vec::from_iter(results), want);
}

#[test]
fn a_release_has_the_tag_of_its_image_also_after_a_config_var_and_a_rollback() {
    let mut world = World::running(json!({}));
    deploy(&mut world, "1.4", Some("2"));
    world.configure("KEY", Some("a"));
    deploy(&mut world, "1.5", Some("3"));
    world.request_at(ROLLBACK_TO, "3");
    world.observed.releases.sort_by_key(|release| release.spec.number);
    let names = world.observed.releases.iter().map(|it| it.image_name("web").replace("registry.example/", ""));
    assert_eq!(Vec::from_iter(names), ["shop", "shop:1.4", "shop:1.4", "shop:1.5", "shop:1.4"]);
}
