//! Histories of backups and restores of databases and volumes.

use bko_simulation::{items, leap, require, text};
use serde_json::{Value, json};

use super::until_live;
use crate::apps::addons::SECOND_DATABASE;
use crate::apps::data::BackupSource;
use crate::apps::data::Fault::{Evicted, Fails, NeverStarts};
use crate::apps::registry::Flavour::Plain;
use crate::apps::user::Request::{Attach, Image, Mount};
use crate::apps::world::{State, World};

pub(super) const DB: BackupSource = BackupSource::database(0, "db");
pub(super) const FILES: BackupSource = BackupSource::volume(0, "files");
pub(super) const RESTORED_FILES: BackupSource = BackupSource::volume(0, "restored");

/// Waits until a condition holds. The time is too short for any of the controller's timeouts.
pub(super) async fn until(world: &World, what: &str, holds: impl FnMut(&State) -> bool) {
    require(world.within(500, holds).await, format_args!("the plot never gets to {what}"));
}

/// Starts one controller and one project, in an installation with a backup location.
pub(super) fn begin(world: &World) {
    world.enable_backups();
    world.leader();
    world.create("shop", "1h");
}

pub(super) fn kill_after_each_write(world: &World) {
    world.state().servers.die_at_each_step = true;
}

/// Lets time pass without a controller. Its timers would not notice the leap.
pub(super) fn skip_minutes(world: &World, minutes: i64) {
    world.crash_leaders();
    leap(minutes * 60_000);
    world.leader();
}

async fn until_phase(world: &World, source: BackupSource, phases: &[&str]) {
    let what = format!("{} being {phases:?}", source.name);
    until(world, &what, |state| phases.contains(&text(&state.source_object(source), "/status/phase"))).await;
}

/// Creates a database or a volume, and returns the content that it then gets.
pub(super) async fn provide(world: &World, source: BackupSource, spec: Value) -> u64 {
    world.create_source(source, spec);
    until_phase(world, source, &["Ready", "Bound"]).await;
    world.write_data(source)
}

async fn until_answered(world: &World, source: BackupSource, request: &str, phase: &str) {
    let is_answer = |record: &Value| record["request"] == request && record["phase"] == phase;
    let what = format!("a {phase} backup of {}", source.name);
    until(world, &what, |state| items(&state.source_object(source)["status"]["backups"]).iter().any(is_answer)).await;
}

/// Requests a backup, which must end in `phase`.
pub(super) async fn back_up(world: &World, source: BackupSource, phase: &str) {
    until_answered(world, source, &world.request_backup(source), phase).await;
}

fn expect_content(world: &World, source: BackupSource, content: u64) {
    let found = world.state().data.disks[&source].content;
    require(found == content, format_args!("{} holds {found}, and not {content}", source.name));
}

/// A request makes one backup, and so do three nights that the controller has missed.
pub(super) async fn requested_and_scheduled_backups(world: &World) {
    begin(world);
    let first = [provide(world, DB, json!({})).await, provide(world, FILES, json!({})).await];
    kill_after_each_write(world);
    world.request_backup(DB);
    world.request_backup(FILES);
    world.rest().await;
    let second = [DB, FILES].map(|source| world.write_data(source));
    skip_minutes(world, 3 * 24 * 60);
    world.rest().await;
    let mut stored = Vec::from_iter(world.state().data.location.values().flatten().map(|backup| backup.content));
    stored.sort_unstable();
    require(stored == [first, second].concat(), format_args!("the location has other backups: {stored:?}"));
}

/// Each Job of a backup fails in turn, and the schedule then tries again.
pub(super) async fn failed_backups(world: &World) {
    begin(world);
    provide(world, DB, json!({})).await;
    provide(world, FILES, json!({})).await;
    kill_after_each_write(world);
    for (source, step, fault, phase) in [
        (DB, "upload", Fails, "Failed"),
        (DB, "prove", Evicted, "Unproved"),
        (FILES, "save", Evicted, "Failed"),
        (FILES, "back-up", Fails, "Failed"),
    ] {
        world.state().data.faults.push((step, fault));
        back_up(world, source, phase).await;
    }
    skip_minutes(world, 30);
    until(world, "another try", |state| state.source_object(FILES)["status"]["lastGoodBackup"].is_string()).await;
    world.rest().await;
}

/// Six backups compete for the slots, and the pods of the four that get one never start.
///
/// The controller lives on between its writes, so that its passes overlap.
pub(super) async fn stuck_backups(world: &World) {
    begin(world);
    world.create("blog", "1h");
    world.create("wiki", "1h");
    let volumes = [(1, "a"), (2, "a"), (0, "a"), (1, "b"), (2, "b")].map(|(at, name)| BackupSource::volume(at, name));
    for source in volumes.into_iter().chain([DB]) {
        provide(world, source, json!({})).await;
    }
    world.state().data.faults = vec![("install", NeverStarts); 4];
    let request = world.request_backup(DB);
    until(world, "a stuck dump", |state| state.data.faults.len() == 3).await;
    // The second group asks for the last slot, so any two passes that overlap would both take it.
    for (group, free_slots) in [(&volumes[..2], 1), (&volumes[2..], 0)] {
        for volume in group {
            world.request_backup(*volume);
        }
        until(world, "further stuck Jobs", |state| state.data.faults.len() == free_slots).await;
    }
    world.wait(20).await;
    skip_minutes(world, 10);
    until(world, "a free slot", |state| state.data.location.len() == 2).await;
    until_answered(world, DB, &request, "Failed").await;
    world.rest().await;
}

/// An app moves to a restored volume, whose first restore is evicted.
pub(super) async fn restored_volume(world: &World) {
    begin(world);
    let content = provide(world, FILES, json!({})).await;
    back_up(world, FILES, "Proved").await;
    world.write_data(FILES);
    kill_after_each_write(world);
    world.state().data.faults.push(("fill", Evicted));
    world.create_source(RESTORED_FILES, json!({"recovery": {"from": FILES.name}}));
    world.ask(0, &Mount(RESTORED_FILES.name));
    world.ask(0, &Image(Plain));
    until_phase(world, RESTORED_FILES, &["Failed"]).await;
    world.rest().await;
    world.expect(0, "Running", 1);
    expect_content(world, RESTORED_FILES, content);
}

/// A deleted database comes back from its final backup, although the pod of its first restore never starts.
pub(super) async fn restored_database(world: &World) {
    let restored = BackupSource::database(0, SECOND_DATABASE.name);
    begin(world);
    let content = provide(world, DB, json!({"deletionPolicy": "FinalBackup"})).await;
    kill_after_each_write(world);
    world.delete_source(DB);
    until(world, "the end of a database", |state| state.source_object(DB).is_null()).await;
    world.state().data.faults.push(("restore", NeverStarts));
    world.create_source(restored, json!({"recovery": {"from": DB.name}}));
    world.ask(0, &Attach(SECOND_DATABASE));
    world.ask(0, &Image(Plain));
    until(world, "a stuck restore", |state| state.data.faults.is_empty()).await;
    skip_minutes(world, 11);
    until_phase(world, restored, &["Failed"]).await;
    skip_minutes(world, 5);
    until_live(world, 1).await;
    world.rest().await;
    expect_content(world, restored, content);
}

/// Two volumes are deleted during their backups, one of them with its data. The other is then restored under its own
/// name, which must not replace the disk that it has kept.
pub(super) async fn deleted_volumes(world: &World) {
    let cache = BackupSource::volume(0, "cache");
    begin(world);
    provide(world, cache, json!({"deletionPolicy": "Delete"})).await;
    provide(world, FILES, json!({})).await;
    back_up(world, FILES, "Proved").await;
    let content = world.write_data(FILES);
    world.state().data.faults = vec![("save", NeverStarts); 2];
    skip_minutes(world, 24 * 60);
    until(world, "two backups", |state| state.data.faults.is_empty()).await;
    kill_after_each_write(world);
    world.delete_source(cache);
    world.delete_source(FILES);
    world.rest().await;
    require(!world.state().data.disks.contains_key(&cache), "data stays that was given up");
    world.create_source(FILES, json!({"recovery": {"from": FILES.name}}));
    until_phase(world, FILES, &["Bound"]).await;
    expect_content(world, FILES, content);
}
