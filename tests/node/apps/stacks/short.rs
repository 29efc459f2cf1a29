//! A stack of three small services, from images that every story has.

use anyhow::{Result, ensure};
use bko_testkit::eventually;

use super::stack::Stack;
use bko_testkit::apps::world::{CLIENTS, World, mentions, name, write};

/// `seed` finds `curl` only if the volume was filled from its image, and `store` exits if `seed` has not finished.
const COMPOSE: &str = r#"
services:
  seed:
    image: REGISTRY/CLIENTS
    user: root
    command: [sh, -ec, "sleep 2; ls /usr/bin/curl >/usr/bin/note"]
    volumes: ["shared:/usr/bin"]
  store:
    image: REGISTRY/library/busybox:1.37
    command: [sh, -ec, "test -f /srv/note; trap 'exit 0' TERM; httpd -f -p 7000 -h /srv & wait"]
    volumes: ["shared:/srv:ro"]
    healthcheck: {test: [CMD, wget, -qO-, "http://127.0.0.1:7000/note"], interval: 1s}
    depends_on: {seed: {condition: service_completed_successfully}}
  web:
    image: REGISTRY/CLIENTS
    command: [sh, -ec, "trap 'exit 0' TERM; httpd -f -p 8000 -h /etc & wait"]
    environment: {GREETING: "${GREETING:?}"}
    expose: ["8000"]
    depends_on: {store: {condition: service_healthy}}
volumes: {shared: {}}
"#;

pub(crate) async fn services_start_in_order_and_restart_alone(world: &World) -> Result<()> {
    let stack = Stack { world, name: "trio" };
    stack.stage("a Compose file is deployed", deploy(stack)).await?;
    stack.stage("a config var restarts one service", only_web_restarts(stack)).await?;
    stack.destroy().await
}

async fn deploy(stack: Stack<'_>) -> Result<()> {
    let compose = COMPOSE.replace("REGISTRY", stack.world.node.registry_address()).replace("CLIENTS", CLIENTS);
    write(&format!("{}/compose.yaml", stack.name), compose)?;
    stack.init().await?;
    stack.world.sh(stack.name, "echo 'rollout: {watch: 0s}' >>shpyrd.yaml").await?;
    stack.app(0, "config set GREETING=hello").await?;
    stack.app(0, "deploy").await?;

    let fetch = "curl --fail --silent --show-error --retry 10 --retry-all-errors http://store:7000/note";
    let seen = stack.exec("web", &format!("echo $GREETING; {fetch}")).await?;
    ensure!(seen == "hello\n/usr/bin/curl", "web sees {seen:?}");
    let (store, web) = (stack.pod("store").await?, stack.pod("web").await?);
    let container = &store["status"]["containerStatuses"][0];
    ensure!(container["restartCount"] == 0, "store has not waited for seed: {container}");
    let (started, created) = (&container["state"]["running"]["startedAt"], &web["metadata"]["creationTimestamp"]);
    ensure!(started.as_str() <= created.as_str(), "web was created at {created}, but store started at {started}");
    Ok(())
}

async fn only_web_restarts(stack: Stack<'_>) -> Result<()> {
    let before = stack.pod("store").await?;
    stack.app(0, "config set GREETING=welcome").await?;
    let has_changed = async || mentions(&stack.exec("web", "echo $GREETING").await?, &["welcome"]);
    eventually("web has the new value", has_changed).await?;
    let after = stack.pod("store").await?;
    ensure!(name(&before) == name(&after), "store has restarted");
    Ok(())
}
