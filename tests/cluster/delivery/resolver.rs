//! The resolver alone, between a real API server and real registries.

use std::sync::Arc;

use anyhow::Result;
use bko_delivery::resolver::{Class, Failure, Request, Resolve as _, Resolved, Resolver, Verification, reason};
use bko_registry::{Blob, Descriptor, IMAGE_INDEX, IMAGE_MANIFEST, Manifest, Repository};
use bko_signature::{Form, SigningKey};
use bko_testkit::http_proxy::{Fault, HttpProxy};
use bko_testkit::registries::{Kind, PASSWORD, Registry, USER};
use bko_testkit::{Cluster, Test, test};
use serde_json::{Value, json};

use crate::delivery::resolver;
use bko_testkit::delivery::Delivery;
use bko_testkit::desk::{Source, bko};

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test!(resolver::each_link_of_the_chain_of_credentials_serves).guard(),
        test!(resolver::a_tag_is_read_once_and_a_digest_wins),
        test!(resolver::a_tag_cannot_bring_another_package),
        test!(resolver::each_cell_believes_its_own_keys),
        test!(resolver::an_image_is_no_package_but_tells_its_user).variant(),
    ]
}

fn resolver(cluster: &Cluster, config: Value) -> Result<Resolver> {
    Resolver::new(cluster.client(), Arc::new(serde_json::from_value(config)?), "chain-server")
}

/// Pushes a package, and returns its digest and the request for version 1.0.0.
fn push(source: &Source, registry: &Registry, prefix: &str) -> (String, Request) {
    let mut bko = bko();
    bko.envs(registry.environment());
    let pushed = source.push(bko, prefix, &[]);
    let request = Request { tag: "1.0.0".into(), namespace: "default".into(), ..Request::default() };
    (pushed.digest, Request { repository: pushed.repository, ..request })
}

#[track_caller]
fn fails(result: Result<Resolved, Failure>, class: Class, reason: &str, words: &str) -> Failure {
    let failure = result.unwrap_err();
    assert_eq!((failure.class, failure.reason), (class, reason), "{failure:?}");
    assert!(failure.message.contains(words) && !failure.message.contains("canary"), "{failure:?}");
    failure
}

async fn pull_secrets(delivery: &Delivery, namespace: &str, host: &str) -> Result<()> {
    delivery.namespace(namespace).await?;
    let docker = "kubernetes.io/dockerconfigjson";
    for (name, kind, password) in
        [("good", docker, PASSWORD), ("bad", docker, "canary"), ("opaque", "Opaque", PASSWORD)]
    {
        let config = json!({"auths": {host: {"username": USER, "password": password}}}).to_string();
        let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "type": kind,
            "stringData": {".dockerconfigjson": config}});
        delivery.put(namespace, &secret).await?;
    }
    let account = json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "puller"},
        "imagePullSecrets": [{"name": "gone"}, {"name": "good"}]});
    delivery.put(namespace, &account).await.map(drop)
}

async fn each_link_of_the_chain_of_credentials_serves(cluster: Arc<Cluster>) -> Result<()> {
    let (delivery, registry) = (Delivery::shared(&cluster).await?, Registry::shared(Kind::Distribution2));
    for namespace in ["chain-tenant", "chain-cell", "chain-server"] {
        pull_secrets(&delivery, namespace, &registry.host()).await?;
    }
    let (digest, nowhere) = push(&Source::new("chain", "1.0.0"), registry, &registry.prefix());
    let with = |names: &[&str]| {
        let pull_secrets = names.iter().map(ToString::to_string).collect();
        Request { namespace: "chain-tenant".into(), pull_secrets, ..nowhere.clone() }
    };
    fails(resolver(&cluster, json!({}))?.resolve(&nowhere).await, Class::Passing, reason::PULL_FAILED, "caBundle");
    let registries = json!({"caBundle": std::fs::read_to_string(registry.ca().unwrap())?});
    let server = resolver(&cluster, json!({"registries": registries, "pullSecrets": ["good"]}))?;
    assert_eq!(server.resolve(&nowhere).await.unwrap().package.digest, digest);

    let cells = json!([{"name": "c", "namespace": "chain-cell", "pullSecrets": ["good"]}]);
    let resolver = resolver(&cluster, json!({"registries": registries, "cells": cells}))?;
    let cached = resolver.resolve(&with(&["bad", "good"])).await.unwrap();
    let account = Request { service_account: Some("puller".into()), ..with(&["bad"]) };
    for request in [account, Request { namespace: "chain-cell".into(), ..with(&[]) }] {
        assert!(Arc::ptr_eq(&resolver.resolve(&request).await.unwrap().package, &cached.package));
    }
    for (names, reason, words) in [
        (&[][..], reason::PULL_FAILED, "add one to spec.imagePullSecrets"),
        (&["bad"], reason::PULL_FAILED, "tried the pull secrets chain-tenant/bad"),
        (&["good", "gone"], reason::PULL_SECRET_NOT_FOUND, "\"chain-tenant/gone\" does not exist"),
        (&["opaque"], reason::PULL_SECRET_NOT_FOUND, "dockerconfigjson"),
        (&["../../chain-server/secrets/good"], reason::PULL_SECRET_NOT_FOUND, "no valid name"),
    ] {
        let pinned = Request { digest: Some(digest.clone()), ..with(names) };
        fails(resolver.resolve(&pinned).await, Class::Passing, reason, words);
    }
    let absent = Request { tag: "9.9.9".into(), ..with(&["bad", "good"]) };
    fails(resolver.resolve(&absent).await, Class::NotFound, reason::PULL_FAILED, ":9.9.9");
    Ok(())
}

async fn a_tag_is_read_once_and_a_digest_wins(cluster: Arc<Cluster>) -> Result<()> {
    let (registry, resolver) = (Registry::shared(Kind::Referrers), resolver(&cluster, json!({}))?);
    let proxy = HttpProxy::start(&registry.url());
    let (first, request) = push(&Source::new("pinned", "1.0.0"), registry, &proxy.host());
    let (second, _) = push(&Source::new("pinned", "2.0.0"), registry, &proxy.host());
    let before = proxy.seen().len();
    assert_eq!(resolver.resolve(&request).await.unwrap().package.digest, first);
    assert_eq!(proxy.seen()[before..].iter().filter(|seen| !seen.path.contains("/sha256:")).count(), 1);
    for (tag, moved) in [("1.0.0", None), ("2.0.0", Some(second)), ("3.0.0", None)] {
        let pinned = Request { tag: tag.into(), digest: Some(first.clone()), ..request.clone() };
        let resolved = resolver.resolve(&pinned).await.unwrap();
        assert_eq!((&resolved.package.digest, resolved.tag_moved), (&first, moved));
    }
    proxy.set(|_| Fault::Corrupt);
    fails(resolver.resolve(&request).await, Class::Permanent, reason::PULL_FAILED, "the download has digest");
    proxy.set(|_| Fault::Disconnect);
    fails(resolver.resolve(&request).await, Class::Passing, reason::PULL_FAILED, "cannot reach");
    Ok(())
}

async fn a_tag_cannot_bring_another_package(cluster: Arc<Cluster>) -> Result<()> {
    let (registry, resolver) = (Registry::shared(Kind::Referrers), resolver(&cluster, json!({}))?);
    let (digest, request) = push(&Source::new("swapped", "1.0.0"), registry, &registry.prefix());
    let (client, home) = (registry.client(), request.repository.parse::<Repository>()?);
    let manifest = client.manifest(&home.at(&digest.parse()?)).await?;
    let tagged = |tag: &str| Request { tag: tag.into(), ..request.clone() };
    for (request, is_it) in [
        (tagged("v1.0.0"), true),
        (tagged("stable"), true),
        (tagged("2.0.0"), false),
        (Request { repository: request.repository.replace("swapped", "unswapped"), ..request.clone() }, false),
        (Request { team: Some("others".into()), ..request.clone() }, false),
    ] {
        // This registry shares blobs between its repositories.
        client
            .put_manifest(&request.repository.parse()?, Some(&request.tag), IMAGE_MANIFEST, manifest.bytes.clone())
            .await?;
        let result = resolver.resolve(&request).await;
        if is_it {
            assert_eq!(result.unwrap().package.digest, digest);
        } else {
            fails(result, Class::Permanent, reason::INVALID_PACKAGE, "swapped\" in version \"1.0.0\"");
        }
    }
    Ok(())
}

async fn each_cell_believes_its_own_keys(cluster: Arc<Cluster>) -> Result<()> {
    let registry = Registry::shared(Kind::Referrers);
    let proxy = HttpProxy::start(&registry.url());
    let (digest, request) = push(&Source::new("believed", "1.0.0"), registry, &proxy.host());
    let (ours, theirs) = (rcgen::KeyPair::generate()?, rcgen::KeyPair::generate()?);
    let cell = |mode: &str| json!({"name": mode, "namespace": mode, "signatures": {"mode": mode, "keys": [theirs.public_key_pem()]}});
    let signatures = json!({"mode": "require", "keys": [ours.public_key_pem()]});
    let resolver = resolver(&cluster, json!({"signatures": signatures, "cells": [cell("warn"), cell("require")]}))?;
    let within = |namespace: &str| Request { namespace: namespace.into(), ..request.clone() };
    fails(resolver.resolve(&request).await, Class::Passing, reason::UNSIGNED, "pkg sign");

    let key = SigningKey::from_pem(&ours.serialize_pem(), b"")?;
    bko_signature::sign(&registry.client(), &request.repository.parse()?, &digest.parse()?, &key, Form::Bundle).await?;
    let cached = resolver.resolve(&request).await.unwrap();
    assert!(matches!(cached.verification, Verification::Signed(_)));
    let refused =
        fails(resolver.resolve(&within("require")).await, Class::Permanent, reason::SIGNATURE_REFUSED, &digest);
    assert_eq!(resolver.resolve(&within("warn")).await.unwrap().verification, Verification::Warning(refused));

    for (status, wait) in [(500, 0), (429, 90)] {
        let fault = Fault::Answer(status, vec![("retry-after", wait.to_string())], String::new());
        proxy.set(move |seen| if seen.path.contains("/referrers/") { fault.clone() } else { Fault::None });
        let result = resolver.resolve(&request).await;
        let failure = fails(result, Class::Passing, reason::SIGNATURE_LOOKUP_FAILED, &format!("answered {status}"));
        assert_eq!(failure.retry_after.map(|wait| wait.as_secs()), Some(wait));
    }
    Ok(())
}

async fn an_image_is_no_package_but_tells_its_user(cluster: Arc<Cluster>) -> Result<()> {
    let (registry, resolver) = (Registry::shared(Kind::Referrers), resolver(&cluster, json!({}))?);
    let (client, proxy) = (registry.client(), HttpProxy::start(&registry.url()));
    let (images, config) = (Repository::under(&proxy.host(), "user-image")?, r#"{"config": {"User": "1000"}}"#);
    let blob = Descriptor::of("application/vnd.oci.image.config.v1+json", config.as_bytes());
    client.put_blob(&images, &blob, Blob::Bytes(config.into())).await?;
    let image = Manifest { config: Some(blob), ..Manifest::default() }.to_bytes();
    let platform = Some(json!({"os": "linux", "architecture": "arm64"}));
    let manifests = vec![Descriptor { platform, ..Descriptor::of(IMAGE_MANIFEST, &image) }];
    client.put_manifest(&images, Some("1.0.0"), IMAGE_MANIFEST, image.into()).await?;
    let index = Manifest { manifests, ..Manifest::default() }.to_bytes();
    client.put_manifest(&images, Some("index"), IMAGE_INDEX, index.into()).await?;

    let (_, request) = push(&Source::batch("user", "1.0.0", &format!("{images}:index")), registry, &registry.prefix());
    assert_eq!(resolver.resolve(&request).await.unwrap().image_user.as_deref(), Some("1000"));
    let foreign = Request { repository: images.to_string(), ..request.clone() };
    fails(resolver.resolve(&foreign).await, Class::Permanent, reason::INVALID_PACKAGE, "vnd.oci.image");
    let beside = Request { repository: request.repository.replace(&registry.host(), &proxy.host()), ..request.clone() };
    for (request, fault, is_outage) in [
        (&request, Fault::Status(429), true),
        (&request, Fault::Status(503), true),
        (&beside, Fault::Disconnect, true),
        (&request, Fault::Disconnect, false),
        (&request, Fault::Status(403), false),
    ] {
        proxy.set(move |seen| if seen.path.contains("/user-image/") { fault.clone() } else { Fault::None });
        let result = resolver.resolve(request).await;
        if is_outage {
            fails(result, Class::Passing, reason::PULL_FAILED, "the user of the package's image");
        } else {
            assert_eq!(result.unwrap().image_user, None, "a node may still pull it");
        }
    }
    Ok(())
}
