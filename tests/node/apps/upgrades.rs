//! One server upgrades itself while an app writes rows: to good releases, to bad ones, and through kills and reboots.
//!
//! `BKO_STORIES=good,routes` runs only these of the [`PHASES`]. Each begins with whichever version is installed.

mod bad;
mod bundle;
mod drift;
mod good;
mod kills;
mod observe;
mod patch;
mod releases;
mod timer;

use std::path::Path;
use std::sync::Arc;

use anyhow::{Result, bail, ensure};
use bko_testkit::k3s::Size;
use bko_testkit::receivers::Https;
use bko_testkit::{Node, ROOT};
use serde_json::json;

use self::releases::Releases;
use crate::apps::server::owner;
use crate::apps::server::phases::{Phases, hold};
use crate::apps::unattended::{self, Server, within, witness};
use crate::apps::verify;
use bko_testkit::apps::world::World;

/// The disk is a sparse file. It has space for the unoptimised image of every release.
pub(crate) const SIZE: Size = Size { memory: 4 << 30, disk: 40 << 30 };

/// The word that chooses each phase, and what it shows.
const PHASES: [(&str, &str); 14] = [
    ("good", "a good release, without cluster verify"),
    ("executable", "a release whose executable does not start"),
    ("servers", "a release whose controller does not start"),
    ("migration", "a release whose migration fails"),
    ("sign-in", "a release that breaks sign-in"),
    ("routes", "a release that breaks the apps' routes"),
    ("signature", "a release with a wrong signature"),
    ("image", "cluster init with an image of the edge that does not exist"),
    ("drift", "a deleted and an edited object"),
    ("waiting", "a release that is too young, or outside the window"),
    ("verified", "a good release that restarts the edge, with cluster verify"),
    ("bundle", "a good release from a bundle"),
    ("kills", "ten kills and reboots"),
    (BY_HAND, "a bad and a good release for a person to try"),
];
/// This phase waits for a person, so it runs only if it is named.
const BY_HAND: &str = "by-hand";

const WHOLE_DAY: &str = "00:00-24:00";

/// What all phases share.
struct Scene<'a> {
    world: &'a World,
    /// The receiver of notifications.
    hook: &'a Https,
    releases: &'a Releases,
}

pub(crate) async fn a_server_upgrades_itself_or_returns(node: Arc<Node>) -> Result<()> {
    let chosen = chosen()?;
    unattended::run(node, async |world| {
        let phases = Phases::new(world);
        let outcome = Box::pin(story(world, &phases, &chosen)).await;
        phases.end(outcome)
    })
    .await
}

fn chosen() -> Result<Vec<(&'static str, &'static str)>> {
    let given = std::env::var("BKO_STORIES").unwrap_or_default();
    let words = Vec::from_iter(given.split([',', ' ']).filter(|word| !word.is_empty()));
    let known = PHASES.map(|(word, _)| word);
    ensure!(words.iter().all(|word| known.contains(word)), "BKO_STORIES is {given:?}; want some of {known:?}");
    let is_chosen = |word: &str| words.contains(&word) || (words.is_empty() && word != BY_HAND);
    Ok(PHASES.into_iter().filter(|(word, _)| is_chosen(word)).collect())
}

async fn story(world: &World, phases: &Phases<'_>, chosen: &[(&str, &str)]) -> Result<()> {
    let releases = world.stage("an executable, a key and a server for releases", Releases::serve(world)).await?;
    let values = json!({
        "prometheus": {"enabled": false},
        "apps": {"buckets": {"enabled": false}, "drains": {"enabled": false}},
        "upgrades": {
            "releases": releases.url(), "keys": [releases.public_key()],
            "automatic": "all", "window": WHOLE_DAY, "minAge": "1h",
        },
    });
    let server = Box::pin(Server::install(world, values)).await?;
    let scene = Scene { world, hook: &server.hook, releases: &releases };
    phases.needed("the owner signs up, and the timer is installed", finish_setup(world)).await?;
    for (word, what) in chosen {
        phases.needed("the server is ready for the next phase", reset(&scene)).await?;
        phases.optional(&format!("{word}: {what}"), run_phase(&scene, word)).await;
    }
    Ok(())
}

async fn finish_setup(world: &World) -> Result<()> {
    let link = world.sh("", "bko-install cluster owner-link").await?;
    owner::the_link_works_once(world, &link).await?;
    timer::command().map(drop)
}

async fn run_phase(scene: &Scene<'_>, word: &str) -> Result<()> {
    match word {
        "good" => Box::pin(good::without_verify(scene)).await,
        "executable" => Box::pin(bad::executable_does_not_start(scene)).await,
        "servers" => Box::pin(bad::controller_does_not_start(scene)).await,
        "migration" => Box::pin(bad::migration_fails(scene)).await,
        "sign-in" => Box::pin(bad::sign_in_breaks(scene)).await,
        "routes" => Box::pin(bad::routes_break(scene)).await,
        "signature" => Box::pin(bad::signature_is_wrong(scene)).await,
        "image" => Box::pin(bad::image_of_the_edge_is_missing(scene.world)).await,
        "drift" => Box::pin(drift::is_reported_once(scene)).await,
        "waiting" => Box::pin(good::waits_for_age_and_window(scene)).await,
        "verified" => Box::pin(good::with_verify(scene)).await,
        "bundle" => Box::pin(bundle::is_loaded_and_installed(scene)).await,
        "kills" => Box::pin(kills::every_upgrade_ends_on_one_version(scene)).await,
        BY_HAND => Box::pin(wait_for_a_person(scene)).await,
        _ => bail!("there is no phase {word:?}"),
    }
}

async fn wait_for_a_person(scene: &Scene<'_>) -> Result<()> {
    let broken = scene.releases.publish(scene.world, &[bad::BROKEN_ROUTES]).await?;
    let good = releases::version_after(&broken.parse::<semver::Version>()?)?;
    scene.releases.add(scene.world, &good, &[]).await?;
    verify::provide_images(scene.world).await?;
    eprintln!("release {broken} breaks the apps' routes, and release {good} works");
    hold().await;
    Ok(())
}

/// Deletes the last phase's release, and repairs what that phase has left if it failed.
async fn reset(scene: &Scene<'_>) -> Result<()> {
    let world = scene.world;
    scene.releases.withdraw(world).await?;
    let is_unfinished = within(3, "the cluster answers", async || observe::state(world).await).await?.running.is_some();
    if is_unfinished || Path::new(releases::DOWNLOADS).exists() {
        timer::run(world, timer::SKIP_VERIFY).await?;
    }
    let version = observe::executable_version(world).await?;
    if let Err(error) = observe::runs_only(world, &version).await {
        eprintln!("installing {version} again, because {error:#}");
        init(world, "").await?;
        observe::runs_only(world, &version).await?;
    }
    within(3, "the witness answers", async || witness::rows(world).await).await.map(drop)
}

/// The script for `cluster init` of the installed executable with these flags. It keeps the recorded values.
fn init_line(world: &World, flags: &str) -> String {
    let dns = world.internet.dns.address();
    format!("bko-install cluster init --dns-server {dns} {flags} 2>&1 | tee -a {ROOT}/logs/init.log")
}

async fn init(world: &World, flags: &str) -> Result<()> {
    world.ends(0, "", &init_line(world, flags)).await.map(drop)
}
