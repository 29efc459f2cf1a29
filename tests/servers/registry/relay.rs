//! The relay of private images, in front of a real registry that wants a login.

use std::net::Ipv4Addr;

use bko_apps_core::project::User;
use bko_testkit::service::Service;
use serde_json::json;

use crate::registry::support::{Image, KEY, Server, VERSIONS, digest, hash, status};

#[tokio::test]
async fn only_listed_images_are_relayed_and_a_new_login_counts_at_once() {
    let (private, user) = (Server::start(Some(VERSIONS[1])).await, User::Farm("team".into()));
    let image = Image::of("the platform");
    for (repository, tag) in [("farm/team/bko", "1"), ("farm/team/bko", "other"), ("farm/team/other", "1")] {
        private.session(&user, &[repository]).await.push(tag, &image).await.unwrap();
    }
    let host = private.registry().to_string();
    let log_in = |password: &str| {
        let login = json!({"auths": {host.as_str(): {"username": user.name(), "password": password}}});
        private.service.write("login", &login.to_string()).unwrap()
    };
    private.session(&user, &["farm/team/builder"]).await.push("1", &Image::of("the builder")).await.unwrap();
    let builder = format!("{host}/farm/team/builder:1");
    let config = json!({
        "images": [format!("{host}/farm/team/bko:1"), builder],
        "logins": [private.path("missing"), log_in("outdated")],
        "caBundle": std::fs::read_to_string(private.path("tls/ca.crt")).unwrap(),
        "httpRegistries": [],
    });
    let file = private.service.write("relay.json", &config.to_string()).unwrap();
    let of_forks = Service::reserve(Ipv4Addr::LOCALHOST).unwrap();
    let flags = [
        format!("--relay={}", file.display()),
        format!("--relay-builder={builder}"),
        format!("--builder-listen={}", of_forks.address()),
    ];
    let relay = Server::start_with(None, &flags).await;
    let folder = hash(format!("{host}/farm/team"));
    let url = |path: &str| format!("https://{}/v2/{}/{path}", relay.store(), &folder[..8]);

    assert_eq!(status(relay.http.get(url("bko/manifests/1"))).await, 502);
    log_in(&user.password(KEY));
    let head = relay.http.head(url("bko/manifests/1")).send().await.unwrap();
    assert_eq!(head.headers()["docker-content-digest"], image.digest());
    assert_eq!(head.headers()["content-length"], image.manifest.len().to_string());
    for (kind, content) in [("manifests", &image.manifest), ("blobs", &image.config), ("blobs", &image.layer)] {
        let answer = relay.http.get(url(&format!("bko/{kind}/{}", digest(content)))).send().await.unwrap();
        assert_eq!(answer.text().await.unwrap(), *content);
    }

    let layer = format!("bko/blobs/{}", digest(&image.layer));
    for (path, want) in [("builder/manifests/1", 200), ("bko/manifests/1", 404), (layer.as_str(), 404)] {
        let url = format!("https://{}/v2/{}/{path}", of_forks.address(), &folder[..8]);
        assert_eq!(status(relay.http.get(url)).await, want, "{path} for forks");
    }

    let unlisted = Image::of("something else");
    private.session(&user, &["farm/team/bko"]).await.push("unlisted", &unlisted).await.unwrap();
    for (kind, content) in [("manifests", &unlisted.manifest), ("blobs", &unlisted.layer)] {
        assert_eq!(status(relay.http.get(url(&format!("bko/{kind}/{}", digest(content))))).await, 404, "{kind}");
    }
    for path in ["bko/manifests/other", "other/manifests/1", "bko/tags/list"] {
        assert_eq!(status(relay.http.get(url(path))).await, 404, "{path}");
    }
    assert_eq!(status(relay.http.put(url("bko/manifests/1"))).await, 405);
    assert!(!relay.service.log().contains(&user.password(KEY)));
}
