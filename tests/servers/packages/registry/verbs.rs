//! `pkg copy`, and the registry flags that all verbs share.

use std::process::Command;

use bko_testkit::http_proxy::Fault;
use bko_testkit::registries::{PASSWORD, USER};

use super::*;
use bko_testkit::desk::{Outcome, Source, bko, run};

fn copy(bko: &mut Command, from: &str, to: &str, flags: &[&str]) -> Outcome {
    let outcome = run(bko.args(["pkg", "copy", "-vv", from, to]).args(flags));
    assert!(!format!("{outcome:?}").contains(PASSWORD), "{outcome:?}");
    outcome
}

async fn seeded(name: &str) -> String {
    let to = repository(Kind::Referrers, name);
    tagged(&anonymous(), &to, "1", name).await;
    format!("{to}:1")
}

#[test]
fn a_copy_is_the_same_package_with_both_forms_of_signature() {
    let (target, source) = (Registry::shared(Kind::Distribution2), Source::new("copied", "1.0.0+a"));
    let pushed = source.push(bko(), &Registry::shared(Kind::Referrers).prefix(), &[]);
    let keys = ["bundle", "sig"].map(|form| {
        let key = rcgen::KeyPair::generate().unwrap();
        source.write("key", key.serialize_pem()).write(form, key.public_key_pem());
        run(bko().args(["pkg", "sign", &pushed.reference, "--form", form, "--key"]).arg(source.path().join("key")))
            .ok();
        source.path().join(form)
    });
    let (from, to) = (format!("{}:1.0.0+a", pushed.repository), format!("{}/copied", target.prefix()));
    let copied = copy(bko().envs(target.environment()), &from, &to, &["-o", "json"]).ok().json();
    let reference = format!("{to}:1.0.0_a@{}", pushed.digest);
    assert_eq!(copied, serde_json::json!({"reference": reference, "digest": pushed.digest, "attachments": 2}));
    for key in keys {
        run(bko().envs(target.environment()).args(["pkg", "verify", &reference, "--key"]).arg(key)).ok();
    }
    let other = Source::new("uncopied", "1.0.0+a").push(bko(), &Registry::shared(Kind::Referrers).prefix(), &[]);
    copy(bko().envs(target.environment()), &other.reference, &to, &[]).fails(5, &[&pushed.digest, &other.digest]);
}

#[tokio::test]
async fn each_refusal_has_its_own_words() {
    let (from, (proxy, to)) = (seeded("words").await, proxied(Kind::Referrers, "words-copy"));
    for (status, code, words) in
        [(401, 1, "docker login"), (403, 1, "does not have permission"), (404, 1, "check the name"), (429, 4, "later")]
    {
        proxy.set(move |_| Fault::Answer(status, vec![("retry-after", "3600".into())], String::new()));
        copy(&mut bko(), &from, &to.to_string(), &[]).fails(code, &[&format!("answered {status}"), to.path(), words]);
    }
    copy(&mut bko(), &from, "127.0.0.1:1/a", &[]).fails(4, &["cannot reach the registry \"127.0.0.1:1\"", "refused"]);
    let private = repository(Kind::Distribution2, "words").to_string();
    copy(&mut bko(), &from, &private, &[]).fails(1, &["unknown authority", "--registry-ca"]);
    copy(&mut bko(), &from, &format!("me:{PASSWORD}@r.example/a"), &[]).fails(2, &["r.example/a"]);
}

#[tokio::test]
async fn the_token_goes_only_to_the_named_registry() {
    let (from, to) = (seeded("token").await, repository(Kind::Gitea, "token"));
    let with = |token: &str, flags: &[&str]| {
        copy(bko().env("DK_REGISTRY_USER", USER).env("DK_REGISTRY_TOKEN", token), &from, &to.to_string(), flags)
    };
    with(PASSWORD, &[]).fails(1, &["set DK_REGISTRY"]);
    with(PASSWORD, &["--registry", "other.example"]).fails(1, &["answered 401"]);
    with("wrong", &["--registry", to.host()]).fails(1, &["answered 401"]);
    with(PASSWORD, &["--registry", to.host()]).ok();
}

#[tokio::test]
async fn a_credential_helper_is_asked_without_our_secrets() {
    let (from, to) = (seeded("helper").await, repository(Kind::Distribution2, "helper"));
    let folder = Source::new("helper", "1.0.0");
    let login = serde_json::json!({"Username": USER, "Secret": PASSWORD});
    let seen = "$host$COSIGN_PASSWORD$BUILDKIT_OPERATOR_KEY$GITHUB_TOKEN";
    let script = format!("read -r host; [ \"{seen}\" = {}forge ] && echo '{login}'", to.host());
    folder.write("config.json", r#"{"credsStore": "test"}"#).write("get", script);
    let attempt = || {
        let (mut bko, ca) = (bko(), Registry::shared(Kind::Distribution2).ca().unwrap());
        bko.current_dir(folder.path()).env("PATH", folder.path()).env("COSIGN_PASSWORD", "x").env("DK_REGISTRY_CA", ca);
        bko.env("BUILDKIT_OPERATOR_KEY", "x").env("GITHUB_TOKEN", "forge");
        copy(&mut bko, &from, &to.to_string(), &["--docker-config", "."])
    };
    attempt().fails(1, &["\"docker-credential-test\" gave no credentials"]);
    // The helper is `sh get`: a script that was just written could still be busy.
    std::os::unix::fs::symlink("/bin/sh", folder.path().join("docker-credential-test")).unwrap();
    attempt().ok();
}

#[tokio::test]
async fn a_proxy_or_a_mirror_reaches_what_has_no_address() {
    seeded("far").await;
    let (proxy, near) = proxied(Kind::Referrers, "far");
    let from = format!("far.invalid/{}:1", near.path());
    let [first, second] = ["far-1", "far-2"].map(|name| repository(Kind::Distribution3, name).to_string());
    copy(bko().env("HTTP_PROXY", proxy.url()), &from, &first, &["--plain-http=far.invalid"]).ok();
    assert!(proxy.seen().iter().all(|seen| seen.headers["host"] == "far.invalid"), "loopback takes no proxy");
    proxy.set(|_| Fault::Status(404));
    let mirror = format!("--registry-mirror={}={}", proxy.host(), Registry::shared(Kind::Referrers).host());
    copy(&mut bko(), &format!("{near}:1"), &second, &[&mirror]).ok();
}
