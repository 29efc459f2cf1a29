//! The platform as `docs/operate/nodes.md` installs it, under builds and requests, while its nodes come and go.

mod builds;
mod placement;
mod traffic;

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::api::MANAGER;
use bko_apps_core::config::NAMESPACE;
use bko_apps_core::edge;
use bko_farm_core::names::LEASE;
use bko_testkit::installation::{BUILDS, OPERATOR};
use bko_testkit::{Family, Nodes, eventually, in_time, load_balancer};
use serde_json::{Value, json};

use self::builds::Build;
use self::placement::{GATEWAYS, WEB, leader, nodes_of, only_on, pods};
use self::traffic::{APP, Traffic};
use bko_testkit::apps::internet::PUBLIC;
use bko_testkit::apps::world::{ECHO, World, items, mentions, name, text, write};

const FLAGS: &str = "--values production.yaml --values here.yaml";
const NODES: [&str; 3] = ["node1", "node2", "node3"];

pub(crate) async fn builds_and_apps_outlive_their_nodes(nodes: Arc<Nodes>) -> Result<()> {
    let world = World::new(nodes.node()).await?;
    let told = Box::pin(story(&world, &nodes)).await;
    if told.is_err() {
        eprintln!("{}{}", world.state().await, world.sh("", "kubectl get nodes,pdb,pods -A -o wide").await?);
    }
    told
}

async fn story(world: &World, nodes: &Nodes) -> Result<()> {
    world.stage("init", install(world)).await?;
    world.stage("deploy", deploy(world)).await?;
    // As an upgrade of the cluster does. So each part with one pod is evicted beside an instance of the app.
    for node in NODES {
        world.stage(&format!("drain {node}"), drain(world, node)).await?;
    }
    world.stage("the node of the apps' leader is cut off", cut_off(world, nodes)).await?;
    let dead = world.stage("the node of the farm's leader is killed", kill(world, nodes)).await?;
    world.stage("a node joins", join(world, nodes)).await?;
    world.stage("init while a node is dead", init_without(world, &dead)).await
}

/// A block of the page with these words.
fn documented(words: &str) -> Result<String> {
    let page = std::fs::read_to_string("docs/operate/nodes.md")?;
    let mut blocks = page.split("```").skip(1).step_by(2).filter_map(|block| Some(block.split_once('\n')?.1));
    Ok(blocks.find(|block| block.contains(words)).with_context(|| format!("no block has {words:?}"))?.to_owned())
}

async fn install(world: &World) -> Result<()> {
    write("production.yaml", documented("replicas:")?)?;
    let address = Family::chosen().pick("10.96.0.50", "fd00:96::32");
    // The nodes share every path but containerd's. An idle daemon would take room from later ones.
    let here = json!({"apps.registry.clusterIP": address, "apps.nodes.crioPath": "", "projects.idleSeconds": 10});
    write("here.yaml", here.to_string())?;
    let (flags, balancer) = (format!("{FLAGS} {PUBLIC}"), Family::chosen().balancer().to_string());
    let cloud = load_balancer::assign(world.node.client(), edge::NAMESPACE, edge::NAME, &balancer);
    // Three nodes on one machine may need longer than a command of a test is given.
    let init = async {
        let ended = world.shell("", &world.init_line(&flags))?.output().await?;
        ensure!(ended.status.success(), "{}", String::from_utf8_lossy(&[ended.stdout, ended.stderr].concat()));
        Ok(())
    };
    tokio::try_join!(init, cloud)?;
    builds::prepare(world).await
}

/// The app is built in the farm, so only the platform's registry has its image. It ends at once on SIGTERM.
async fn deploy(world: &World) -> Result<()> {
    let dockerfile = format!("FROM {}/{ECHO}\nCOPY shpyrd.yaml /\n", world.node.registry_address());
    write(&format!("{APP}/Dockerfile"), dockerfile)?;
    // On a busy machine kube-proxy may send requests to an ending pod for longer than the default allows.
    let web =
        json!({"replicas": 3, "port": 8080, "healthCheck": {"path": "/ok", "shutdownDelay": "15s"}, "size": "tiny"});
    write(&format!("{APP}/shpyrd.yaml"), json!({"name": APP, "processes": {"web": web}}).to_string())?;
    let commit = "git init --quiet; git add .; git commit --quiet --message Begin";
    world.sh(APP, &format!("{commit}; bko-install app create {APP}; bko-install app deploy")).await?;
    Traffic::start(world).await?.recovers().await
}

/// Makes sure that the node has an instance of the app. Kubernetes spreads them only when they start.
async fn has_an_instance(world: &World, node: &str) -> Result<()> {
    eventually(&format!("{node} has an instance"), async || {
        if !nodes_of(world, WEB).await?.iter().any(|it| it == node) {
            world.sh(APP, "bko-install app restart").await?;
        }
        let nodes = nodes_of(world, WEB).await?;
        ensure!(nodes.iter().any(|it| it == node), "they are on {nodes:?}");
        Ok(())
    })
    .await
}

/// Begins a build whose daemon and gateway are both on other nodes.
async fn build_beside(world: &World, node: &str, project: &str) -> Result<Build> {
    let gateways = nodes_of(world, GATEWAYS).await?;
    let other = gateways.iter().find(|it| *it != node).with_context(|| format!("all gateways are on {node}"))?;
    Build::begin(world, project, other, other).await
}

/// No request fails, and no build: the drain waits for those that have their daemon or their gateway on the node.
async fn drain(world: &World, node: &str) -> Result<()> {
    has_an_instance(world, node).await?;
    let gateways = nodes_of(world, GATEWAYS).await?;
    let other = gateways.iter().find(|it| *it != node).with_context(|| format!("all gateways are on {node}"))?;
    let near = if gateways.iter().any(|it| it == node) { node } else { other };
    let here = Build::begin(world, &format!("on-{node}"), node, other).await?;
    let elsewhere = Build::begin(world, &format!("through-{node}"), other, near).await?;
    let traffic = Traffic::start(world).await?;
    traffic.flows().await?;

    let mut drain = world
        .shell("", &(documented("kubectl drain")?.replace("NODE", node).trim().to_owned() + " >drain.log 2>&1"))?
        .spawn()?;
    eventually("all have left but those that builds use", async || {
        let all = world.get(&format!("/api/v1/pods?fieldSelector=spec.nodeName%3D{node}")).await?;
        let may_stay = [BUILDS, OPERATOR, "bko-apps-nodes"];
        let left = items(&all["items"]).iter().filter(|pod| !may_stay.contains(&text(&pod["metadata"]["namespace"])));
        let left: Vec<_> = left.map(name).collect();
        ensure!(left.is_empty(), "{left:?}");
        Ok(())
    })
    .await?;
    ensure!(drain.try_wait()?.is_none(), "the drain has not waited:\n{}", world.sh("", "cat drain.log").await?);
    tokio::try_join!(here.succeeds(), elsewhere.succeeds())?;
    let ended = in_time("the drain ends", drain.wait()).await??;
    ensure!(ended.success(), "{}", world.sh("", "cat drain.log").await?);
    all_is_ready(world).await?;
    traffic.has_outlived_a_drain().await?;
    world.sh("", &format!("kubectl uncordon {node}")).await.map(drop)
}

async fn all_is_ready(world: &World) -> Result<()> {
    eventually("every Deployment has its pods", async || {
        let all = world.get("/apis/apps/v1/deployments").await?;
        let short = items(&all["items"]).iter().filter(|it| it["status"]["readyReplicas"] != it["spec"]["replicas"]);
        let short: Vec<_> = short.map(name).collect();
        ensure!(short.is_empty(), "{short:?} lack some");
        Ok(())
    })
    .await
}

/// What must hold once Kubernetes has missed a node, with nobody's help.
async fn recovers_without(world: &World, nodes: &Nodes, node: &str, traffic: &Traffic) -> Result<()> {
    nodes.until_ready(node, false).await?;
    traffic.recovers().await?;
    for (namespace, lease) in [(NAMESPACE, MANAGER), (OPERATOR, LEASE)] {
        let has_moved = async || (leader(world, namespace, lease).await? != node).then_some(()).context("it has not");
        eventually(&format!("the Lease {lease} has moved"), has_moved).await?;
    }
    eventually("the app has three instances elsewhere", async || {
        let nodes = nodes_of(world, WEB).await?;
        ensure!(nodes.iter().filter(|it| *it != node).count() == 3, "they are on {nodes:?}");
        Ok(())
    })
    .await?;
    all_is_ready(world).await?;
    // Both new leaders work.
    build_beside(world, node, &format!("without-{node}")).await?.succeeds().await?;
    world.sh(APP, &format!("bko-install app config set WITHOUT={node}")).await.map(drop)
}

async fn cut_off(world: &World, nodes: &Nodes) -> Result<()> {
    let node = leader(world, NAMESPACE, MANAGER).await?;
    has_an_instance(world, &node).await?;
    let (build, traffic) = (build_beside(world, &node, "cut").await?, Traffic::start(world).await?);
    traffic.flows().await?;
    let machine = nodes.machine(&node)?;
    machine.cut_off().await?;
    recovers_without(world, nodes, &node, &traffic).await?;

    // What ran there meanwhile, a former leader too, disturbs nothing when it comes back.
    drop(traffic);
    let after = Traffic::start(world).await?;
    machine.heal().await?;
    nodes.until_ready(&node, true).await?;
    eventually("its former pods are gone, and the platform is whole", async || {
        let all = world.get(&format!("/api/v1/pods?fieldSelector=spec.nodeName%3D{node}")).await?;
        let ending = items(&all["items"]).iter().filter(|pod| !pod["metadata"]["deletionTimestamp"].is_null());
        let ending: Vec<_> = ending.map(name).collect();
        ensure!(ending.is_empty(), "{ending:?} end");
        world.sh("", "bko-install cluster status").await
    })
    .await?;
    build.succeeds().await?;
    after.has_lost_nothing().await
}

/// Returns the node.
async fn kill(world: &World, nodes: &Nodes) -> Result<String> {
    let node = leader(world, OPERATOR, LEASE).await?;
    has_an_instance(world, &node).await?;
    let (build, traffic) = (build_beside(world, &node, "killed").await?, Traffic::start(world).await?);
    traffic.flows().await?;
    nodes.machine(&node)?.kill().await?;
    recovers_without(world, nodes, &node, &traffic).await?;
    build.succeeds().await?;
    Ok(node)
}

/// Instances wait for the node, as with an autoscaler. So they are there before it is told about the registry.
async fn join(world: &World, nodes: &Nodes) -> Result<()> {
    let traffic = Traffic::start(world).await?;
    let restart = async { tokio::try_join!(world.sh(APP, "bko-install app restart"), nodes.join()) };
    let (_, machine) = only_on(world, "node4", restart).await?;
    ensure!(nodes_of(world, WEB).await? == [machine.name(); 3], "the instances are elsewhere");
    let instance = pods(world, WEB).await?.remove(0);
    let image = text(&instance["spec"]["containers"][0]["image"]);
    ensure!(image.starts_with(crate::apps::registry::NAME), "{image}");
    traffic.has_lost_nothing().await
}

/// The pod of a StatefulSet moves only when somebody vouches that its node is off. A DaemonSet still counts that node.
async fn init_without(world: &World, dead: &str) -> Result<()> {
    world.sh("", &documented("out-of-service")?.replace("NODE", dead)).await?;
    let instances =
        async || anyhow::Ok(pods(world, WEB).await?.iter().map(|pod| name(pod).to_owned()).collect::<Vec<_>>());
    let before = instances().await?;
    // It replaces every pod of the DaemonSet, as an upgrade does.
    world.init(&format!("{FLAGS} --set apps.nodes.crioPath=/var/lib/cni/crio")).await?;
    ensure!(instances().await? == before, "the app was restarted");
    // Kubernetes collects the dead node's old pod up to 20 seconds later. Only its successor waits for the kubelet.
    eventually("the DaemonSet has a new pod for the dead node", async || {
        let path = format!("/api/v1/namespaces/bko-apps-nodes/pods?fieldSelector=spec.nodeName%3D{dead}");
        let all = world.get(&path).await?;
        let is_new =
            |pod: &Value| pod["status"]["phase"] == "Pending" && pod["metadata"]["deletionTimestamp"].is_null();
        ensure!(items(&all["items"]).iter().any(is_new), "it has none");
        Ok(())
    })
    .await?;
    // Its one complaint names the node.
    let checked = world.exits(1, "", "bko-install cluster check").await?;
    let (silent, unchecked) = (format!("node \"{dead}\""), format!("not checked on node {dead}"));
    mentions(&checked, &["available on 3 of 4 nodes", &silent, &unchecked, "can pull from", ", 1 failed"])
}
