//! Each bad release ends on the old version without a command, and with one notification that names its fault.

use std::path::Path;

use anyhow::{Result, ensure};
use serde_json::Value;

use super::observe::{self, Inbox, with_traffic};
use super::patch::Edit;
use super::releases::{OLD_ENOUGH, PINNED_KEY, UNKNOWN_KEY, next_version};
use super::timer::{self, SKIP_VERIFY};
use super::{Scene, init_line};
use crate::apps::server::owner;
use bko_testkit::apps::world::{HOME, World, all, items, mentions};

pub(super) async fn executable_does_not_start(scene: &Scene<'_>) -> Result<()> {
    let version = next_version(scene.world).await?;
    let script = "echo 'error while loading shared libraries' >&2; exit 127";
    scene.releases.publish_script(scene.world, &version, script, PINNED_KEY, OLD_ENOUGH).await?;
    fails(scene, &version, &["does not start", "shared libraries"]).await
}

pub(super) async fn controller_does_not_start(scene: &Scene<'_>) -> Result<()> {
    let edit = Edit::Text { old: "- --roles=apps-controller", new: "- --roles=an-unknown-role" };
    let version = scene.releases.publish(scene.world, &[edit]).await?;
    fails(scene, &version, &["rolled back", "Deployment bko-apps/bko-apps"]).await
}

pub(super) async fn migration_fails(scene: &Scene<'_>) -> Result<()> {
    let edit = Edit::Migration { name: "always_fails", sql: "ALTER TABLE no_such_table ADD COLUMN note text;" };
    let version = scene.releases.publish(scene.world, &[edit]).await?;
    fails(scene, &version, &["still runs", "always_fails", "no_such_table"]).await
}

/// The migration succeeds and the console is ready. The owner can sign in again only if the database returns too.
pub(super) async fn sign_in_breaks(scene: &Scene<'_>) -> Result<()> {
    let sql = "ALTER TABLE sessions ADD CONSTRAINT broken CHECK (false) NOT VALID;";
    let version = scene.releases.publish(scene.world, &[Edit::Migration { name: "breaks_login", sql }]).await?;
    fails(scene, &version, &["rolled back", "signing in"]).await
}

/// The edge is ready and serves the console, but lacks a middleware that the route of each app names.
pub(super) const BROKEN_ROUTES: Edit = Edit::Text { old: "'retry': {'retry':", new: "'again': {'retry':" };

pub(super) async fn routes_break(scene: &Scene<'_>) -> Result<()> {
    let version = scene.releases.publish(scene.world, &[BROKEN_ROUTES]).await?;
    fails(scene, &version, &["rolled back", "app witness answered 200"]).await
}

pub(super) async fn signature_is_wrong(scene: &Scene<'_>) -> Result<()> {
    let (world, marker) = (scene.world, format!("{HOME}/untrusted-release-has-run"));
    let version = next_version(world).await?;
    scene.releases.publish_script(world, &version, &format!("touch {marker}"), UNKNOWN_KEY, OLD_ENOUGH).await?;
    let refused = Ending { code: 1, result: "untrusted", words: "signature" };
    let ended = old_version_stays(scene, [refused; 2], "A release of the platform was refused", &["signature"]).await;
    ensure!(!Path::new(&marker).exists(), "the release's executable has run");
    ended
}

/// How a run of the timer's command must end.
#[derive(Clone, Copy)]
struct Ending<'a> {
    code: i32,
    result: &'a str,
    words: &'a str,
}

/// The published release fails for this cause, and the next run leaves it alone.
async fn fails(scene: &Scene<'_>, version: &str, cause: &[&str]) -> Result<()> {
    let endings = [
        Ending { code: 1, result: "failed", words: version },
        Ending { code: 0, result: "waiting", words: "has failed before" },
    ];
    old_version_stays(scene, endings, &format!("The upgrade to {version} failed"), cause).await
}

/// Runs the timer's command twice. Beside the news of the release, one notification of any kind may arrive.
async fn old_version_stays(scene: &Scene<'_>, endings: [Ending<'_>; 2], title: &str, cause: &[&str]) -> Result<()> {
    let (world, [first, second]) = (scene.world, endings);
    let (old, inbox) = (observe::executable_version(world).await?, Inbox::open(scene.hook)?);
    let run = async |Ending { code, result, words }: Ending<'_>| -> Result<()> {
        timer::run(world, SKIP_VERIFY).await?.has_ended(code, result, words)
    };
    let attempts = async {
        all([
            run(first).await,
            owner::signs_in(world).await,
            observe::runs_only(world, &old).await,
            inbox.has_only(observe::is_not_news, title, cause).await,
        ])?;
        let before = observe::record(world).await?;
        run(second).await?;
        ensure!(observe::record(world).await? == before, "the second run has changed the installation");
        Ok(())
    };
    with_traffic(world, attempts).await?;
    inbox.has_only(observe::is_not_news, title, cause).await
}

/// On one server the edge has one pod, which must stop before its successor can start.
pub(super) async fn image_of_the_edge_is_missing(world: &World) -> Result<()> {
    let image = format!("{}/library/traefik:no-such-tag", world.node.registry_address());
    let before = edge_pods(world).await?;
    let init = async {
        let script = format!("! {}", init_line(world, &format!("--set edge.image={image}")));
        mentions(&world.ends(0, "", &script).await?, &["cannot pull image", &image])
    };
    let failures = with_traffic(world, init).await?.failures;
    ensure!(failures.is_empty(), "these requests have failed: {failures:#?}");
    ensure!(edge_pods(world).await? == before, "the edge's pod was replaced");
    let overrides = observe::record(world).await?["overrides"].to_string();
    ensure!(!overrides.contains(&image), "the next run would use the image: {overrides}");
    observe::runs_only(world, &observe::executable_version(world).await?).await
}

/// Their UIDs.
async fn edge_pods(world: &World) -> Result<Vec<Value>> {
    let pods =
        world.get("/api/v1/namespaces/bko-apps-edge/pods?labelSelector=app.kubernetes.io/name%3Dbko-edge").await?;
    let uids = Vec::from_iter(items(&pods["items"]).iter().map(|pod| pod["metadata"]["uid"].clone()));
    ensure!(!uids.is_empty(), "the edge has no pod");
    Ok(uids)
}
