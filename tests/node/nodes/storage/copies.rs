//! Snapshots, what is made from them, and growth.

use anyhow::{Result, ensure};
use bko_farm_core::volume::VOLUME_RESIZING;
use bko_testkit::installation::{BUILDS, DOMAIN};
use bko_testkit::{csi, eventually};
use serde_json::json;

use super::{Story, kubectl};

pub(super) async fn a_daemon_at_zero_gets_a_snapshot(story: &Story<'_>) -> Result<()> {
    let route = story.route(false).await?;
    story.build(&route.endpoint, "first", false).await?;
    let snapshot = story.rest(&route).await?;
    story.event("SnapshotReady", &snapshot).await
}

pub(super) async fn a_volume_grows_in_use_and_at_zero(story: &Story<'_>) -> Result<()> {
    let has_grown = async |endpoint: &str, gi: u64| {
        story.event("VolumeResized", "has the requested size").await?;
        eventually("the claim has grown", async || {
            let claim = json!(story.claim().await?);
            ensure!(claim["status"]["capacity"]["storage"] == format!("{gi}Gi"), "{claim}");
            Ok(())
        })
        .await?;
        let test = format!("test $(($(stat -f -c '%b * %S' /shared))) -gt {}", (gi - 1) << 30);
        story.farm.step(endpoint, None, &format!("room-{gi}"), &test)?.succeeds("a small file system").await?;
        story.build(endpoint, "first", true).await
    };
    story.set(json!({"cacheVolumeGi": 2})).await?;
    story.says(VOLUME_RESIZING, "FileSystemResizePending").await?;
    let route = story.route(false).await?;
    has_grown(&route.endpoint, 2).await?;
    story.set(json!({"cacheVolumeGi": 3})).await?;
    has_grown(&route.endpoint, 3).await?;
    story.rest(&route).await.map(drop)
}

pub(super) async fn a_fork_and_a_clone_begin_from_the_snapshot(story: &Story<'_>) -> Result<()> {
    let fork = story.route(true).await?;
    story.build(&fork.endpoint, "first", true).await?;
    story.build(&fork.endpoint, "apart", false).await?;
    story.farm.complete(&fork).await?;

    let clone = format!("c1{}", story.key);
    story.set(json!({"fanout": 1})).await?;
    story.farm.until(&clone, "warm", |clone| json!(clone.status)["phase"] == "Warm").await?;
    let host = format!("buildkitd-{clone}.{DOMAIN}");
    story.nodes.add_host(story.farm.gateway, &[&host])?;
    let endpoint = fork.endpoint.replace(&fork.key, &clone);
    story.build(&endpoint, "first", true).await?;
    story.build(&endpoint, "apart", false).await?;
    story.set(json!({"fanout": 0})).await?;

    let route = story.route(false).await?;
    story.build(&route.endpoint, "apart", false).await?;
    story.rest(&route).await?;
    eventually("the volumes of the fork and the clone have left the storage", async || {
        // One that has gone has no wake to end.
        let _ = tokio::join!(story.farm.without_wake(&fork.key), story.farm.without_wake(&clone));
        let volumes = stored("pvc-")?;
        ensure!(volumes.len() == 1, "{volumes:?}");
        Ok(())
    })
    .await
}

pub(super) async fn only_the_newest_snapshots_stay_in_the_storage(story: &Story<'_>) -> Result<()> {
    let third = story.project().await?.status_or_default().last_snapshot;
    let fourth = story.rest(&story.route(false).await?).await?;
    eventually("two snapshots are left", async || {
        let names = kubectl(story.nodes, &format!("-n {BUILDS} get volumesnapshots --output=name")).await?;
        let files = stored("snapshot-")?;
        ensure!(names.lines().count() == 2 && files.len() == 2, "{names} {files:?}");
        ensure!([&third, &fourth].iter().all(|kept| names.contains(&format!("/{kept}\n"))), "{names}");
        Ok(())
    })
    .await
}

/// The driver's files whose names begin so.
fn stored(prefix: &str) -> Result<Vec<String>> {
    let names = std::fs::read_dir(csi::FOLDER)?.flatten().map(|file| file.file_name().to_string_lossy().into_owned());
    Ok(names.filter(|name| name.starts_with(prefix)).collect())
}
