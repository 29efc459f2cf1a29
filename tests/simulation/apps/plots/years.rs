//! Long histories of deploys and backups, in which the numbers of objects and stored files must level off.

use std::collections::BTreeMap;

use bko_simulation::{leap, require, text};
use serde_json::json;

use super::backups::{DB, FILES, begin, provide, until};
use crate::apps::addons::DATABASE;
use crate::apps::data::BackupSource;
use crate::apps::data::Fault::{Evicted, Fails};
use crate::apps::registry::Flavour::{Good, Unbuildable, Unmigratable};
use crate::apps::storage::Storage;
use crate::apps::user::Request::{Attach, Source};
use crate::apps::world::{State, World, second};

const DAY: i64 = 86_400;
/// Jobs take varying time, so a backup at the very end of its retention may stay one day longer.
const TOLERANCE: usize = 2;

type Counts = BTreeMap<String, usize>;

/// The shape of each of a history's three periods. A *round* is a night's backups followed by a deploy.
struct Period {
    name: &'static str,
    rounds: i64,
    days_per_round: i64,
    /// The failures repeat after so many rounds.
    cycle: i64,
}

pub(super) async fn three_years(world: &World) {
    play(world, Period { name: "year", rounds: 365, days_per_round: 1, cycle: 15 }).await;
}

pub(super) async fn three_months(world: &World) {
    play(world, Period { name: "month", rounds: 5, days_per_round: 6, cycle: 5 }).await;
}

async fn play(world: &World, period: Period) {
    begin(world);
    provide(world, DB, json!({})).await;
    provide(world, FILES, json!({})).await;
    world.ask(0, &Attach(DATABASE));
    let (start, mut storage, mut forgotten) = (second(), Storage::default(), 0);
    let mut peaks: [Counts; 3] = Default::default();
    for round in 0..3 * period.rounds {
        if round == period.rounds / 2 {
            // Nobody ever fixes this.
            world.state().data.unverifiable = Some(FILES);
        }
        world.crash_leaders();
        // The limit that detects a controller in a loop applies to each round.
        world.state().servers.writes = 0;
        forgotten = forget_events(&mut world.state(), forgotten);
        leap((start + (round + 1) * period.days_per_round * DAY - second()) * 1000);
        world.leader();
        back_up(world, &mut storage, round % period.cycle).await;
        deploy(world, round % period.cycle).await;
        storage.collect_registry(&mut world.state());
        for (name, count) in counts(&world.state(), &storage) {
            let peak = peaks[(round / period.rounds) as usize].entry(name).or_default();
            *peak = count.max(*peak);
        }
    }
    judge(period.name, &peaks);
}

/// Frees the model's old events, which would take gigabytes. No watch may be open. Returns how many events there are.
fn forget_events(state: &mut State, from: usize) -> usize {
    let placeholder = state.model.log[0].clone();
    state.model.log[from..].fill(placeholder);
    state.model.log.len()
}

/// Waits for the scheduled backups, of which some fail, depending on the round's `position` in its cycle.
async fn back_up(world: &World, storage: &mut Storage, position: i64) {
    let newest =
        |state: &State, source: BackupSource| text(&state.source_object(source), "/status/backups/0/name").to_owned();
    let before = [DB, FILES].map(|source| (source, newest(&world.state(), source)));
    world.state().data.faults = match position {
        1 => vec![("prove", Evicted)],
        2 => vec![("upload", Fails)],
        4 => vec![("save", Evicted)],
        _ => Vec::new(),
    };
    until(world, "the night's backups", |state| {
        before.iter().all(|(source, name)| newest(state, *source) != *name) && state.unrest_of_data().is_none()
    })
    .await;
    require(world.state().data.faults.is_empty(), "a planned failure hits no backup");
    storage.store_log(position != 1, position == 3);
    storage.store_archive(position != 2);
}

async fn deploy(world: &World, position: i64) {
    let flavour = match position {
        1 => Unbuildable,
        3 => Unmigratable,
        _ => Good,
    };
    let live = || world.state().projects[0].status().live_release;
    let before = live();
    world.ask(0, &Source(flavour));
    until(world, "the end of a deploy", |state| {
        second() > state.last_write + 10 && state.unrest_of_data().or_else(|| state.unrest(0)).is_none()
    })
    .await;
    require((live() > before) == (flavour == Good), format_args!("a {flavour:?} deploy has the wrong outcome"));
}

fn counts(state: &State, storage: &Storage) -> Counts {
    let (shop, mut counts) = (&state.projects[0], Counts::new());
    for object in shop.objects.everything().chain(state.data.objects.everything()) {
        *counts.entry(format!("{:?}", object.kind)).or_default() += 1;
    }
    for (folder, backups) in &state.data.location {
        *counts.entry(format!("backups of {}", folder.split('/').next().unwrap())).or_default() += backups.len();
    }
    let others = [("Pod", shop.pods.len()), ("registry images", state.registry.images.len())];
    counts.extend(others.into_iter().chain(storage.counts()).map(|(name, count)| (name.to_owned(), count)));
    counts
}

/// The first period fills all retentions, so the third must need no more than the second.
fn judge(period: &str, peaks: &[Counts; 3]) {
    let mut table = format!("\nhighest count in {period:<7}     1     2     3");
    let mut growing = Vec::new();
    for name in peaks[2].keys() {
        let [first, middle, last] = peaks.each_ref().map(|counts| counts.get(name).copied().unwrap_or_default());
        table += &format!("\n{name:<24}{first:>6}{middle:>6}{last:>6}");
        if last > middle + TOLERANCE {
            growing.push(name.as_str());
        }
    }
    println!("{table}");
    require(growing.is_empty(), format_args!("these keep growing: {}", growing.join(", ")));
}
