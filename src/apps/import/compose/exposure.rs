//! Who can send HTTP requests to a service. An app is public only if the file shows that its service was. Pure.

use super::super::Plan;
use super::interpolation::Dotenv;
use super::ports;
use super::route::Route;
use super::service::Service;

/// How requests get to a service, from the strongest sign that it is the one for visitors to the weakest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reach {
    /// A proxy has a route to it.
    Routed,
    /// It has a port on every address of its host.
    Published,
    /// It has a port on a loopback or private address of its host.
    Local,
    /// Only other services reach it.
    Private,
}

pub(super) fn reach(service: &Service<'_>, dotenv: &Dotenv) -> Reach {
    if service.route.is_some() { Reach::Routed } else { ports::reach(service, dotenv) }
}

/// Makes the app internal unless anybody could send requests to `port` of the service that has become `web`.
pub(super) fn write(web: &Service<'_>, port: Option<u16>, all: &[Service<'_>], dotenv: &Dotenv, plan: &mut Plan) {
    let own = ports::reach_of(web, port, dotenv);
    let proxy = all.iter().find(|other| other.is_proxy() && other.name != web.name);
    let why = match (&web.route, proxy) {
        (Some(Route { doubt: Some(doubt), .. }), _) => doubt.clone(),
        (Some(_), _) => return,
        _ if own == Reach::Published => return,
        (None, None) if web.is_isolated => "its networks are internal, or bind ports to a private address".into(),
        _ if own == Reach::Local => "its port is published only on a loopback or private address".into(),
        (None, Some(proxy)) => {
            format!("it publishes no HTTP port, and it is unknown which visitors {} admits", proxy.name)
        }
        (None, None) => "it publishes no HTTP port".to_owned(),
    };
    plan.keep_private(&web.node, &why);
}
