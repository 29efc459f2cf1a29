//! What a pod of the edge tells on its port for administration. IO: one GET for each question.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use bko_apps_core::edge::{ADMIN_PORT, provided, site_service_prefix};
use bko_apps_core::reconcile::Unavailable::{self, Away};
use bko_runtime::http_client::{self, Proxy, causes, read_bounded, tls};
use reqwest::Client;
use serde::Deserialize;

const TIMEOUT: Duration = Duration::from_secs(5);
const LARGEST: usize = 64 << 20;

#[derive(Deserialize)]
struct Router {
    #[serde(default)]
    service: String,
    #[serde(default)]
    provider: String,
    #[serde(default)]
    middlewares: Vec<String>,
}

pub(crate) fn client() -> anyhow::Result<Client> {
    Ok(http_client::builder(tls::config(&[])?, Proxy::Never).timeout(TIMEOUT).build()?)
}

pub(crate) async fn requests(client: &Client, pod: IpAddr) -> Result<BTreeMap<String, u64>, Unavailable> {
    let text = get(client, pod, "/metrics").await?;
    counters(&String::from_utf8_lossy(&text))
        .ok_or_else(|| Away("/metrics: the response does not contain Traefik's metrics".into()))
}

pub(crate) async fn checked(client: &Client, pod: IpAddr) -> Result<BTreeSet<String>, Unavailable> {
    let text = get(client, pod, "/api/http/routers?per_page=1000000").await?;
    let routers = bko_base::json::from_slice(&text).map_err(|error| Away(format!("/api/http/routers: {error}")))?;
    Ok(with_check(routers))
}

async fn get(client: &Client, pod: IpAddr, path: &str) -> Result<Vec<u8>, Unavailable> {
    let away = |error: reqwest::Error| Away(format!("{path}: {}", causes(&error).last().unwrap_or(&error)));
    let sent = client.get(format!("http://{}{path}", SocketAddr::new(pod, ADMIN_PORT))).send().await;
    let mut response = sent.and_then(reqwest::Response::error_for_status).map_err(away)?;
    let body = read_bounded(&mut response, LARGEST).await.map_err(away)?;
    if body.len() > LARGEST { Err(Away(format!("{path}: the response is over 64 MiB"))) } else { Ok(body) }
}

/// The requests of each service, over all its codes and methods. A service without any has no line.
fn counters(metrics: &str) -> Option<BTreeMap<String, u64>> {
    let mut counts = BTreeMap::<String, u64>::new();
    for line in metrics.lines().filter_map(|line| line.strip_prefix("traefik_service_requests_total{")) {
        let (labels, value) = line.rsplit_once("} ")?;
        let (service, _) = labels.rsplit_once("service=\"")?.1.split_once('"')?;
        // A million is written as 1e+06.
        *counts.entry(service.into()).or_default() += value.parse::<f64>().ok()? as u64;
    }
    metrics.contains("traefik_config_reloads_total").then_some(counts)
}

/// The services of apps that no router reaches without the waking check, not even that of a site.
fn with_check(routers: Vec<Router>) -> BTreeSet<String> {
    let mut all = BTreeMap::new();
    for Router { service, provider, middlewares } in routers {
        let name = if service.contains('@') { service } else { format!("{service}@{provider}") };
        *all.entry(name).or_insert(true) &= middlewares.iter().any(|one| one == provided::WAKING);
    }
    let are_sites_checked = |service: &str| {
        let prefix = site_service_prefix(service);
        all.range(prefix.clone()..).take_while(|(name, _)| name.starts_with(&prefix)).all(|(_, is_checked)| *is_checked)
    };
    all.iter()
        .filter(|(name, is_checked)| **is_checked && are_sites_checked(name))
        .map(|(name, _)| name.clone())
        .collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_requests_of_a_service_are_summed_and_a_foreign_text_is_no_answer() {
        let metrics = "traefik_config_reloads_total 3\n\
            # TYPE traefik_service_requests_total counter\n\
            traefik_service_requests_total{code=\"200\",method=\"GET\",protocol=\"http\",service=\"a@kubernetes\"} 1.000001e+06\n\
            traefik_service_requests_total{code=\"502\",method=\"PUT\",protocol=\"http\",service=\"a@kubernetes\"} 2\n\
            traefik_service_requests_tls_total{service=\"a@kubernetes\",tls_version=\"1.3\"} 9\n";
        assert_eq!(counters(metrics), Some([("a@kubernetes".to_owned(), 1_000_003)].into()));
        assert_eq!(counters("<html>"), None);
        assert_eq!(counters(&metrics.replace("} 2", "} two")), None);
    }

    #[test]
    fn a_service_is_checked_only_if_each_of_its_routers_is() {
        let router = |service, check| json!({"service": service, "provider": "kubernetes", "middlewares": ["strip@file", check]});
        let (waking, other) = (provided::WAKING, provided::RETRY);
        let routers =
            json!([router("a", waking), router("b", other), router("b", waking), {"service": "api@internal"}]);
        assert_eq!(with_check(bko_base::json::from_value(&routers).unwrap()), ["a@kubernetes".to_owned()].into());
    }

    #[test]
    fn an_app_is_checked_only_if_its_sites_are() {
        let router = |service: &str, check: &str| Router {
            service: service.into(),
            provider: "kubernetes".into(),
            middlewares: vec![check.into()],
        };
        let (app, site) = ("a@kubernetes", site_service_prefix("a@kubernetes") + "admin-80");
        let is_checked = |check| with_check(vec![router(app, provided::WAKING), router(&site, check)]).contains(app);
        assert_eq!([provided::WAKING, provided::RETRY].map(is_checked), [true, false]);
    }
}
