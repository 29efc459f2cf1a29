//! The images of live releases are stored once and run again by their digests, and a restore ends with how apps stand.
//!
//! The app's bucket and Valkey are not backed up here, so that it has data to wait for.

use std::sync::Arc;

use anyhow::{Context as _, Result, bail, ensure};
use bko_apps_core::edge;
use bko_testkit::s3::{BUCKET, S3};
use bko_testkit::{ADDRESS, Node, eventually, load_balancer};
use serde_json::Value;

use crate::apps::{addons, policies, registry};
use bko_testkit::apps::location;
use bko_testkit::apps::world::{World, all, items, mentions, ready, text};

const APP: &str = "guestbook";

pub(crate) async fn a_restore_runs_the_same_digests_and_says_which_apps_answer(node: Arc<Node>) -> Result<()> {
    let s3 = S3::start(node.tools(), ADDRESS).await?;
    let world = &World::new(node).await?;
    let _enforcer = policies::enforce(world).await?;
    let told = Box::pin(story(world, &s3)).await;
    if told.is_err() {
        eprintln!("{}{}", world.state().await, location::state(world).await);
    }
    told
}

/// It has an app with a volume whose image it lacks, and a project with a database and a persistent Valkey.
pub(crate) async fn an_archive_of_58f59f6_is_restored_and_gets_every_kind_of_backup(node: Arc<Node>) -> Result<()> {
    let s3 = S3::start(node.tools(), ADDRESS).await?;
    let world = &World::new(node).await?;
    let told = Box::pin(released(world, &s3)).await;
    if told.is_err() {
        eprintln!("{}{}", world.state().await, location::state(world).await);
    }
    told
}

async fn released(world: &World, s3: &S3) -> Result<()> {
    tokio::try_join!(world.import("restic.tar"), world.import("rclone.tar"))?;
    let folder = std::path::absolute("tests/released/58f59f6")?;
    let script = format!(
        "bko-install cluster restore --from {:?} --identity {:?} --image {} --values values.yaml --dns-server {} \
         --set backup.endpoint={} --set delivery.enabled=false --set prometheus.enabled=false \
         --set apps.drains.enabled=false --set apps.buckets.enabled=false --set apps.watchSeconds=0 --accept-empty --yes",
        folder.join("backups"),
        folder.join("key.txt"),
        world.node.own_image().await?,
        world.internet.dns.address(),
        s3.endpoint()
    );
    let cloud = async {
        let assign = || load_balancer::assign(world.node.client(), edge::NAMESPACE, edge::NAME, load_balancer::ADDRESS);
        while assign().await.is_err() {}
        Ok(())
    };
    let (printed, ()) = tokio::try_join!(world.ends(0, "", &script), cloud)?;
    let lines = [
        "\ndatabase db of the project notes: restored from the backup 20261230-023810",
        "\nvolume data of the project hello: had no backup, and is empty",
        "\nRedis cache of the project notes: had no backup, and is empty",
        "\napp hello: v2 is responding at https://hello.",
        "\napp notes: no release was live",
    ];
    let rows =
        world.sh("", "bko-install app --app notes pg psql db -- -Atc 'SELECT count(*) FROM notes' 2>/dev/null").await?;
    let place = world.get("/api/v1/namespaces/buildkit-operator/configmaps/bko-backup").await?;
    let place: Value = serde_json::from_str(text(&place["data"]["place.json"]))?;
    ensure!(rows.trim() == "2" && place["images"] == true, "{rows} {place}");
    mentions(&printed, &lines)
}

async fn story(world: &World, s3: &S3) -> Result<()> {
    let flags = "--set backup.log=false --set backup.volumes=false";
    world.stage("init with a backup location", location::install(world, s3, flags)).await?;
    let image = &world.stage("an app that was built", deploy(world)).await?;
    let saved = world.stage("each part is stored once", back_up(world)).await;
    let opened = world.stage("age opens a part", age_opens_the_manifest(world, s3, image)).await;
    world.sh("", "bko-install cluster backup --to one.tar.zst.age").await?;
    world.stage("the cluster is lost", location::lose(world, s3)).await?;
    all([
        saved,
        opened,
        world.stage("the app waits for a person", waits_for_a_person(world, s3, image)).await,
        world.stage("one file brings the image back", from_a_file(world, image)).await,
    ])
}

/// Returns the reference of its image.
async fn deploy(world: &World) -> Result<String> {
    addons::deploy(world, APP).await?;
    addons::sign(world, APP, "before").await?;
    world.ends(0, APP, "bko-install app pg backup db").await?;
    let release = world.object(APP, &format!("releases/{APP}-v1")).await?;
    Ok(text(&release["spec"]["image"]["reference"]).to_owned())
}

/// First with the rights of the nightly Job.
async fn back_up(world: &World) -> Result<()> {
    let script = "kubectl -n buildkit-operator create job nightly --from=cronjob/bko-backup
        kubectl -n buildkit-operator wait --for=condition=Complete --timeout=100s job/nightly || true
        kubectl -n buildkit-operator logs job/nightly";
    mentions(
        &world.sh("", script).await?,
        &[
            "the archive contains the image of v1 of the project guestbook",
            "not contain the contents of the bucket files of the project guestbook, since backup.volumes is off",
        ],
    )?;
    let written: Value = serde_json::from_str(&world.sh("", "bko-install cluster backup --json 2>/dev/null").await?)?;
    let blobs = &written["blobs"];
    ensure!(blobs["count"].as_u64() > Some(2) && blobs["new"] == 0 && items(&blobs["held"]).len() == 1, "{blobs}");
    Ok(())
}

async fn age_opens_the_manifest(world: &World, s3: &S3, image: &str) -> Result<()> {
    let (_, sha256) = image.split_once("@sha256:").context("it has no digest")?;
    let stored = s3.list(&format!("{}/archives/", location::PREFIX)).await?;
    let found: Vec<_> =
        stored.keys().filter(|key| key.contains(&format!("/blobs/{sha256}-")) && key.ends_with(".age")).collect();
    let [key] = found[..] else { bail!("want one file of {sha256}, found {found:?}") };
    let [(_, id), (_, secret)] = s3.credentials;
    let script = format!(
        "curl --fail -sS --aws-sigv4 aws:amz:us-east-1:s3 --user {id}:{secret} \
         --header 'x-amz-content-sha256: UNSIGNED-PAYLOAD' {}/{BUCKET}/{key} | age -d -i key.txt | sha256sum",
        s3.endpoint()
    );
    mentions(&world.sh("", &script).await?, &[sha256])
}

async fn waits_for_a_person(world: &World, s3: &S3, image: &str) -> Result<()> {
    let printed = location::restore_ends(4, world, s3, "").await?;
    let told = mentions(
        &printed,
        &[
            "put the image of v1 of the project guestbook into the registry",
            "\nbucket files of the project guestbook is not restored: ",
            "\nRedis cache of the project guestbook is not restored: ",
            "\napp guestbook is not restored: the restored app is waiting for",
            "accept-empty",
            "the restore has finished",
        ],
    );
    ensure!(world.pods(APP, "web").await?.is_empty(), "it runs on empty storage:\n{printed}");
    let accept = |words: &str, name: &str| format!("bko-install app {words} accept-empty {name} --confirm {name}\n");
    world.sh(APP, &(accept("bucket", "files") + &accept("redis", "cache"))).await?;
    all([told, runs_unbuilt(world, image).await])
}

/// The registry has lost all images, and the archive is not in the location.
async fn from_a_file(world: &World, image: &str) -> Result<()> {
    let script = format!(
        "kubectl delete namespace app-{APP}; rm -r {}/registry/docker
        bko-install cluster restore --file one.tar.zst.age --identity key.txt --project {APP} --conflict skip \
            --accept-empty --yes",
        registry::volume(world).await?
    );
    let printed = world.ends(0, "", &script).await?;
    let app = world.app(APP).await?;
    ensure!(ready(&app)["status"] == "True", "it has ended before the app answers: {}", app["status"]);
    let lines =
        ["\nRedis cache of the project guestbook: had no backup", "\napp guestbook: v1 is responding at https://"];
    all([mentions(&printed, &lines), runs_unbuilt(world, image).await])
}

async fn runs_unbuilt(world: &World, image: &str) -> Result<()> {
    let runs = async || {
        let app = world.app(APP).await?;
        ensure!(ready(&app)["reason"] == "Running", "{}", app["status"]);
        Ok(app["status"].clone())
    };
    let status = eventually("the app runs", runs).await?;
    ensure!(status["latestRelease"] == 1 && status["latestBuild"] == 1, "{status}");
    let pods = world.pods(APP, "web").await?;
    let images: Vec<_> = pods.iter().map(|pod| text(&pod["spec"]["containers"][0]["image"])).collect();
    ensure!(images == [image], "want {image}, found {images:?}");
    mentions(&addons::page(world, APP).await?, &["row: before"])
}
