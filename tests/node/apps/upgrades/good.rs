//! Good releases are installed without a command, once the owner's rules allow it.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use anyhow::{Result, ensure};
use jiff::Timestamp;
use tokio::time::sleep;

use super::observe::{self, Inbox, with_traffic};
use super::patch::Edit;
use super::releases::{OLD_ENOUGH, PINNED_KEY, next_version};
use super::timer::{self, SKIP_VERIFY};
use super::{Scene, WHOLE_DAY, init};
use crate::apps::server::owner;
use crate::apps::verify;
use bko_testkit::apps::world::{World, all};

/// How much longer than in a restart of the edge the app may be away. In an upgrade the edge starts beside other pods.
const ABSENCE_TOLERANCE: Duration = Duration::from_secs(10);

const RESTART_EDGE: &str = "kubectl -n bko-apps-edge delete pods -l app.kubernetes.io/name=bko-edge
    kubectl -n bko-apps-edge rollout status deployment/bko-edge";

pub(super) async fn without_verify(scene: &Scene<'_>) -> Result<()> {
    upgrade(scene, &[], SKIP_VERIFY).await
}

/// The release changes the edge's configuration, and so replaces its only pod.
pub(super) async fn with_verify(scene: &Scene<'_>) -> Result<()> {
    verify::provide_images(scene.world).await?;
    let edits = [Edit::Text { old: "'throttleDuration': '200ms'", new: "'throttleDuration': '199ms'" }];
    let mut required = BTreeSet::new();
    tokio::select! {
        upgraded = Box::pin(upgrade(scene, &edits, "")) => upgraded?,
        never = follow_required_checks(scene.world, &mut required) => match never {},
    }
    eprintln!("the upgrade has required {required:?}");
    let wanted = ["sign-in", "public-sign-in", "verify/deploy", "verify/database"];
    ensure!(wanted.iter().all(|check| required.contains(*check)), "want {wanted:?} among {required:?}");
    Ok(())
}

/// Collects the checks that passed before the upgrade. Only those are required of the release.
async fn follow_required_checks(world: &World, required: &mut BTreeSet<String>) -> Infallible {
    loop {
        if let Some(journal) = observe::state(world).await.ok().and_then(|state| state.running) {
            required.extend(journal.working);
        }
        sleep(Duration::from_secs(10)).await;
    }
}

async fn upgrade(scene: &Scene<'_>, edits: &[Edit], flags: &str) -> Result<()> {
    let world = scene.world;
    let version = scene.releases.publish(world, edits).await?;
    let restart = with_traffic(world, async { world.sh("", RESTART_EDGE).await.map(drop) });
    let restart = world.stage("a restart of the edge", restart).await?.longest_absence;

    let inbox = Inbox::open(scene.hook)?;
    let upgrade = with_traffic(world, async {
        timer::run(world, flags).await?.has_ended(0, "upgraded", &version)?;
        observe::runs_only(world, &version).await
    });
    let absence = world.stage(&format!("the upgrade to {version}"), upgrade).await?.longest_absence;
    let is_short = || -> Result<()> {
        let is_within = absence <= restart + ABSENCE_TOLERANCE;
        ensure!(is_within, "the app was away for {absence:?}, but only for {restart:?} in a restart of the edge");
        Ok(())
    };
    let title = format!("The platform was upgraded to {version}");
    all([
        is_short(),
        owner::signs_in(world).await,
        timer::run(world, flags).await.and_then(|run| run.has_ended(0, "upToDate", "")),
        inbox.has_only(observe::is_result_of_upgrade, &title, &[]).await,
    ])
}

/// The release would fail at once, so any attempt would show.
pub(super) async fn waits_for_age_and_window(scene: &Scene<'_>) -> Result<()> {
    let Scene { world, hook, releases } = *scene;
    let (installed, version) = (observe::executable_version(world).await?, next_version(world).await?);
    let inbox = Inbox::open(hook)?;
    releases.publish_script(world, &version, "exit 1", PINNED_KEY, "now").await?;
    let is_too_young = timer::run(world, "").await?.has_ended(0, "waiting", "upgrades.minAge");

    releases.publish_script(world, &version, "exit 1", PINNED_KEY, OLD_ENOUGH).await?;
    let hour = (Timestamp::now().as_second() / 3600 + 12) % 24;
    init(world, &format!("--set upgrades.window={hour:02}:00-{:02}:00", hour + 1)).await?;
    let is_outside = timer::run(world, "").await.and_then(|run| run.has_ended(0, "waiting", "outside upgrades.window"));
    let reopened = init(world, &format!("--set upgrades.window={WHOLE_DAY}")).await;

    let title = format!("Version {version} of the platform is available");
    all([
        is_too_young,
        is_outside,
        reopened,
        observe::runs_only(world, &installed).await,
        inbox.has_only(observe::is_about_upgrades, &title, &[]).await,
    ])
}
