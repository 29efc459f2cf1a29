//! What NetworkPolicies let through between the pods of a world.

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::edge::ADMIN_PORT;
use bko_testkit::installation::{BUILDS, OPERATOR};
use bko_testkit::policies::end;
use bko_testkit::process::Process;
use bko_testkit::{eventually, load_balancer};
use futures::future::try_join_all;
use serde_json::{Value, json};

use bko_testkit::apps::world::{World, items, name, text};

/// Every later stage runs under the policies, and so shows that they let a deploy, a request and a wake through.
pub(crate) async fn enforce(world: &World) -> Result<Process> {
    bko_testkit::policies::enforce(&world.node).await
}

pub(crate) async fn connects(world: &World, from: &Value, to: &Value, port: u16) -> Result<bool> {
    let script = format!("if busybox nc -w 3 {} {port} -e true; then echo open; fi", text(&to["status"]["podIP"]));
    Ok(world.node.exec(text(&from["metadata"]["namespace"]), name(from), ["sh", "-c", &script]).await?.contains("open"))
}

/// Ends the enforcement.
pub(crate) async fn keep_projects_apart(world: &World, controller: Process) -> Result<()> {
    let pod = async |namespace: &str, labels: &str| {
        let query = format!("labelSelector={labels}&fieldSelector=status.phase%3DRunning");
        let list = world.get(&format!("/api/v1/namespaces/{namespace}/pods?{query}")).await?;
        let lasting = items(&list["items"]).iter().find(|pod| pod["metadata"]["deletionTimestamp"].is_null());
        lasting.cloned().with_context(|| format!("{namespace} has no pod with {labels}"))
    };
    let web = pod("app-hello", "shpyrd.io/process%3Dweb").await?;
    let worker = pod("app-hello", "shpyrd.io/process%3Dworker").await?;
    let stranger = pod("app-other", "shpyrd.io/process%3Dweb").await?;
    let farm = pod(OPERATOR, "app.kubernetes.io/component%3Dbuildd").await?;
    let registry = pod("bko-apps", "app.kubernetes.io/name%3Dbko-apps-registry").await?;
    let daemon = pod(BUILDS, "").await?;
    let edge = pod("bko-apps-edge", "").await?;
    let console = pod("bko-console", "").await?;
    let closed = [
        (&stranger, &web, 8080),
        (&web, &stranger, 8080),
        (&daemon, &web, 8080),
        (&web, &farm, 8443),
        (&web, &daemon, 1234),
        (&web, &registry, 5001),
        (&web, &edge, ADMIN_PORT),
        (&web, &console, 8080),
    ];
    let is = async |want: bool, (from, to, port): (&Value, &Value, u16)| {
        ensure!(connects(world, from, to, port).await? == want, "{} to {}:{port}: want {want}", name(from), name(to));
        Ok(())
    };
    let opens = async |way| eventually("a connection", async || is(true, way).await).await;
    // kube-proxy leads this address to a pod of the edge.
    let balancer = json!({"metadata": {"name": "the load balancer"}, "status": {"podIP": load_balancer::ADDRESS}});
    try_join_all([(&worker, &web, 8080), (&worker, &balancer, 443), (&daemon, &balancer, 443)].map(opens)).await?;
    try_join_all(closed.map(|way| is(false, way))).await?;

    world.sh("", r#"kubectl -n app-hello patch app hello --type merge -p '{"spec": {"allow": ["other"]}}'"#).await?;
    opens((&stranger, &web, 8080)).await?;

    // Nothing but the policies has closed them.
    end(controller).await?;
    try_join_all(closed.map(opens)).await.map(drop)
}
