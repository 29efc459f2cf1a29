//! What the profile `server` takes while nothing happens. `benches/idle.rs` compares it with Kubernetes.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use bko_testkit::Node;
use bko_testkit::apps::idle::{Memory, PLATFORM, Requests, add_apps, install, prepare, stop_daemons};
use bko_testkit::apps::world::{World, all};

/// Each watch is renewed once in this time.
const WATCH_PERIOD: Duration = Duration::from_secs(290);
/// A minute. The aim is 60, of which the add-ons take 4 with passes that come after the story has ended.
const MOST_REQUESTS: f64 = 56.0;

pub(crate) async fn an_idle_platform_asks_little(node: Arc<Node>) -> Result<()> {
    World::tell(node, story).await
}

async fn story(world: &World) -> Result<()> {
    prepare(world).await?;
    world.stage("Garage has no pod without a bucket", garage_keeps(world, "0")).await?;
    add_apps(world).await?;
    world.stage("the first bucket has started Garage", garage_keeps(world, "1")).await?;
    world.stage("the build daemons stop", stop_daemons(world)).await?;
    let requests = world.stage("idle", Requests::during(world, WATCH_PERIOD)).await?;
    let memory = Memory::now(world).await?;
    eprintln!("{requests}\n{memory}");
    let few = async {
        let (total, leases) = (requests.rate(|_| true), requests.rate(|asked| asked.resource == "leases"));
        ensure!(leases > 0.0 && total < MOST_REQUESTS, "{total:.1} requests a minute, {leases:.1} of them for Leases");
        let polls = requests.rate(|asked| asked.verb == "get" && asked.resource == "secrets");
        ensure!(polls < 1.0, "{polls:.1} reads of Secrets a minute");
        let edge = memory.0.iter().find(|it| it.program == "traefik" && it.proportional > 0.0);
        ensure!(edge.is_some_and(|edge| memory.of(PLATFORM).any(|it| it == edge.folder)), "no edge is measured");
        Ok(())
    };
    all([world.stage("few requests", few).await, world.stage("it still notices changes", notices(world)).await])
}

/// Garage has so many replicas after another `init`, and `cluster status` finds no fault in that.
async fn garage_keeps(world: &World, replicas: &str) -> Result<()> {
    install(world).await?;
    let found = world.sh("", "kubectl -n bko-apps get statefulset garage -o 'jsonpath={.spec.replicas}'").await?;
    ensure!(found == replicas, "Garage has {found} replicas, want {replicas}");
    let status = world.sh("", "bko-install cluster status --json").await?;
    let faults = ["PersistentVolumeClaim bko-apps/garage", ".spec.replicas"];
    ensure!(!faults.iter().any(|fault| status.contains(fault)), "{status}");
    Ok(())
}

/// No poll would come in time.
async fn notices(world: &World) -> Result<()> {
    let script = "authority() { kubectl -n bko-apps get secret bko-edge-ca -o 'jsonpath={.data.tls\\.crt}'; }
        kubectl -n app-shop delete service db-rw
        kubectl -n app-shop wait --for=create service/db-rw --timeout=20s
        kubectl -n app-wiki delete secret db-postgres-tls
        kubectl -n app-wiki wait --for=create secret/db-postgres-tls --timeout=20s
        kubectl -n bko-apps patch secret bko-edge-ca --type merge -p '{\"data\": null}'
        for _ in $(seq 20); do [ -z \"$(authority)\" ] || exit 0; sleep 1; done
        echo 'no authority is made'; exit 1";
    world.sh("", script).await.map(drop)
}
