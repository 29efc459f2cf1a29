//! The variables that give an instance the address of its app.
//!
//! They name the platform's own host and never a custom domain. That host is served for as long as the app exists,
//! whereas a domain can be added or removed without a release, which would leave running instances with a wrong value.

use std::collections::BTreeMap;

use super::context::Pass;
use crate::api::Process;
use crate::config::RoutingMode;
use crate::{project, sites};

/// `SHPYRD_URL` would be the obvious name, but the command line takes that for the address of the console.
const URL: &str = "SHPYRD_APP_URL";
const HOST: &str = "SHPYRD_APP_HOST";

/// The variables by name. An installation that routes no requests has none.
pub(super) fn variables(pass: &Pass<'_>) -> BTreeMap<String, String> {
    let host = project::host(pass.name, pass.config);
    let Some(url) = url(pass, &host) else { return BTreeMap::new() };
    BTreeMap::from([(URL.to_owned(), url), (HOST.to_owned(), host)])
}

/// The same for the sites of these processes: `SHPYRD_SITE_<SITE>_URL` and `SHPYRD_SITE_<SITE>_HOST`.
pub(super) fn of_sites(pass: &Pass<'_>, processes: &BTreeMap<String, Process>) -> BTreeMap<String, String> {
    let mut variables = BTreeMap::new();
    for name in sites::declared(processes).into_keys() {
        let host = sites::host(pass.name, name, pass.config);
        let Some(url) = url(pass, &host) else { continue };
        let prefix = format!("SHPYRD_SITE_{}", name.to_ascii_uppercase().replace('-', "_"));
        variables.extend([(format!("{prefix}_URL"), url), (format!("{prefix}_HOST"), host)]);
    }
    variables
}

/// The URL of a host, if the installation routes requests.
pub(super) fn url(pass: &Pass<'_>, host: &str) -> Option<String> {
    let port = pass.config.edge.https_port;
    match pass.config.routing.mode {
        RoutingMode::None => None,
        RoutingMode::Edge if port == 443 => Some(format!("https://{host}")),
        RoutingMode::Edge => Some(format!("https://{host}:{port}")),
        RoutingMode::Ingress | RoutingMode::GatewayApi => Some(format!("http://{host}")),
    }
}
