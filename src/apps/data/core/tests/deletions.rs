//! Compares the prediction of each deletion with what the plans then do, in random projects.

use bko_apps_core::api::annotation::DELETE_DATA;
use bko_apps_core::backup_source::BackupSource;
use bko_apps_core::bindings::AddonKind::{self, MariaDb, ObjectBucket, Postgres, Redis};
use bko_apps_core::deletion::{Circumstances, Deletion, Subject, predict};
use bko_base::write::Write;
use serde_json::{Value, json};

use super::{BEGIN, CLAIM, World, read};
use crate::pass::Pass;

const KINDS: [AddonKind; 3] = [Postgres, MariaDb, Redis];

/// A linear congruential generator, so that a failure names the seed that repeats it.
struct Dice(u64);

impl Dice {
    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        choices[usize::try_from(self.0 >> 40).unwrap() % choices.len()]
    }

    fn flip(&mut self) -> bool {
        self.pick(&[false, true])
    }
}

fn random_spec(dice: &mut Dice, kind: AddonKind) -> Value {
    let policy = dice.pick(&[None, None, Some("Retain"), Some("FinalBackup"), Some("Delete")]);
    match kind {
        // A version that differs from that of kept data is refused.
        Postgres => json!({"deletionPolicy": policy, "version": dice.pick(&["16", "17"])}),
        Redis => json!({"deletionPolicy": dice.pick(&["Retain", "Delete"]), "persistent": dice.flip()}),
        _ => json!({"deletionPolicy": policy}),
    }
}

/// Draws the circumstances of a deletion, puts the world into them, and predicts the deletion.
fn prepare(world: &mut World, dice: &mut Dice, source: &BackupSource) -> Deletion {
    let (has_location, is_ready) = (dice.flip(), dice.flip());
    let circumstances = Circumstances {
        is_data_requested: dice.flip(),
        is_preview: dice.pick(&[false, false, false, true]),
        can_back_up: has_location && is_ready,
        is_drill: dice.pick(&[false, false, false, true]),
    };
    let ready = json!({"type": "Ready", "status": if is_ready { "True" } else { "False" }});
    world.project.pods = vec![read(json!({"status": {"conditions": [ready]}}))];
    world.project.is_preview = circumstances.is_preview;
    world.config.backup.url = if has_location { "s3://backups".into() } else { String::new() };
    world.config.drill = circumstances.is_drill;
    world.addon["metadata"]["annotations"] = json!({DELETE_DATA: circumstances.is_data_requested.to_string()});
    predict(&Subject { source, lacks_disk: false, backups: &[] }, circumstances)
}

/// Deletes the add-on, and returns whether its deletion waited for a final backup.
fn delete(world: &mut World) -> bool {
    world.addon["metadata"]["deletionTimestamp"] = json!(BEGIN);
    let waits = !world.plan().writes.iter().any(|write| matches!(write, Write::Patch(_)));
    if waits {
        world.addon["spec"]["deletionPolicy"] = json!("Retain");
    }
    world.delete();
    world.project.pods.clear();
    world.config.backup.url.clear();
    (world.project.is_preview, world.config.drill) = (false, false);
    waits
}

fn disks(world: &World) -> [bool; 3] {
    KINDS.map(|kind| world.project.object(CLAIM, &kind.claim("db")).is_some())
}

#[test]
fn every_deletion_does_what_was_predicted() {
    let mut outcomes = std::collections::BTreeSet::new();
    for seed in 0..100 {
        let (mut dice, mut world) = (Dice(seed), World::new("Redis", json!({})));
        // Each add-on meets the data that the earlier ones have kept.
        for _ in 0..4 {
            let kind = dice.pick(&KINDS);
            world.addon["kind"] = json!(kind.name());
            world.create(random_spec(&mut dice, kind));
            world.settle();
            let source = BackupSource::read(kind.into(), &world.addon).unwrap();
            let (predicted, before) = (prepare(&mut world, &mut dice, &source), disks(&world));
            let context = format!("seed {seed}: {predicted:?} for {}", world.addon);

            assert_eq!(delete(&mut world), predicted.takes_final_backup, "{context}");
            let loses_disk = |other| other == kind && predicted.deletes_data && source.keeps_data();
            let left: [bool; 3] = std::array::from_fn(|index| before[index] && !loses_disk(KINDS[index]));
            assert_eq!(disks(&world), left, "{context}");
            assert_eq!(predicted.consequences.irreversible.is_empty(), !predicted.deletes_data, "{context}");
            outcomes.insert((predicted.deletes_data, predicted.takes_final_backup));
        }
    }
    assert_eq!(Vec::from_iter(outcomes), [(false, false), (false, true), (true, false)]);
}

/// The controller empties a bucket in Garage by the decision of its pass.
#[test]
fn every_deletion_of_a_bucket_is_decided_as_predicted() {
    let mut outcomes = std::collections::BTreeSet::new();
    for seed in 0..100 {
        let mut dice = Dice(seed);
        let mut world = World::new("ObjectBucket", json!({"deletionPolicy": dice.pick(&["Retain", "Delete"])}));
        let source_of = |world: &World| BackupSource::read(ObjectBucket.into(), &world.addon).unwrap();
        let before = source_of(&world);
        let predicted = prepare(&mut world, &mut dice, &before);
        let source = source_of(&world);
        let pass = Pass::new(ObjectBucket, &source.metadata, &world.project, &world.config, world.now);
        assert_eq!(pass.deletion(&source).deletes_data, predicted.deletes_data, "seed {seed}");
        assert_eq!(predicted.consequences.irreversible.is_empty(), !predicted.deletes_data, "seed {seed}");
        outcomes.insert((predicted.deletes_data, predicted.takes_final_backup));
    }
    assert_eq!(Vec::from_iter(outcomes), [(false, false), (true, false)]);
}
