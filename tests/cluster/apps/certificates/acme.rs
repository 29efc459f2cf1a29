//! Orders that fail, hang or cannot be stored, and the test request before them.

use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex};

use anyhow::{Result, ensure};
use axum::Router;
use bko_apps_core::edge::{ACCOUNT_CONFIG_MAP, NAMESPACE};
use bko_testkit::pebble::Dns;
use bko_testkit::{Cluster, eventually};
use jiff::{SignedDuration, Timestamp};
use serde_json::json;
use tokio::net::TcpListener;
use tokio_util::task::AbortOnDropHandle;

use super::authority::Authority;
use super::world::{A, World, name};
use bko_testkit::apps::platform::path;
use bko_testkit::apps::project::text;

async fn with_authority(cluster: &Cluster) -> Result<(World, Authority)> {
    let (mut world, authority) = (World::new(cluster).await?, Authority::start().await?);
    let acme = &mut world.config.edge.acme;
    (acme.directory, acme.email, acme.self_check) = (authority.directory.clone(), "a@example.com".into(), false);
    Ok((world, authority))
}

pub(super) async fn a_failed_order_waits_also_after_a_restart(cluster: Arc<Cluster>) -> Result<()> {
    let (mut world, authority) = with_authority(&cluster).await?;
    let hosts @ [slow, limited, refused, good] = ["slow.example", "limited.example", "refused.example", "good.example"];
    world.ask(Some(A), &[(limited, "platform")]).await?;
    world.start(SignedDuration::ZERO).await;
    let old = world.serves(limited, |_| true).await?;
    let begun = Timestamp::now();
    world.ask(Some(A), &hosts.map(|host| (host, "acme"))).await?;
    world.record(good, json!({"state": "ready", "reason": null})).await?;
    world.record(slow, json!({"state": "issuing"})).await?;
    let record = world.record(limited, json!({"state": "ready", "reason": "RateLimited", "failures": "1"})).await?;
    ensure!(text(&record["message"]).contains("too many this week") && world.served(limited).await? == old);
    ensure!(text(&record["retryAt"]).parse::<Timestamp>()? >= begun + SignedDuration::from_hours(2), "{record}");
    let record = world.record(refused, json!({"state": "failed", "reason": "Refused"})).await?;
    ensure!(text(&record["message"]).contains("(rejectedIdentifier): forbidden by policy"), "{record}");

    // After an hour, only the refused host has waited long enough.
    let hour = SignedDuration::from_hours(1);
    world.start(hour).await;
    let look = async || {
        let again = world.get("ConfigMap", &name(refused)).await?["data"].take();
        let pause = text(&again["retryAt"]).parse::<Timestamp>()?.duration_since(begun + hour);
        ensure!(pause >= SignedDuration::from_mins(1) && again["failures"] != "1", "it is {again}");
        Ok(())
    };
    eventually("the refused host has failed again, and waits longer", look).await?;
    world.settle().await?;
    ensure!(authority.orders([limited, good]) == [1, 1], "they were ordered {:?} times", authority.orders(hosts));
    let published = world.get("ConfigMap", ACCOUNT_CONFIG_MAP).await?["data"]["thumbprint"].take();
    ensure!(json!(authority.heard.lock().unwrap().thumbprints) == json!([published, published]));

    world.ask(Some(A), &[(good, "acme")]).await?;
    world.config.edge.acme.email = "b@example.com".into();
    world.start(hour).await;
    let look = async || {
        let contact = authority.heard.lock().unwrap().contact.clone();
        ensure!(contact == json!(["mailto:b@example.com"]), "it is {contact}");
        Ok(())
    };
    eventually("the account has the new contact", look).await
}

pub(super) async fn a_certificate_that_cannot_be_stored_is_not_ordered_again(cluster: Arc<Cluster>) -> Result<()> {
    let ((mut world, authority), host) = (with_authority(&cluster).await?, "good.example");
    let metadata = json!({"name": name(host), "namespace": NAMESPACE});
    world.platform.put(&json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "immutable": true})).await?;
    world.ask(Some(A), &[(host, "acme")]).await?;
    world.start(SignedDuration::ZERO).await;
    world.record(host, json!({"state": "failed", "reason": "WriteFailed"})).await?;
    world.delete(&format!("{}/{}", path("Secret", NAMESPACE), name(host))).await?;
    world.record(host, json!({"state": "ready", "reason": null})).await?;
    ensure!(authority.orders([host]) == [1]);
    Ok(())
}

pub(super) async fn nothing_is_ordered_until_the_test_request_comes_back(cluster: Arc<Cluster>) -> Result<()> {
    let (mut world, authority) = with_authority(&cluster).await?;
    let (dns, address) = (Dns::start(Ipv4Addr::LOCALHOST.into())?, "127.0.45.1");
    let hosts @ [here, nowhere] = ["here.example.test", "nowhere.example.test"];
    dns.set_address(here, address).await?;
    let thumbprint = Arc::new(Mutex::new("of-another-installation".to_owned()));
    let known = thumbprint.clone();
    let console = Router::new().fallback(move |uri: http::Uri| {
        let token = uri.path().strip_prefix("/.well-known/acme-challenge/").unwrap_or_default();
        std::future::ready(format!("{token}.{}", known.lock().unwrap()))
    });
    let console = axum::serve(TcpListener::bind((address, 80)).await?, console);
    let _console = AbortOnDropHandle::new(tokio::spawn(console.into_future()));
    (world.config.edge.resolvers, world.config.edge.acme.self_check) = (vec![dns.address().to_string()], true);
    world.ask(Some(A), &hosts.map(|host| (host, "acme"))).await?;
    world.start(SignedDuration::ZERO).await;
    for (host, why) in [(here, "a different server responded"), (nowhere, "has no DNS record")] {
        let record = world.record(host, json!({"reason": "Unreachable", "failures": "0", "retryAt": null})).await?;
        ensure!(text(&record["message"]).contains(why), "{record}");
    }
    ensure!(authority.orders(hosts) == [0, 0]);
    let published = world.get("ConfigMap", ACCOUNT_CONFIG_MAP).await?;
    *thumbprint.lock().unwrap() = text(&published["data"]["thumbprint"]).into();
    world.record(here, json!({"state": "ready", "reason": null})).await?;
    ensure!(authority.orders(hosts) == [1, 0]);
    Ok(())
}

pub(super) async fn a_certificate_is_renewed_when_the_authority_asks(cluster: Arc<Cluster>) -> Result<()> {
    let ((mut world, authority), host) = (with_authority(&cluster).await?, "good.example");
    let asked = async |count: usize| {
        let look = async || {
            let asked = authority.heard.lock().unwrap().asked.clone();
            ensure!(asked.len() == count, "it was asked about {asked:?}");
            Ok(asked)
        };
        eventually("the authority is asked for advice", look).await
    };
    world.ask(Some(A), &[(host, "acme")]).await?;
    world.start(SignedDuration::ZERO).await;
    let first = world.serves(host, |_| true).await?;
    asked(1).await?;
    authority.heard.lock().unwrap().is_revoking = true;
    world.start(SignedDuration::from_hours(2)).await;
    world.serves(host, |pair| *pair != first).await?;
    // It wants the new one renewed at once too.
    let asked = asked(3).await?;
    world.settle().await?;
    ensure!(authority.orders([host]) == [2] && asked[2] != asked[0], "{asked:?}");
    ensure!(authority.heard.lock().unwrap().replaced == asked[..1]);
    Ok(())
}
