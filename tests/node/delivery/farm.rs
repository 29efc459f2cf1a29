//! The farm comes, builds a package's image, and goes, while another package runs.

use anyhow::{Result, ensure};
use bko_testkit::eventually;
use bko_testkit::installation::{DOMAIN, OPERATOR};
use jiff::Timestamp;
use serde_json::{Value, json};

use crate::delivery::app::{App, WAIT, name};
use crate::delivery::world::{World, text};
use bko_testkit::delivery::NAMESPACE;

const REPO: &str = "github.com/acme/order-totals";

/// Runs `pkg push --build`, and returns what it printed.
pub(crate) async fn push(world: &'static World, arguments: &str) -> Result<Value> {
    is_absent(world, &["Namespace", "CustomResourceDefinition", "ClusterRole", "Role", "Deployment", "Service"])
        .await?;
    let labels = &world.get("Namespace", "", NAMESPACE).await?["metadata"]["labels"];
    ensure!(labels["pod-security.kubernetes.io/enforce"] == "restricted", "{labels}");
    a_second_init_writes_nothing(world).await?;
    let bystander = App::new(world, "test", "bystander");
    let digest = bystander.push(0, "streaming", WAIT).await?;
    bystander.deploy(0, json!({})).await?;
    let (pod, server) = (bystander.pod(&digest).await?, world.server().await?);

    let small = "--set cache.sizeGi=1 --set daemon.requests.cpu=50m";
    world
        .init(&format!("--profile dev --set delivery.enabled=true --set 'gateway.domains=[{DOMAIN}]' {small}"))
        .await?;
    resolve_names(world).await?;
    let log_in =
        format!("bko-install credentials --format env >farm.env; . ./farm.env; export BUILDKIT_OPERATOR_REPO={REPO}");
    let pushed = world
        .json(&format!("{log_in}; bko-install pkg push {arguments} --build --build-arg BASE=$DK_REGISTRY/base:1"))
        .await?;

    world.init("--profile delivery --confirm-prune --delete-caches").await?;
    eventually("the farm is gone", async || is_absent(world, &["ClusterRole", "Role", "Deployment", "Pod"]).await)
        .await?;
    ensure!(bystander.pod(&digest).await? == pod && name(&world.server().await?) == name(&server));
    bystander.delete().await?;
    Ok(pushed)
}

async fn is_absent(world: &World, kinds: &[&str]) -> Result<()> {
    for kind in kinds {
        for object in world.all(kind, "", "").await? {
            let id = format!("{}/{}", text(&object["metadata"]["namespace"]), name(&object));
            // It holds the installer's record under every profile.
            let is_shared = *kind == "Namespace" && name(&object) == OPERATOR;
            ensure!(is_shared || !id.contains("buildkit"), "the farm has {kind} {id}");
        }
    }
    Ok(())
}

async fn a_second_init_writes_nothing(world: &World) -> Result<()> {
    let since = Timestamp::now();
    world.init("--profile delivery").await?;
    let mut writes = world.node.audit().writes_by("bko-install", since).await?;
    // Other tests promote and run packages meanwhile.
    writes.retain(|write| write.resource != "packagedeployments");
    ensure!(writes.is_empty(), "{writes:?}");
    Ok(())
}

/// The wildcard record, as far as the build asks for it.
async fn resolve_names(world: &World) -> Result<()> {
    let key = world.json(&format!("bko-install key --repo {REPO} --arch amd64")).await?;
    for (service, host) in [
        ("gateway", format!("{}.{DOMAIN} api.{DOMAIN}", text(&key["daemon"]))),
        ("buildd", format!("buildkit-operator-buildd.{OPERATOR}.svc")),
    ] {
        let service = world.get("Service", OPERATOR, &format!("buildkit-operator-{service}")).await?;
        world.node.add_host(text(&service["spec"]["clusterIP"]).parse()?, &[&host])?;
    }
    Ok(())
}
