//! The whole cluster is lost under writes, and one command brings it back from Garage.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::s3::{Mode, S3};
use bko_testkit::{ADDRESS, Node};
use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use crate::apps::edge::Project;
use crate::apps::filled::{self, APP};
use crate::apps::writes::{self, Row, Writer};
use crate::apps::{addons, policies};
use bko_testkit::apps::location;
use bko_testkit::apps::world::{World, all, items, mentions, ready};

/// Of a database's writes.
const MOST_LOST: SignedDuration = SignedDuration::from_secs(60);
/// A database of PostgreSQL 18 that has not seen its first night, and so has no dump.
const YOUNG: &str = "young";

pub(crate) async fn a_cluster_that_is_lost_under_writes_comes_back(node: Arc<Node>) -> Result<()> {
    let world = &World::new(node).await?;
    let (_enforcer, s3) = (policies::enforce(world).await?, S3::garage(world.node.tools(), ADDRESS).await?);
    let told = Box::pin(story(world, &s3)).await;
    if told.is_err() {
        eprintln!("{}", location::state(world).await);
    }
    told
}

async fn story(world: &World, s3: &S3) -> Result<()> {
    world.stage("init", filled::install(world, s3, "")).await?;
    world.stage("an app with data of every kind", filled::deploy(world, 15)).await?;
    world.stage("a database of PostgreSQL 18", filled::database(world, YOUNG, 18)).await?;
    let (old, young) = tokio::try_join!(Writer::start(world, APP, "db"), Writer::start(world, APP, YOUNG))?;
    world.stage("the night's backups", back_up(world)).await?;
    // So neither a dump nor a base is new enough.
    let later = Timestamp::now() + MOST_LOST;
    let (release, contents) = (running(world).await?, filled::contents(world).await?);
    while Timestamp::now() < later {
        old.wrote(10).await?;
    }

    s3.set(Mode::Down);
    let (old, young) = tokio::try_join!(old.stop(), young.stop())?;
    world.stage("the cluster is lost", location::lose(world, s3)).await?;
    let printed = world.stage("one command", location::restore(world, s3, "")).await?;
    let same_data = async { filled::same(&filled::contents(world).await?, &contents) };
    all([
        mentions(&printed, &[&format!("app {APP}: v1 is responding at https://")]),
        world.stage("the same release, with no build", runs_as_before(world, &release)).await,
        world.stage("the rows of PostgreSQL 15", few_rows_are_lost(world, "db", &old)).await,
        world.stage("the rows of PostgreSQL 18", few_rows_are_lost(world, YOUNG, &young)).await,
        world.stage("the same files and objects", same_data).await,
        world.stage("it is backed up again", goes_on(world)).await,
    ])
}

async fn back_up(world: &World) -> Result<()> {
    filled::back_up(world, 0).await?;
    mentions(&world.ends(0, "", "bko-install cluster backup").await?, &["the archive contains the image of v1"])
}

/// The numbers of its releases, and what the node says that `web` runs.
async fn running(world: &World) -> Result<Value> {
    let (status, pods) = (world.app(APP).await?["status"].take(), world.pods(APP, "web").await?);
    let image = &pods.first().context("web has no pod")?["status"]["containerStatuses"][0]["imageID"];
    ensure!(image.as_str().is_some_and(|image| image.contains("@sha256:")), "{image}");
    Ok(json!([status["liveRelease"], status["latestRelease"], image]))
}

async fn runs_as_before(world: &World, want: &Value) -> Result<()> {
    let found = running(world).await?;
    ensure!(found == *want, "it runs {found}, want {want}");
    let builds = world.object(APP, "builds").await?;
    let is_restored = |build: &Value| build["metadata"]["annotations"]["bko-install/restored"].is_string();
    ensure!(matches!(items(&builds["items"]), [only] if is_restored(only)), "it was built again: {builds}");
    let project = Project { world, name: APP };
    project.serves(&project.host()).await
}

async fn few_rows_are_lost(world: &World, database: &str, rows: &[Row]) -> Result<()> {
    let object = world.object(APP, &format!("postgres/{database}")).await?;
    ensure!(ready(&object)["status"] == "True", "the restore has ended before it is filled: {}", object["status"]);
    let ids = writes::ids(world, APP, database).await?;
    ensure!(ids.iter().eq(rows.iter().map(|row| &row.id).take(ids.len())), "these are not its first rows: {ids:?}");
    let last = rows.last().context("nothing was written")?.acknowledged;
    let lost = rows.get(ids.len()).map_or(SignedDuration::ZERO, |first| last.duration_since(first.acknowledged));
    eprintln!("{database} has {} of {} rows, and lacks {:.1} s of writes", ids.len(), rows.len(), lost.as_secs_f64());
    ensure!(lost <= MOST_LOST, "{database} has lost {lost:#} of writes");
    Ok(())
}

async fn goes_on(world: &World) -> Result<()> {
    mentions(&addons::page(world, APP).await?, &["row: the first\n"])?;
    filled::grow(world).await?;
    filled::back_up(world, 0).await?;
    filled::app(world, 0, &format!("pg backup {YOUNG}")).await?;
    tokio::try_join!(filled::streams(world, "db"), filled::streams(world, YOUNG))?;
    world.ends(0, "", "bko-install cluster backup").await?;
    filled::all_is_safe(world).await
}
