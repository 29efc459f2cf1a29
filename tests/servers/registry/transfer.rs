//! An image that goes into a backup as its parts, and comes back into another registry.

use bko_apps_core::project::{User, repository_path};
use reqwest::Method;
use serde_json::{Value, json};

use crate::registry::cluster::release;
use crate::registry::support::{BLOG, Image, SHOP, Server, VERSIONS, age, digest, hash, status};

fn image_path(repository: &str, manifest: &str) -> String {
    format!("/backup/images/{}/{repository}", hash(manifest))
}

async fn call(server: &Server, method: Method, path: &str, body: impl ToString) -> (u16, String) {
    let answer = server.call(&User::Admin, method, path).body(body.to_string()).send().await.unwrap();
    (answer.status().as_u16(), answer.text().await.unwrap())
}

fn part(content: &str, is_manifest: bool) -> Value {
    json!({"sha256": hash(content), "size": content.len(), "isManifest": is_manifest})
}

#[tokio::test]
async fn distribution_serves_and_keeps_an_image_that_was_put_back_from_its_parts() {
    let (repository, image) = (repository_path(SHOP), Image::of("live"));
    let (index, old) = (image.index(), Server::start(Some(VERSIONS[0])).await);
    let pushing = old.session(&User::Push(SHOP.into()), &[&repository]).await;
    pushing.push("child", &image).await.unwrap();
    pushing.push_manifest("index", &index).await.unwrap();
    let path = image_path(&repository, &index);
    let parts: Value = serde_json::from_str(&call(&old, Method::GET, &path, "").await.1).unwrap();
    let want = [part(&image.layer, false), part(&image.config, false), part(&image.manifest, true), part(&index, true)];
    assert_eq!(parts, json!(want));

    for version in VERSIONS {
        let new = Server::start(Some(version)).await;
        let (code, lacking) = call(&new, Method::PUT, &path, &parts).await;
        assert_eq!((code, call(&new, Method::GET, &path, "").await.0), (409, 410));
        for sha256 in serde_json::from_str::<Vec<String>>(&lacking).unwrap() {
            let blob = format!("/backup/blobs/{sha256}");
            assert_eq!(call(&new, Method::PUT, &blob, "other bytes").await.0, 400);
            assert_eq!(call(&new, Method::PUT, &blob, call(&old, Method::GET, &blob, "").await.1).await.0, 201);
        }
        for _ in 0..2 {
            assert_eq!(call(&new, Method::PUT, &path, &parts).await.0, 201);
        }

        let shop = new.session(&User::Push(SHOP.into()), &[&repository]).await;
        shop.push("unnamed", &Image::of("unnamed")).await.unwrap();
        new.cluster.lock().unwrap().add_app(SHOP);
        new.cluster.lock().unwrap().releases.push(release(&digest(&index)));
        age(&new.path("data/registry"), 8);
        let (code, line) = new.collect().await;
        assert!(code == 200 && line.starts_with("removed 1 manifests"), "{version}: {line}");
        assert!(shop.get(&format!("manifests/{}", digest(&index))).await == 200 && shop.has(&image).await, "{version}");
        let blog = new.session(&User::Pull(BLOG.into()), &[&repository_path(BLOG)]).await;
        assert_eq!(blog.get(&format!("blobs/{}", digest(&image.layer))).await, 404);
    }
}

#[tokio::test]
async fn only_the_key_of_the_installation_moves_images_and_only_whole_ones() {
    let (server, repository, image) = (Server::start(Some(VERSIONS[1])).await, repository_path(SHOP), Image::of("own"));
    let shop = User::Push(SHOP.into());
    server.session(&shop, &[&repository]).await.push("v1", &image).await.unwrap();
    let (path, layer) = (image_path(&repository, &image.manifest), hash(&image.layer));
    for path in [&path, &format!("/backup/blobs/{layer}")] {
        for method in [Method::GET, Method::PUT] {
            assert_eq!(status(server.call(&shop, method, path)).await, 401, "{path}");
        }
    }
    let odd = json!([{"sha256": "../x", "size": 1, "isManifest": false}, part(&image.manifest, true)]);
    for list in [json!([]), json!([part(&image.layer, false)]), odd] {
        assert_eq!(call(&server, Method::PUT, &path, &list).await.0, 400, "{list}");
    }
    for (repository, want) in [("a/_layers", 400), (&*repository_path(BLOG), 410), (&*repository, 200)] {
        assert_eq!(call(&server, Method::GET, &image_path(repository, &image.manifest), "").await.0, want);
    }
    let root = server.path("data/registry/docker/registry/v2");
    let [layer_file, manifest_file] =
        [&layer, &hash(&image.manifest)].map(|it| root.join(format!("blobs/sha256/{}/{it}/data", &it[..2])));
    for file in [layer_file, manifest_file] {
        let whole = std::fs::read(&file).unwrap();
        for (bytes, want) in [(&whole[..1], 410), (&whole[..], 200)] {
            std::fs::write(&file, bytes).unwrap();
            assert_eq!(call(&server, Method::GET, &path, "").await.0, want, "{file:?}");
        }
    }
    std::fs::remove_dir_all(root.join(format!("repositories/{repository}/_layers/sha256/{layer}"))).unwrap();
    assert_eq!(call(&server, Method::GET, &path, "").await.0, 410);
}
