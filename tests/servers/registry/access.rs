//! Who may pull and push where (AP-27).

use bko_apps_core::project::{User, repository_path};
use bko_testkit::process::output;
use bko_testkit::service::program;
use reqwest::Method;
use serde_json::Value;

use crate::registry::support::{BLOG, Image, KEY, SHOP, Server, Session, VERSIONS, digest, status};

#[tokio::test]
async fn a_project_reaches_only_its_own_repository() {
    for version in VERSIONS {
        let server = Server::start(Some(version)).await;
        let (shop, blog, image) = (repository_path(SHOP), repository_path(BLOG), Image::of("the shop's code"));
        assert_eq!(server.session(&User::Push(SHOP.into()), &[&shop]).await.push("v1", &image).await, Ok(()));

        let pods = server.session(&User::Pull(SHOP.into()), &[&shop]).await;
        assert!(pods.has(&image).await);
        assert_eq!(pods.push("v2", &Image::of("new")).await, Err(401));
        assert_eq!(pods.push_manifest("v2", &image.manifest).await, Err(401));

        let (other, layer) = (User::Push(BLOG.into()), digest(&image.layer));
        let intruder = server.session(&other, &[&shop]).await;
        assert_eq!(intruder.get("manifests/v1").await, 401);
        assert_eq!(intruder.get(&format!("blobs/{layer}")).await, 401);
        assert_eq!(intruder.push("v1", &Image::of("evil")).await, Err(401));

        let at_home = server.session(&other, &[&blog, &shop]).await;
        assert_eq!(
            status(at_home.request(Method::POST, &format!("blobs/uploads/?mount={layer}&from={shop}"))).await,
            401
        );
        assert_eq!(at_home.push_manifest("v1", &image.manifest).await, Err(400), "a manifest borrows no layer");
        assert_eq!(at_home.get(&format!("blobs/{layer}")).await, 404);
        let catalog = server.http.get(format!("https://{}/v2/_catalog", server.registry()));
        assert_eq!(status(catalog.bearer_auth(&at_home.token)).await, 401);
    }
}

#[tokio::test]
async fn a_farm_user_pushes_under_its_name_and_projects_build_on_that() {
    for version in VERSIONS {
        let server = Server::start(Some(version)).await;
        let (team, shop, image) = (User::Farm("team".into()), repository_path(SHOP), Image::of("base"));
        assert_eq!(server.session(&team, &["farm/team/base"]).await.push("v1", &image).await, Ok(()));
        for repository in ["farm/team2/base", &shop] {
            assert_eq!(server.session(&team, &[repository]).await.push("v1", &image).await, Err(401));
        }
        let builds = User::Push(SHOP.into());
        assert_eq!(server.session(&builds, &["farm/team/base"]).await.push("v2", &image).await, Err(401));
        let mount = format!("blobs/uploads/?mount={}&from=farm/team/base", digest(&image.layer));
        let session = server.session(&builds, &[&shop, "farm/team/base"]).await;
        assert_eq!(status(session.request(Method::POST, &mount)).await, 201);

        // A real client finds the token service by the challenge.
        let mut copy = program("skopeo");
        copy.args([
            "--insecure-policy",
            "copy",
            "-q",
            "--src-creds",
            &team.token(KEY),
            "--dest-creds",
            &builds.token(KEY),
        ]);
        let trusted =
            server.service.write("trusted/ca.crt", &std::fs::read_to_string(server.path("tls/ca.crt")).unwrap());
        let trusted = trusted.unwrap().parent().unwrap().to_owned();
        copy.arg("--src-cert-dir").arg(&trusted).arg("--dest-cert-dir").arg(&trusted);
        copy.args(["farm/team/base", &shop].map(|name| format!("docker://{}/{name}:v1", server.registry())));
        copy.env("NO_PROXY", "*");
        output(copy).await.unwrap();
        assert_eq!(session.get("manifests/v1").await, 200);
    }
}

#[tokio::test]
async fn only_a_right_password_over_tls_gives_access() {
    let server = Server::start(Some(VERSIONS[0])).await;
    let (user, repository) = (User::Push(SHOP.into()), repository_path(SHOP));
    server.session(&user, &[&repository]).await.push("v1", &Image::of("code")).await.unwrap();
    for address in [server.store(), server.registry()] {
        let plain = server.http.get(format!("http://{address}/v2/")).send().await;
        assert!(plain.as_ref().map_or(true, |answer| answer.status() == 400), "{plain:?}");
    }

    let (url, scope) = (format!("https://{}/token", server.store()), format!("repository:{repository}:pull"));
    let form = |password: &str| {
        let form =
            format!("grant_type=password&username={}&password={password}&scope=repository:x:pull+{scope}", user.name());
        server.http.post(&url).body(form)
    };
    let wrong = User::Push(BLOG.into()).password(KEY);
    assert_eq!(status(form(&wrong)).await, 401);
    assert_eq!(status(server.http.get(&url).basic_auth(user.name(), Some(&wrong))).await, 401);
    for (request, expected) in
        [(form(&user.password(KEY)), 200), (server.http.get(&url).query(&[("scope", &scope)]), 401)]
    {
        let answer: Value = request.send().await.unwrap().json().await.unwrap();
        let token = answer["access_token"].as_str().unwrap().into();
        assert_eq!(
            Session { server: &server, repository: repository.clone(), token }.get("manifests/v1").await,
            expected
        );
    }
    assert_eq!(status(server.call(&user, Method::POST, "/collect")).await, 401);
    assert!(!server.service.log().contains(&user.password(KEY)));
}
