//! Each host has a certificate of its own, so a bad one blocks no other.

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::api::DOMAINS_READY;
use bko_testkit::{ADDRESS, eventually, https};
use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::project::{Project, ask};
use super::protocols::PLAIN;
use super::{Length, SHORT_LIFETIME, intruder, traefik};
use bko_testkit::apps::internet::{DOMAIN, PUBLIC, balancer};
use bko_testkit::apps::world::{World, all, condition, mentions, text};

/// Its address is not the edge's, and no record names the project.
const ELSEWHERE: &str = "elsewhere.example.test";
/// It is an alias of another app.
const MISLED: &str = "misled.example.test";
/// A TXT record names the project, but its address is not the edge's.
const UNMOVED: &str = "unmoved.example.test";
const WRONG: [&str; 3] = [ELSEWHERE, MISLED, UNMOVED];
/// Nothing listens on the node's own port 80.
const NOT_THE_EDGE: &str = ADDRESS;

fn right_hosts() -> Vec<String> {
    (1..=17).map(|number| format!("www{number}.example.test")).collect()
}

pub(super) async fn story(world: &World, length: Length) -> Result<()> {
    let (app, rival) = (Project { world, name: "shop" }, Project { world, name: "rival" });
    let (added, rival_runs) = tokio::join!(
        async {
            app.start(json!({}), json!({})).await?;
            app.stage("twenty hosts, three with wrong DNS", twenty_hosts(app)).await
        },
        rival.start(json!({}), json!({})),
    );
    if added.is_err() {
        return all([added, rival_runs]);
    }
    let hosts = right_hosts();
    let renewal = async {
        if length == Length::Short {
            return Ok(());
        }
        app.stage("one renewal fails", a_failing_renewal_shows(app, &hosts[0], &hosts[1])).await
    };
    let intrusion = async {
        rival_runs?;
        intruder::story(rival, app, &hosts[2]).await
    };
    let (renewal, intrusion) = tokio::join!(renewal, Box::pin(intrusion));
    let platform = app.stage("a host with another issuer", the_platform_signs_one_host(app, &hosts[3])).await;
    all([renewal, intrusion, platform, app.stage("destroy", destroy_leaves_nothing(app, &hosts[2])).await])
}

async fn make_records(app: Project<'_>) -> Result<()> {
    let (dns, hosts) = (&app.world.internet.dns, right_hosts());
    let (by_alias, by_text) = hosts.split_at(15);
    for host in by_alias {
        dns.set_alias(host, &app.host()).await?;
    }
    for host in by_text.iter().map(String::as_str).chain([UNMOVED]) {
        dns.add_text(&format!("_shpyrd.{host}"), app.name).await?;
    }
    dns.set_alias(MISLED, &format!("{PLAIN}.{DOMAIN}")).await?;
    dns.set_address(ELSEWHERE, NOT_THE_EDGE).await?;
    dns.set_address(UNMOVED, NOT_THE_EDGE).await
}

async fn twenty_hosts(app: Project<'_>) -> Result<()> {
    make_records(app).await?;
    // The bad ones come first, where they would be in the way.
    app.app(&format!("domains add {} {}", WRONG.join(" "), right_hosts().join(" "))).await?;
    for host in right_hosts() {
        app.domain(&host, |it| it["served"] == true && it["dns"] == "ok" && it["certificate"] == "ready").await?;
        app.serves(&host).await?;
    }
    for host in WRONG {
        let status = app.domain(host, |it| it["dns"] == "wrong" && it["message"].is_string()).await?;
        ensure!((status["served"] == true) == (host == UNMOVED) && status["notAfter"].is_null(), "{status}");
    }
    mentions(&app.app("domains list").await?, &[ELSEWHERE, NOT_THE_EDGE, "CNAME", &app.host()])?;
    let object = app.world.app(app.name).await?;
    let is_told = condition(&object, DOMAINS_READY)["status"] == "False";
    ensure!(is_told && object["status"]["phase"] == "Running", "{}", object["status"]);
    no_order_was_for(app.world, &WRONG).await
}

/// Pebble's log names a host only when it is validated, so each authorization must have come so far.
async fn no_order_was_for(world: &World, hosts: &[&str]) -> Result<()> {
    let validated = eventually("each authorization is validated", async || {
        let (validated, made) = (world.internet.pebble.validated(), world.internet.pebble.authorizations());
        ensure!(validated.len() == made, "{made} authorizations, of which these were validated: {validated:?}");
        Ok(validated)
    })
    .await?;
    ensure!(right_hosts().iter().all(|host| validated.contains(host)), "Pebble has validated only {validated:?}");
    ensure!(!hosts.iter().any(|host| validated.iter().any(|it| it == host)), "Pebble has validated {validated:?}");
    Ok(())
}

async fn served_certificate(world: &World, host: &str) -> Result<Vec<u8>> {
    let stream = https::connect(&world.internet.pebble.root, balancer(443), host, "http/1.1").await?;
    Ok(stream.get_ref().1.peer_certificates().and_then(<[_]>::first).context("there is none")?.to_vec())
}

fn end(status: &Value) -> Option<Timestamp> {
    text(&status["notAfter"]).parse().ok()
}

/// Pebble no longer finds the first host. The second shows that others are renewed.
async fn a_failing_renewal_shows(app: Project<'_>, failing: &str, renewed: &str) -> Result<()> {
    let world = app.world;
    world.internet.pebbles_dns.set_address(failing, NOT_THE_EDGE).await?;
    let (before, other_before) = (served_certificate(world, failing).await?, served_certificate(world, renewed).await?);
    let old_end = end(&app.domain(failing, |_| true).await?).context("it has no end")?;
    // Renewal is due when a third is left, which may be later than any wait lasts.
    let until_due = old_end.duration_since(Timestamp::now()) - SignedDuration::try_from(SHORT_LIFETIME / 3)?;
    tokio::time::sleep(until_due.try_into().unwrap_or_default()).await;

    let status = app.domain(failing, |it| it["reason"].is_string()).await?;
    ensure!(status["certificate"] == "ready" && end(&status) == Some(old_end), "{status}");
    ensure!(served_certificate(world, failing).await? == before, "another certificate is served");
    ask(world.internet.visitor()?.build()?.get(format!("https://{failing}"))).await?;
    mentions(&app.app("domains list").await?, &[failing, "could not be renewed"])?;
    eventually("the other host has a new certificate", async || {
        ensure!(served_certificate(world, renewed).await? != other_before, "it has the old one");
        Ok(())
    })
    .await?;
    no_order_was_for(world, &WRONG).await
}

/// What `cluster ca` prints.
async fn platform_root(world: &World) -> Result<String> {
    eventually("the platform has an authority", async || world.sh("", "bko-install cluster ca").await).await
}

async fn the_platform_signs_one_host(app: Project<'_>, host: &str) -> Result<()> {
    app.app(&format!("domains add {host} --issuer platform")).await?;
    traefik::answers(app.world, &platform_root(app.world).await?, host, 200).await?;
    app.serves(&app.host()).await
}

async fn destroy_leaves_nothing(app: Project<'_>, host: &str) -> Result<()> {
    let before = traefik::objects(app.world, app.name).await?;
    for kind in ["ingress", "service", "endpointslice", "secret", "configmap"] {
        ensure!(before.iter().any(|object| object.starts_with(kind)), "no {kind} is among {before:?}");
    }
    app.app(&format!("destroy --confirm {}", app.name)).await?;
    eventually("the edge has nothing of the app", async || {
        let left = traefik::objects(app.world, app.name).await?;
        ensure!(left.is_empty(), "{left:?}");
        for address in traefik::addresses(app.world).await? {
            let served = https::connect(&app.world.internet.pebble.root, address, host, "http/1.1").await;
            ensure!(served.is_err(), "{address} still has the certificate of {host}");
        }
        Ok(())
    })
    .await
}

/// It changes the installation's issuer, so it runs last.
pub(super) async fn the_platform_signs_a_wildcard(world: &World) -> Result<()> {
    let app = Project { world, name: PLAIN };
    app.stage("the platform's wildcard", async {
        world.init(&format!("{PUBLIC} --set edge.certificates.issuer=platform")).await?;
        app.domain(&app.host(), |it| it["certificate"] == "wildcard").await?;
        let root = platform_root(world).await?;
        traefik::answers(world, &root, &app.host(), 200).await?;
        traefik::answers(world, &root, &format!("nobody.{DOMAIN}"), 404).await
    })
    .await
}
