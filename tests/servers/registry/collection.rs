//! What a collection keeps and frees (AP-28).

use bko_apps_core::api::BuildPhase;
use bko_apps_core::project::{User, repository_path};
use reqwest::Method;

use crate::registry::cluster::release;
use crate::registry::support::{BLOG, Image, SHOP, Server, Session, VERSIONS, age, digest, hash, status, until};

async fn project<'a>(server: &'a Server, id: &str) -> Session<'a> {
    server.session(&User::Push(id.into()), &[&repository_path(id)]).await
}

fn is_on_disk(server: &Server, image: &Image) -> bool {
    let hash = hash(&image.layer);
    server.path("data/registry/docker/registry/v2/blobs/sha256").join(&hash[..2]).join(&hash).exists()
}

#[tokio::test]
async fn what_is_named_stays_whole_and_the_rest_is_freed() {
    for version in VERSIONS {
        let server = Server::start(Some(version)).await;
        let (shop, blog) = (project(&server, SHOP).await, project(&server, BLOG).await);
        let farm = server.session(&User::Farm("team".into()), &["farm/team"]).await;
        let [released, child, built, late, old, pushing, base] =
            ["released", "child", "built", "late", "old", "pushing", "base"].map(Image::of);
        for image in [&released, &child, &built, &late, &old] {
            shop.push(&image.layer, image).await.unwrap();
        }
        shop.push_manifest("index", &child.index()).await.unwrap();
        blog.push("new", &pushing).await.unwrap();
        farm.push("v1", &base).await.unwrap();
        {
            let mut cluster = server.cluster.lock().unwrap();
            cluster.add_app(SHOP);
            cluster.add_app(BLOG);
            cluster.add_build(SHOP, BuildPhase::Succeeded, Some(&built.digest()));
            cluster.add_build(BLOG, BuildPhase::Pushing, None);
            cluster.releases = vec![release(&released.digest()), release(&digest(&child.index()))];
            cluster.late = Some(release(&late.digest()));
        }
        assert_eq!(server.collect().await, (200, "removed 1 manifests and 0 sources, freed 0.0 MiB\n".into()));
        for image in [&released, &child, &built, &late] {
            assert!(shop.has(image).await, "{}", image.layer);
        }
        assert!(blog.has(&pushing).await && farm.has(&base).await && !is_on_disk(&server, &old));
        assert_eq!((shop.get("manifests/index").await, shop.get("manifests/old").await), (200, 404));

        let starts = server.starts();
        assert_eq!(server.collect().await.0, 200);
        assert_eq!(server.starts(), starts, "nothing to remove, so no restart");

        let remove = async || status(server.call(&User::Admin, Method::POST, "/remove?image=farm/team:v1")).await;
        server.cluster.lock().unwrap().releases.push(release(&base.digest()));
        assert!(remove().await == 400 && farm.has(&base).await, "a release uses it");
        server.cluster.lock().unwrap().releases.retain(|it| !it.spec.app_image().reference.contains(&base.digest()));
        assert_eq!(remove().await, 200);
        assert!(farm.get("manifests/v1").await == 404 && !is_on_disk(&server, &base));
    }
}

#[tokio::test]
async fn a_destroyed_project_keeps_its_images_for_a_week() {
    for version in VERSIONS {
        let server = Server::start(Some(version)).await;
        let (shop, image) = (project(&server, SHOP).await, Image::of("deployed long ago"));
        shop.push("v1", &image).await.unwrap();
        age(&server.path("data/registry"), 30);
        server.cluster.lock().unwrap().add_app(SHOP).spec.image = Some(format!("any/any@{}", image.digest()));
        assert_eq!(server.collect().await.0, 200);
        server.cluster.lock().unwrap().apps.clear();
        assert_eq!(server.collect().await.0, 200);
        assert!(shop.has(&image).await);

        age(&server.path("data/registry"), 8);
        assert_eq!(server.collect().await.0, 200);
        assert!(!is_on_disk(&server, &image));
        assert_eq!(shop.get("tags/list").await, 404);
    }
}

#[tokio::test]
async fn a_list_that_fails_removes_nothing_and_pushes_go_on() {
    let server = Server::start(Some(VERSIONS[0])).await;
    let (shop, image) = (project(&server, SHOP).await, Image::of("unnamed"));
    shop.push("v1", &image).await.unwrap();
    server.cluster.lock().unwrap().add_app(SHOP);
    // The last page of the first look, and the last while the registry is read-only.
    for pages in [2, 5] {
        server.cluster.lock().unwrap().pages_left = Some(pages);
        let (status, line) = server.collect().await;
        assert!(status == 500 && line.starts_with("list releases: "), "{status} {line}");
        assert!(shop.has(&image).await);
        assert_eq!(shop.push("v2", &Image::of(&pages.to_string())).await, Ok(()));
    }
}

#[tokio::test]
async fn a_push_that_meets_a_collection_is_refused_and_is_whole_when_it_is_tried_again() {
    for version in VERSIONS {
        let server = Server::start(Some(version)).await;
        let (shop, [live, old, new]) = (project(&server, SHOP).await, ["live", "old", "new"].map(Image::of));
        shop.push("live", &live).await.unwrap();
        shop.push("old", &old).await.unwrap();
        shop.push_blob(&new.layer).await.unwrap();
        shop.push_blob(&new.config).await.unwrap();
        server.cluster.lock().unwrap().add_app(SHOP);
        server.cluster.lock().unwrap().releases.push(release(&live.digest()));

        let hold = server.service.write("hold", "").unwrap();
        let meanwhile = async {
            until("it sweeps", async || server.starts().iter().any(|(verb, ..)| verb == "garbage-collect")).await;
            assert_eq!(shop.push_manifest("new", &new.manifest).await, Err(405));
            assert!(shop.has(&live).await && server.is_ready().await, "pulls go on");
            std::fs::remove_file(hold).unwrap();
        };
        let ((status, line), ()) = tokio::join!(server.collect(), meanwhile);
        assert_eq!(status, 200, "{line}");

        assert_eq!(shop.push_manifest("new", &new.manifest).await, Err(400), "its layers are gone, and that is known");
        for image in [&new, &old] {
            assert_eq!(shop.push("again", image).await, Ok(()));
            assert!(shop.has(image).await);
        }
    }
}
