//! The variables that give an instance the address of its app.
//!
//! They name the platform's own host and never a custom domain. That host is served for as long as the app exists,
//! whereas a domain can be added or removed without a release, which would leave running instances with a wrong value.

use std::collections::BTreeMap;

use super::context::Pass;
use crate::config::RoutingMode;
use crate::project;

/// `SHPYRD_URL` would be the obvious name, but the command line takes that for the address of the console.
const URL: &str = "SHPYRD_APP_URL";
const HOST: &str = "SHPYRD_APP_HOST";

/// The variables by name. An installation that routes no requests has none.
pub(super) fn variables(pass: &Pass<'_>) -> BTreeMap<String, String> {
    let (host, port) = (project::host(pass.name, pass.config), pass.config.edge.https_port);
    let url = match pass.config.routing.mode {
        RoutingMode::None => return BTreeMap::new(),
        RoutingMode::Edge if port == 443 => format!("https://{host}"),
        RoutingMode::Edge => format!("https://{host}:{port}"),
        RoutingMode::Ingress | RoutingMode::GatewayApi => format!("http://{host}"),
    };
    BTreeMap::from([(URL.to_owned(), url), (HOST.to_owned(), host)])
}
