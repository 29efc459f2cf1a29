//! Upgrades are killed, and the server rebooted, at ten random moments. `BKO_SEED` chooses other moments.
//!
//! An upgrade takes minutes, so each is killed several times. It is continued three times, and then rolled back.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use bko_core::upgrade::{Journal, Step};
use bko_testkit::{eventually, k3s};
use fastrand::Rng;
use tokio::time::{sleep, timeout};

use super::Scene;
use super::observe::{self, Inbox, with_traffic};
use super::patch::Edit;
use super::releases::{DOWNLOADS, INSTALLED};
use super::timer::{self, Run, SKIP_VERIFY};
use crate::apps::server::owner;
use crate::apps::unattended::{within, witness};
use bko_testkit::apps::world::{World, all};

const KILLS: usize = 10;
/// The timer's `OnBootSec`. The next run begins sooner if the app answers by then.
const BOOT_DELAY: Duration = Duration::from_secs(60);

/// With it, each rollback must also return the console's database.
const MIGRATION: Edit = Edit::Migration { name: "harmless_one", sql: "CREATE TABLE notes (id bigint PRIMARY KEY);" };

/// What a run must have reached before it is killed.
#[derive(Clone, Copy, Debug)]
enum Milestone {
    Download,
    Journal(Step),
    NewExecutable,
}

/// A milestone, and how many milliseconds later the kill comes at most.
type Moment = (Milestone, u64);

const UNTIL_ROLLED_BACK: &[Moment] = &[
    (Milestone::Journal(Step::Prepare), 10_000),
    (Milestone::Journal(Step::Apply), 60_000),
    (Milestone::Journal(Step::Apply), 120_000),
    (Milestone::Journal(Step::Check), 15_000),
    (Milestone::Journal(Step::Rollback), 20_000),
    (Milestone::Journal(Step::Rollback), 3_000),
];
const UNTIL_UPGRADED: &[Moment] = &[
    (Milestone::Download, 5_000),
    (Milestone::Journal(Step::Apply), 120_000),
    (Milestone::Journal(Step::Check), 15_000),
    (Milestone::NewExecutable, 10),
];
/// They make up for the moments that an upgrade has ended before.
const SPARE: &[Moment] = &[(Milestone::Journal(Step::Apply), 60_000); 3];

/// The source of the moments, and how many kills there were.
struct Killer {
    seed: u64,
    random: Rng,
    kills: usize,
}

pub(super) async fn every_upgrade_ends_on_one_version(scene: &Scene<'_>) -> Result<()> {
    let world = scene.world;
    let seed = std::env::var("BKO_SEED").map_or(Ok(1), |seed| seed.parse::<u64>())?;
    let mut killer = Killer { seed, random: Rng::with_seed(seed), kills: 0 };
    let (mut release, mut results) = (scene.releases.publish(world, &[MIGRATION]).await?, Vec::new());
    for moments in [UNTIL_ROLLED_BACK, UNTIL_UPGRADED, SPARE, SPARE] {
        let moments = &moments[..moments.len().min(KILLS - killer.kills)];
        if moments.is_empty() {
            break;
        }
        if observe::executable_version(world).await? == release {
            release = scene.releases.publish(world, &[MIGRATION]).await?;
        }
        let upgrade = with_traffic(world, interrupt_upgrade(scene, &mut killer, &release, moments));
        results.push(world.stage(&format!("an interrupted upgrade to {release}"), upgrade).await.map(drop));
    }
    all(results)?;
    ensure!(killer.kills == KILLS, "only {} runs were killed before they ended", killer.kills);
    // Interruptions do not count against a release.
    if observe::executable_version(world).await? != release {
        timer::run(world, SKIP_VERIFY).await?.has_ended(0, "upgraded", &release)?;
    }
    observe::runs_only(world, &release).await
}

/// One upgrade from its start to its end, which must be on the old version or on the release.
async fn interrupt_upgrade(scene: &Scene<'_>, killer: &mut Killer, release: &str, moments: &[Moment]) -> Result<()> {
    let world = scene.world;
    let (old, inbox) = (observe::executable_version(world).await?, Inbox::open(scene.hook)?);
    let last = Box::pin(killer.run_to_the_end(world, moments)).await?;
    let (version, title) = match last.result() {
        // A run that is killed after it has ended its journal leaves nothing to the next.
        "upgraded" | "upToDate" => (release, format!("The platform was upgraded to {release}")),
        "interrupted" => (old.as_str(), format!("The upgrade to {release} was interrupted")),
        other => bail!("the last run has ended with the result {other:?}"),
    };
    all([
        observe::runs_only(world, version).await,
        within(3, "the owner signs in", async || owner::signs_in(world).await).await,
        inbox.has_only(observe::is_result_of_upgrade, &title, &[]).await,
    ])
}

impl Killer {
    /// Kills one run at each moment. Returns the first run that has ended by itself.
    async fn run_to_the_end(&mut self, world: &World, moments: &[Moment]) -> Result<Run> {
        for &(milestone, most) in moments {
            let delay = Duration::from_millis(self.random.u64(..=most));
            let journal = eventually("the cluster answers", async || observe::state(world).await).await?.running;
            let moment = await_moment(world, milestone, delay, journal.map(|journal| journal.resumes));
            let what = format!("a kill {delay:?} after {milestone:?}, with BKO_SEED={}", self.seed);
            let run = world.stage(&what, timer::run_until(world, SKIP_VERIFY, moment)).await?;
            if !run.was_killed() {
                return Ok(run);
            }
            self.kills += 1;
            world.stage(&format!("reboot {}", self.kills), k3s::restart(&world.node)).await?;
            let answers = within(2, "the witness answers", async || witness::rows(world).await);
            drop(timeout(BOOT_DELAY, Box::pin(answers)).await);
        }
        world.stage("the next run", timer::run(world, SKIP_VERIFY)).await
    }
}

/// `resumes` is that of the journal which the last run has left.
async fn await_moment(world: &World, milestone: Milestone, delay: Duration, resumes: Option<u32>) -> Result<()> {
    match milestone {
        Milestone::Download => {
            while !Path::new(DOWNLOADS).exists() {
                sleep(Duration::from_millis(50)).await;
            }
            sleep(delay).await;
        }
        Milestone::Journal(step) => {
            let position = |journal: &Journal| (journal.step as u8).cmp(&(step as u8));
            await_journal(world, |journal| Some(journal.resumes) > resumes && position(journal).is_ge()).await;
            // A step that ends sooner is killed at its end, so that the later steps are left for later kills.
            timeout(delay, await_journal(world, |journal| position(journal).is_gt())).await.unwrap_or_default();
        }
        Milestone::NewExecutable => {
            let old = std::fs::metadata(INSTALLED)?.ino();
            while std::fs::metadata(INSTALLED)?.ino() == old {
                sleep(Duration::from_millis(2)).await;
            }
            sleep(delay).await;
        }
    }
    Ok(())
}

async fn await_journal(world: &World, is_wanted: impl Fn(&Journal) -> bool) {
    while !observe::state(world).await.is_ok_and(|state| state.running.as_ref().is_some_and(&is_wanted)) {
        sleep(Duration::from_millis(300)).await;
    }
}
