//! A restored stack whose registry has lost an image.

use serde_json::json;

use super::World;
use crate::api::Restored;
use crate::reconcile::Unavailable;
use crate::{image_copy, project};

/// A stack after a restore, and the reference of the copy of its database's image.
fn restored(original: Option<Unavailable>, has_copy: bool) -> (World, String) {
    let mut world = World::running(json!({"processes": {"web": {}, "db": {"image": "registry.example/db:1"}}}));
    let reference = world.observed.releases[0].spec.image_of("db").reference.clone();
    let copy = image_copy::reference(&project::id(&world.observed.app), &reference).unwrap();
    let answers = &mut world.observed.answers.images;
    answers.extend(original.map(|why| (reference, Err(why))));
    answers.extend((!has_copy).then(|| (copy.clone(), Err(Unavailable::Missing("no copy".into())))));
    world.observed.objects.clear();
    world.observed.app.status.as_mut().unwrap().restored = Some(Restored::default());
    world.run();
    (world, copy)
}

#[test]
fn one_new_release_runs_the_copy_of_a_lost_image() {
    for why in [Unavailable::Missing("deleted".into()), Unavailable::Away("shut down".into())] {
        let (world, copy) = restored(Some(why), true);
        assert_eq!([world.status().live_release, world.status().latest_release], [Some(2); 2]);
        assert_eq!(world.object("Deployment", "shop-db")["spec"]["template"]["spec"]["containers"][0]["image"], copy);
        assert!(!image_copy::is_bundled(&world.observed.releases[1].spec.app_image().reference));
    }
}

#[test]
fn no_release_is_made_without_a_loss_or_without_a_copy() {
    for (world, _) in [restored(None, true), restored(Some(Unavailable::Missing("deleted".into())), false)] {
        assert_eq!((world.status().latest_release, world.status().restored.is_none()), (Some(1), true));
    }
}
