//! The source store, in a server without Distribution.

use bko_apps_core::api::Blob;
use bko_apps_core::project::{User, source_path};
use futures::StreamExt as _;
use reqwest::{Body, Method};

use crate::registry::support::{BLOG, SHOP, Server, age, hash, status, until};

fn files(server: &Server, folder: &str) -> usize {
    std::fs::read_dir(server.path(folder)).unwrap().count()
}

/// A body that begins and never ends.
fn endless() -> Body {
    Body::wrap_stream(futures::stream::iter([Ok::<_, std::io::Error>("half")]).chain(futures::stream::pending()))
}

#[tokio::test]
async fn an_archive_is_stored_under_its_hash_for_its_project_alone() {
    let server = Server::start(None).await;
    let (owner, archive) = (User::Push(SHOP.into()), "archive ".repeat(200_000));
    let path = source_path(SHOP, &hash(&archive));
    assert_eq!(status(server.call(&owner, Method::PUT, &path).body("something else")).await, 400);
    assert_eq!(status(server.call(&owner, Method::HEAD, &path)).await, 404);
    assert_eq!(status(server.call(&owner, Method::PUT, &path).body(archive.clone())).await, 201);
    assert_eq!(status(server.call(&owner, Method::HEAD, &path)).await, 200);
    assert!(server.call(&owner, Method::GET, &path).send().await.unwrap().text().await.unwrap() == archive);

    for user in [User::Push(BLOG.into()), User::Pull(SHOP.into()), User::Admin] {
        assert_eq!(status(server.call(&user, Method::GET, &path)).await, 401);
        let put = || server.call(&user, Method::PUT, &path).body(archive.clone());
        // The server reads a refused upload for only two seconds. A client that stalls longer sees a broken pipe.
        let refusal = match put().send().await {
            Ok(answer) => answer.status().as_u16(),
            Err(_) => status(put()).await,
        };
        assert_eq!(refusal, 401);
    }
    assert_eq!(
        status(server.call(&User::Push(BLOG.into()), Method::GET, &source_path(BLOG, &hash(&archive)))).await,
        404
    );
    assert_eq!(status(server.call(&owner, Method::GET, &source_path(SHOP, "..%2F..%2F..%2Fkey"))).await, 400);
    let huge = server.call(&owner, Method::PUT, &path).header("Content-Length", (512 << 20) + 1).body(endless());
    assert_eq!(status(huge).await, 413);
    assert_eq!(files(&server, "data/uploads"), 0);
}

#[tokio::test]
async fn an_upload_that_is_cut_leaves_nothing() {
    let server = Server::start(None).await;
    let put = server.call(&User::Push(SHOP.into()), Method::PUT, &source_path(SHOP, &hash("half")));
    let (sender, receiver) = futures::channel::mpsc::unbounded();
    sender.unbounded_send(Ok("half")).unwrap();
    let upload = tokio::spawn(put.body(Body::wrap_stream(receiver)).send());
    until("the upload begins", async || files(&server, "data/uploads") == 1).await;
    sender.unbounded_send(Err(std::io::Error::other("cut"))).unwrap();
    assert!(upload.await.unwrap().is_err());
    until("the upload is gone", async || files(&server, "data/uploads") == 0).await;
    assert_eq!(files(&server, "data/sources"), 0);
}

#[tokio::test]
async fn a_collection_removes_old_archives_that_nothing_names() {
    let server = Server::start(None).await;
    let ask = async |method: Method, id: &str, archive: &'static str| {
        let body = if method == Method::PUT { archive } else { "" };
        status(server.call(&User::Push(id.into()), method, &source_path(id, &hash(archive))).body(body)).await
    };
    for (id, archive) in [(SHOP, "named"), (SHOP, "old"), (SHOP, "asked for"), (BLOG, "of a destroyed project")] {
        assert_eq!(ask(Method::PUT, id, archive).await, 201);
    }
    age(&server.path("data/sources"), 2);
    ask(Method::HEAD, SHOP, "asked for").await;
    let blob = Blob { sha256: hash("named"), ..Blob::default() };
    server.cluster.lock().unwrap().add_app(SHOP).spec.source.get_or_insert_default().blob = Some(blob);
    assert_eq!(server.collect().await, (200, "removed 0 manifests and 1 sources, freed 0.0 MiB\n".into()));
    assert_eq!(ask(Method::HEAD, SHOP, "old").await, 404);

    age(&server.path("data/sources").join(BLOG), 8);
    assert_eq!(server.collect().await.0, 200);
    assert_eq!((files(&server, "data/sources"), files(&server, &format!("data/sources/{SHOP}"))), (1, 2));
}
