//! A node that has only the pause image and no route out installs from a bundle, and then serves an app with its data.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::edge;
use bko_testkit::s3::S3;
use bko_testkit::{ADDRESS, Node, ROOT, load_balancer};
use serde_json::json;

use crate::apps::registry;
use bko_testkit::apps::internet::PUBLIC;
use bko_testkit::apps::location;
use bko_testkit::apps::world::{SMALL, World, mentions, write};

/// The archives of the images that the story runs. The bundle leaves out the other images of the list.
const STAND_INS: [&str; 7] =
    ["buildkit-rootless", "registry", "traefik", "postgres", "restic", "rclone", "victoria-logs"];
const BASE: &str = "docker.io/library/busybox:1.37";

pub(crate) async fn a_server_loads_its_bundle(node: Arc<Node>) -> Result<()> {
    World::tell(node, single_server).await
}

pub(crate) async fn a_registry_serves_the_bundle(node: Arc<Node>) -> Result<()> {
    World::tell(node, with_registry).await
}

async fn single_server(world: &World) -> Result<()> {
    let s3 = S3::start(world.node.tools(), ADDRESS).await?;
    prepare(world, &s3, &format!("{}/farm/bundle/docker.io", registry::NAME)).await?;
    // This node's containerd does not listen at the usual place.
    let socket = format!("CONTAINERD_ADDRESS={ROOT}/containerd/containerd.sock");
    let ctr = world.sh("", "command -v ctr").await?;
    write("bin/ctr", format!("#!/bin/sh\n{socket} exec {} \"$@\"\n", ctr.trim()))?;
    world.sh("", "chmod +x bin/ctr").await?;
    let flags = format!("{} --bundle platform.tar", values());

    let incomplete = world.init_line(&format!("{PUBLIC} {flags} --set prometheus.enabled=true"));
    mentions(&world.ends(1, "", &incomplete).await?, &["the bundle lacks", "prom/prometheus"])?;
    let plan = format!("bko-install cluster plan --profile apps --values values.yaml {PUBLIC} {flags}");
    world.ends(3, "", &plan).await?;
    nothing_is_written(world).await?;

    world.stage("init", install(world, &flags)).await?;
    let pinned = "ctr -n k8s.io images list --quiet 'labels.\"io.cri-containerd.pinned\"==pinned'";
    mentions(&world.sh("", pinned).await?, &["library/bko-install:", "library/postgres:", "restic/restic:"])?;
    let imported =
        world.stage("base images", world.ends(0, "", "bko-install app registry import platform.tar")).await?;
    mentions(&imported, &[BASE, "/farm/bundle/docker.io"])?;
    world.stage("an app with a database and a volume", deploy(world)).await?;
    world.stage("a backup of the volume", back_up(world)).await?;
    world.stage("a restore on an empty server", restore(world, &s3)).await?;
    mentions(&world.sh("", pinned).await?, &["library/bko-install:", "library/postgres:", "restic/restic:"])
}

/// The app is rebuilt only once its base image has been imported again, so the restore does not wait for it.
async fn restore(world: &World, s3: &S3) -> Result<()> {
    world.ends(0, "", "bko-install cluster backup").await?;
    location::lose(world, s3).await?;
    remove_images(world).await?;
    let flags = "--bundle platform.tar --take-over --no-wait";
    let refused = location::restore_ends(1, world, s3, &format!("{flags} --set prometheus.enabled=true")).await?;
    mentions(&refused, &["the bundle lacks", "prom/prometheus"])?;
    nothing_is_written(world).await?;
    location::restore_ends(0, world, s3, flags).await.map(drop)
}

async fn with_registry(world: &World) -> Result<()> {
    let s3 = S3::start(world.node.tools(), ADDRESS).await?;
    let inside = format!("{}/inside", world.node.registry_address());
    prepare(world, &s3, &inside).await?;
    let mut flags = format!("{} --bundle platform.tar --registry {inside}", values());

    // The values of the tests name these three images, so `images.registry` does not move them.
    let refused = world.ends(1, "", &world.init_line(&format!("{PUBLIC} {flags}"))).await?;
    mentions(&refused, &[&format!("instead of {inside}/registry:debian")])?;
    nothing_is_written(world).await?;
    for (value, archive) in [
        ("apps.registry.image", "registry.tar"),
        ("edge.image", "traefik.tar"),
        ("console.database.image", "postgres.tar"),
    ] {
        flags += &format!(" --set {value}={inside}/{}", path(world.node.archive(archive)?.reference())?);
    }

    world.stage("init", install(world, &flags)).await?;
    let running = world.sh("", "kubectl get pods -A -o jsonpath='{.items[*].spec.containers[*].image}'").await?;
    mentions(&running, &[&format!("{inside}/library/bko-install:")])?;
    world.stage("an app with a database and a volume", deploy(world)).await
}

/// The run also verifies and copies every image, which may take longer than one step is allowed.
async fn install(world: &World, flags: &str) -> Result<()> {
    let cloud = async {
        let assign = || load_balancer::assign(world.node.client(), edge::NAMESPACE, edge::NAME, load_balancer::ADDRESS);
        while assign().await.is_err() {}
        std::future::pending().await
    };
    let line = world.init_line(&format!("{PUBLIC} {flags}"));
    tokio::select! {
        printed = world.ends(0, "", &line) => printed.map(drop),
        never = cloud => never,
    }
}

fn values() -> String {
    format!("{SMALL} --values backup.yaml --values mirror.yaml --set backup.log=false --set backup.images=false")
}

/// An image's name without its registry.
fn path(image: &str) -> Result<&str> {
    Ok(image.split_once('/').context("the image names no registry")?.1)
}

/// Writes `platform.tar` and the values, and then removes every other source of images.
async fn prepare(world: &World, s3: &S3, mirror: &str) -> Result<()> {
    location::prepare(world, s3).await?;
    write("mirror.yaml", json!({"registries": {"mirrors": {"docker.io": [mirror]}}}).to_string())?;
    world.stage("bundle create", create(world)).await?;
    remove_images(world).await
}

async fn remove_images(world: &World) -> Result<()> {
    let script = format!(
        "images='{} images'
        pause=$($images list | awk '$1 ~ /pause/ {{ last = $3 }} END {{ print last }}')
        $images list | awk -v pause=$pause 'NR > 1 && $3 != pause {{ print $1 }}' | xargs $images remove --sync
        rm -rf {ROOT}/registry/* {ROOT}/bko-install.tar",
        location::ctr()
    );
    world.sh("", &script).await?;
    nothing_is_written(world).await
}

/// The node's registry stands for the makers' registries.
async fn create(world: &World) -> Result<()> {
    let (node, values) = (&world.node, format!("--profile apps --values values.yaml {PUBLIC} {}", values()));
    let listed = world.sh("", &format!("bko-install --quiet images list {values}")).await?;
    let mut absent = Vec::from_iter(listed.lines().filter(|image| !image.contains("/bko-install:")));
    for name in STAND_INS {
        let archive = node.archive(&format!("{name}.tar"))?;
        if absent.contains(&archive.reference()) {
            node.push(&archive, &format!("outside/{}", path(archive.reference())?)).await?;
            absent.retain(|image| *image != archive.reference());
        }
    }
    node.push(&node.archive("busybox.tar")?, &format!("outside/{}", path(BASE)?)).await?;
    let skipped = Vec::from_iter(absent.iter().map(|image| format!("--skip-image {image}"))).join(" ");
    let from = format!("--from-registry {}/outside", node.registry_address());
    let create = format!("bko-install bundle create platform.tar {values} {from} --add-image {BASE} {skipped}");
    world.ends(0, "", &create).await.map(drop)
}

/// The node has only the pause image, its registry is empty, and the cluster has no namespace of ours.
async fn nothing_is_written(world: &World) -> Result<()> {
    let digests = format!("{} images list | awk 'NR > 1 {{ print $3 }}' | sort -u", location::ctr());
    let digests = world.sh("", &digests).await?;
    ensure!(digests.lines().count() == 1, "the node has several images:\n{digests}");
    let files = world.sh("", &format!("find {ROOT}/registry -type f")).await?;
    ensure!(files.is_empty(), "the registry has files:\n{files}");
    let namespaces = world.sh("", "kubectl get namespaces -o name").await?;
    ensure!(!namespaces.contains("buildkit") && !namespaces.contains("bko-apps"), "{namespaces}");
    Ok(())
}

async fn deploy(world: &World) -> Result<()> {
    let web = json!({
        "command": "cp /built /data/note && exec httpd -f -p $PORT -h /data",
        "volumes": [{"name": "data", "path": "/data"}],
    });
    write("shop/shpyrd.yaml", json!({"name": "shop", "processes": {"web": web}}).to_string())?;
    write("shop/Dockerfile", "FROM busybox:1.37\nRUN echo built-offline >/built\nUSER 1000\n")?;
    world.sh("", "bko-install app create shop").await?;
    let script = "bko-install app pg create db --size shared-m; bko-install app attach db
        bko-install app volumes create data --size 1Gi; bko-install app deploy --working-tree
        bko-install app pg psql db -- -Atc \"SELECT 'answer ' || 6 * 7\"";
    mentions(&world.ends(0, "shop", script).await?, &["answer 42"])
}

async fn back_up(world: &World) -> Result<()> {
    let script = "bko-install app volumes backup data; bko-install app volumes fetch data note note.txt; cat note.txt";
    mentions(&world.ends(0, "shop", script).await?, &["built-offline"])
}
