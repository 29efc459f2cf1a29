//! Who gets credentials, and who does not.

use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

use bko_testkit::http_proxy::{Fault, Seen};
use bko_testkit::registries::{PASSWORD, USER};
use bko_testkit::service::Service;

use super::*;

fn authorization(seen: &Seen) -> &str {
    seen.headers.get("authorization").map_or("", |value| value.to_str().unwrap())
}

fn answer(status: u16, header: &'static str, value: impl Into<String>) -> Fault {
    Fault::Answer(status, vec![(header, value.into())], String::new())
}

fn logged_in(proxy: &HttpProxy) -> Client {
    anonymous().with_credentials(Credentials::basic(&proxy.host(), USER, PASSWORD))
}

#[tokio::test]
async fn another_host_gets_no_credentials() {
    let ((proxy, to), (store, _)) = (proxied(Kind::Referrers, "redirect"), proxied(Kind::Referrers, "redirect"));
    let (client, elsewhere) = (logged_in(&proxy), store.url());
    proxy.set(move |seen| match authorization(seen) {
        "" => answer(401, "www-authenticate", "Basic realm=\"r\""),
        _ => answer(307, "location", format!("{elsewhere}{}?signature=canary", seen.path)),
    });
    let layer = &artifact(&client, &to, "redirected").await.layers[0];
    assert_eq!(client.blob(&to, layer, 100).await.unwrap(), "redirected");
    for fault in [answer(401, "www-authenticate", format!("Bearer realm=\"{}\"", store.url())), Fault::Disconnect] {
        store.set(move |_| fault.clone());
        let error = client.blob(&to, layer, 100).await.unwrap_err();
        assert!(!format!("{error:?}").contains("canary"), "{error:?}");
    }
    assert!(store.seen().iter().any(|seen| seen.method == "PUT"));
    assert!(store.seen().iter().all(|seen| authorization(seen).is_empty()));
}

#[tokio::test]
async fn a_token_that_only_pulls_is_renewed_once() {
    for (status, pushing) in [(401, "Bearer t1"), (403, "Bearer t1"), (403, "none")] {
        let (proxy, to) = proxied(Kind::Referrers, "scope");
        let challenge = format!("Bearer realm=\"{}/token\",service=\"s\",error=\"insufficient_scope\"", proxy.url());
        let issued = AtomicUsize::new(0);
        proxy.set(move |seen| match authorization(seen) {
            "" => answer(401, "www-authenticate", &challenge),
            _ if seen.path.starts_with("/token") => {
                Fault::Answer(200, vec![], format!(r#"{{"token": "t{}"}}"#, issued.fetch_add(1, SeqCst)))
            }
            token if token == pushing || seen.method == "HEAD" => Fault::None,
            _ => answer(status, "www-authenticate", &challenge),
        });
        let content = Bytes::from(format!("{status} {pushing}"));
        let pushed = logged_in(&proxy).put_blob(&to, &Descriptor::of("", &content), Blob::Bytes(content)).await;
        assert_eq!(pushed.is_ok(), pushing != "none", "{pushed:?}");
        let asked: Vec<_> = proxy.seen().into_iter().filter(|seen| seen.path.starts_with("/token")).collect();
        assert_eq!(asked.len(), 2);
        assert_eq!(asked[1].path, "/token?scope=repository%3Atester%2Fclient-scope%3Apull%2Cpush&service=s");
    }
}

#[tokio::test]
async fn a_quoted_secret_is_scrubbed_and_a_missing_token_service_frees_no_tag() {
    let (proxy, to) = proxied(Kind::Referrers, "quoted");
    let (client, reference) = (logged_in(&proxy), to.tagged("1").unwrap());
    for (status, want) in [(403, "(DENIED: Basic … is …)"), (404, "the registry's token service answered 404")] {
        let challenge = format!("Bearer realm=\"{}/token\"", proxy.url());
        proxy.set(move |seen| match authorization(seen) {
            "" => answer(401, "www-authenticate", &challenge),
            sent => {
                let body =
                    serde_json::json!({"errors": [{"code": "DENIED", "message": format!("{sent} is {PASSWORD}")}]});
                Fault::Answer(status, vec![], body.to_string())
            }
        });
        let said = client.find(&reference).await.unwrap_err().to_string();
        assert!(said.ends_with(want), "{said}");
    }
}

#[tokio::test]
async fn a_mirror_is_read_first_and_decides_no_write() {
    let ((origin, at), (mirror, there)) = (proxied(Kind::Distribution3, "mirror"), proxied(Kind::Referrers, "mirror"));
    let settings = Settings { mirrors: [(origin.host(), vec![mirror.host()])].into(), ..Settings::default() };
    let client = Client::new(settings, Credentials::basic(&origin.host(), USER, PASSWORD)).unwrap();
    attach(&client, &there, &tagged(&client, &there, "1", "stale").await, "signature").await;
    let found = client.manifest(&at.tagged("1").unwrap()).await.unwrap();
    assert_eq!(client.blob(&at, &found.manifest.layers[0], 100).await.unwrap(), "stale");
    assert_eq!(client.referrers(&at, &found.descriptor.digest).await.unwrap().len(), 1);
    assert!(origin.seen().is_empty());
    let bytes = artifact(&client, &at, "fresh").await.to_bytes();
    assert_eq!(client.publish(&at, "1", IMAGE_MANIFEST, bytes.clone().into()).await.unwrap(), Published::Created);
    mirror.set(|_| answer(401, "www-authenticate", "Basic realm=\"r\""));
    assert_eq!(client.resolve(&at.tagged("1").unwrap()).await.unwrap(), Digest::of(&bytes));
    assert!(mirror.seen().iter().all(|seen| authorization(seen).is_empty()));
}

/// A registry whose certificate is its own authority, and that certificate.
fn self_signed(name: &str, until: i32) -> (Service, String) {
    let (key, mut wanted) =
        (rcgen::KeyPair::generate().unwrap(), rcgen::CertificateParams::new([name.to_owned()]).unwrap());
    wanted.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    wanted.not_after = rcgen::date_time_ymd(until, 1, 1);
    let (pem, mut service) = (wanted.self_signed(&key).unwrap().pem(), Service::reserve([127, 0, 0, 1]).unwrap());
    let both = service.write("tls.pem", &format!("{pem}{}", key.serialize_pem())).unwrap();
    let http = format!("{{addr: '{}', tls: {{certificate: {both:?}, key: {both:?}}}}}", service.address());
    let config = service.write("config.yaml", &format!("version: 0.1\nstorage: {{inmemory: {{}}}}\nhttp: {http}\n"));
    service.start(program("docker-registry").arg("serve").arg(config.unwrap())).unwrap();
    (service, pem)
}

#[tokio::test]
async fn a_self_signed_registry_is_trusted_by_its_own_valid_certificate() {
    let (good, old, other) =
        (self_signed("127.0.0.1", 2999), self_signed("127.0.0.1", 2001), self_signed("r.io", 2999));
    for (server, trusted, want) in [
        (&good, &good, "404 Not Found"),
        (&good, &other, "unknown authority"),
        (&old, &old, "expired"),
        (&other, &other, "not valid for name"),
    ] {
        let settings = Settings { authorities: trusted.1.clone().into(), ..Settings::default() };
        let client = Client::new(settings, Credentials::default()).unwrap();
        let error = client.resolve(&format!("{}/a:1", server.0.address()).parse().unwrap()).await.unwrap_err();
        assert!(error.to_string().contains(want), "{want}: {error}");
    }
}
