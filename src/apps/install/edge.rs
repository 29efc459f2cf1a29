//! The edge as the installer sees it: the formats of its values, and how it is reached. Pure.

use std::net::{IpAddr, SocketAddr};

use bko_apps_core::api::Issuer;
use bko_apps_core::config::{Config, RoutingMode, SSLIP_SUFFIX};
use bko_apps_core::edge::{NAME, NAMESPACE};
use bko_base::dns;
use bko_base::value::Format;
use bko_engine::cli::platform::NextSteps;
use bko_workload::fields::MetadataExt as _;
use k8s_openapi::api::core::v1::Service;

use super::host_ports::is_private;

pub(super) const RESOLVER: Format =
    Format::text("resolver", "an address such as 192.0.2.53 or 192.0.2.53:53", |text| {
        Ok(text.parse::<IpAddr>().is_ok() || text.parse::<SocketAddr>().is_ok_and(|address| address.port() != 0))
    });

pub(super) const HTTPS_URL: Format =
    Format::text("https-url", "a URL such as https://ca.example.com/directory", |text| {
        let host = text.strip_prefix("https://").and_then(|rest| rest.split('/').next());
        Ok(host.is_some_and(|host| !host.is_empty() && !host.contains('@'))
            && text.bytes().all(|b| b.is_ascii_graphic()))
    });

pub(super) const EMAIL: Format = Format::text("email", "one address such as ops@example.com", |text| {
    let is_user =
        |user: &str| !user.is_empty() && user.chars().all(|c| c.is_ascii_alphanumeric() || "._+-='".contains(c));
    Ok(text.split_once('@').is_some_and(|(user, host)| is_user(user) && dns::is_name(&host.to_ascii_lowercase())))
});

pub(super) const KIND: Format = Format::text("kind", "a kind such as ClusterIssuer", |text| {
    Ok(text.starts_with(|c: char| c.is_ascii_uppercase()) && text.chars().all(|c| c.is_ascii_alphanumeric()))
});

/// The address of apps, and how to reach and trust it. `service` is the edge's, where there is one.
pub(super) fn next_steps(config: &Config, service: Option<&Service>) -> NextSteps {
    let Some(service) = service else {
        let none = "apps have no URL outside the cluster; `--set apps.routing.mode=edge` gives each app one";
        let lines = (config.routing.mode == RoutingMode::None).then(|| ("address", none.to_owned()));
        return NextSteps { lines: lines.into_iter().collect(), fields: Vec::new() };
    };
    let domain = &config.routing.domain;
    let port = if config.edge.https_port == 443 { String::new() } else { format!(":{}", config.edge.https_port) };
    let mut lines = vec![("address", format!("https://NAME.{domain}{port}")), ("reach", way_in(config, service))];
    if let Some(address) = node_address(service) {
        lines.extend(on_a_node(config, address));
    }
    if config.edge.issuer == Issuer::Acme && config.edge.acme.email.is_empty() {
        let directory = &config.edge.acme.directory;
        lines.push(("signer", format!("{directory}, whose terms edge.certificates.acme.acceptTerms accepts")));
    }
    if config.edge.wildcard && !config.edge.cert_manager.name.is_empty() {
        let how = format!("`bko-install cluster check` shows whether *.{domain} has its certificate, and if not, why");
        lines.push(("signer", how));
    }
    if config.edge.issuer == Issuer::Platform {
        let how = "`bko-install cluster ca` prints the platform's CA certificate, and how to trust it";
        lines.push(("trust", how.to_owned()));
    }
    NextSteps { lines, fields: vec![("appsDomain", domain.as_str().into())] }
}

fn node_address(service: &Service) -> Option<IpAddr> {
    service.metadata.annotation("bko-install/address")?.parse().ok()
}

/// What it means to have no domain, or no public address.
fn on_a_node(config: &Config, address: IpAddr) -> Vec<(&'static str, String)> {
    let mut lines = Vec::new();
    if is_private(address) {
        let cure = "if the server has a public address, run again with `--set edge.publicAddress=ADDRESS`";
        lines.push((
            "reach",
            format!("{address} is a private address, so it is reachable only from its own network; {cure}"),
        ));
    }
    if config.routing.domain.ends_with(SSLIP_SUFFIX) {
        let names =
            "the host names are resolved by sslip.io, a free third-party service, and change with the server's address";
        let cure = "to use your own domain, run again with `--set apps.routing.domain=DOMAIN`";
        lines.push(("names", format!("{names}; {cure}")));
        if config.edge.issuer == Issuer::Platform {
            let why = "browsers warn about the apps' certificates, because all of sslip.io shares one rate limit at Let's \
                 Encrypt";
            lines.push(("names", format!("{why}; `--set edge.certificates.issuer=acme` tries Let's Encrypt anyway")));
        }
    }
    lines
}

fn way_in(config: &Config, service: &Service) -> String {
    let (domain, port) = (&config.routing.domain, config.edge.https_port);
    if let Some(address) = node_address(service) {
        return format!("the edge listens on ports 80 and {port} of {address}, which must be open in the firewall");
    }
    let mut ports = service.spec.iter().flat_map(|spec| spec.ports.iter().flatten());
    let node_port = ports.find(|one| one.name.as_deref() == Some("https")).and_then(|https| https.node_port);
    let show = format!("`kubectl -n {NAMESPACE} get service {NAME}`");
    match (service.spec.as_ref().and_then(|spec| spec.type_.as_deref()), node_port) {
        (Some("LoadBalancer"), _) => format!("*.{domain} must point to the load balancer that {show} shows"),
        (_, Some(node_port)) => format!("port {port} of *.{domain} must be forwarded to the node port {node_port}"),
        _ if !domain.ends_with(".localhost") => {
            format!("port {port} of *.{domain} must be forwarded to a port that {show} shows")
        }
        _ => {
            let forward = format!("`kubectl -n {NAMESPACE} port-forward service/{NAME} {port}:https`");
            if port < 1024 { format!("{forward}, as root or after `--set edge.httpsPort=8443`") } else { forward }
        }
    }
}
