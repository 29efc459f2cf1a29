//! The commit of a release, by each way of deploying.

use kube_core::ResourceExt as _;
use serde_json::{Value, json};

use super::{World, image};
use crate::api::{Commit, annotation};

fn hash(digit: &str) -> String {
    digit.repeat(40)
}

fn commit(digit: &str) -> Commit {
    Commit::new(&hash(digit), &format!("Subject {digit}"), &format!("Author {digit}"))
}

fn archive(digit: &str) -> Value {
    json!({"image": null, "source": {"blob": {"sha256": digit.repeat(64), "ref": hash(digit)}}})
}

/// Lets the newest build succeed, with the commit that its Job has read.
fn finish_build(world: &mut World, read: Option<Commit>) {
    world.settle();
    let build = world.observed.builds.iter_mut().max_by_key(|build| build.spec.number).unwrap();
    let built = json!({"reference": image(&build.spec.number.to_string()), "user": "1000", "config": {"uid": 1000}});
    build.status = bko_base::json::from_value(&json!({"phase": "Succeeded", "image": built, "commit": read})).unwrap();
    world.run();
}

/// The number, the subject and the commit of the live release.
fn live(world: &World) -> (u32, Option<&str>, Option<Commit>) {
    let mut releases = world.observed.releases.iter();
    let live = releases.find(|release| Some(release.spec.number) == world.status().live_release).unwrap();
    (live.spec.number, live.spec.subject.as_deref(), live.commit())
}

#[test]
fn a_build_is_not_ready_before_it_has_succeeded() {
    let mut world = World::new("edge", archive("a"));
    world.settle();
    let ready = &json!(world.observed.builds[0].status)["conditions"][0];
    assert_eq!([&ready["type"], &ready["status"]], ["Ready", "False"]);
}

#[test]
fn each_commit_of_a_branch_names_its_release_and_a_rollback_keeps_the_commit() {
    let source = json!({"git": {"url": "https://git.example/a/b.git"}});
    let mut world = World::new("edge", json!({"image": null, "source": source}));
    for (number, digit) in [(1, "a"), (2, "b")] {
        world.observed.answers.head = Some(Ok(hash(digit)));
        finish_build(&mut world, Some(commit(digit)));
        assert_eq!(live(&world), (number, Some(commit(digit).subject.as_str()), Some(commit(digit))));
    }
    world.edit(json!({"env": [{"name": "A", "value": "b"}]}));
    world.run();
    assert_eq!(live(&world), (3, None, Some(commit("b"))));

    world.observed.builds.retain(|build| build.spec.number != 1);
    world.observed.app.annotations_mut().insert(annotation::ROLLBACK_TO.into(), "1".into());
    world.run();
    assert_eq!(live(&world), (4, None, Some(commit("a"))));
}

#[test]
fn the_commit_on_the_app_counts_only_for_its_own_revision() {
    let mut world = World::new("edge", archive("a"));
    Commit::write(Some(&commit("a")), &mut world.observed.app.metadata);
    finish_build(&mut world, None);
    assert_eq!(live(&world), (1, Some("Subject a"), Some(commit("a"))));

    world.edit(archive("b"));
    finish_build(&mut world, None);
    assert_eq!(live(&world), (2, None, None));

    // The build of a push reads the commit itself.
    world.edit(archive("c"));
    finish_build(&mut world, Some(commit("c")));
    assert_eq!(live(&world), (3, Some("Subject c"), Some(commit("c"))));
}
