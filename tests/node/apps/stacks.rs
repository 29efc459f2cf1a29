//! The Compose files of `examples/stacks` run on a node, and come back after the server is lost.
//!
//! `BKO_STORIES="wordpress update"` runs only these of the [`STORIES`].

mod celery;
mod mosquitto;
pub(crate) mod rehearsed_update;
pub(crate) mod short;
pub(crate) mod stack;
mod update;
mod wordpress;

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_testkit::s3::S3;
use bko_testkit::{ADDRESS, Node, ROOT};
use futures::future::try_join_all;

use self::stack::Stack;
use crate::apps::policies;
use bko_testkit::apps::location;
use bko_testkit::apps::world::{World, all, mentions};

const STORIES: [&str; 6] = ["wordpress", "celery", "mosquitto", "isolation", "update", "lost"];

/// The archives of `tests/tools/stacks.sh`, with the images that they stand for.
const IMAGES: [(&str, &str); 5] = [
    ("wordpress", "wordpress:6-fpm"),
    ("nginx", "nginx:stable"),
    ("rabbitmq", "rabbitmq:3"),
    ("flower", "mher/flower:2.0"),
    ("mosquitto", "eclipse-mosquitto:2"),
];

/// The chosen stories, and those that they need.
fn chosen() -> Result<Vec<String>> {
    let words = std::env::var("BKO_STORIES").unwrap_or_default();
    let mut chosen: Vec<&str> = words.split_whitespace().collect();
    ensure!(chosen.iter().all(|word| STORIES.contains(word)), "BKO_STORIES is {words:?}; want some of {STORIES:?}");
    if chosen.is_empty() {
        chosen.extend(STORIES);
    }
    if chosen == ["lost"] {
        chosen.extend(["wordpress", "celery", "mosquitto"]);
    }
    if chosen.contains(&"isolation") {
        chosen.push("wordpress");
    }
    Ok(chosen.into_iter().map(str::to_owned).collect())
}

pub(crate) async fn compose_files_run_and_come_back(node: Arc<Node>) -> Result<()> {
    let chosen = chosen()?;
    let s3 = S3::start(node.tools(), ADDRESS).await?;
    let world = &World::new(node).await?;
    let _enforcer = policies::enforce(world).await?;
    let told = Box::pin(stories(world, &s3, &chosen)).await;
    if told.is_err() {
        eprintln!("{}", location::state(world).await);
    }
    told
}

/// Runs a story if it is chosen.
async fn run(chosen: &[String], name: &str, story: impl Future<Output = Result<()>>) -> Result<()> {
    if chosen.iter().any(|word| word == name) { Box::pin(story).await } else { Ok(()) }
}

/// A story that fails hides no other. The server is lost with each stack that has been deployed.
async fn stories(world: &World, s3: &S3, chosen: &[String]) -> Result<()> {
    tokio::try_join!(
        world.stage("images", push_images(world)),
        world.stage("init with a backup location", location::install(world, s3, "--set apps.buckets.enabled=false")),
    )?;
    let [blog, tasks, broker, twin, moving] =
        ["blog", "tasks", "broker", "twin", "moving"].map(|name| Stack { world, name });
    // Two lanes fill two cores.
    let first = async {
        let published = run(chosen, "wordpress", wordpress::story(blog)).await;
        all([published, run(chosen, "isolation", wordpress::copies_are_isolated(blog, twin)).await])
    };
    let second = async {
        all([
            run(chosen, "celery", celery::story(tasks)).await,
            run(chosen, "mosquitto", mosquitto::story(broker)).await,
            run(chosen, "update", update::story(moving)).await,
        ])
    };
    let (first, second) = tokio::join!(Box::pin(first), Box::pin(second));
    let lost = async {
        let mut running = Vec::new();
        for stack in [blog, tasks, broker, twin, moving] {
            if stack.is_running().await && [blog.name, tasks.name, broker.name].contains(&stack.name) {
                running.push(stack);
            } else {
                stack.destroy().await?;
            }
        }
        the_server_is_lost(world, s3, &running).await
    };
    all([first, second, run(chosen, "lost", lost).await])
}

async fn push_images(world: &World) -> Result<()> {
    world.import("mariadb.tar").await?;
    try_join_all(IMAGES.map(|(archive, image)| stack::push(world, archive, image))).await.map(drop)
}

async fn the_server_is_lost(world: &World, s3: &S3, stacks: &[Stack<'_>]) -> Result<()> {
    ensure!(!stacks.is_empty(), "no stack runs, so there is nothing to restore");
    let mut results = Vec::new();
    for stack in stacks {
        results.push(stack.stage("its data is backed up", stack.back_up()).await);
    }
    let archive = world.stage("the archive", world.ends(0, "", "bko-install cluster backup")).await;
    let restored = async {
        eprintln!("{}", archive?);
        world.stage("the server is lost", lose(world, s3)).await?;
        let printed = world.stage("one command", location::restore(world, s3, "")).await?;
        eprintln!("{printed}");
        all(stacks.iter().map(|stack| mentions(&printed, &[&format!("app {}: v", stack.name)])))
    };
    results.push(Box::pin(restored).await);
    for &stack in stacks {
        // After a restore that has failed, the stacks that do run still have something to show.
        if !stack.is_running().await {
            results.push(stack.stage("it runs again", stack.expect_running()).await);
            continue;
        }
        results.push(match stack.name {
            "blog" => stack.stage("the post and its picture are back", wordpress::a_reader_finds_the_post(stack)).await,
            "tasks" => stack.stage("tasks run again", celery::a_task_runs_and_flower_shows_it(stack)).await,
            _ => stack.stage("the message is back", mosquitto::the_port_has_the_message(stack)).await,
        });
    }
    all(results)
}

/// The images also vanish from the node and from their registry, so only the backup has them.
async fn lose(world: &World, s3: &S3) -> Result<()> {
    location::lose(world, s3).await?;
    let script = format!(
        "rm -r {ROOT}/registry/docker/registry/v2/repositories/{0}
        {1} images list --quiet | grep -E '/({0}/|stack-)' | xargs {1} images remove --sync",
        stack::FOLDER,
        location::ctr()
    );
    world.sh("", &script).await.map(drop)
}
