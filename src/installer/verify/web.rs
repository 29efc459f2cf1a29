//! The scratch app and the console as a visitor on this machine meets them. IO: DNS and HTTPS.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use bko_apps::routing::ops::domains::trouble;
use bko_apps_core::api::{CertificateState, Issuer};
use bko_apps_core::config::{NAMESPACE, RoutingMode};
use bko_apps_core::edge::AUTHORITY_SECRET;
use bko_base::error::{Failure, failed};
use bko_dns::Resolver;
use bko_runtime::http_client::{self, Proxy, tls};
use http::StatusCode;
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use reqwest::Url;
use serde_json::Value;

use super::Outcome;
use super::app::App;
use super::trial::{Trial, now, persist};

/// How long the edge may take to learn of a change.
const PATIENCE: Duration = Duration::from_secs(15);
const REQUEST: Duration = Duration::from_secs(10);
const LONGEST_ANSWER: usize = 200;

pub(super) async fn app(app: &App<'_>) {
    let trial = app.trial;
    if app.config.routing.mode == RoutingMode::None {
        let hint = "apps.routing.mode=edge gives each app an address";
        return trial.skip("https", "apps have no address outside the cluster", Some(hint));
    }
    let host = &bko_apps_core::project::host(&app.scratch.app(), &app.config);
    let dns = async {
        let addresses = persist(patience(app), async || resolve(&trial.args.dns_server, host).await).await?;
        Ok(format!("{host} resolves to {}", listed(&addresses)))
    };
    let has_edge = app.config.routing.mode == RoutingMode::Edge;
    // Another router's records may come only with the app's route.
    let dns = async { (has_edge || trial.needs("dns", &["deploy"])) && trial.step("dns", &[], dns).await };
    let certified = async {
        has_edge && trial.needs("certificate", &["deploy"]) && trial.step("certificate", &[], certificate(app)).await
    };
    tokio::join!(dns, certified);
    if trial.needs("https", if has_edge { &["dns", "certificate"][..] } else { &["dns"][..] }) {
        trial.step("https", &[], async { Ok(format!("the app {}", answer(app, "perl").await?)) }).await;
    }
}

/// A router of somebody else may first have to order a record, a certificate or a load balancer.
fn patience(app: &App<'_>) -> Duration {
    if app.config.routing.mode == RoutingMode::Edge { PATIENCE } else { app.trial.args.timeout / 2 }
}

async fn certificate(app: &App<'_>) -> Outcome<String> {
    let start = now();
    persist(PATIENCE, async || {
        loop {
            let own = app.backend.domains().await?.into_iter().next().ok_or_else(|| failed("the app has no host"))?;
            let Some(why) = trouble(&own) else {
                return Ok(format!(
                    "the app has a certificate from {}",
                    own.source.as_deref().unwrap_or("the wildcard")
                ));
            };
            if own.certificate != Some(CertificateState::Issuing) || own.reason.is_some() {
                return Err(failed(why));
            }
            if start.elapsed() > app.trial.args.timeout / 2 {
                let hint = format!("see `kubectl -n {NAMESPACE} logs deployment/bko-apps`");
                return Err(
                    failed(format!("{why}, and the issuer has returned neither a certificate nor an error")).hint(hint)
                );
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    })
    .await
}

/// Asks the app until it answers with this language and its own name.
pub(super) async fn answer(app: &App<'_>, language: &str) -> Outcome<String> {
    let url = app.backend.info().await?.status.url.ok_or_else(|| failed("the app has no address"))?;
    let want = format!("{language} {}", app.scratch.app());
    persist(patience(app), async || match ask(app.trial, &url).await? {
        (StatusCode::OK, body) if body.trim() == want => Ok(format!("responds at {url}")),
        (status, body) => Err(foreign(&url, status, &body)),
    })
    .await
}

pub(super) async fn console(trial: &Trial<'_>) {
    if !trial.tries("console") {
        return;
    }
    let objects = trial.installation.rendered.objects.iter().filter(|object| object.component == "console");
    let mut settings = objects.filter_map(|object| object.body["data"]["settings.json"].as_str());
    let settings: Value = settings.next().and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
    let Some(origin) = settings["url"].as_str().filter(|url| !url.is_empty()) else {
        return trial.skip("console", "the console has no address outside the cluster", None);
    };
    let url = format!("{}/api/me", origin.trim_end_matches('/'));
    let work = persist(PATIENCE, async || match ask(trial, &url).await? {
        (StatusCode::UNAUTHORIZED, _) => {
            Ok(format!("the console responds at {origin}, and rejects visitors who have not signed in"))
        }
        (status, body) => Err(foreign(&url, status, &body)),
    });
    trial.step("console", &[], work).await;
}

fn foreign(url: &str, status: StatusCode, body: &str) -> Failure {
    let hint = match status.as_u16() {
        502..=504 => "the router cannot reach the pod; check the firewalls between nodes, and the network policies",
        _ => "another server may be using this address or this port",
    };
    failed(format!("{url} answers {status}: {}", bko_base::printable::line(body, LONGEST_ANSWER))).hint(hint)
}

fn listed(addresses: &[IpAddr]) -> String {
    Vec::from_iter(addresses.iter().map(ToString::to_string)).join(", ")
}

async fn resolve(dns_servers: &[SocketAddr], host: &str) -> Outcome<Vec<IpAddr>> {
    if let Some(own) = http_client::localhost_address(host).await {
        return Ok(vec![own]);
    }
    let found = match dns_servers {
        // As a browser does, so a VPN and /etc/hosts count.
        [] => tokio::net::lookup_host((host, 0)).await.into_iter().flatten().map(|it| it.ip()).collect(),
        servers => Resolver::new(servers)?.resolve(host).await?.addresses,
    };
    if found.is_empty() {
        let domain = host.split_once('.').map_or(host, |(_, domain)| domain);
        let hint = format!("create a DNS record *.{domain} with the address that `bko-install cluster init` prints");
        return Err(failed(format!("DNS has no address for {host}")).hint(hint));
    }
    Ok(found)
}

/// The platform's own authority, where that signs the hosts of apps.
async fn authority(trial: &Trial<'_>) -> Outcome<Vec<u8>> {
    if !trial.has("apps") || trial.config().await?.edge.issuer != Issuer::Platform {
        return Ok(Vec::new());
    }
    platform_authority(&trial.client).await
}

/// The certificate of the platform's own authority in PEM, or nothing if it has none.
pub(super) async fn platform_authority(cluster: &kube::Client) -> Outcome<Vec<u8>> {
    let secret = Api::<Secret>::namespaced(cluster.clone(), NAMESPACE).get_opt(AUTHORITY_SECRET).await?;
    Ok(secret.and_then(|secret| secret.data?.remove("tls.crt")).map(|pem| pem.0).unwrap_or_default())
}

/// An HTTP client for the host of `url`, and the addresses of that host.
pub(super) async fn client_for(
    url: &Url,
    dns_servers: &[SocketAddr],
    authority: &[u8],
) -> Outcome<(reqwest::Client, Vec<IpAddr>)> {
    let host = url.host_str().unwrap_or_default();
    let addresses = resolve(dns_servers, host).await?;
    // With the port 0, the URL chooses it.
    let sockets = Vec::from_iter(addresses.iter().map(|address| SocketAddr::new(*address, 0)));
    let client = http_client::builder(tls::config(authority)?, Proxy::FromEnvironment);
    Ok((client.resolve_to_addrs(host, &sockets).timeout(REQUEST).build()?, addresses))
}

async fn ask(trial: &Trial<'_>, url: &str) -> Outcome<(StatusCode, String)> {
    let url = Url::parse(url)?;
    let (client, addresses) = client_for(&url, &trial.args.dns_server, &authority(trial).await?).await?;
    let unanswered = |error: reqwest::Error| {
        let (why, port) = (http_client::causes(&error).last().map(ToString::to_string), url.port_or_known_default());
        let hint = match http_client::of_tls(&error) {
            Some(_) => {
                "another server may be using this address; for a private certificate authority, set SSL_CERT_FILE"
                    .into()
            }
            None => format!("that address must be the cluster's, and firewalls must open port {}", port.unwrap_or(443)),
        };
        failed(format!("{url} at {} is not responding: {}", listed(&addresses), why.unwrap_or_default())).hint(hint)
    };
    let mut response = client.get(url.clone()).send().await.map_err(unanswered)?;
    let body = http_client::read_bounded(&mut response, LONGEST_ANSWER).await.map_err(unanswered)?;
    Ok((response.status(), String::from_utf8_lossy(&body).into_owned()))
}
