//! The registry client: one suite against each real registry.

mod access;
mod faults;
mod logins;
mod verbs;

use bko_registry::{Blob, Bytes, Class, Client, Descriptor, Digest, Error, Manifest, Published, Repository};
use bko_registry::{Credentials, EMPTY_JSON, IMAGE_INDEX, IMAGE_MANIFEST, Settings};
use bko_testkit::http_proxy::HttpProxy;
use bko_testkit::registries::{Kind, Registry};
use bko_testkit::service::{finish, program};

const NOTE: &str = "application/vnd.example.note";

fn repository(kind: Kind, name: &str) -> Repository {
    format!("{}/client-{name}", Registry::shared(kind).prefix()).parse().unwrap()
}

fn anonymous() -> Client {
    Client::new(Settings::default(), Credentials::default()).unwrap()
}

/// A proxy before a registry, and a repository by way of it.
fn proxied(kind: Kind, name: &str) -> (HttpProxy, Repository) {
    let proxy = HttpProxy::start(&Registry::shared(kind).url());
    let through = Repository::under(&proxy.host(), repository(kind, name).path()).unwrap();
    (proxy, through)
}

/// Uploads the blobs of an artifact with one layer.
async fn artifact(client: &Client, to: &Repository, content: &str) -> Manifest {
    let (config, layer) = (Descriptor::of(EMPTY_JSON, b"{}"), Descriptor::of("text/plain", content.as_bytes()));
    client.put_blob(to, &config, Blob::Bytes("{}".into())).await.unwrap();
    client.put_blob(to, &layer, Blob::Bytes(content.to_owned().into())).await.unwrap();
    let (media_type, artifact_type) = (Some(IMAGE_MANIFEST.into()), Some(NOTE.into()));
    Manifest { media_type, artifact_type, config: Some(config), layers: vec![layer], ..Manifest::default() }
}

async fn put(client: &Client, to: &Repository, tag: Option<&str>, manifest: &Manifest) -> Descriptor {
    let (media_type, bytes) = (manifest.media_type.as_ref().unwrap(), Bytes::from(manifest.to_bytes()));
    client.put_manifest(to, tag, media_type, bytes.clone()).await.unwrap();
    Descriptor::of(media_type, &bytes)
}

async fn tagged(client: &Client, to: &Repository, tag: &str, content: &str) -> Descriptor {
    put(client, to, Some(tag), &artifact(client, to, content).await).await
}

async fn attach(client: &Client, to: &Repository, subject: &Descriptor, content: &str) -> Descriptor {
    let (subject, annotations) = (Some(subject.clone()), [("note".to_owned(), content.to_owned())].into());
    put(client, to, None, &Manifest { subject, annotations, ..artifact(client, to, content).await }).await
}

fn oras(kind: Kind, arguments: &str) -> String {
    let (registry, mut oras) = (Registry::shared(kind), program("oras"));
    oras.envs(registry.environment()).args(arguments.split(' '));
    finish(oras.arg(format!("--plain-http={}", registry.ca().is_none()))).unwrap()
}

async fn a_tag_is_given_once(client: &Client, kind: Kind) {
    let to = repository(kind, "publish");
    assert_eq!(client.find(&to.tagged("1").unwrap()).await.unwrap(), None);
    let (first, second) = (artifact(client, &to, "first").await, artifact(client, &to, "second").await);
    let publish = |manifest: &Manifest| client.publish(&to, "1", IMAGE_MANIFEST, manifest.to_bytes().into());
    assert_eq!(publish(&first).await.unwrap(), Published::Created);
    assert_eq!(publish(&first).await.unwrap(), Published::Unchanged);
    let Err(Error::Taken { existing, wanted, .. }) = publish(&second).await else { panic!("not refused") };
    assert_eq!(existing, Digest::of(&first.to_bytes()));
    assert_eq!(client.resolve(&to.tagged("1").unwrap()).await.unwrap(), existing);
    assert_eq!(client.manifest(&to.at(&wanted)).await.unwrap().manifest, second);
    assert_eq!(client.tags(&to).await.unwrap(), ["1"]);
    assert_eq!(client.blob(&to, &first.layers[0], 5).await.unwrap(), "first");
    assert_eq!(client.blob(&to, &first.layers[0], 4).await.unwrap_err().class(), Class::Permanent);
}

async fn oras_and_we_see_the_same_referrers(client: &Client, kind: Kind) {
    let to = repository(kind, "referrers");
    let subject = tagged(client, &to, "1", "subject").await;
    assert_eq!(client.referrers(&to, &subject.digest).await.unwrap(), []);
    oras(kind, &format!("attach {to}:1 --artifact-type {NOTE} --annotation note=theirs"));
    let ours = attach(client, &to, &subject, "ours").await;
    attach(client, &to, &subject, "ours").await;
    let found = client.referrers(&to, &subject.digest).await.unwrap();
    assert_eq!(found.iter().map(|entry| entry.artifact_type.as_deref()).collect::<Vec<_>>(), [Some(NOTE); 2]);
    assert!(oras(kind, &format!("discover {to}:1 --format json")).contains(ours.digest.as_str()));
    let index = client.manifest(&to.tagged(&format!("sha256-{}", subject.digest.hex())).unwrap()).await;
    let listed = index.map(|index| index.manifest.manifests).unwrap_or_default();
    let note = listed.iter().find(|entry| entry.digest == ours.digest).map(|entry| entry.annotations["note"].as_str());
    assert_eq!(note, (kind != Kind::Referrers).then_some("ours"), "the tag is written only where the API lacks");
}

async fn a_copy_has_children_and_signatures(client: &Client, kind: Kind) {
    let [from, back] = ["from", "back"].map(|name| repository(Kind::Referrers, &format!("{name}-{}", kind as u8)));
    let to = repository(kind, "copy");
    let mut child = put(client, &from, None, &artifact(client, &from, "child").await).await;
    child.platform = Some(serde_json::json!({"os": "linux", "architecture": "amd64"}));
    let index =
        Manifest { media_type: Some(IMAGE_INDEX.into()), manifests: vec![child.clone()], ..Manifest::default() };
    let root = put(client, &from, Some("1"), &index).await;
    let (bundle, sig) = (attach(client, &from, &root, "bundle").await, format!("sha256-{}.sig", root.digest.hex()));
    tagged(client, &from, &sig, "signed at the source").await;
    tagged(client, &to, &sig, "signed at the target").await;
    for (from, to, attachments) in [(&from, &to, 2), (&to, &back, 3)] {
        let copied = client.copy(&from.tagged("1").unwrap(), &to.tagged("1").unwrap()).await.unwrap();
        assert_eq!((&copied.digest, copied.attachments), (&root.digest, attachments));
    }
    assert_eq!(client.referrers(&back, &root.digest).await.unwrap()[0].digest, bundle.digest);
    assert_eq!(client.manifest(&back.tagged(&sig).unwrap()).await.unwrap().manifest.layers.len(), 2);
    let layers = client.manifest(&back.at(&child.digest)).await.unwrap().manifest.layers;
    assert_eq!(client.blob(&back, &layers[0], 5).await.unwrap(), "child");
}

async fn suite(kind: Kind) {
    let client = Registry::shared(kind).client();
    a_tag_is_given_once(&client, kind).await;
    oras_and_we_see_the_same_referrers(&client, kind).await;
    a_copy_has_children_and_signatures(&client, kind).await;
}

#[tokio::test]
async fn distribution_2_with_tls_and_a_password() {
    suite(Kind::Distribution2).await;
}

#[tokio::test]
async fn distribution_3() {
    suite(Kind::Distribution3).await;
}

#[tokio::test]
#[ignore = "make test-full PART=variants"]
async fn in_variants_gitea_with_bearer_tokens() {
    suite(Kind::Gitea).await;
}

#[tokio::test]
async fn go_containerregistry_with_the_referrers_api() {
    suite(Kind::Referrers).await;
}
