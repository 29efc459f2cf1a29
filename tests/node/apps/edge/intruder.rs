//! A project asks for a host or a certificate that it cannot have. Its owner notices nothing.

use std::path::Path;

use anyhow::{Result, ensure};
use bko_apps_core::api::DOMAINS_READY;
use bko_apps_core::edge::CLASS;
use bko_testkit::pki::Authority;
use bko_testkit::{eventually, https};
use serde_json::{Value, json};

use super::project::{Project, ask};
use super::traefik;
use bko_testkit::apps::world::{HOME, all, condition, items, text, write};

/// Hosts that are the rival's by DNS.
const FIRST: &str = "first.rival.test";
const SECOND: &str = "second.rival.test";

/// `host` is one that `owner` is served at.
pub(super) async fn story(rival: Project<'_>, owner: Project<'_>, host: &str) -> Result<()> {
    let authority = Authority::new(&Path::new(HOME).join(rival.name), "ca")?;
    for (file, hosts) in [("first", &[FIRST][..]), ("second", &[SECOND]), ("greedy", &[FIRST, host, &owner.host()])] {
        authority.sign(file, ("", hosts[0]), hosts)?;
    }
    for own in [FIRST, SECOND] {
        rival.world.internet.dns.set_alias(own, &rival.host()).await?;
    }
    all([
        rival.stage("a host that is taken", a_taken_host_is_refused(rival, owner, host)).await,
        rival.stage("a key that does not fit", a_wrong_key_is_refused(rival)).await,
        rival.stage("a certificate for another's host", no_secret_replaces_a_certificate(rival, owner, host)).await,
    ])
}

/// Writes the App's hosts as `kubectl` does, without the checks of `app domains add`.
async fn claim(app: Project<'_>, host: &str, secret: Option<&str>) -> Result<()> {
    let tls = Vec::from_iter(secret.map(|secret| json!({"host": host, "secretName": secret})));
    let patch = json!({"spec": {"domains": [host], "tls": tls}});
    app.kubectl(&format!("patch app {} --type merge -p '{patch}'", app.name)).await.map(drop)
}

/// The host has a reason, which the condition and exactly one Event have too. The app serves on. Returns its status.
async fn is_refused_once(app: Project<'_>, host: &str) -> Result<Value> {
    let status = app.domain(host, |it| it["reason"].is_string()).await?;
    let (reason, object) = (text(&status["reason"]), app.world.app(app.name).await?);
    let told = condition(&object, DOMAINS_READY);
    ensure!(told["status"] == "False" && told["reason"] == reason, "{}", object["status"]);
    ensure!(object["status"]["phase"] == "Running", "{}", object["status"]);
    let path = format!("/api/v1/namespaces/app-{}/events?fieldSelector=type%3DWarning,reason%3D{reason}", app.name);
    let events = async || Ok::<_, anyhow::Error>(items(&app.world.get(&path).await?["items"]).to_vec());
    eventually(&format!("an Event {reason}"), async || {
        ensure!(!events().await?.is_empty(), "there is none");
        Ok(())
    })
    .await?;
    // Two more passes have seen the same fault.
    app.app("maintenance on").await?;
    app.app("maintenance off").await?;
    app.serves(&app.host()).await?;
    let events = events().await?;
    ensure!(events.len() == 1 && events[0]["series"].is_null() && events[0]["count"].as_u64() <= Some(1), "{events:?}");
    Ok(status)
}

/// Each pod of the edge leads the host to its owner, with a certificate from Pebble.
async fn stays_with(owner: Project<'_>, host: &str) -> Result<()> {
    for address in traefik::addresses(owner.world).await? {
        let client = https::client(&owner.world.internet.pebble.root, address)?.build()?;
        let seen = ask(client.get(format!("https://{host}"))).await?;
        ensure!(seen["project"] == owner.name, "{seen}");
    }
    Ok(())
}

async fn a_taken_host_is_refused(rival: Project<'_>, owner: Project<'_>, host: &str) -> Result<()> {
    // Not even a proof takes a host from the project that is served at it.
    rival.world.internet.dns.add_text(&format!("_shpyrd.{host}"), rival.name).await?;
    claim(rival, host, None).await?;
    let status = is_refused_once(rival, host).await?;
    ensure!(status["reason"] == "HostTaken" && status["served"] != true, "{status}");
    stays_with(owner, host).await
}

async fn a_wrong_key_is_refused(rival: Project<'_>) -> Result<()> {
    rival.kubectl("create secret generic unfit --from-file tls.crt=first.crt --from-file tls.key=second.key").await?;
    claim(rival, FIRST, Some("unfit")).await?;
    rival.domain(FIRST, |it| it["certificate"] == "failed").await?;
    let status = is_refused_once(rival, FIRST).await?;
    ensure!(status["reason"] == "KeyMismatch", "{status}");
    Ok(())
}

async fn no_secret_replaces_a_certificate(rival: Project<'_>, owner: Project<'_>, host: &str) -> Result<()> {
    rival.kubectl("create secret tls greedy --cert greedy.crt --key greedy.key").await?;
    // In its own namespace, as an Ingress of the edge's class.
    let metadata = json!({"name": "greedy", "annotations": {"kubernetes.io/ingress.class": CLASS}});
    let backend = json!({"service": {"name": format!("{}-web", rival.name), "port": {"number": 80}}});
    let rule = json!({"host": host, "http": {"paths": [{"path": "/", "pathType": "Exact", "backend": backend}]}});
    let spec = json!({"tls": [{"hosts": [host], "secretName": "greedy"}], "rules": [rule]});
    let ingress = json!({"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": metadata, "spec": spec});
    write(&format!("{}/ingress.json", rival.name), ingress.to_string())?;
    rival.kubectl("create -f ingress.json").await?;
    // And as the certificate of a host of its own.
    claim(rival, FIRST, Some("greedy")).await?;
    rival.domain(FIRST, |it| it["reason"] == "ForeignHost").await?;

    // Once each pod serves a later certificate, it has seen all that there is of the earlier one.
    rival.app(&format!("domains add {SECOND} --certificate second.crt --key second.key")).await?;
    let root = std::fs::read_to_string(format!("{HOME}/{}/ca.crt", rival.name))?;
    traefik::answers(rival.world, &root, SECOND, 200).await?;
    stays_with(owner, host).await?;
    stays_with(owner, &owner.host()).await
}
