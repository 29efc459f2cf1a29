//! Logins as the kubelet, credential helpers and OAuth have them.

use bko_testkit::http_proxy::Fault;
use serde_json::json;

use super::*;
use bko_testkit::desk::{bko, run};

#[test]
fn a_star_stands_for_a_part_of_a_label() {
    for (key, host, fits) in [
        ("*-docker.pkg.dev", "europe-docker.pkg.dev", true),
        ("*-docker.pkg.dev", "europe-maven.pkg.dev", false),
        ("*-docker.pkg.dev", "a.europe-docker.pkg.dev", false),
        ("app*.k8s.io", "app.k8s.io", true),
        ("a*b*c.io", "axbxc.io", true),
        ("a*b*c.io", "axc.io", false),
        ("ab*ba.io", "aba.io", false),
        ("r.i*", "r.io:5000", false),
        ("r.i*:5000", "r.io:5000", true),
    ] {
        let secret = json!({"auths": {key: {"username": "u", "password": "p"}}}).to_string();
        let credentials = Credentials::from_pull_secret(secret.as_bytes()).unwrap();
        assert_eq!(credentials.covers(&format!("{host}/a").parse().unwrap()), fits, "{key} {host}");
    }
}

#[test]
fn a_failed_helper_is_quoted_unless_that_could_show_a_secret() {
    let ((proxy, to), folder) = (proxied(Kind::Referrers, "helper"), tempfile::tempdir().unwrap());
    proxy.set(|_| Fault::Answer(401, vec![("www-authenticate", "Basic realm=\"r\"".into())], String::new()));
    std::fs::write(folder.path().join("config.json"), r#"{"credsStore": "cloud"}"#).unwrap();
    std::fs::write(folder.path().join("script"), "#!/bin/sh\neval \"$SCRIPT\"\n").unwrap();
    // A file that this process has open could not be executed.
    run(std::process::Command::new("install").current_dir(&folder).args(["script", "docker-credential-cloud"])).ok();
    for (script, want) in [
        ("echo log in again; echo canary; exit 1", "log in again (exit status: 1)"),
        ("echo; echo session expired >&2; exit 3", "session expired (exit status: 3)"),
        (r#"echo '{"Secret": "canary"'; exit 1"#, ": exit status: 1"),
        ("echo canary", "no Username and Secret"),
    ] {
        let mut inspect = bko();
        inspect.env("DOCKER_CONFIG", folder.path()).env("PATH", folder.path()).env("SCRIPT", script);
        let said = run(inspect.args(["pkg", "inspect", &format!("{to}:1")])).fails(1, &[want]).stderr;
        assert!(!said.contains("canary"), "{said}");
    }
}

/// As `docs/content/spec/auth/oauth.md` of Distribution has it.
#[tokio::test]
async fn the_form_of_an_identity_token_has_one_list_of_scopes() {
    let (proxy, to) = proxied(Kind::Referrers, "oauth");
    let challenge = format!("Bearer realm=\"{}/token\",scope=\"registry:catalog:*\"", proxy.url());
    proxy.set(move |seen| match seen.headers.get("authorization") {
        _ if seen.path == "/token" => Fault::Answer(200, vec![], r#"{"access_token": "t"}"#.into()),
        None => Fault::Answer(401, vec![("www-authenticate", challenge.clone())], String::new()),
        Some(_) => Fault::None,
    });
    let secret = json!({"auths": {proxy.host(): {"identitytoken": "refresh"}}}).to_string();
    let client = anonymous().with_credentials(Credentials::from_pull_secret(secret.as_bytes()).unwrap());
    assert_eq!(client.find(&to.tagged("1").unwrap()).await.unwrap(), None);
    let form = String::from_utf8(proxy.seen().into_iter().find(|seen| seen.method == "POST").unwrap().body).unwrap();
    let scopes: Vec<_> = form.split('&').filter(|pair| pair.starts_with("scope=")).collect();
    assert_eq!(scopes, ["scope=registry%3Acatalog%3A*+repository%3Atester%2Fclient-oauth%3Apull"]);
}

#[tokio::test]
async fn the_hint_about_tls_names_the_flag_and_the_value_of_the_server() {
    let error = anonymous().find(&format!("{}:1", repository(Kind::Distribution2, "tls")).parse().unwrap()).await;
    let hint = error.unwrap_err().hint().unwrap();
    assert!(hint.contains("--plain-http") && hint.contains("registries.http"), "{hint}");
}
