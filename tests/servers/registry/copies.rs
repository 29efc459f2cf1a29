//! An image that one project gives to another.

use bko_apps_core::project::{User, repository_path};
use reqwest::Method;

use crate::registry::cluster::release;
use crate::registry::support::{BLOG, Image, KEY, SHOP, Server, Session, VERSIONS, age, digest, hash, status};

async fn session<'a>(server: &'a Server, user: fn(String) -> User, id: &str) -> Session<'a> {
    server.session(&user(id.into()), &[&repository_path(id)]).await
}

/// Asks for a manifest in the repository of the blog.
async fn copy(server: &Server, to: User, from: Option<User>, manifest: &str) -> u16 {
    let request = server.call(&to, Method::PUT, &format!("/images/{BLOG}/{}", hash(manifest)));
    status(request.header("X-Shpyrd-Source-Token", from.map(|from| from.token(KEY)).unwrap_or_default())).await
}

#[tokio::test]
async fn a_copy_has_the_same_digest_and_outlives_its_first_project() {
    for version in VERSIONS {
        let server = Server::start(Some(version)).await;
        let (shop, blog) = (session(&server, User::Push, SHOP).await, session(&server, User::Pull, BLOG).await);
        let (image, other) = (Image::of("promoted"), Image::of("not promoted"));
        shop.push("child", &image).await.unwrap();
        shop.push("other", &other).await.unwrap();
        shop.push_manifest("index", &image.index()).await.unwrap();
        for _ in 0..2 {
            assert_eq!(
                copy(&server, User::Push(BLOG.into()), Some(User::Push(SHOP.into())), &image.index()).await,
                201
            );
        }
        let index = format!("manifests/{}", digest(&image.index()));
        assert!(blog.get(&index).await == 200 && blog.has(&image).await, "{version}");
        assert_eq!(blog.get(&format!("blobs/{}", digest(&other.layer))).await, 404);

        server.cluster.lock().unwrap().add_app(BLOG);
        server.cluster.lock().unwrap().releases.push(release(&digest(&image.index())));
        age(&server.path("data/registry"), 8);
        let (status, line) = server.collect().await;
        assert!(status == 200 && line.starts_with("removed 1 manifests"), "{version}: {line}");
        assert!(blog.get(&index).await == 200 && blog.has(&image).await, "{version}");

        let first = server.path("data/registry/docker/registry/v2/repositories").join(repository_path(SHOP));
        std::fs::remove_dir_all(first).unwrap();
        session(&server, User::Push, BLOG).await.push("unnamed", &other).await.unwrap();
        let (status, line) = server.collect().await;
        assert!(status == 200 && line.starts_with("removed 1 manifests"), "{version}: {line}");
        assert!(blog.get(&index).await == 200 && blog.has(&image).await, "{version}");
    }
}

#[tokio::test]
async fn a_copy_needs_the_tokens_of_both_projects_and_an_image_of_the_first() {
    const THIRD: &str = "third00000000000000000000";
    let (server, image) = (Server::start(Some(VERSIONS[1])).await, Image::of("private"));
    session(&server, User::Push, SHOP).await.push("v1", &image).await.unwrap();
    let push = |id: &str| User::Push(id.into());
    for (to, from, want) in [
        (push(BLOG), None, 401),
        (push(BLOG), Some(User::Pull(SHOP.into())), 401),
        (push(SHOP), Some(push(SHOP)), 401),
        (User::Pull(BLOG.into()), Some(push(SHOP)), 401),
        (push(BLOG), Some(push(THIRD)), 410),
    ] {
        assert_eq!(copy(&server, to.clone(), from.clone(), &image.manifest).await, want, "{to:?} {from:?}");
    }
    assert_eq!(copy(&server, push(BLOG), Some(push(SHOP)), &image.layer).await, 410, "a layer is no image");
    assert_eq!(session(&server, User::Pull, BLOG).await.get(&format!("manifests/{}", image.digest())).await, 404);
}
