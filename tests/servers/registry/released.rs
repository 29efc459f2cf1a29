//! The volume of a release's registry. `tests/released/README.md` tells how it was recorded.

use bko_apps_core::project::{self, User};
use reqwest::Method;
use serde_json::Value;

use crate::registry::support::{Server, VERSIONS, age, hash};

const FOLDER: &str = "tests/released/6ca6f3f";

fn stored(kind: &str) -> Value {
    let text = std::fs::read(bko_testkit::repository().join(FOLDER).join("objects.json")).unwrap();
    let objects = serde_json::from_slice::<Vec<Value>>(&text).unwrap().into_iter();
    objects.filter(|object| object["kind"] == kind).collect()
}

#[tokio::test]
async fn images_and_sources_of_a_release_are_served_and_outlive_a_collection() {
    let server = Server::start(Some(VERSIONS[1])).await;
    let archive = std::fs::File::open(bko_testkit::repository().join(FOLDER).join("registry.tar.gz")).unwrap();
    tar::Archive::new(flate2::read::GzDecoder::new(archive)).unpack(server.path("data")).unwrap();
    age(&server.path("data"), 30);
    let (app, image) = {
        let mut cluster = server.cluster.lock().unwrap();
        cluster.apps = serde_json::from_value(stored("App")).unwrap();
        cluster.builds = serde_json::from_value(stored("Build")).unwrap();
        cluster.releases = serde_json::from_value(stored("Release")).unwrap();
        (cluster.apps[0].clone(), cluster.releases.last().unwrap().spec.app_image().reference.clone())
    };
    let (code, said) = server.collect().await;
    assert!(code == 200 && said.starts_with("removed 0 manifests and 0 sources"), "{code} {said}");

    // Everything is found by the project's id, so that must come out the same.
    let id = project::id(&app);
    let session = server.session(&User::Pull(id.clone()), &[&project::repository_path(&id)]).await;
    assert_eq!(session.get(&format!("manifests/{}", image.split_once('@').unwrap().1)).await, 200);
    let source = app.spec.source.unwrap().blob.unwrap().sha256;
    let request = server.call(&User::Push(id.clone()), Method::GET, &project::source_path(&id, &source));
    assert_eq!(hash(request.send().await.unwrap().bytes().await.unwrap()), source);
}
