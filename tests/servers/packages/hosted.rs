//! Hosted registries, as proxies before real ones that answer as the vendor's code or its users' reports say.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Mutex;

use bko_registry::{Blob, Descriptor, IMAGE_INDEX, IMAGE_MANIFEST, Manifest, Reference};
use bko_testkit::http_proxy::{Fault, HttpProxy, Seen};
use bko_testkit::registries::{Kind, Registry};
use bko_testkit::service::program;
use serde_json::{Value, json};

use bko_testkit::desk::{Outcome, Source, bko, run};

fn pkg(folder: &Path, words: &str) -> Outcome {
    run(bko().current_dir(folder).arg("pkg").args(words.split_whitespace()))
}

/// A folder with the pair `a.key` and `a.pub`.
fn keys() -> tempfile::TempDir {
    let (folder, pair) = (tempfile::tempdir().unwrap(), rcgen::KeyPair::generate().unwrap());
    std::fs::write(folder.path().join("a.key"), pair.serialize_pem()).unwrap();
    std::fs::write(folder.path().join("a.pub"), pair.public_key_pem()).unwrap();
    folder
}

fn json_answer(status: u16, body: &Value) -> Fault {
    Fault::Answer(status, vec![("content-type", "application/json".into())], body.to_string())
}

/// The manifest that a request writes.
fn manifest(seen: &Seen) -> Option<Manifest> {
    (seen.method == "PUT" && seen.path.contains("/manifests/")).then(|| serde_json::from_slice(&seen.body).unwrap())
}

/// GitLab refuses a manifest with a type that it does not know: <https://github.com/ocx-sh/ocx/issues/480>.
fn gitlab(seen: &Seen) -> Fault {
    let Some(manifest) = manifest(seen) else { return Fault::None };
    let blobs = manifest.config.into_iter().chain(manifest.layers).map(|blob| blob.media_type);
    let known = ["application/vnd.oci.", "application/vnd.dev.cosign."];
    let mut types = manifest.artifact_type.into_iter().chain(blobs);
    types.find(|name| !known.iter().any(|start| name.starts_with(start))).map_or(Fault::None, |unknown| {
        let detail = format!("unknown media type: {unknown}");
        let error = json!({"code": "MANIFEST_INVALID", "message": "manifest invalid", "detail": detail});
        json_answer(400, &json!({"errors": [error]}))
    })
}

#[tokio::test]
async fn gitlab_takes_a_package_with_standard_types() {
    let real = Registry::shared(Kind::Distribution3);
    let proxy = HttpProxy::start(&real.url());
    let host = proxy.host();
    proxy.set(gitlab);
    let (source, desk) = (Source::new("gitlab", "1.0.0"), keys());
    let (desk, folder) = (desk.path(), source.write("README.md", "content").path().display());
    let refused = ["unknown media type: application/vnd.infoblox.dk.package.v1", "--standard-types"];
    pkg(desk, &format!("push {folder} --registry {host}")).fails(1, &refused);
    let pushed = source.push(bko(), &host, &["--standard-types"]);
    let reference = &pushed.reference;

    assert_eq!(pkg(desk, &format!("build {folder} --layout out --standard-types")).ok().stdout.trim(), pushed.digest);
    assert!(!std::fs::read_to_string(desk.join("out/index.json")).unwrap().contains("artifactType"));
    assert_eq!(pkg(desk, &format!("push out --registry {host}")).ok().stdout.trim(), reference);
    pkg(desk, &format!("push out --registry {host} --standard-types")).fails(2, &["is an OCI layout"]);
    assert!(pkg(desk, &format!("inspect {reference}")).ok().stdout.contains("dataset/orders.yaml"));
    pkg(desk, &format!("pull {reference} pulled")).ok();
    assert_eq!(std::fs::read_to_string(desk.join("pulled/README.md")).unwrap(), "content");
    assert!(desk.join("pulled/dataset/orders.yaml").is_file());
    pkg(desk, &format!("sign {reference} --key a.key")).fails(1, &["--form sig"]);
    pkg(desk, &format!("sign {reference} --key a.key --form sig")).ok();
    pkg(desk, &format!("copy {reference} {host}/copied/gitlab")).ok();
    pkg(desk, &format!("verify {host}/copied/gitlab:1.0.0 --key a.pub")).ok();

    let (client, at) = (real.client(), reference.replace(&host, &real.host()).parse::<Reference>().unwrap());
    let mut image = client.manifest(&at).await.unwrap().manifest;
    image.annotations.remove("io.infoblox.dk.artifact-type").unwrap();
    client.put_manifest(&at.repository, Some("2.0.0"), IMAGE_MANIFEST, image.to_bytes().into()).await.unwrap();
    pkg(desk, &format!("inspect {}:2.0.0", at.repository)).fails(1, &["not a package"]);
}

#[test]
fn the_detail_of_a_refusal_is_shown_without_secrets() {
    let proxy = HttpProxy::start(&Registry::shared(Kind::Referrers).url());
    proxy.set(|seen| match seen.headers.get("authorization") {
        None => Fault::Answer(401, vec![("www-authenticate", "Basic realm=\"r\"".into())], String::new()),
        Some(_) => {
            let detail = json!({"message": "canary may not read https://store.test/a?signature=s today"});
            json_answer(403, &json!({"errors": [{"code": "DENIED", "detail": detail}]}))
        }
    });
    let mut inspect = bko();
    inspect.envs([("DK_REGISTRY", &*proxy.host()), ("DK_REGISTRY_USER", "ada"), ("DK_REGISTRY_TOKEN", "canary")]);
    run(inspect.args(["pkg", "inspect", &format!("{}/a:1", proxy.host())]))
        .fails(1, &["(DENIED: … may not read https://store.test/a today)"]);
}

/// Artifactory answers 406: <https://github.com/google/go-containerregistry/issues/1962>.
#[test]
fn a_registry_that_misreads_the_referrers_api_keeps_signatures_at_the_tag() {
    let (proxy, desk) = (HttpProxy::start(&Registry::shared(Kind::Distribution3).url()), keys());
    let page = Fault::Answer(200, vec![("content-type", "text/html".into())], "<p>".into());
    let faults = [Fault::Status(406), Fault::Status(400), page, json_answer(200, &json!({}))];
    for (number, fault) in faults.into_iter().enumerate() {
        proxy.set(move |seen| if seen.path.contains("/referrers/") { fault.clone() } else { Fault::None });
        let pushed = Source::new(&format!("artifactory-{number}"), "1.0.0").push(bko(), &proxy.host(), &[]);
        let (reference, copy) = (pushed.reference, format!("{}-copy:1.0.0", pushed.repository));
        pkg(desk.path(), &format!("inspect {reference}")).ok();
        pkg(desk.path(), &format!("verify {reference} --key a.pub")).fails(5, &["is not signed"]);
        pkg(desk.path(), &format!("sign {reference} --key a.key")).ok();
        pkg(desk.path(), &format!("copy {reference} {copy}")).ok();
        pkg(desk.path(), &format!("verify {copy} --key a.pub")).ok();
    }
}

/// Quay creates a repository when a token for `push` is asked for, and grants nothing in one that is missing
/// (`endpoints/v2/v2auth.py`). With `may_push` off, the token service refuses that scope, as others do.
fn quay(proxy: &HttpProxy, existing: &[&str], may_push: bool) {
    let challenge = format!("Bearer realm=\"{}/token\",service=\"quay\"", proxy.url());
    let existing = Mutex::new(BTreeSet::from_iter(existing.iter().map(ToString::to_string)));
    proxy.set(move |seen| {
        let Some(scope) = seen.path.strip_prefix("/token?scope=repository%3A") else {
            let token = seen.headers.get("authorization").map_or("", |value| value.to_str().unwrap());
            let granted =
                token.strip_prefix("Bearer for-").is_some_and(|name| seen.path.contains(&format!("/{name}/")));
            let refusal = Fault::Answer(401, vec![("www-authenticate", challenge.clone())], String::new());
            return if granted { Fault::None } else { refusal };
        };
        let (name, actions) = scope.split_once("%3A").unwrap();
        let (name, mut existing) = (name.replace("%2F", "/"), existing.lock().unwrap());
        match (actions.contains("push"), may_push) {
            (true, false) => return Fault::Status(403),
            (true, true) => drop(existing.insert(name.clone())),
            _ => {}
        }
        json_answer(
            200,
            &json!({"token": if existing.contains(&name) { format!("for-{name}") } else { "none".into() }}),
        )
    });
}

#[test]
fn quay_gets_the_first_push_and_the_first_copy() {
    let (proxy, desk) = (HttpProxy::start(&Registry::shared(Kind::Distribution3).url()), keys());
    let (host, source) = (proxy.host(), Source::new("quay", "1.0.0"));
    quay(&proxy, &[], true);
    let pushed = source.push(bko(), &host, &[]);
    pkg(desk.path(), &format!("sign {} --key a.key", pushed.reference)).ok();
    assert!(proxy.seen().iter().all(|seen| !seen.path.starts_with("/token") || seen.path.contains("pull%2Cpush")));
    pkg(desk.path(), &format!("copy {} {host}/quay/tagged", pushed.reference)).ok();
    pkg(desk.path(), &format!("copy {}@{} {host}/quay/untagged", pushed.repository, pushed.digest)).ok();

    quay(&proxy, &["sales/quay"], false);
    assert_eq!(source.push(bko(), &host, &[]).digest, pushed.digest, "who may only read learns that it is there");
    pkg(desk.path(), &format!("sign {} --key a.key", pushed.reference)).fails(0, &["already signed"]);
}

/// Quay caches a list of referrers for a minute: <https://github.com/quay/quay/pull/6511>.
#[test]
fn a_signature_that_quay_lists_late_is_a_warning() {
    let (proxy, desk) = (HttpProxy::start(&Registry::shared(Kind::Referrers).url()), keys());
    let reference = Source::new("cached", "1.0.0").push(bko(), &proxy.host(), &[]).reference;
    let cached = json_answer(200, &json!({"schemaVersion": 2, "mediaType": IMAGE_INDEX, "manifests": []}));
    let stale = |confirms: bool| {
        let cached = cached.clone();
        proxy.set(move |seen| match manifest(seen).and_then(|manifest| manifest.subject) {
            Some(subject) if confirms => Fault::SetHeader("oci-subject", subject.digest.to_string()),
            _ if seen.path.contains("/referrers/") => cached.clone(),
            _ => Fault::DropHeader("oci-subject"),
        });
    };
    stale(false);
    pkg(desk.path(), &format!("sign {reference} --key a.key")).fails(1, &["does not list it"]);
    stale(true);
    let signed = pkg(desk.path(), &format!("sign {reference} --key a.key -o json"));
    assert_eq!(signed.fails(0, &["warning", "does not list it yet"]).json()["changed"], true);
    proxy.clear();
    pkg(desk.path(), &format!("verify {reference} --key a.pub")).ok();
}

/// Older releases of cosign sign so.
#[tokio::test]
async fn a_p384_signature_over_sha256_verifies() {
    let (registry, desk) = (Registry::shared(Kind::Referrers), keys());
    let pushed = Source::new("p384-sha256", "1.0.0").push(bko(), &registry.prefix(), &[]);
    let critical = json!({"identity": {"docker-reference": pushed.repository},
        "image": {"docker-manifest-digest": pushed.digest}, "type": "cosign container image signature"});
    let payload = json!({"critical": critical}).to_string();
    std::fs::write(desk.path().join("payload"), &payload).unwrap();
    for words in [
        "genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-384 -out p.key",
        "pkey -in p.key -pubout -out p.pub",
        "dgst -sha256 -sign p.key -out signature payload",
    ] {
        run(program("openssl").current_dir(&desk).args(words.split(' '))).ok();
    }
    let signature = run(program("openssl").current_dir(&desk).args(["base64", "-A", "-in", "signature"])).ok().stdout;
    let mut layer = Descriptor::of("application/vnd.dev.cosign.simplesigning.v1+json", payload.as_bytes());
    layer.annotations.insert("dev.cosignproject.cosign/signature".into(), signature.trim().to_owned());
    let (client, to) = (registry.client(), pushed.repository.parse().unwrap());
    let config = Descriptor::of("application/vnd.oci.image.config.v1+json", b"{}");
    client.put_blob(&to, &config, Blob::Bytes("{}".into())).await.unwrap();
    client.put_blob(&to, &layer, Blob::Bytes(payload.into())).await.unwrap();
    let (config, layers) = (Some(config), vec![layer]);
    let manifest = Manifest { media_type: Some(IMAGE_MANIFEST.into()), config, layers, ..Manifest::default() };
    let tag = format!("{}.sig", pushed.digest.replace(':', "-"));
    client.put_manifest(&to, Some(&tag), IMAGE_MANIFEST, manifest.to_bytes().into()).await.unwrap();
    pkg(desk.path(), &format!("verify {} --key p.pub", pushed.reference)).ok();
    pkg(desk.path(), &format!("verify {} --key a.pub", pushed.reference)).fails(5, &["no trusted key"]);
}

#[test]
fn a_key_comes_from_a_variable_or_from_a_file_that_windows_saved() {
    let (desk, prefix) = (keys(), Registry::shared(Kind::Referrers).prefix());
    let reference = Source::new("variable", "1.0.0").push(bko(), &prefix, &[]).reference;
    let read = |name: &str| std::fs::read_to_string(desk.path().join(name)).unwrap();
    for (verb, file) in [("sign", "a.key"), ("verify", "a.pub")] {
        let words = ["pkg", verb, &reference, "--key", "env://RELEASE"];
        run(bko().args(words)).fails(2, &["env://RELEASE", "not set"]);
        run(bko().args(words).env("RELEASE", read(file))).ok();
        let text = format!("\u{feff}{}", read(file).replace('\n', "\r\n"));
        for bytes in [text.encode_utf16().flat_map(u16::to_le_bytes).collect(), text.into_bytes()] {
            std::fs::write(desk.path().join("saved"), bytes).unwrap();
            pkg(desk.path(), &format!("{verb} {reference} --key saved")).ok();
        }
    }
    pkg(desk.path(), &format!("sign {reference} --key k8s://ci/key")).fails(2, &["expected a file or env://NAME"]);
}

#[test]
fn a_build_without_a_farm_names_the_other_way() {
    let source = Source::batch("farmless", "1.0.0", "${REGISTRY}/farmless:1");
    let prefix = Registry::shared(Kind::Referrers).prefix();
    let mut push = bko();
    push.current_dir(source.write("Dockerfile", "FROM scratch\n").path());
    run(push.args(["pkg", "push", "--registry", &prefix, "--build", "--", "--no-such-option"]))
        .fails(2, &[&format!("push {prefix}/farmless:1 with any tool")]);
}
