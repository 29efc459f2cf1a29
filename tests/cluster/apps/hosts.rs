//! The routes of the edge, and whose a host is.

use std::net::Ipv4Addr;
use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_apps_core::api::{MANAGER, label};
use bko_apps_core::edge::{self, provided};
use bko_testkit::pebble::Dns;
use bko_testkit::{Cluster, Test, eventually, in_time, test};
use jiff::Timestamp;
use serde_json::json;
use tokio::net::UdpSocket;

use crate::apps::edge::{ADDRESS, DOMAIN, Edge};
use bko_testkit::apps::platform::path;
use bko_testkit::apps::project::{Project, text};

const KINDS: [&str; 3] = ["Ingress", "Service", "EndpointSlice"];
const TRANSPORT: &str = "traefik.ingress.kubernetes.io/service.serverstransport";
const MIDDLEWARES: &str = "traefik.ingress.kubernetes.io/router.middlewares";

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test!(the_edge_leads_to_an_app_the_hosts_that_dns_gives_it).serial(),
        test!(routes_outlast_the_controller_and_dns_but_not_their_app).variant().serial(),
    ]
}

async fn the_edge_leads_to_an_app_the_hosts_that_dns_gives_it(cluster: Arc<Cluster>) -> Result<()> {
    let dns = Dns::start(Ipv4Addr::LOCALHOST.into())?;
    dns.set_default_address(&ADDRESS.to_string()).await?;
    let test = async |edge: &Edge| {
        let parts = (route(&cluster, edge), claims(&cluster, edge, &dns), bad_host(&cluster, edge, &dns));
        tokio::try_join!(Box::pin(parts.0), Box::pin(parts.1), Box::pin(parts.2)).map(drop)
    };
    Edge::run(&cluster, &dns, json!({}), test).await
}

async fn routes_outlast_the_controller_and_dns_but_not_their_app(cluster: Arc<Cluster>) -> Result<()> {
    let dns = Dns::start(Ipv4Addr::LOCALHOST.into())?;
    dns.set_default_address(&ADDRESS.to_string()).await?;
    Edge::run(&cluster, &dns, json!({}), async |edge| Box::pin(outages(&cluster, edge, &dns)).await).await
}

/// Waits until the edge has nothing of an app.
async fn has_no_route(edge: &Edge, app: &str) -> Result<()> {
    for kind in KINDS {
        let list = format!("{}?labelSelector={}={app}", path(kind, edge::NAMESPACE), label::APP);
        let look = async || {
            ensure!(edge.platform.get(&list).await?["items"] == json!([]), "there is one");
            Ok(())
        };
        eventually(&format!("{app} has no {kind}"), look).await?;
    }
    Ok(())
}

/// Waits until an object of an app's route has an annotation that names something.
async fn names(edge: &Edge, app: &str, kind: &str, annotation: &str, wanted: &str) -> Result<()> {
    let look = async || {
        let object = edge.get(kind, &edge::route_name(app)).await?;
        ensure!(text(&object["metadata"]["annotations"][annotation]).contains(wanted), "{}", object["metadata"]);
        Ok(())
    };
    eventually(&format!("the {kind} of {app} names {wanted}"), look).await
}

async fn ask_for(project: &Project, hosts: &[&str]) -> Result<()> {
    project.request(json!({}), json!({"domains": hosts})).await
}

async fn route(cluster: &Cluster, edge: &Edge) -> Result<()> {
    let (project, name) = (Project::running(cluster, "routed", json!({})).await?, edge::route_name("routed"));
    let ingress = edge.serves(&project, &[]).await?;
    project.until("App", "routed", "/status/url", json!(format!("https://routed.{DOMAIN}"))).await?;
    project.domains_ready("status", "True").await?;
    ensure!(ingress["metadata"]["annotations"]["kubernetes.io/ingress.class"] == edge::CLASS, "{ingress}");
    ensure!(ingress["spec"]["rules"][0]["http"]["paths"][0]["backend"]["service"]["name"] == name, "{ingress}");
    let (slice, web) = (edge.get("EndpointSlice", &name).await?, project.get("Service", "routed-web").await?);
    ensure!(slice["metadata"]["labels"]["kubernetes.io/service-name"] == name, "{slice}");
    ensure!(slice["endpoints"][0]["addresses"] == json!([web["spec"]["clusterIP"]]), "{slice}");
    let policy = project.list("NetworkPolicy", "").await?;
    ensure!(json!(policy).to_string().contains(edge::NAMESPACE), "the route leads nowhere: {}", json!(policy));

    // The Service comes back with another address.
    project.delete("Service", "routed-web").await?;
    let follows = async || {
        let (slice, web) = (edge.get("EndpointSlice", &name).await?, project.get("Service", "routed-web").await?);
        ensure!(slice["endpoints"][0]["addresses"] == json!([web["spec"]["clusterIP"]]), "{slice}");
        Ok(())
    };
    eventually("the route follows the Service", follows).await?;

    project.request(json!({}), json!({"maintenance": true})).await?;
    names(edge, "routed", "Ingress", MIDDLEWARES, provided::MAINTENANCE).await?;
    project.live(1).await?;
    project.request(json!({}), json!({"maintenance": null, "exposure": "internal"})).await?;
    has_no_route(edge, "routed").await
}

async fn claims(cluster: &Cluster, edge: &Edge, dns: &Dns) -> Result<()> {
    let (alias, apex) = ("www.shop.example", "shop.example");
    dns.set_alias(alias, &format!("owner.{DOMAIN}")).await?;
    dns.add_text(&format!("_shpyrd.{apex}"), "owner").await?;
    // It is older and asks first, and both hosts lead to the edge's address.
    let rival = Project::running(cluster, "a-rival", json!({})).await?;
    ask_for(&rival, &[alias, apex]).await?;
    for host in [alias, apex] {
        rival.domain(host, json!({"served": null, "dns": "wrong"})).await?;
    }
    let owner = Project::running(cluster, "owner", json!({})).await?;
    ask_for(&owner, &[alias, apex]).await?;
    edge.serves(&owner, &[alias, apex]).await?;
    for host in [alias, apex] {
        owner.domain(host, json!({"served": true, "dns": "ok", "certificate": "ready"})).await?;
    }
    owner.domains_ready("status", "True").await?;
    edge.serves(&rival, &[]).await?;

    // A host that is served stays with its project, even if DNS names another.
    let moved = "moved.shop.example";
    dns.set_alias(moved, &format!("owner.{DOMAIN}")).await?;
    ask_for(&owner, &[moved]).await?;
    edge.serves(&owner, &[moved]).await?;
    dns.set_alias(moved, &format!("heir.{DOMAIN}")).await?;
    let heir = Project::running(cluster, "heir", json!({})).await?;
    ask_for(&heir, &[moved]).await?;
    is_refused(&heir, "HostTaken", moved).await?;
    edge.serves(&heir, &[]).await?;
    // Nothing of the heir changes, yet it gets the host.
    ask_for(&owner, &[]).await?;
    edge.serves(&heir, &[moved]).await?;
    edge.serves(&owner, &[]).await.map(drop)
}

/// The condition and one Event name a host, and the app runs on.
async fn is_refused(project: &Project, reason: &str, host: &str) -> Result<()> {
    let condition = project.domains_ready("reason", reason).await?;
    ensure!(condition["status"] == "False" && text(&condition["message"]).contains(host), "{condition}");
    project.domain(host, json!({"served": null, "reason": reason})).await?;
    // A further pass tells nothing again.
    project.request(json!({}), json!({})).await?;
    project.live(1).await?;
    project.warns_once(reason).await
}

async fn bad_host(cluster: &Cluster, edge: &Edge, dns: &Dns) -> Result<()> {
    let (good, bad) = ("good.shop.example", "no_name.shop.example");
    dns.set_alias(good, &format!("careless.{DOMAIN}")).await?;
    let project = Project::running(cluster, "careless", json!({})).await?;
    ask_for(&project, &[bad, good]).await?;
    is_refused(&project, "InvalidSpec", bad).await?;
    edge.serves(&project, &[good]).await?;
    project.deploy(json!({"image": project.image("2").await?})).await?;
    project.live(2).await.map(drop)
}

async fn outages(cluster: &Cluster, edge: &Edge, dns: &Dns) -> Result<()> {
    let host = "www.lasting.example";
    dns.set_alias(host, &format!("lasting.{DOMAIN}")).await?;
    let running = |name| Box::pin(Project::running(cluster, name, json!({})));
    let (project, other) = tokio::try_join!(running("lasting"), running("passing"))?;
    ask_for(&project, &[host]).await?;
    project.domain(host, json!({"served": true, "dns": "ok", "certificate": "ready"})).await?;
    project.domain(&format!("lasting.{DOMAIN}"), json!({"dns": "ok", "certificate": "wildcard"})).await?;
    edge.serves(&other, &[]).await?;
    names(edge, "lasting", "Service", TRANSPORT, provided::KEPT).await?;
    let ingress = edge.serves(&project, &[host]).await?;

    edge.platform.kill();
    other.delete("App", "passing").await?;
    let since = Timestamp::now();
    edge.restart(&edge.config).await?;
    has_no_route(edge, "passing").await?;
    // Its answer is a write, and comes after all that the start has caused.
    project.request(json!({}), json!({})).await?;
    project.live(1).await?;
    let mut writes = cluster.audit().writes_by(MANAGER, since).await?;
    writes.retain(|write| write.namespace != other.namespace && write.name != edge::route_name("passing"));
    ensure!(writes.len() == 1 && writes[0].resource == "apps/status", "a restart writes: {writes:#?}");

    let (server, mut config) = (UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await?, edge.config.clone());
    config.edge.resolvers = vec![server.local_addr()?.to_string()];
    edge.restart(&config).await?;
    in_time("DNS is asked", fail_a_lookup(&server, b"\x03www\x07lasting")).await??;
    ask_for(&project, &[host, "new.lasting.example"]).await?;
    in_time("DNS is asked again", fail_a_lookup(&server, b"\x03new\x07lasting")).await??;
    project.domain("new.lasting.example", json!({"served": null, "dns": "unknown"})).await?;
    project.domain(host, json!({"served": true, "dns": "ok", "certificate": "ready"})).await?;
    let after = edge.serves(&project, &[host]).await?;
    ensure!(after["metadata"]["generation"] == ingress["metadata"]["generation"], "the host was away: {after}");
    Ok(())
}

/// Answers each query with SERVFAIL, up to one about a name that has these labels.
async fn fail_a_lookup(server: &UdpSocket, labels: &[u8]) -> Result<()> {
    let mut packet = [0; 1500];
    loop {
        let (length, sender) = server.recv_from(&mut packet).await?;
        (packet[2], packet[3]) = (packet[2] | 0x80, 0x82);
        server.send_to(&packet[..length], sender).await?;
        if packet[..length].windows(labels.len()).any(|part| part.eq_ignore_ascii_case(labels)) {
            return Ok(());
        }
    }
}
