//! Looks at an installed farm: routing API, names, caches, and the way for its clients. Shell.
#![expect(clippy::disallowed_methods, reason = "a random name is resolved")]

use std::collections::BTreeSet;
use std::net::IpAddr;

use bko_base::object::{Live, Object};
use bko_core::entry_point::Addresses;
use bko_core::manifest::Rendered;
use bko_core::preflight::Finding;
use bko_core::profile::Values;
use bko_engine::cli::platform::NextSteps;
use bko_engine::cluster::{ApiAnswer, Cluster, RequestError};
use bko_farm_core::config::{FarmConfig, GATEWAY_CONFIG_MAP};
use bko_farm_core::install::dns;
use bko_farm_core::install::preflight::ROUTE_SERVICE;
use bko_farm_core::install::{caches, check, daemon, shared_certificate};
use bko_farm_core::names::GROUP;
use bko_runtime::http_client::is_below_localhost;
use serde_json::{Value, json};

/// Checks an installed farm.
pub(crate) async fn health(cluster: &Cluster, rendered: &Rendered) -> Result<Vec<Finding>, RequestError> {
    let (route, dns, of_projects) =
        tokio::try_join!(route(cluster, rendered), names(cluster, rendered), projects(cluster, rendered))?;
    Ok([route, dns, of_projects].concat())
}

/// How clients reach a farm that was just installed.
pub(crate) async fn next_steps(cluster: &Cluster, rendered: &Rendered, values: &Values) -> NextSteps {
    let namespace = &rendered.operator_namespace;
    let cluster_domain = values.get("clusterDomain").and_then(Value::as_str).unwrap_or_default();
    let route = format!("http://buildkit-operator-buildd.{namespace}.svc.{cluster_domain}:8080/route");
    let mut lines = vec![("route", route.clone()), ("clients", "bko-install credentials".to_owned())];
    let (domains, mut outside) = (domains(rendered), Value::Null);
    if let Some(first) = domains.first() {
        // `cluster check` reports later what is not known yet.
        let addresses = gateway(cluster, rendered).await.unwrap_or_default();
        let records = domains.iter().map(|domain| dns::records(domain, &addresses));
        let records: Vec<String> = records.filter(|text| !text.is_empty()).collect();
        let service = gateway_service(rendered);
        let port = values.get("gateway.externalPort").and_then(Value::as_i64).unwrap_or_default();
        let forward = port_forward(first, namespace, service, port);
        lines.extend(forward.clone().map(|forward| ("connect", forward)));
        lines.push(("builds", format!("tcp://<daemon>.{first}:{port}")));
        outside = json!({"domains": domains, "port": port, "records": records, "service": service});
        if let Some(forward) = forward {
            outside["portForward"] = forward.into();
        }
    }
    NextSteps { lines, fields: vec![("route", route.into()), ("gateway", outside)] }
}

/// The Service of the gateway. One that was taken over has a second, of its earlier name.
pub(crate) const GATEWAY_SERVICE: &str = "buildkit-operator-gateway";

fn is_own_machine(domain: &str) -> bool {
    is_below_localhost(&format!("api.{domain}"))
}

/// The command that brings the gateway to this machine, if its domain means this machine.
pub(crate) fn port_forward(domain: &str, namespace: &str, service: &str, port: i64) -> Option<String> {
    is_own_machine(domain).then(|| format!("kubectl -n {namespace} port-forward service/{service} {port}"))
}

/// Checks the disk space of the projects' caches, and whether repositories share a client certificate. A user who may
/// not list projects gets no findings.
async fn projects(cluster: &Cluster, rendered: &Rendered) -> Result<Vec<Finding>, RequestError> {
    let Some(settings) = daemon::settings(rendered) else { return Ok(Vec::new()) };
    let namespace = settings.namespace;
    let path = format!("/apis/{GROUP}/v1alpha1/namespaces/{namespace}/buildprojects?limit=500");
    let ApiAnswer::Yes(list) = cluster.ask(&path).await? else { return Ok(Vec::new()) };
    let items = list.get("items").and_then(Value::as_array).into_iter().flatten();
    let projects: Vec<_> = items.filter_map(|item| bko_base::json::from_value(item).ok()).collect();
    let mut findings = caches::findings(&projects, &namespace);
    findings.extend(shared_certificate::finding(settings.identity.data_path, &projects));
    Ok(findings)
}

/// Asks the routing API by way of the API server.
async fn route(cluster: &Cluster, rendered: &Rendered) -> Result<Vec<Finding>, RequestError> {
    let namespace = &rendered.operator_namespace;
    let service = ROUTE_SERVICE;
    let path = format!("/api/v1/namespaces/{namespace}/services/{service}/proxy/healthz");
    let hint = format!("check `bko-install cluster status` and `kubectl -n {namespace} get endpointslices,pods`");
    Ok(vec![match cluster.ask_proxy(&path).await.map_err(|error| error.to_string()) {
        Ok(_) => check::ROUTE.ok("the routing API is responding"),
        Err(why) if why.contains("cannot get resource \"services/proxy\"") => {
            check::ROUTE.unseen(&format!("get services/proxy \"{service}\" in namespace \"{namespace}\""))
        }
        Err(why) if why.contains("no endpoints available") => check::ROUTE.fail("no pod serves the routing API", hint),
        Err(why) => check::ROUTE.warn(format!("the API server gets no response from the routing API: {why}"), hint),
    }])
}

/// The Service by which clients reach the gateway: of another name, where an
/// installation of that name was taken over.
fn gateway_service(rendered: &Rendered) -> &str {
    let is_gateways = |object: &&Object| {
        object.id.kind == "Service" && Live(&object.body).label("app.kubernetes.io/component") == Some("gateway")
    };
    let mut names = rendered.objects.iter().filter(is_gateways).map(|object| object.id.name.as_str());
    names.find(|name| *name != GATEWAY_SERVICE).unwrap_or(GATEWAY_SERVICE)
}

/// Where the gateway of an installation is reached from outside.
async fn gateway(cluster: &Cluster, rendered: &Rendered) -> Result<Addresses, RequestError> {
    let (namespace, service) = (&rendered.operator_namespace, gateway_service(rendered));
    let path = format!("/api/v1/namespaces/{namespace}/services/{service}");
    Ok(match cluster.ask(&path).await? {
        ApiAnswer::Yes(service) => Addresses::of(&service),
        ApiAnswer::No { .. } => Addresses::default(),
    })
}

async fn names(cluster: &Cluster, rendered: &Rendered) -> Result<Vec<Finding>, RequestError> {
    let domains = domains(rendered);
    if domains.is_empty() {
        return Ok(Vec::new());
    }
    let addresses = gateway(cluster, rendered).await?;
    let mut expected = addresses.ips.clone();
    for host in &addresses.hosts {
        expected.extend(resolve(host).await.unwrap_or_default());
    }
    let mut findings = Vec::new();
    for domain in &domains {
        let resolved = resolve(&format!("{}.{domain}", random_label())).await;
        findings.push(dns::domain(domain, resolved.as_ref().map_err(String::as_str), &addresses, &expected));
    }
    Ok(findings)
}

/// The gateway's domains, as its own configuration names them.
fn domains(rendered: &Rendered) -> Vec<String> {
    FarmConfig::rendered(rendered, GATEWAY_CONFIG_MAP).map(|config| config.gateway.domains).unwrap_or_default()
}

async fn resolve(host: &str) -> Result<BTreeSet<IpAddr>, String> {
    match tokio::net::lookup_host((host, 0)).await {
        Ok(found) => Ok(found.map(|address| address.ip()).collect()),
        Err(error) => Err(error.to_string()),
    }
}

/// A name that nobody has made a record of: only a wildcard answers for it.
fn random_label() -> String {
    let mut random = [0; 6];
    // A label that can be guessed asks as well.
    let _ = getrandom::fill(&mut random);
    format!("bko-check-{}", hex::encode(random))
}
