//! Who can send HTTP requests to a service. An app is public only if the file shows that its service was. Pure.

use super::interpolation::Dotenv;
use super::ports;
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
