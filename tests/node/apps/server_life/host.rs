//! What the platform needs of k3s and its container runtime.

use anyhow::{Result, ensure};
use bko_testkit::{eventually, k3s};
use serde_json::json;

use crate::apps::server::page;
use bko_testkit::apps::internet::DOMAIN;
use bko_testkit::apps::world::{World, mentions, write};

const IMAGES: &str = "k3s ctr images";
const KUBELET_SETTINGS: [&str; 4] =
    ["systemReserved", "imageGCHighThresholdPercent", "singleProcessOOMKill", "podPidsLimit"];

pub(super) async fn a_stock_k3s_is_refused(world: &World) -> Result<()> {
    k3s::add_traefik(&world.node).await?;
    let look =
        "kubectl get namespaces,crds,clusterroles,configmaps,secrets,leases -A -o name; k3s ctr -n k8s.io images ls -q";
    let before = world.sh("", look).await?;
    let line = world.server_line(&format!("--set apps.routing.domain={DOMAIN}"));
    mentions(&world.sh("", &format!("! {line}")).await?, &["Traefik", "cluster prepare"])?;
    let after = world.sh("", look).await?;
    ensure!(after == before, "it has written before it refused:\n{after}");
    Ok(())
}

/// For a stock k3s. The running kubelet shows that it has taken the settings.
pub(super) async fn prepare_adds_what_check_misses(world: &World) -> Result<()> {
    let before = world.sh("", "! bko-install cluster check --profile server").await?;
    mentions(&before, &KUBELET_SETTINGS)?;
    mentions(&before, &["k3s's own Traefik is not disabled", "bko-install cluster prepare"])?;

    world.prepare_server().await?;
    let running = world.get("/api/v1/nodes/node1/proxy/configz").await?;
    let found = json!(KUBELET_SETTINGS.map(|name| &running["kubeletconfig"][name]));
    ensure!(found == json!([{"memory": "768Mi"}, 65, true, 4096]), "{found}");
    ensure!(running["kubeletconfig"]["evictionMinimumReclaim"]["nodefs.available"] == "1%", "{running}");
    let again = world.sh("", "bko-install cluster prepare").await?;
    ensure!(again.contains("nothing to change") && !again.contains("next: restart"), "{again}");
    Ok(())
}

pub(super) async fn check_misses_nothing(world: &World) -> Result<()> {
    let printed = world.sh("", "bko-install cluster check").await?;
    mentions(&printed, &["has reserved memory", "this machine is prepared for k3s"])
}

pub(super) async fn our_image_is_pinned(world: &World) -> Result<()> {
    let listed = world.sh("", &format!("{IMAGES} list | grep bko-install:")).await?;
    mentions(&listed, &["io.cri-containerd.pinned=pinned"])
}

/// Removes the name of our image, as a kubelet that collects it does.
pub(super) async fn remove_our_image(world: &World) -> Result<()> {
    world.sh("", &format!("{IMAGES} list --quiet | grep bko-install: | xargs {IMAGES} remove")).await.map(drop)
}

/// Like nginx, the app starts as root and gives a folder to another user. Root in a user namespace may not do that.
pub(super) async fn an_image_that_needs_root_names_the_consent(world: &World, app: &str) -> Result<()> {
    write(
        &format!("{app}/Dockerfile"),
        format!("FROM busybox:1.37\nRUN mkdir /site && echo {app} as root >/site/index.html\nUSER 0\n"),
    )?;
    let web = "web: busybox chown 101 /site || exit 1; trap 'exit 0' TERM; httpd -f -p $PORT -h /site & wait\n";
    write(&format!("{app}/Procfile"), web)?;
    let printed = world.ends(1, app, "bko-install app deploy --working-tree 2>&1").await?;
    mentions(&printed, &["Operation not permitted", "app allow-root", "app redeploy"])?;
    world.ends(0, app, "bko-install app allow-root && bko-install app redeploy").await?;
    eventually("the app answers", async || mentions(&page(world, app).await?, &["as root"])).await
}
