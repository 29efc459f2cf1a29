//! The loop that answers the edge's requests for certificates. The cluster has one edge, so each test is `serial`.

mod acme;
mod authority;
mod world;

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_apps_core::api::label;
use bko_apps_core::edge::{ACCOUNT_CONFIG_MAP, AUTHORITY_SECRET, CertificateRecord, NAMESPACE, annotation};
use bko_apps_core::{config, project};
use bko_testkit::{Cluster, Test, eventually, process, test};
use jiff::SignedDuration;
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier as _;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, UnixTime};
use serde_json::{Value, json};

use self::acme::{
    a_certificate_is_renewed_when_the_authority_asks, a_certificate_that_cannot_be_stored_is_not_ordered_again,
    a_failed_order_waits_also_after_a_restart, nothing_is_ordered_until_the_test_request_comes_back,
};
use self::world::{A, B, World, name, pair};
use bko_testkit::apps::platform::path;
use bko_testkit::apps::project::text;

const HOST: &str = "a.shop.example";
const WILDCARD: &str = "*.apps.example";
const VALID: [i64; 2] = [-1, 90];

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    let tests = [
        test!(the_platform_signs_renews_and_rests),
        test!(a_bad_secret_never_replaces_a_good_one),
        test!(a_certificate_covers_no_host_of_others),
        test!(cert_manager_is_noticed_and_mirrored).variant(),
        test!(a_failed_order_waits_also_after_a_restart).variant(),
        test!(a_certificate_that_cannot_be_stored_is_not_ordered_again).variant(),
        test!(a_certificate_is_renewed_when_the_authority_asks).variant(),
        test!(nothing_is_ordered_until_the_test_request_comes_back),
    ];
    tests.into_iter().map(Test::serial).collect()
}

/// As a client does that trusts only this authority.
fn verify(authority: &str, leaf: &str, host: &'static str) -> Result<()> {
    let mut roots = rustls::RootCertStore::empty();
    roots.add(CertificateDer::from_pem_slice(authority.as_bytes())?)?;
    let provider = rustls::crypto::ring::default_provider();
    let verifier = WebPkiServerVerifier::builder_with_provider(roots.into(), provider.into()).build()?;
    let leaf = CertificateDer::from_pem_slice(leaf.as_bytes())?;
    Ok(verifier.verify_server_cert(&leaf, &[], &host.try_into()?, &[], UnixTime::now()).map(drop)?)
}

async fn the_platform_signs_renews_and_rests(cluster: Arc<Cluster>) -> Result<()> {
    let mut world = World::new(&cluster).await?;
    world.ask(None, &[(WILDCARD, "platform")]).await?;
    world.ask(Some(A), &[(HOST, "platform")]).await?;
    world.start(SignedDuration::ZERO).await;
    let (first, wildcard) = (world.serves(HOST, |_| true).await?, world.serves(WILDCARD, |_| true).await?);
    let (authority, _) = world.pair_in(config::NAMESPACE, AUTHORITY_SECRET).await?;
    verify(&authority, &first.0, HOST)?;
    verify(&authority, &wildcard.0, "any.apps.example")?;
    for kind in ["Secret", "ConfigMap"] {
        world.delete(&format!("{}/{}", path(kind, NAMESPACE), name(HOST))).await?;
        let made = eventually("it is made again", async || world.get(kind, &name(HOST)).await).await?;
        ensure!(made["metadata"]["ownerReferences"][0]["uid"] == world.get("Ingress", A).await?["metadata"]["uid"]);
        ensure!(made["metadata"]["labels"] == json!({label::APP: A, CertificateRecord::LABEL: "true"}));
    }

    let authority = rcgen::KeyPair::generate().and_then(|key| {
        let mut params = rcgen::CertificateParams::default();
        params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
        Ok((params.self_signed(&key)?.pem(), key.serialize_pem()))
    })?;
    world.put_pair(config::NAMESPACE, AUTHORITY_SECRET, &authority).await?;
    let second = world.serves(HOST, |(leaf, _)| verify(&authority.0, leaf, HOST).is_ok()).await?;
    world.serves(WILDCARD, |(leaf, _)| verify(&authority.0, leaf, "any.apps.example").is_ok()).await?;

    world.settle().await?;
    let at_rest = world.versions("").await?;
    world.start(SignedDuration::from_hours(59 * 24)).await;
    world.settle().await?;
    ensure!(world.versions("").await? == at_rest, "a restart has written something");
    world.start(SignedDuration::from_hours(61 * 24)).await;
    world.serves(HOST, |pair| pair.0 != second.0 && pair.1 != second.1).await?;

    let damage = json!({"metadata": {"annotations": {annotation::CERTIFICATES: "[{"}}});
    world.platform.send("PATCH", &format!("{}/installer", path("Ingress", NAMESPACE)), &damage).await?;
    world.ask(Some(A), &[]).await?;
    world.has_nothing_of(HOST).await?;
    world.served(WILDCARD).await.map(drop)
}

async fn a_bad_secret_never_replaces_a_good_one(cluster: Arc<Cluster>) -> Result<()> {
    let (mut world, namespace) = (World::new(&cluster).await?, project::namespace(A));
    world.start(SignedDuration::ZERO).await;
    world.ask(Some(A), &[(HOST, "secret/absent")]).await?;
    world.record(HOST, json!({"state": "failed", "reason": "SecretMissing"})).await?;
    let good = pair(&[HOST], VALID)?;
    let saved = format!("\u{feff}subject=shop\n{}{}", good.1, good.0).replace('\n', "\r\n");
    world.put_pair(&namespace, "own", &(saved, String::new())).await?;
    world.ask(Some(A), &[(HOST, "secret/own")]).await?;
    world.serves(HOST, |served| *served == good).await?;
    for (bad, reason) in [
        (("text".into(), good.1.clone()), "InvalidCertificate"),
        ((pair(&[HOST], VALID)?.0, good.1.clone()), "KeyMismatch"),
        (pair(&["other.example"], VALID)?, "WrongHost"),
        (pair(&[HOST], [-9, -1])?, "Expired"),
        (pair(&[HOST], [1, 9])?, "NotYetValid"),
        (pair(&[HOST, "unborn.apps.example"], VALID)?, "ForeignHost"),
    ] {
        world.put_pair(&namespace, "own", &bad).await?;
        world.ask(Some(A), &[(HOST, &format!("secret/own/{reason}"))]).await?;
        world.record(HOST, json!({"state": "ready", "reason": reason})).await?;
        ensure!(world.served(HOST).await? == good, "{reason} has replaced the good one");
    }
    world.ask(Some(A), &[(HOST, "acme")]).await?;
    world.record(HOST, json!({"state": "ready", "reason": "NotConfigured"})).await?;
    ensure!(world.served(HOST).await? == good);

    // The installer's request does not change with its Secret.
    let (ending, renewed) = (pair(&[WILDCARD], [-80, 10])?, pair(&[WILDCARD], VALID)?);
    world.put_pair(config::NAMESPACE, "bought", &ending).await?;
    world.ask(None, &[(WILDCARD, "secret/bought")]).await?;
    world.record(WILDCARD, json!({"state": "ready", "reason": "Expiring"})).await?;
    world.put_pair(config::NAMESPACE, "bought", &renewed).await?;
    world.record(WILDCARD, json!({"state": "ready", "reason": null})).await?;
    ensure!(world.served(WILDCARD).await? == renewed);
    Ok(())
}

async fn a_certificate_covers_no_host_of_others(cluster: Arc<Cluster>) -> Result<()> {
    let (mut world, theirs) = (World::new(&cluster).await?, "b.shop.example");
    let shared = pair(&["*.shop.example"], VALID)?;
    world.put_pair(&project::namespace(A), "own", &shared).await?;
    world.ask(Some(A), &[(HOST, "secret/own"), ("www.shop.example", "platform")]).await?;
    world.start(SignedDuration::ZERO).await;
    world.serves(HOST, |served| *served == shared).await?;
    let uid = world.get("Secret", &name(HOST)).await?["metadata"]["uid"].take();

    world.ask(Some(B), &[(theirs, "platform")]).await?;
    // The installation's issuer stands in, and the Secret is never deleted.
    let record = world.record(HOST, json!({"state": "ready", "reason": "ForeignHost"})).await?;
    world.serves(HOST, |served| *served != shared).await?;
    ensure!(text(&record["message"]).contains(theirs), "{record}");
    ensure!(world.get("Secret", &name(HOST)).await?["metadata"]["uid"] == uid, "the host was without a certificate");

    // The other project chooses the same certificate, and both renew it, one after the other.
    world.ask(Some(A), &[(HOST, "secret/own")]).await?;
    world.put_pair(&project::namespace(B), "own", &shared).await?;
    world.ask(Some(B), &[(theirs, "secret/own")]).await?;
    for host in [HOST, theirs] {
        world.serves(host, |served| *served == shared).await?;
    }
    let renewed = pair(&["*.shop.example"], VALID)?;
    world.put_pair(&project::namespace(A), "own", &renewed).await?;
    world.ask(Some(A), &[(HOST, "secret/own/2")]).await?;
    world.record(HOST, json!({"state": "ready", "reason": "ForeignHost"})).await?;
    ensure!(world.served(HOST).await? == shared && world.served(theirs).await? == shared);
    world.put_pair(&project::namespace(B), "own", &renewed).await?;
    world.ask(Some(B), &[(theirs, "secret/own/2")]).await?;
    for host in [HOST, theirs] {
        world.serves(host, |served| *served == renewed).await?;
    }
    Ok(())
}

/// The test plays cert-manager.
async fn cert_manager_is_noticed_and_mirrored(cluster: Arc<Cluster>) -> Result<()> {
    let mut world = World::new(&cluster).await?;
    world.config.edge.cert_manager.name = "corporate".into();
    world.ask(Some(A), &[(HOST, "cert-manager")]).await?;
    world.start(SignedDuration::ZERO).await;
    let record = world.record(HOST, json!({"state": "failed", "reason": "NotConfigured"})).await?;
    ensure!(text(&record["message"]).contains("install cert-manager"), "{record}");
    let mut kubectl = cluster.tools().command("kubectl");
    kubectl.arg("--kubeconfig").arg(cluster.kubeconfig()).args(["apply", "--server-side", "-f"]);
    kubectl.arg(cluster.tools().file("crds/cert-manager.io_certificates.yaml"));
    process::output(kubectl).await?;
    let url = format!("/apis/cert-manager.io/v1/namespaces/{NAMESPACE}/certificates/{}", name(HOST));
    let spec = eventually("a Certificate is made", async || world.platform.get(&url).await).await?["spec"].take();
    ensure!(spec["issuerRef"] == json!({"name": "corporate", "kind": "ClusterIssuer", "group": "cert-manager.io"}));
    let issued = text(&spec["secretName"]);
    ensure!(spec["dnsNames"] == json!([HOST]) && issued != name(HOST), "{spec}");

    let says = async |conditions: &[(&str, &str)]| {
        let condition =
            |(kind, status): &(&str, &str)| json!({"type": kind, "status": status, "reason": "R", "message": "m"});
        let status = json!({"status": {"conditions": Value::from_iter(conditions.iter().map(condition))}});
        world.platform.send("PATCH", &format!("{url}/status"), &status).await
    };
    says(&[("Ready", "False"), ("Issuing", "True")]).await?;
    world.record(HOST, json!({"state": "issuing", "message": "cert-manager reports R: m"})).await?;
    its_open_challenges_are_announced(&world).await?;
    let good = pair(&[HOST], VALID)?;
    world.put_pair(NAMESPACE, issued, &good).await?;
    let labels = json!({"metadata": spec["secretTemplate"]});
    world.platform.send("PATCH", &format!("{}/{issued}", path("Secret", NAMESPACE)), &labels).await?;
    says(&[("Ready", "True")]).await?;
    world.record(HOST, json!({"state": "ready", "message": null})).await?;
    world.put_pair(NAMESPACE, issued, &(pair(&[HOST], VALID)?.0, good.1.clone())).await?;
    world.record(HOST, json!({"state": "ready", "reason": "KeyMismatch"})).await?;
    says(&[("Ready", "True"), ("Issuing", "False")]).await?;
    world.record(HOST, json!({"state": "ready", "reason": "Refused"})).await?;
    ensure!(world.served(HOST).await? == good);

    world.ask(Some(A), &[]).await?;
    world.has_nothing_of(HOST).await?;
    ensure!(world.platform.get(&url).await.is_err(), "the Certificate is left");
    world.delete(&format!("{}/certificates.cert-manager.io", path("CustomResourceDefinition", ""))).await
}

async fn its_open_challenges_are_announced(world: &World) -> Result<()> {
    let (group, definition) = ("acme.cert-manager.io", "challenges.acme.cert-manager.io");
    let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
    let spec = json!({
        "group": group, "scope": "Namespaced", "names": {"kind": "Challenge", "plural": "challenges"},
        "versions": [{"name": "v1", "served": true, "storage": true, "schema": schema}],
    });
    let (version, kind) = ("apiextensions.k8s.io/v1", "CustomResourceDefinition");
    let object = json!({"apiVersion": version, "kind": kind, "metadata": {"name": definition}, "spec": spec});
    world.platform.put(&object).await?;
    let url = format!("/apis/{group}/v1/namespaces/{NAMESPACE}/challenges");
    for (token, kind) in [("dns", "DNS-01"), ("http", "HTTP-01")] {
        let (metadata, spec) = (json!({"name": token}), json!({"type": kind, "token": token, "key": "answer"}));
        let object =
            json!({"apiVersion": format!("{group}/v1"), "kind": "Challenge", "metadata": metadata, "spec": spec});
        eventually("a Challenge is made", async || world.platform.send("POST", &url, &object).await).await?;
    }
    for want in [json!(r#"{"http":"answer"}"#), Value::Null] {
        let look = async || {
            let announced = world.get("ConfigMap", ACCOUNT_CONFIG_MAP).await?["data"]["challenges"].take();
            ensure!(announced == want, "they are {announced}");
            Ok(())
        };
        eventually("the open challenges are announced", look).await?;
        world.delete(&url).await?;
    }
    world.delete(&format!("{}/{definition}", path(kind, ""))).await
}
