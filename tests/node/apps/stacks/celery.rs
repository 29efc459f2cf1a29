//! An API with a Celery worker, RabbitMQ, and Flower on a second public host.

use anyhow::{Context as _, Result, ensure};
use bko_testkit::eventually;

use super::stack::Stack;
use crate::apps::edge::traefik;
use bko_testkit::apps::world::{mentions, name, text};

pub(super) async fn story(tasks: Stack<'_>) -> Result<()> {
    tasks.deploy("celery").await?;
    tasks.stage("a task runs, and Flower shows it", a_task_runs_and_flower_shows_it(tasks)).await?;
    tasks.stage("a message outlasts a restart", a_message_outlasts_a_restart(tasks)).await
}

/// A line for the process `web`, which runs a statement with a durable `queue`.
fn with_queue(statement: &str) -> String {
    let connection =
        r#"kombu.Connection(os.environ["CELERY_BROKER_URL"], transport_options={"confirm_publish": True})"#;
    format!("python -c 'import kombu, os; queue = {connection}.SimpleQueue(\"kept\"); {statement}'")
}

async fn a_message_outlasts_a_restart(tasks: Stack<'_>) -> Result<()> {
    tasks.exec("web", &with_queue(r#"queue.put("precious")"#)).await?;
    let before = tasks.pod("rabbitmq").await?;
    tasks.app(0, "restart").await?;
    ensure!(name(&tasks.pod("rabbitmq").await?) != name(&before), "RabbitMQ has not restarted");
    let read = with_queue("print(queue.get(timeout=5).payload)");
    eventually("the queue has the message", async || mentions(&tasks.exec("web", &read).await?, &["precious"])).await
}

pub(super) async fn a_task_runs_and_flower_shows_it(tasks: Stack<'_>) -> Result<()> {
    let (world, host) = (tasks.world, tasks.host());
    let status = world.app(tasks.name).await?["status"].take();
    let flower = text(&status["sites"]["flower"]["url"]).trim_end_matches('/');
    let flower_host = flower.strip_prefix("https://").context("Flower has no public host")?;
    traefik::answers(world, &world.internet.pebble.root, &host, 200).await?;
    // Flower itself asks for a login.
    traefik::answers(world, &world.internet.pebble.root, flower_host, 401).await?;

    let login = tasks.exec("flower", "printenv FLOWER_BASIC_AUTH").await?;
    let (user, password) = login.split_once(':').context("Flower has no password")?;
    let client = world.internet.visitor()?.build()?;
    // Flower misses the tasks that run before it listens, so each try sends one.
    eventually("Flower shows a task that has succeeded", async || {
        let sum = client.get(format!("https://{host}/add/40/2")).send().await?.text().await?;
        ensure!(sum == "42\n", "the API answers {sum:?}");
        let listed = client.get(format!("{flower}/api/tasks")).basic_auth(user, Some(password)).send().await?;
        mentions(&listed.text().await?, &[r#""state": "SUCCESS""#, r#""result": "42""#])
    })
    .await
}
