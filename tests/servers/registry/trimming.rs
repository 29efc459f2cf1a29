//! Old releases are trimmed from a disk that is nearly full, while Distribution runs.

use bko_apps_core::api::{Release, ReleasePhase};
use bko_apps_core::project::{User, repository_path};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use reqwest::Method;

use crate::registry::cluster::{Objects, release};
use crate::registry::support::{Image, SHOP, Server, VERSIONS, age};

/// Makes the image the live release of the first app.
fn deploy(cluster: &mut Objects, image: &Image) {
    let (mut new, number) = (release(&image.digest()), cluster.releases.len() as u32 + 1);
    (new.metadata.namespace, new.metadata.name) = (Some(SHOP.into()), Some(format!("shop-v{number}")));
    new.spec.number = number;
    let status = new.status.get_or_insert_default();
    (status.phase, status.live_at) = (Some(ReleasePhase::Live), Some(Time(jiff::Timestamp::UNIX_EPOCH)));
    if let Some(previous) = cluster.releases.last_mut() {
        previous.status.get_or_insert_default().phase = Some(ReleasePhase::Superseded);
    }
    cluster.releases.push(new);
    let app = cluster.apps[0].status.get_or_insert_default();
    (app.live_release, app.latest_release) = (Some(number), Some(number));
}

async fn trim(version: &str) {
    let (server, volume) = Server::start_on_small_disk(version).await;
    let shop = server.session(&User::Push(SHOP.into()), &[&repository_path(SHOP)]).await;
    let [oldest, old, previous, live] = ["oldest", "old", "previous", "live"].map(Image::of);
    let with_live_layer = Image { manifest: format!("{}\n", live.manifest), ..Image::of("live") };
    server.cluster.lock().unwrap().add_app(SHOP);
    for (index, image) in [&oldest, &old, &with_live_layer, &previous, &live].into_iter().enumerate() {
        shop.push(&format!("b{index}"), image).await.unwrap();
        assert!(shop.has(image).await);
        deploy(&mut server.cluster.lock().unwrap(), image);
    }
    age(&volume.join("registry"), 1);
    std::fs::write(volume.join("filling"), vec![1_u8; 9 << 20]).unwrap();

    let answer = server.call(&User::Admin, Method::POST, "/trim").send().await.unwrap().text().await.unwrap();
    assert!(answer.contains("trimmed 3 old releases"), "{version}: {answer}");
    let marks = Vec::from_iter(server.cluster.lock().unwrap().releases.iter().map(Release::is_trimmed));
    assert_eq!(marks, [true, true, true, false, false]);
    assert!(shop.has(&live).await && shop.has(&previous).await && !shop.has(&with_live_layer).await);
    assert_eq!(shop.push_manifest("again", &old.manifest).await, Err(400), "Distribution knows that the layer is gone");
    shop.push("again", &old).await.unwrap();
    assert_eq!(server.starts().len(), 1, "Distribution was not restarted");

    // The next collection meets the links to the layers of the oldest image.
    shop.push("unnamed", &Image::of("unnamed")).await.unwrap();
    let (status, line) = server.collect().await;
    assert!(status == 200 && line.starts_with("removed 1 manifests"), "{version}: {line}");
    assert!(shop.has(&live).await && shop.has(&old).await);
}

#[tokio::test]
async fn trimming_keeps_shared_layers_and_a_trimmed_image_can_be_pushed_again() {
    futures::future::join_all(VERSIONS.map(trim)).await;
}
